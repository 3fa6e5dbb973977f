//! The worker: starts agents for the tasks that are assigned to this machine.

mod agent_runs;
pub(crate) mod assignments;
mod progress;
mod settings;
mod worktrees;
