//! The way of a repository's task from its result to the target branch.

pub(super) mod batches;
pub(super) mod commits;
pub(super) mod feedback;
pub(super) mod holds;
mod leftovers;
pub(super) mod merges;
pub(super) mod pull_requests;
pub(super) mod queue;
pub(super) mod result_checks;
