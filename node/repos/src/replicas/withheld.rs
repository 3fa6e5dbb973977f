//! Keeps files that a commit hook has rejected off a task's branches.
//!
//! A checkpoint cannot wait for hooks, so the replicas have these files already. They stay under
//! hidden refs, from which the task can still resume, until a later commit passes the hooks.

use nexus_domain::tasks::{self, StepKind};
use nexus_domain::{Fault, Read, TaskId};

/// The sentence by which replicas recognize such a rejection in a task's history. It is stored.
const MARKER: &str = "A checkpoint may already have copied the rejected files to other machines.";

/// Returns the reason why a task's work was not committed, with a note if a hook has rejected it.
pub fn with_withheld_note(task: TaskId, why: String) -> String {
    if !why.lines().next().is_some_and(|line| line.contains(" hook ")) {
        return why;
    }
    format!(
        "{why}\n\n{MARKER} The branch task/{task} does not show them. If they contain a secret, a \
         person should revoke it, and erase the task's work with `nexus task purge {task}`."
    )
}

/// Returns whether a hook has rejected a task's files since its last commit.
pub(super) fn is_withheld(state: &dyn Read, task: TaskId) -> Result<bool, Fault> {
    for step in tasks::steps(state, task) {
        let step = step?;
        if step.commits.is_some() || step.kind == StepKind::CheckFailed {
            return Ok(false);
        }
        if step.kind == StepKind::Refused && step.text.contains(MARKER) {
            return Ok(true);
        }
    }
    Ok(false)
}
