//! Standby copies of sessions, for machines that go offline without warning.
//!
//! The session's machine sends a new copy after each turn. While it is offline, the machine that
//! keeps the copy can take the session over.

pub(crate) mod sender;
pub(crate) mod store;
