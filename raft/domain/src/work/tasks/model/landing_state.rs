//! The stored state of a task's change on its way to the target branch.

use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};
use nexus_ids::{CommitId, NodeId, TaskId};

use super::{CodeChange, Commits, PullRequestState, Stage, Workflow};
use crate::protocol::command::landing::Change;

/// An approval, which holds for as long as the change stays the same.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Approved {
    /// The change, if a worker has submitted it.
    #[n(0)]
    pub change: Option<Change>,
    /// The commits that the approver saw.
    #[n(1)]
    pub commits: Commits,
    /// The approver's name.
    #[n(2)]
    pub by: String,
    /// The task's reason once it has landed.
    #[n(3)]
    pub reason: String,
    /// The machine that sent the approval.
    #[n(4)]
    pub node: Option<NodeId>,
    /// That machine's name at the time.
    #[n(5)]
    pub machine: Option<String>,
}

/// The reason why a task waits, until it resumes by itself.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Hold {
    /// The check fails on this head without the change.
    #[n(0)]
    RedBase(#[n(0)] CommitId),
    /// This task resolves its conflicts in the same files first.
    #[n(1)]
    Conflict(#[n(0)] TaskId),
    /// This task has to land first.
    #[n(2)]
    Dependency(#[n(0)] TaskId),
    /// No machine that could merge the task consents to it.
    #[n(3)]
    Consent,
    /// The task's agent has asked another agent or a person.
    #[n(4)]
    Answer,
    /// The task is queued, and its person has paused their work.
    #[n(5)]
    Pause,
}

/// The state machine's own notes on a change.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct LandingNotes {
    /// True if the owner was told that the check fails on the base too.
    #[n(0)]
    pub(crate) knows_red_base: bool,
    /// The head at the last hold on a failing base.
    #[n(1)]
    pub(crate) tried_head: Option<CommitId>,
    /// The revision of the repository's settings at that time.
    #[n(2)]
    pub(crate) settings_revision: Option<u64>,
    /// The log index and the files of the last conflict, until the task ends or needs a person.
    #[n(3)]
    pub(crate) conflict: Option<(u64, Vec<String>)>,
    /// The result that went into the pull request last.
    #[n(4)]
    pub(crate) proposed: Option<CommitId>,
    /// The latest task that reverts this one.
    #[n(5)]
    pub(crate) reverted_by: Option<TaskId>,
    /// The commit as which a release up to 0.28 has pushed an earlier result, during further work.
    #[n(6)]
    pub(crate) landed_part: Option<CommitId>,
    /// True if the target branch has dropped the task's commit.
    #[cbor(n(7), with = "crate::protocol::omitted", has_nil)]
    pub(crate) is_dropped: bool,
}

impl CodeChange {
    /// Returns whether the target branch has dropped the task's commit, and it was not published
    /// again. `landed` stays set, so that no dependent task brings the change back.
    #[must_use]
    pub fn is_dropped(&self) -> bool {
        self.landing_notes.as_ref().is_some_and(|it| it.is_dropped) && !self.has_open_pull_request()
    }

    /// Returns whether the task has a pull request that is known to be open.
    #[must_use]
    pub fn has_open_pull_request(&self) -> bool {
        self.pull.as_ref().is_some_and(|pull| pull.state == PullRequestState::Open)
    }

    /// Returns whether the task's latest pull request was merged, perhaps during further work.
    #[must_use]
    pub fn has_merged_pull_request(&self) -> bool {
        self.pull.as_ref().is_some_and(|pull| pull.state == PullRequestState::Merged)
    }

    pub(crate) fn has_closed_pull_request(&self) -> bool {
        self.pull.as_ref().is_some_and(|pull| pull.state == PullRequestState::Closed)
    }

    pub(crate) fn has_result(&self, commit: &CommitId) -> bool {
        self.result.as_ref().is_some_and(|result| result.commit == *commit)
    }

    pub(crate) fn conflict(&self) -> Option<&(u64, Vec<String>)> {
        self.landing_notes.as_ref()?.conflict.as_ref()
    }

    /// Returns the approval that becomes the task's reason.
    pub(crate) fn approval_reason(&self) -> Option<String> {
        self.approval_reason.clone().or_else(|| Some(self.approved.as_ref()?.reason.clone()))
    }

    /// Forgets the state of a change that has reached its end.
    pub(crate) fn end_change(&mut self) {
        if self.landed.is_none() && !self.has_changes() {
            // The further work has added nothing, so the part that landed is the whole change.
            self.landed = self.landing_notes.take().and_then(|tracking| tracking.landed_part);
        }
        self.approved = None;
        self.stacked_on = None;
        self.landing_notes = None;
    }
}

impl Workflow {
    /// Returns the target branch that the task names; `None` for the repository's own.
    #[must_use]
    pub fn branch(&self) -> Option<&str> {
        self.change.as_ref()?.branch.as_deref()
    }

    /// Returns the predicate of a sentence whose subject is the task.
    #[must_use]
    pub fn words(&self) -> &'static str {
        if self.stage == Stage::Waiting && matches!(self.hold(), Some(Hold::RedBase(_))) {
            return "is waiting for the check to pass on its target branch";
        }
        if self.hold() == Some(&Hold::Answer) {
            return "is waiting for the answer to its agent's question";
        }
        self.stage.words()
    }

    /// Returns the task's hold.
    #[must_use]
    pub fn hold(&self) -> Option<&Hold> {
        self.code.as_ref()?.hold.as_ref()
    }

    /// Returns whether the task needs a person, who may queue its approved result again.
    #[must_use]
    pub fn can_be_requeued(&self) -> bool {
        let Some(code @ CodeChange { approved: Some(approved), .. }) = &self.code else {
            return false;
        };
        self.stage == Stage::Escalated && code.commits().as_ref() == Some(&approved.commits)
    }

    /// Returns whether this is the task's result, and it has no newer work.
    pub(crate) fn has_only(&self, result: &CommitId) -> bool {
        self.code.as_ref().is_some_and(|code| {
            let has_newer = code.is_checkpoint_newer || code.is_follow_up;
            code.has_result(result) && (self.stage == Stage::Merging || !has_newer)
        })
    }

    /// Makes the next submission need an agent's turn and a review.
    pub(crate) fn withdraw_approval(&mut self) {
        if let Some(code) = &mut self.code {
            code.approved = None;
            code.is_recheck = false;
        }
    }
}
