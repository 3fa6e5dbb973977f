//! Permissions for this machine's agents: grants, their enforcement, and the audit log.

pub(crate) mod audit;
pub(crate) mod confirmation;
pub(crate) mod control;
mod grant_changes;
pub mod grants;
pub(crate) mod permissions;
pub(crate) mod remote_approval;
mod requests;
pub(crate) mod revocation;
pub(crate) mod task_authors;
