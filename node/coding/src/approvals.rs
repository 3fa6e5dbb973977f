//! Permission prompts and questions of agents, which people answer from any machine.

pub(crate) mod pending;
pub(crate) mod prompts;
mod session_rules;
