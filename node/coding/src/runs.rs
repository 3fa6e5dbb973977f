//! Runs: prompts that nexus gives to agents, and the sessions in which they execute.

mod background;
mod events;
pub(crate) mod log_entries;
pub(crate) mod remote;
pub(crate) mod shared_home;
pub(crate) mod submit;
pub(crate) mod terminals;
pub(crate) mod watch;
