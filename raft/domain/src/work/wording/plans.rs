//! The reasons and history entries of plans and schedules.

use alloc::format;
use alloc::string::String;

use nexus_ids::TaskId;

pub(crate) fn over_budget(used: u64, most: u64) -> String {
    format!("it and its subtasks have used {used} tokens, and their limit is {most}")
}

pub(crate) fn stopped_at_budget(parent: TaskId) -> String {
    format!("its parent task {parent} has reached its token limit")
}

pub(crate) fn parent_cancelled(parent: TaskId) -> String {
    format!("its parent task {parent} was cancelled")
}

pub(crate) fn not_combined(why: &str) -> String {
    format!("the answers of its subtasks were not combined: {why}")
}

pub(crate) fn no_answer() -> String {
    "its agent gave no answer".into()
}

pub(crate) fn finished(done: u32, total: u32) -> String {
    format!("{done} of {total} subtasks are done")
}

pub(crate) fn subtask_purged(subtask: TaskId) -> String {
    format!("its subtask {subtask} was purged")
}

pub(crate) fn nothing_to_do() -> String {
    "This scheduled run changed no files, so it is done. Nobody has reviewed its answer.".into()
}
