//! Moves and copies of sessions between machines.

pub(crate) mod archives;
pub(crate) mod copies;
pub(crate) mod placing;
pub(crate) mod steps;
