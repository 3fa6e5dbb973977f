//! Permissions for this machine's agents: grants, their enforcement, and the audit log.

pub(crate) mod audit;
pub(crate) mod control;
pub(crate) mod meeting_answers;
pub(crate) mod migrate;
pub(crate) mod permissions;
pub(crate) mod remote_approval;
pub(crate) mod requests;
