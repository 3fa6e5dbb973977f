//! Parent tasks and their subtasks. State version 17.

pub(super) mod parents;
pub(super) mod subtasks;
