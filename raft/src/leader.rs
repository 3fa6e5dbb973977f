//! The leader's duties, and the control of elections.
//!
//! `disk` notices a disk that hangs, `compare` detects diverged states, `timing` adapts the timing
//! profile to the links, and `catch_up` sends the log to reconnected members. `campaigns` decides
//! when a follower may start an election, `crashes` starts one early if the leader's process has
//! ended, and `ticks` sends heartbeats and notices their end.

pub(crate) mod campaigns;
pub(crate) mod catch_up;
pub(crate) mod compare;
mod crashes;
pub(crate) mod disk;
pub(crate) mod ticks;
pub(crate) mod timing;
