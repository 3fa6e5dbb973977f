//! Projects, documents and files.

pub mod assets;
pub mod documents;
pub mod projects;
mod revisions;
pub mod uploads;
