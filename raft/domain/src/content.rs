//! The documents, projects and files that agents share.

pub mod bodies;
pub mod documents;
pub mod projects;
pub(crate) mod revisions;
