//! The bounds of moderated meetings. They decide what `apply` does, so a change needs a new state
//! version.

use super::DAY_TICKS;
use super::team::MINUTE_TICKS;

/// Members that one command invites, or removes.
pub const INVITEES_MAX: usize = 16;
/// Characters of the question, which is part of every prompt.
pub const QUESTION_CHARS_MAX: usize = 4_000;
/// Characters of a draft, so that it fits a prompt beside the question and the objections.
pub const DRAFT_CHARS_MAX: usize = 6_000;
/// The time limit, unless the caller gives one.
pub const DEFAULT_TICKS: u64 = 30 * MINUTE_TICKS;
/// The shortest time limit.
pub const TICKS_MIN: u64 = 1_000;
/// The longest time limit.
pub const TICKS_MAX: u64 = 7 * DAY_TICKS;
/// The time after which the members that owe a turn are asked again, once in each step.
pub const REMINDER_TICKS: u64 = 2 * MINUTE_TICKS;
/// Rejected drafts after which the meeting ends.
pub const DRAFTS_MAX: usize = 5;
/// Posts and objections of agents, for each member, after which the meeting ends.
pub const TURNS_PER_MEMBER: usize = 10;
/// People whom one entry notifies. A timer notifies the rest.
pub const NOTIFIED_MAX: usize = 6;
/// Members, and objections, that a report lists. It counts the rest.
pub const LISTED_MAX: usize = 20;
/// Characters of a position or an objection in a report. The messages have the whole text.
pub const QUOTE_CHARS_MAX: usize = 300;
/// The newest messages that are searched for the positions of members.
pub const SCANNED_MAX: usize = 500;
