//! Tasks and repositories, the agents that work on them, and the permissions and consent that this
//! needs.

pub mod agents;
pub mod audit;
pub mod consent;
pub mod notifications;
pub mod pauses;
pub mod principles;
pub mod repos;
pub mod retention;
pub mod senders;
pub mod tasks;
pub mod visits;
pub(crate) mod wording;
