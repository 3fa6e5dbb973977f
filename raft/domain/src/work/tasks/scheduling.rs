//! Gives tasks to agents and machines, and takes them back.

pub(super) mod consent_answers;
pub(super) mod failover;
pub(super) mod forecast;
pub(super) mod peer_waits;
pub(super) mod profile_choice;
pub(super) mod releases;
pub(super) mod scheduler;
pub(super) mod session_moves;
pub(super) mod workers;
