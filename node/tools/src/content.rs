//! Projects, documents, files and search.

pub mod assets;
pub mod documents;
pub mod projects;
mod revisions;
pub(crate) mod search;
pub mod uploads;
