//! The parts of repository commands that land a task as a change.
//!
//! A change is the difference from a task's base to its result. It lands as one commit.

use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};
use nexus_ids::{CommitId, RepoId, TaskId};

use super::repos::{Check, Stored};
use crate::protocol::problem::Problem;

/// The choices of a task's author about its change.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct ChangePlan {
    /// The target branch; absent for the repository's own.
    #[n(0)]
    pub branch: Option<String>,
    /// True if the task starts on the checked results of its dependencies, before they land.
    #[n(1)]
    pub is_stacked: bool,
    /// The address of the issue that the task's pull request closes.
    #[n(2)]
    pub issue: Option<String>,
    /// The landed task that this one undoes.
    #[n(3)]
    pub reverts: Option<TaskId>,
}

/// The identity of a change, which does not depend on its base.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Change {
    /// A hash of the diff without its line numbers, in hexadecimal digits.
    #[n(0)]
    pub id: String,
    /// The message of the commit, and the start of the pull request.
    #[n(1)]
    pub message: String,
}

/// A task's change, applied to the commit before it in a [`Batch`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Candidate {
    /// The task.
    #[n(0)]
    pub task: TaskId,
    /// The approved result.
    #[n(1)]
    pub result: CommitId,
    /// The new commit, or the commit before it if the branch has the change already.
    #[n(2)]
    pub commit: CommitId,
}

/// Changes that have passed the check together.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Batch {
    /// The head to which they were applied.
    #[n(0)]
    pub onto: CommitId,
    /// The changes, oldest commit first.
    #[n(1)]
    pub candidates: Vec<Candidate>,
    /// The commit of the last one.
    #[n(2)]
    pub tip: Stored,
    /// The check of that commit's tree, if the repository has one.
    #[n(3)]
    pub check: Option<Check>,
}

/// The end of a merge for one task that is in no [`Batch`].
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Verdict {
    /// These files conflict with the head.
    #[n(0)]
    Conflict(#[n(0)] Vec<String>),
    /// The check or the `pre-push` hook fails with the change.
    #[n(1)]
    Failed(#[n(0)] Check),
    /// Origin, the forge or git has refused the change, in these words. A person is asked.
    #[n(2)]
    Refused(#[n(0)] Problem),
    /// The task's pull request has the change.
    #[n(3)]
    Proposed {
        /// The pull request's address.
        #[n(0)]
        url: String,
        /// The pull request's number.
        #[n(1)]
        number: u64,
        /// Its branch on origin.
        #[n(2)]
        branch: String,
        /// The commit that was pushed.
        #[n(3)]
        tip: Stored,
        /// The check of that commit's tree.
        #[n(4)]
        check: Option<Check>,
    },
}

/// A move of a target branch to any commit, by compare-and-set.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Follow {
    /// The repository's id.
    #[n(0)]
    pub repo: RepoId,
    /// The branch's name.
    #[n(1)]
    pub branch: String,
    /// The head, as it was before origin was read. If absent, the branch becomes a target.
    #[n(2)]
    pub from: Option<CommitId>,
    /// The new head, which may be the old one.
    #[n(3)]
    pub to: Stored,
    /// The branch's tip on origin. If absent, the recorded one stays.
    #[n(4)]
    pub origin_tip: Option<CommitId>,
    /// The tips of the pending pushes that origin has accepted. Their tasks are done.
    #[n(5)]
    pub accepted: Vec<CommitId>,
    /// The tips of the pending pushes that origin has refused, or can no longer accept.
    #[n(6)]
    pub lost: Vec<CommitId>,
    /// The reason for keeping the old head under a branch, if it has work that would be lost.
    #[n(7)]
    pub rescue: Option<Problem>,
    /// The landed tasks whose changes the new head lacks: at most 16, and none with `accepted`.
    #[n(8)]
    pub dropped: Option<Vec<TaskId>>,
    /// The commit that this machine has pushed to origin for a `git push`.
    #[n(9)]
    pub pushed: Option<CommitId>,
}

/// An observation of a task's pull request.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum PullRequestNews {
    /// It was merged, as this commit if the forge names one.
    #[n(0)]
    Merged(#[n(0)] Option<CommitId>),
    /// It was closed or deleted, as this sentence says.
    #[n(1)]
    Closed(#[n(0)] String),
    /// It is open. The text is a problem that only a person can fix, such as a conflict.
    #[n(2)]
    Open(#[n(0)] Option<Problem>),
    /// CI has failed, or people with write access have reviewed it.
    #[n(3)]
    Feedback {
        /// The failures and comments, for the agent.
        #[n(0)]
        text: String,
        /// Their keys, so that each reaches the agent once.
        #[n(1)]
        keys: Vec<String>,
    },
    /// It is open, and has nothing new for the agent.
    #[n(4)]
    Status {
        /// The things for which it waits.
        #[n(0)]
        status: PullStatus,
        /// A problem that only a person can fix.
        #[n(1)]
        problem: Option<Problem>,
    },
    /// It has failed checks, open threads or a conflict for the agent.
    #[n(5)]
    Round {
        /// A digest of those. The worker reads the whole from the forge.
        #[n(0)]
        text: String,
        /// Their keys, so that each reaches the agent once.
        #[n(1)]
        keys: Vec<String>,
        /// False for a mere conflict, which is no fault of the agent.
        #[n(2)]
        is_counted: bool,
    },
    /// An approved answer is on the forge.
    #[n(6)]
    Posted {
        /// The number of its step in the task's history.
        #[n(0)]
        step: u64,
    },
    /// nexus has brought the target branch into it.
    #[n(7)]
    Updated {
        /// The new tip of its branch.
        #[n(0)]
        commit: CommitId,
        /// False for a merge.
        #[n(1)]
        is_rebase: bool,
    },
}

/// The step at which an open pull request is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum PullStep {
    /// The forge names nothing that keeps a person from merging it.
    #[default]
    #[n(0)]
    AwaitsMerge,
    /// Its checks are running.
    #[n(1)]
    Checking,
    /// It is a draft.
    #[n(2)]
    Draft,
    /// It lacks a review, or a reviewer has requested changes.
    #[n(3)]
    AwaitsReview,
    /// It is in the forge's merge queue.
    #[n(4)]
    Queued,
    /// It cannot merge.
    #[n(5)]
    Blocked,
}

/// The things for which an open pull request waits.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct PullStatus {
    /// The step.
    #[n(0)]
    pub step: PullStep,
    /// The number of unresolved review threads.
    #[n(1)]
    pub open_threads: u32,
    /// The first few reviewers whose comments the agent does not get, such as an untrusted bot.
    #[n(2)]
    pub withheld: Vec<String>,
    /// The first few checks that count, and have no result yet.
    #[n(3)]
    pub awaited: Option<Vec<String>>,
}
