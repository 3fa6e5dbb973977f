//! Runs: starting, following and stopping them, here and on other machines.

pub(crate) mod control;
pub(crate) mod interrupts;
mod isolation;
pub(crate) mod launcher;
pub(crate) mod pauses;
pub(crate) mod recorder;
pub(crate) mod remote;
pub(crate) mod shared_home;
