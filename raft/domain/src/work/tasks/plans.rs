//! Parent tasks and their subtasks.

pub(super) mod parents;
pub(super) mod subtasks;
