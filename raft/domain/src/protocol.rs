//! The inputs and outputs of the state machine: log entries, commands, replies, refusals and
//! events, with their limits. Nothing on this floor reads or writes the state.

pub(crate) mod calendar;
pub mod command;
pub mod entry;
pub mod event;
pub mod labels;
pub mod limits;
pub(crate) mod omitted;
pub mod problem;
pub mod rejection;
pub mod reply;
pub mod sealed;
pub(crate) mod stages;
pub(crate) mod texts;

/// The version of the rows, the commands and the rules of this binary.
///
/// A release that changes any of them raises it, and extends `migrate`.
pub const STATE_VERSION: u32 = 29;
