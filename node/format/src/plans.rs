//! Plans as text: the JSON that an agent proposes, and the file that a person edits.

pub mod file;
pub mod proposal;
