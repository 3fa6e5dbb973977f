//! Permission prompts and questions of agents, which people answer from any machine.

pub mod approver;
pub(crate) mod pending;
pub(crate) mod prompts;
