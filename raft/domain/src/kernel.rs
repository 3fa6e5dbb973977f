//! The mechanisms that every family uses: the store and its tables, encoding, the clock, timers,
//! request ids, digests, and the context in which a command runs.

pub(crate) mod alarms;
pub(crate) mod callers;
pub(crate) mod capacity;
pub mod clock;
pub mod codec;
pub(crate) mod context;
pub mod digest;
pub mod due;
pub(crate) mod keys;
pub mod names;
pub mod requests;
pub mod store;
pub(crate) mod tables;
pub mod tally;
pub(crate) mod version;
pub(crate) mod wording;
