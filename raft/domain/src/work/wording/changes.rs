//! The texts about holds, pull requests, reverts and purges.

use alloc::format;
use alloc::string::String;

use nexus_ids::TaskId;

use super::repos::check_outcome;
use crate::kernel::wording::Text;
use crate::protocol::command::repos::Check;

/// A text about a task's change.
pub(crate) enum ChangeText<'a> {
    RedBase {
        check: &'a Check,
        base: &'a str,
    },
    StillRedBase {
        check: &'a Check,
        base: &'a str,
    },
    BehindConflict(TaskId),
    DependencyCancelled(TaskId),
    /// A retry has removed a cancelled task from the dependencies.
    DependencyDropped(TaskId),
    StillApproved {
        branch: &'a str,
        by: &'a str,
    },
    LandedDespiteCancel {
        branch: &'a str,
        commit: &'a str,
    },
    Updated {
        branch: &'a str,
        commit: &'a str,
        is_rebase: bool,
    },
    ResolutionDropped,
    MovedToFollowUp(TaskId),
    CancelledWorkKept(&'a str),
    FollowUpTitle {
        task: TaskId,
        title: &'a str,
    },
    FollowUpText {
        task: TaskId,
        url: Option<&'a str>,
    },
    FollowUpCriterion(TaskId),
    TooMuchFeedback(TaskId),
    RevertCriterion(TaskId),
    Dropped {
        branch: &'a str,
        commit: &'a str,
    },
    RevertsDropped(TaskId),
    UnrecordedBranch {
        task: TaskId,
        branch: &'a str,
    },
    WithdrawBranch(&'a str),
    Purged,
}

impl Text for ChangeText<'_> {
    fn render(&self) -> String {
        match self {
            Self::RedBase { check, base } => format!(
                "{}. It also fails on {base:.7}, without this task's changes. Fix that only if it \
                 is part of this task; otherwise submit the work as it is",
                check_outcome(check)
            ),
            Self::StillRedBase { check, base } => format!(
                "{}. It also fails on {base:.7}, without this task's changes",
                check_outcome(check)
            ),
            Self::BehindConflict(task) => {
                format!("behind task {task}, which resolves a conflict in the same files first")
            }
            Self::DependencyCancelled(task) => {
                format!("it depends on task {task}, which is cancelled")
            }
            Self::DependencyDropped(task) => {
                format!("removed the dependency on task {task}, which will not be done")
            }
            Self::StillApproved { branch, by } => {
                format!("for {branch}, unchanged since {by} approved it")
            }
            Self::LandedDespiteCancel { branch, commit } => {
                format!("on {branch} as {commit:.7}; it was cancelled too late to stop that")
            }
            Self::Updated { branch, commit, is_rebase: true } => {
                format!("The pull request was rebased onto {branch}, and is now at {commit:.7}.")
            }
            Self::Updated { branch, commit, is_rebase: false } => {
                format!("The pull request was updated with {branch}, and is now at {commit:.7}.")
            }
            Self::ResolutionDropped => {
                "The resolution of its conflict is dropped, because the merge did without it."
                    .into()
            }
            Self::MovedToFollowUp(task) => {
                format!("The merge lacks the work since the last push, which is now task {task}.")
            }
            Self::CancelledWorkKept(branch) => {
                format!("the cancelled work that the merge lacks, as {branch}")
            }
            Self::FollowUpTitle { task, title } => format!("Follow up on task {task}: {title}"),
            Self::FollowUpText { task, url: None } => {
                format!("This continues task {task}, whose approved change was pushed without it.")
            }
            Self::FollowUpText { task, url: Some(url) } => {
                format!("This continues task {task}. Its pull request was merged without it: {url}")
            }
            Self::FollowUpCriterion(task) => {
                format!("The feedback that task {task} had open at its merge is dealt with")
            }
            Self::TooMuchFeedback(task) => format!(
                "it has new feedback after three rounds of fixes; fix it by hand, or continue with \
                 `nexus task reopen {task} TEXT`"
            ),
            Self::RevertCriterion(task) => {
                format!("The changes of task {task} are undone, and later work is kept")
            }
            Self::Dropped { branch, commit } => {
                format!("{branch} has dropped this task's commit {commit:.7}")
            }
            Self::RevertsDropped(task) => {
                format!("it reverts task {task}, whose commit the target branch has dropped")
            }
            Self::UnrecordedBranch { task, branch } => format!(
                "Task {task} may have left the branch {branch} on origin, and a pull request that \
                 nexus does not follow: the push had already begun, and can take 10 minutes."
            ),
            Self::WithdrawBranch(branch) => format!(
                "To withdraw the change, close that pull request, and run `git push origin \
                 --delete {branch}`."
            ),
            Self::Purged => "its work was purged".into(),
        }
    }
}
