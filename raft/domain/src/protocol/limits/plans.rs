//! The bounds of plans. They decide what `apply` does, so a change needs a new state version.

use super::{COMMAND_ROWS_MAX, ENTRY_BYTES_MAX, team};

/// Subtasks of one plan. All are created in one entry.
pub const SUBTASKS_MAX: usize = 50;
/// Dependencies between the subtasks of one plan. Each is a row of that entry.
pub const PLAN_DEPENDENCIES_MAX: usize = 250;
/// Bytes of all texts of one plan.
pub const PLAN_BYTES_MAX: usize = 80 * 1_024;

// A subtask has a row, a text and five index rows. Its event changes up to six rows.
const _: () = assert!(SUBTASKS_MAX * 13 + PLAN_DEPENDENCIES_MAX + 60 <= COMMAND_ROWS_MAX);
// A proposal fits an entry, with the agent's message.
const _: () = assert!(PLAN_BYTES_MAX + team::OUTPUT_CHARS_MAX * 4 + 8_192 <= ENTRY_BYTES_MAX);
