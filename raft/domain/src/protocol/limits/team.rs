//! The bounds of rooms, the board, decisions, reminders and principles. They decide what `apply`
//! does, so a change needs a new state version.

/// A minute.
pub const MINUTE_TICKS: u64 = 60_000;
/// Named rooms, including closed ones; all are listed at once.
pub const ROOMS_MAX: u64 = 256;
/// Different names that one message notifies. The room is told of further ones.
pub const MENTIONS_MAX: usize = 16;
/// Different words after an `@` that are looked up in one message, with the same effect.
pub const NAMES_LOOKED_UP_MAX: usize = 200;
/// Attempts of one agent to post in a room per minute.
pub const ATTEMPTS_MAX: u32 = 30;
/// The time for which a person counts as present after posting.
pub const PRESENT_TICKS: u64 = 10 * MINUTE_TICKS;
/// The minimum allowance of agent messages in a room after a person has posted: two each for three
/// agents.
pub const ROUND_MIN: u32 = 6;
/// The maximum allowance. Without a ceiling, full rounds would raise the limit indefinitely.
pub const ROUND_MAX: u32 = 12;
/// The number of past rounds from which a room's allowance is derived.
pub const ROUNDS_KEPT: usize = 100;
/// Acceptance criteria of one task. A task with more should be split.
pub const CRITERIA_MAX: usize = 20;
/// Characters of a criterion, a question or a file name.
pub const LINE_CHARS_MAX: usize = 300;
/// Characters of the comment on a task action, a reminder or a reopening.
pub const NOTE_CHARS_MAX: usize = 2_000;
/// Files listed in evidence.
pub const FILES_MAX: usize = 100;
/// Characters of output in a step, and of a diff that a notification quotes. A caller's longer
/// output is refused. That of a worker's agent or of a check is a long text.
pub const OUTPUT_CHARS_MAX: usize = 8_000;
/// Characters of a long text. Only a program that floods its output writes more.
pub const LONG_TEXT_CHARS_MAX: usize = 1_000_000;
/// Bytes of one part of a long text: half of an entry.
pub(crate) const TEXT_PART_BYTES_MAX: usize = 64 * 1_024;
/// Parts of one long text, which may have four bytes for each character.
pub(crate) const TEXT_PARTS_MAX: u8 = 64;
/// Parts that one entry deletes. The state's digest reads them, so they have at most 2 MiB.
pub(crate) const TEXT_PARTS_SWEPT_MAX: usize = 32;
/// Bytes of a diff: half of an entry.
pub const DIFF_BYTES_MAX: usize = 64 * 1_024;
/// Characters of a task's key.
pub const KEY_CHARS_MAX: usize = 200;
/// Keys of deleted tasks that are remembered. That of the oldest task is forgotten first.
pub const DELETED_KEYS_MAX: u64 = 100_000;
/// Dependencies of one task.
pub const DEPENDENCIES_MAX: usize = 16;
/// Dependents of one task. All of them change in the entry that accepts it.
pub const DEPENDENTS_MAX: usize = 100;
/// Tasks that one entry scans, to detect a cycle or to assign them.
pub const SCAN_MAX: usize = 1_000;
/// Tasks that one entry assigns; the next entry continues.
pub const ASSIGNED_MAX: usize = 7;
/// People that one entry notifies of an escalation. The others see it in the web UI.
pub const ALERTED_MAX: usize = 24;
/// Tasks that one caller may claim, and agents that one machine runs, at a time.
pub const IN_PROGRESS_MAX: usize = 4;
/// Folders in which one machine starts agents.
pub const OFFERS_MAX: usize = 32;
/// Steps in a task's history. Beyond that, a caller can only finish the task.
pub const STEPS_MAX: u64 = 5_000;
/// Steps that one entry copies, erases or deletes. Each may be as large as an entry.
pub const STEPS_CHANGED_MAX: usize = 40;
/// Comments since a task's latest submission. The next prompt has all of them.
pub const COMMENTS_MAX: usize = 25;
/// Characters of the comments in a brief. With the other parts, they fit one message.
pub const COMMENTS_CHARS_MAX: usize = 12_000;
/// The default for the maximum time without progress from a task's owner.
pub const LEASE_TICKS: u64 = 30 * MINUTE_TICKS;
/// The maximum duration of one assignment, however often its lease is renewed.
pub const ASSIGNMENT_TICKS_MAX: u64 = 24 * 60 * MINUTE_TICKS;
/// Refusals of evidence, or change requests by conversations, before a person is asked.
pub const STRIKES_MAX: u32 = 2;
/// The minimum length of the reason for a cancellation.
pub const REASON_CHARS_MIN: usize = 10;
/// The time after which a finished task of a repository becomes dormant.
pub const DORMANT_TICKS: u64 = 90 * 24 * 60 * MINUTE_TICKS;
/// The interval between reminders that others are waiting for a broken promise.
pub const PROMISE_REMINDER_MILLIS: u64 = 45 * MINUTE_TICKS;
/// The maximum number of such reminders.
pub const PROMISE_REMINDERS_MAX: u32 = 3;
/// The furthest that a date may lie ahead. A later date is assumed to be a mistake.
pub const AHEAD_MILLIS_MAX: u64 = 10 * 366 * 24 * 60 * MINUTE_TICKS;
/// Options of one decision.
pub const OPTIONS_MAX: usize = 10;
/// Voters of one decision. All are notified in one entry.
pub const VOTERS_MAX: usize = 64;
/// Open decisions.
pub const OPEN_DECISIONS_MAX: usize = 100;
/// Open decisions started by one conversation. Each wakes all voters.
pub const OWN_DECISIONS_MAX: usize = 3;
/// Votes that agents may start in a room until a person posts or ten minutes pass without one. Each
/// is posted in the room and bypasses its rate limits.
pub const MOTIONS_MAX: u32 = 6;
/// Kept decisions; beyond that a new one is refused.
pub const DECISIONS_MAX: u64 = 100_000;
/// Rounds of one decision, which limits reopenings.
pub const DECISION_ROUNDS_MAX: usize = 10;
/// The maximum duration of a vote.
pub const TIME_BOX_TICKS_MAX: u64 = 30 * 24 * 60 * MINUTE_TICKS;
/// Pending reminders; all are read at once.
pub const REMINDERS_MAX: usize = 1_000;
/// Pending reminders of one caller.
pub const OWN_REMINDERS_MAX: usize = 100;
/// Kept lessons. Only a retired one makes room for a new one.
pub const LESSONS_MAX: u64 = 1_000;
/// Characters of a lesson, which every new conversation reads.
pub const LESSON_CHARS_MAX: usize = 200;
/// Source tasks that are recorded for one lesson.
pub const SOURCES_MAX: usize = 8;
/// Principles of one project.
pub const PRINCIPLES_MAX: usize = 20;

/// The maximum number of schedules. A list has all of them.
pub(crate) const SCHEDULES_MAX: u64 = 2_000;
/// The number of failed tasks in a row that pauses a schedule.
pub(crate) const SCHEDULE_FAILURES_MAX: usize = 3;
/// The maximum length of a schedule's expression, and of its time zone.
pub const EXPRESSION_CHARS_MAX: usize = 200;

/// The labels that an owner gives a worker, or that a task or a repository needs.
pub const LABELS_MAX: usize = 16;

/// The length of a label.
pub const LABEL_CHARS_MAX: usize = 32;
