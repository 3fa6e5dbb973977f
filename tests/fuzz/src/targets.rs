//! The targets. Each has `run`, which takes the parts of an input, and `seeds`.

pub(crate) mod backups;
pub(crate) mod client_config;
pub(crate) mod frames;
pub(crate) mod hook_input;
pub(crate) mod invite_codes;
pub(crate) mod session_archives;
pub(crate) mod session_files;
pub(crate) mod snapshots;
