//! Permission prompts and questions of agents, which people answer from any machine.

pub(crate) mod pending;
pub(crate) mod prompts;
pub(crate) mod repository_rules;
mod session_rules;
