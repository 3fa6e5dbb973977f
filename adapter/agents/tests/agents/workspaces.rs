//! Workspaces of replicated repositories, the owner's clone, and the commands that run in them.

mod changes;
mod checkouts;
mod commands;
mod commits;
mod containers;
mod merges;
mod owner_clone;
mod secrets;
mod snapshots;
pub(crate) mod support;
