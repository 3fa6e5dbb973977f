//! The bounds of profiles, their mentions and their reviews. They decide what `apply` does, so a
//! change needs a new state version.

use super::team::MINUTE_TICKS;

/// Profiles of the cluster; all are listed at once.
pub const PROFILES_MAX: usize = 64;
/// Characters of a name. With the prefix `profile:`, it fits wherever an agent's name does.
pub const NAME_CHARS_MAX: usize = 24;
/// Characters of the instructions, which are part of every prompt.
pub const INSTRUCTIONS_CHARS_MAX: usize = 4_000;
/// Machines that may change a profile in turn without trusting it. The next one is refused.
pub const AUTHORS_MAX: usize = 8;
/// Unfinished tasks that follow a change of their profile's agent, in one entry. With more, the
/// change is refused.
pub const FOLLOWING_TASKS_MAX: usize = 50;
/// Profiles that one message starts; later ones are ignored.
pub const MENTIONED_MAX: usize = 3;
/// Unanswered mentions of one profile. A further one is refused in its room.
pub const QUEUED_MAX: usize = 8;
/// Answers in a row of which each mentions the next profile. This also ends a slow exchange, which
/// the counters of a room would forget.
pub const CHAIN_MAX: u32 = 8;
/// The time from a mention until it is given up.
pub const ANSWER_TICKS: u64 = 30 * MINUTE_TICKS;
/// Characters of the cause of a failure. The rest is cut off.
pub const FAILURE_CHARS_MAX: usize = 500;
/// The time from a submission until it goes to its approver without a first review.
pub const REVIEW_TICKS: u64 = 20 * MINUTE_TICKS;
/// Change requests of a first reviewer for one task. Further ones go to the approver as advice.
pub const REVIEW_RETURNS_MAX: u32 = 2;
/// Comments of one first review, which leaves room for the approver's. Later ones go into its
/// summary.
pub const REVIEW_COMMENTS_MAX: usize = 10;
