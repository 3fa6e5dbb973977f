//! The bounds of open questions. They decide what `apply` does, so a change needs a new state
//! version.

use super::team::MINUTE_TICKS;

/// Open questions of one asker. A further one is delivered, but not tracked.
pub const OPEN_MAX: usize = 32;
/// Askers that wait for one recipient. The question of a further one is not tracked either.
pub const ASKERS_MAX: usize = 32;
/// Questions to a session that its successor takes over. The askers of the others are told.
pub const PASSED_MAX: usize = 16;
/// Questions to an ended recipient that one entry gives up.
pub const ENDED_MAX: usize = 16;
/// Messages of an inbox that are searched for a question that is not tracked.
pub const UNTRACKED_SCANNED_MAX: usize = 256;
/// The time after which the asker of a direct message is told that no answer has come.
pub const DIRECT_TICKS: u64 = 15 * MINUTE_TICKS;
/// The same time in a room, where other members may be waiting too.
pub const ROOM_TICKS: u64 = 5 * MINUTE_TICKS;
/// Recipients that one search for ended ones reads. The time limit covers the others.
pub const SCANNED_MAX: usize = 256;
/// Waits of one task before its next submission, after which a person is asked.
pub const WAITS_MAX: u32 = 10;
/// Bytes of a message that a notice quotes whole.
pub const QUOTED_BYTES_MAX: u64 = 1_500;
