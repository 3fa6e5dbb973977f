//! The stages of a task.

use minicbor::{Decode, Encode};

use crate::command::tasks::TaskStatus;

/// The stage of a task on the board.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum Stage {
    /// Its risk is high, and no person has confirmed it.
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
    /// A person has to assign or cancel it.
    #[n(5)]
    Escalated,
    /// The task was accepted.
    #[n(6)]
    Done,
    /// The task was cancelled.
    #[n(7)]
    Cancelled,
}

impl Stage {
    /// Returns the status that it has as a task.
    #[must_use]
    pub fn status(self) -> TaskStatus {
        match self {
            Self::Unconfirmed | Self::Waiting | Self::Ready | Self::Escalated => {
                TaskStatus::Pending
            }
            Self::InProgress | Self::Review => TaskStatus::Running,
            Self::Done => TaskStatus::Completed,
            Self::Cancelled => TaskStatus::Cancelled,
        }
    }

    /// Returns the predicate of a sentence whose subject is the task.
    #[must_use]
    pub fn words(self) -> &'static str {
        match self {
            Self::Unconfirmed => "waits for a person to confirm it",
            Self::Waiting => "waits for the tasks on which it depends",
            Self::Ready => "is ready",
            Self::InProgress => "is in progress",
            Self::Review => "is in review",
            Self::Escalated => "waits for a person to assign or cancel it",
            Self::Done => "is done",
            Self::Cancelled => "is cancelled",
        }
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
        }
    }
}
