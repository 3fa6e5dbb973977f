//! Tasks and repositories, the agents that work on them, and the permissions and consent that this
//! needs.

pub mod agents;
pub mod audit;
pub(crate) mod bus_commands;
pub mod consent;
pub mod endings;
pub(crate) mod meeting_views;
pub mod notifications;
pub mod pauses;
pub mod principles;
pub(crate) mod profile_commands;
pub(crate) mod reactions;
pub mod repos;
pub mod saved_entries;
pub mod senders;
pub mod tasks;
mod timers;
pub(crate) mod token_access;
pub(crate) mod token_scope;
pub mod visits;
pub(crate) mod wording;
