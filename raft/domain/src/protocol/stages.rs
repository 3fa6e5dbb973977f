//! The life cycle of a task: its stages, their projection to a status, and the actions that each
//! stage allows.

use minicbor::{Decode, Encode};

use crate::protocol::command::board::Move;
use crate::protocol::command::tasks::TaskStatus;

/// The stage of a task.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum Stage {
    /// The task is high-risk or a follow-up, and no person has confirmed it.
    #[n(0)]
    #[default]
    Unconfirmed,
    /// A task on which it depends is not done.
    #[n(1)]
    Waiting,
    /// The task can be claimed, and is assigned by the scheduler.
    #[n(2)]
    Ready,
    /// Its owner works on it.
    #[n(3)]
    InProgress,
    /// The task was submitted.
    #[n(4)]
    Review,
    /// The task was accepted, and is in its repository's merge queue.
    #[n(9)]
    Merging,
    /// A person has to assign or cancel it.
    #[n(5)]
    Escalated,
    /// The task was accepted, or was submitted and needs no review.
    #[n(6)]
    Done,
    /// The task was cancelled.
    #[n(7)]
    Cancelled,
    /// The task failed or timed out. Only a task without criteria can fail, so no row or reply
    /// contains this variant. Encoding it would need a new state version.
    #[n(8)]
    Failed,
}

impl Stage {
    /// Returns the status of a task in this stage.
    #[must_use]
    pub fn status(self) -> TaskStatus {
        match self {
            Self::Unconfirmed | Self::Waiting | Self::Ready | Self::Escalated => {
                TaskStatus::Pending
            }
            Self::InProgress | Self::Review | Self::Merging => TaskStatus::Running,
            Self::Done => TaskStatus::Completed,
            Self::Cancelled => TaskStatus::Cancelled,
            Self::Failed => TaskStatus::Failed,
        }
    }

    /// Returns the stage of a task without criteria, whose row stores only the status.
    #[must_use]
    pub fn from_status(status: TaskStatus) -> Self {
        match status {
            TaskStatus::Pending => Self::Ready,
            TaskStatus::Running => Self::InProgress,
            TaskStatus::Completed => Self::Done,
            TaskStatus::Failed => Self::Failed,
            TaskStatus::Cancelled => Self::Cancelled,
        }
    }

    /// Returns the predicate of a sentence whose subject is the task.
    #[must_use]
    pub fn words(self) -> &'static str {
        match self {
            Self::Unconfirmed => "is waiting for a person to confirm it",
            Self::Waiting => "is waiting for its dependencies",
            Self::Ready => "is ready",
            Self::InProgress => "is in progress",
            Self::Review => "is in review",
            Self::Merging => "is in the merge queue",
            Self::Escalated => "is waiting for a person to assign or cancel it",
            Self::Done => "is done",
            Self::Cancelled => "is cancelled",
            Self::Failed => "has failed",
        }
    }

    /// Returns whether the owner has submitted the task, and waits for others to finish it.
    pub(crate) fn is_submitted(self) -> bool {
        matches!(self, Self::Review | Self::Merging)
    }

    /// Returns its number in keys. These numbers never change.
    pub(crate) fn number(self) -> u8 {
        match self {
            Self::Unconfirmed => 0,
            Self::Waiting => 1,
            Self::Ready => 2,
            Self::InProgress => 3,
            Self::Review => 4,
            Self::Escalated => 5,
            Self::Done => 6,
            Self::Cancelled => 7,
            Self::Failed => 8,
            Self::Merging => 9,
        }
    }
}

/// The kind of a [`Move`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// Allows work to begin.
    Confirm,
    /// Takes the task.
    Claim,
    /// Renews the owner's lease.
    Renew,
    /// Submits the work.
    Submit,
    /// Gives the task up.
    Release,
    /// Accepts the submission.
    Accept,
    /// Requests changes.
    Return,
    /// Reopens a finished task.
    Reopen,
    /// Reassigns the task.
    Assign,
    /// Replaces the task's dependencies.
    Depend,
    /// Promises a date, or requests a promise.
    Promise,
    /// Declines a requested promise.
    Decline,
    /// Cancels the task.
    Cancel,
}

impl Action {
    /// All actions, in the order in which they are shown.
    pub const ALL: [Self; 13] = [
        Self::Confirm,
        Self::Claim,
        Self::Renew,
        Self::Submit,
        Self::Release,
        Self::Accept,
        Self::Return,
        Self::Reopen,
        Self::Assign,
        Self::Depend,
        Self::Promise,
        Self::Decline,
        Self::Cancel,
    ];

    /// Returns the stages that allow this action. The caller's permission is checked separately.
    ///
    /// The state machine enforces the stages of tasks with criteria, so changing those needs a new
    /// state version.
    #[must_use]
    pub fn stages(self, has_criteria: bool) -> &'static [Stage] {
        use Stage::{
            Cancelled, Done, Escalated, Failed, InProgress, Merging, Ready, Review, Unconfirmed,
            Waiting,
        };
        const OPEN: &[Stage] =
            &[Unconfirmed, Waiting, Ready, InProgress, Review, Merging, Escalated];
        let (with_criteria, without): (&'static [Stage], &'static [Stage]) = match self {
            Self::Claim => (&[Ready], &[Ready]),
            Self::Renew => (&[InProgress], &[]),
            Self::Submit => (&[InProgress], &[Ready, InProgress]),
            Self::Release => (&[InProgress], &[InProgress]),
            Self::Accept | Self::Return => (&[Review], &[]),
            Self::Reopen => (&[Done], &[Done, Failed, Cancelled]),
            Self::Assign => {
                (&[Waiting, Ready, InProgress, Review, Merging, Escalated], &[Ready, InProgress])
            }
            Self::Depend => (&[Unconfirmed, Waiting, Ready, Escalated], &[Ready]),
            Self::Confirm | Self::Promise | Self::Decline => (OPEN, &[]),
            Self::Cancel => (OPEN, &[Ready, InProgress]),
        };
        if has_criteria { with_criteria } else { without }
    }
}

impl From<&Move> for Action {
    fn from(what: &Move) -> Self {
        match what {
            Move::Confirm => Self::Confirm,
            Move::Claim => Self::Claim,
            Move::Renew => Self::Renew,
            Move::Submit(_) => Self::Submit,
            Move::Release => Self::Release,
            Move::Accept => Self::Accept,
            Move::Return => Self::Return,
            Move::Reopen => Self::Reopen,
            Move::Assign { .. } => Self::Assign,
            Move::Depend(_) => Self::Depend,
            Move::Promise { .. } => Self::Promise,
            Move::Decline => Self::Decline,
            Move::Cancel => Self::Cancel,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STATUSES: [TaskStatus; 5] = [
        TaskStatus::Pending,
        TaskStatus::Running,
        TaskStatus::Completed,
        TaskStatus::Failed,
        TaskStatus::Cancelled,
    ];

    #[test]
    fn every_status_is_the_projection_of_its_stage() {
        for status in STATUSES {
            assert_eq!(Stage::from_status(status).status(), status);
        }
    }

    /// Handlers check such a task's stage with a compare-and-set on its status.
    #[test]
    fn status_identifies_every_allowed_stage_without_criteria() {
        for stage in Action::ALL.into_iter().flat_map(|action| action.stages(false)) {
            assert_eq!(Stage::from_status(stage.status()), *stage);
        }
    }
}
