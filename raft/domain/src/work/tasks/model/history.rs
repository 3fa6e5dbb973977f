//! The steps in a task's history.

use alloc::string::String;

use minicbor::{Decode, Encode};
use nexus_ids::CommitId;

use crate::protocol::command::board::Evidence;
use crate::protocol::command::repos::Check;

/// One step in a task's history.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Step {
    /// The time of the step, in milliseconds since 1970.
    #[n(0)]
    pub at: u64,
    /// The id of the actor.
    #[n(1)]
    pub by: String,
    /// The action.
    #[n(2)]
    pub kind: StepKind,
    /// The accompanying comment.
    #[n(3)]
    pub text: String,
    /// The submitted evidence, or only the answer of a turn that went to no review.
    #[n(4)]
    pub evidence: Option<Evidence>,
    /// The file that a comment is about.
    #[n(5)]
    pub file: Option<String>,
    /// The line in that file, from 1.
    #[n(6)]
    pub line: Option<u64>,
    /// The check that nexus ran for this step.
    #[n(7)]
    pub check: Option<Check>,
    /// The commits of a submission that has changes.
    #[n(8)]
    pub commits: Option<Commits>,
    /// The name of the machine through which a caller took the step.
    #[n(9)]
    pub machine: Option<String>,
    /// The meaning of the step, if its kind has several.
    #[n(10)]
    pub detail: Option<StepDetail>,
}

impl Step {
    /// The start of an edit that keeps a replaced result.
    pub(crate) const EARLIER_RESULT: &'static str = "earlier result: ";
    /// The start of an edit that keeps a replaced error message.
    pub(crate) const EARLIER_REASON: &'static str = "earlier reason: ";

    /// Returns the replaced result or error message, if this step keeps one.
    #[must_use]
    pub fn replaced_outcome(&self) -> Option<&str> {
        if self.kind != StepKind::Edited {
            return None;
        }
        let mut labels = [Self::EARLIER_RESULT, Self::EARLIER_REASON].into_iter();
        labels.find_map(|label| self.text.strip_prefix(label))
    }

    /// Returns whether a commit hook has rejected the task's files in this step.
    #[must_use]
    pub fn is_hook_refusal(&self) -> bool {
        self.detail == Some(StepDetail::HookRefusal)
    }
}

/// The meaning of a step whose kind has several.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum StepDetail {
    /// The submission is an answer, without changes.
    #[n(0)]
    Answer,
    /// The submission is a question.
    #[n(1)]
    Question,
    /// The submission says that the agent cannot do the task.
    #[n(2)]
    GaveUp,
    /// The task was returned with a reply to a submission that is no result.
    #[n(3)]
    Reply,
    /// The task was returned, because work has resumed in its workspace.
    #[n(4)]
    FollowUp,
    /// The work was refused by a commit hook.
    #[n(5)]
    HookRefusal,
    /// The submission or the confirmation is that of a plan.
    #[n(6)]
    Plan,
    /// The submission is a parent's combined answer.
    #[n(7)]
    CombinedAnswer,
    /// The comment was not sent when it was written, and waits for the verdict.
    #[n(8)]
    Pending,
}

/// The two commits whose difference was submitted.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Commits {
    /// The commit before the changes.
    #[n(0)]
    pub base: CommitId,
    /// The commit after the changes.
    #[n(1)]
    pub result: CommitId,
}

/// An action in a task's history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum StepKind {
    /// A person confirmed the task.
    #[n(0)]
    Confirmed,
    /// The task was assigned or claimed.
    #[n(1)]
    Assigned,
    /// The owner gave the task up, or the lease expired.
    #[n(2)]
    Released,
    /// The task was submitted without evidence, or its work could not be committed.
    #[n(3)]
    Refused,
    /// The task was submitted for review.
    #[n(4)]
    Submitted,
    /// Changes were requested.
    #[n(5)]
    Returned,
    /// The task was accepted.
    #[n(6)]
    Accepted,
    /// A person was asked.
    #[n(7)]
    Escalated,
    /// The task was cancelled.
    #[n(8)]
    Cancelled,
    /// A finished task was reopened.
    #[n(9)]
    Reopened,
    /// A promise was made, or has ended.
    #[n(10)]
    Promised,
    /// The task was edited.
    #[n(11)]
    Edited,
    /// A comment was added.
    #[n(12)]
    Commented,
    /// A workspace was prepared.
    #[n(13)]
    Prepared,
    /// The check failed, on the result or after its merge.
    #[n(14)]
    CheckFailed,
    /// The work or the merge was cut off, through no fault of the agent.
    #[n(15)]
    Interrupted,
    /// The task entered the merge queue.
    #[n(16)]
    Queued,
    /// The result conflicts with the target branch.
    #[n(17)]
    Conflicted,
    /// The result was merged, or its pull request was opened.
    #[n(18)]
    Landed,
    /// Work that no checkpoint has was kept under a branch.
    #[n(19)]
    Rescued,
    /// A first review ended without sending the task back.
    #[n(45)]
    Reviewed,
    /// The agent has ended its turn to wait for an answer.
    #[n(46)]
    Waited,
    /// That wait has ended with a message.
    #[n(47)]
    Heard,
    /// The task was done without a review.
    #[n(48)]
    Finished,
    /// A comment was deleted. Its empty step keeps the numbers of the others.
    #[n(49)]
    Deleted,
    /// The agent's answer went to no review, because a person had commented during its turn.
    #[n(50)]
    Superseded,
}

impl StepKind {
    /// Returns whether the step sends a task back to its owner, and gives the reason.
    #[must_use]
    pub fn is_rejection(self) -> bool {
        matches!(
            self,
            Self::Returned | Self::Reopened | Self::Refused | Self::CheckFailed | Self::Conflicted
        )
    }
}
