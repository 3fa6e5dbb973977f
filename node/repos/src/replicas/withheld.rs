//! Keeps files that a commit hook has rejected off a task's branches.
//!
//! A checkpoint cannot wait for hooks, so the replicas have these files already. They stay under
//! hidden refs, from which the task can still resume, until a later commit passes the hooks.

use nexus_domain::tasks::{self, StepKind};
use nexus_domain::{Cause, Fault, Problem, Read, TaskId};

/// Returns the problem of a task whose files a commit hook has rejected.
pub fn hook_refusal(task: TaskId, why: &str) -> Problem {
    let text = format!(
        "{why}\n\nA checkpoint may already have copied the rejected files to other machines. The \
         branch task/{task} does not show them. If they contain a secret, a person should revoke \
         it, and erase the task's work with `nexus task purge {task}`."
    );
    Problem::new(Cause::Hook, text)
}

/// Returns whether a hook has rejected a task's files since its last commit.
pub(super) fn is_withheld(state: &dyn Read, task: TaskId) -> Result<bool, Fault> {
    for step in tasks::steps(state, task) {
        let step = step?;
        if step.commits.is_some() || step.kind == StepKind::CheckFailed {
            return Ok(false);
        }
        if step.is_hook_refusal() {
            return Ok(true);
        }
    }
    Ok(false)
}
