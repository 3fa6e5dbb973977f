//! The limits of notifications.

/// The number of webhooks in a cluster. Every node follows each of them.
pub const TARGETS_MAX: usize = 64;

/// The number of webhooks of one person.
pub const TARGETS_PER_PERSON_MAX: usize = 8;

/// The length of a webhook's URL, and of the base URL of its links.
pub const URL_BYTES_MAX: usize = 2_048;

/// The length of the key of an Inbox item.
pub const KEY_BYTES_MAX: usize = 80;

/// The number of keys in one command.
pub const KEYS_MAX: usize = 100;

/// The number of seen items that are kept for a person, and of sent items for a webhook. They share
/// one row.
pub const MARKS_MAX: usize = 256;

/// The number of people whose seen items are kept.
pub const PEOPLE_MAX: usize = 128;

/// The duration of a claim: enough to send, and to record the result after a change of leader.
pub const CLAIM_TICKS: u64 = 60 * 1000;

/// The length of the error of an attempt.
pub const ERROR_CHARS_MAX: usize = 200;

/// The duration of a visit to the Inbox. Within it, a reload shows the same summary.
pub const VISIT_MILLIS: u64 = 30 * 60 * 1000;

/// The number of finished tasks that a summary names. It counts all of them.
pub const FINISHED_LISTED_MAX: usize = 10;
