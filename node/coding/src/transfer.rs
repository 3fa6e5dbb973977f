//! Moves and copies of sessions between machines.

pub(crate) mod archives;
pub(crate) mod arrivals;
pub(crate) mod copies;
pub mod mover;
mod session_owner;
mod steps;
