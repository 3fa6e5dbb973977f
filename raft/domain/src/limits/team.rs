//! The bounds of rooms, the board, decisions, reminders and principles. They decide what `apply`
//! does, so a change needs a new state version.

/// A minute.
pub const MINUTE_TICKS: u64 = 60_000;
/// How many named rooms there are, closed ones too; all are listed at once.
pub const ROOMS_MAX: usize = 256;
/// How many names of one message are looked up; later ones reach nobody.
pub const MENTIONS_MAX: usize = 16;
/// How often an agent may try to speak in a room within a minute.
pub const ATTEMPTS_MAX: u32 = 30;
/// How long a person counts as present after speaking.
pub const PRESENT_TICKS: u64 = 10 * MINUTE_TICKS;
/// How many messages of agents a room bears after a person has spoken: two each of three.
pub const ROUND_MIN: u32 = 6;
/// How many it ever bears. Without a ceiling, full rounds would raise the limit without end.
pub const ROUND_MAX: u32 = 12;
/// From how many rounds a room learns what is usual there.
pub const ROUNDS_KEPT: usize = 100;
/// How many criteria a task has: more are several tasks.
pub const CRITERIA_MAX: usize = 20;
/// How long a criterion, a question or the name of a file is.
pub const LINE_CHARS_MAX: usize = 300;
/// How much somebody says with a move, a reminder or a reopening.
pub const NOTE_CHARS_MAX: usize = 2_000;
/// How many files evidence names.
pub const FILES_MAX: usize = 100;
/// How much output evidence has, and how much of a diff a letter quotes.
pub const OUTPUT_CHARS_MAX: usize = 8_000;
/// How long a diff is: half of an entry.
pub const DIFF_BYTES_MAX: usize = 64 * 1_024;
/// On how many tasks one depends.
pub const NEEDS_MAX: usize = 16;
/// How many depend on one: all of them change in the entry that accepts it.
pub const DEPENDENTS_MAX: usize = 100;
/// How many tasks one entry looks through, for a cycle or to hand them out.
pub const WALK_MAX: usize = 1_000;
/// How many tasks one entry hands out; the next one goes on.
pub const HANDED_MAX: usize = 7;
/// How many are told in one entry that a person is needed; pages show it to the others.
pub const ALERTED_MAX: usize = 24;
/// How many tasks somebody may claim, and how many agents a machine starts at a time.
pub const AT_WORK_MAX: usize = 4;
/// In how many folders a machine starts agents.
pub const OFFERS_MAX: usize = 32;
/// How many steps of a task are kept, the newest.
pub const STEPS_MAX: u64 = 40;
/// How long an owner may show no progress, unless the task says otherwise.
pub const LEASE_TICKS: u64 = 30 * MINUTE_TICKS;
/// How long a conversation keeps a task, however often its lease is renewed.
pub const ASSIGNMENT_TICKS_MAX: u64 = 24 * 60 * MINUTE_TICKS;
/// How often evidence is refused, or a conversation returns a task, before a person is asked.
pub const STRIKES_MAX: u32 = 2;
/// How long the reason for a cancellation is at least.
pub const REASON_CHARS_MIN: usize = 10;
/// How long finished tasks of the board and decisions are kept.
pub const KEPT_TICKS: u64 = 90 * 24 * 60 * MINUTE_TICKS;
/// After how long somebody is told again that others wait for a broken promise.
pub const NAG_MILLIS: u64 = 45 * MINUTE_TICKS;
/// How often.
pub const NAGS_MAX: u32 = 3;
/// How far ahead a date is: a later one is a slip.
pub const AHEAD_MILLIS_MAX: u64 = 10 * 366 * 24 * 60 * MINUTE_TICKS;
/// How many options a decision has.
pub const OPTIONS_MAX: usize = 10;
/// How many vote: all get their letter in one entry.
pub const VOTERS_MAX: usize = 64;
/// How many decisions are open.
pub const OPEN_DECISIONS_MAX: usize = 100;
/// How many of those one conversation has opened: each wakes everybody.
pub const OWN_DECISIONS_MAX: usize = 3;
/// How many votes agents begin in a room until a person speaks, or they have let it be for ten
/// minutes: each is posted there, past the gates.
pub const MOTIONS_MAX: u32 = 6;
/// How many decisions are kept; a new one pushes out an old one.
pub const DECISIONS_MAX: u64 = 10_000;
/// How often a decision is reopened.
pub const DECISION_ROUNDS_MAX: usize = 10;
/// How long a vote takes.
pub const TIME_BOX_TICKS_MAX: u64 = 30 * 24 * 60 * MINUTE_TICKS;
/// How many reminders are to come; all are read at once.
pub const REMINDERS_MAX: usize = 1_000;
/// How many of those are from one caller.
pub const OWN_REMINDERS_MAX: usize = 100;
/// How many lessons are kept; the oldest that is no principle makes room.
pub const LESSONS_MAX: usize = 1_000;
/// How long one is: every new conversation reads it.
pub const LESSON_CHARS_MAX: usize = 200;
/// How many of the tasks are named that have taught one.
pub const SOURCES_MAX: usize = 8;
/// How many principles a project has.
pub const PRINCIPLES_MAX: usize = 20;
