//! Commands about tasks; the actor is the caller that creates or changes a task.

use alloc::string::String;

use minicbor::{Decode, Encode};
use nexus_ids::TaskId;

/// The status of a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum TaskStatus {
    /// Work has not started.
    #[n(0)]
    Pending,
    /// The task is in progress.
    #[n(1)]
    Running,
    /// The task is done.
    #[n(2)]
    Completed,
    /// The task failed or timed out.
    #[n(3)]
    Failed,
    /// The task was cancelled.
    #[n(4)]
    Cancelled,
}

impl TaskStatus {
    /// Returns whether the task is finished, successfully or not.
    #[must_use]
    pub fn is_finished(self) -> bool {
        match self {
            Self::Pending | Self::Running => false,
            Self::Completed | Self::Failed | Self::Cancelled => true,
        }
    }

    /// Returns the display name.
    #[must_use]
    pub fn word(self) -> &'static str {
        match self {
            Self::Pending => "pending",
            Self::Running => "running",
            Self::Completed => "completed",
            Self::Failed => "failed",
            Self::Cancelled => "cancelled",
        }
    }
}

/// An optional status; commands have no `Option` of an enum.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum GivenStatus {
    /// None is given.
    #[default]
    #[n(0)]
    None,
    /// See [`TaskStatus::Pending`].
    #[n(1)]
    Pending,
    /// See [`TaskStatus::Running`].
    #[n(2)]
    Running,
    /// See [`TaskStatus::Completed`].
    #[n(3)]
    Completed,
    /// See [`TaskStatus::Failed`].
    #[n(4)]
    Failed,
    /// See [`TaskStatus::Cancelled`].
    #[n(5)]
    Cancelled,
}

impl GivenStatus {
    /// Returns the status, if one is given.
    #[must_use]
    pub fn status(self) -> Option<TaskStatus> {
        match self {
            Self::None => None,
            Self::Pending => Some(TaskStatus::Pending),
            Self::Running => Some(TaskStatus::Running),
            Self::Completed => Some(TaskStatus::Completed),
            Self::Failed => Some(TaskStatus::Failed),
            Self::Cancelled => Some(TaskStatus::Cancelled),
        }
    }
}

impl From<Option<TaskStatus>> for GivenStatus {
    fn from(status: Option<TaskStatus>) -> Self {
        match status {
            None => Self::None,
            Some(TaskStatus::Pending) => Self::Pending,
            Some(TaskStatus::Running) => Self::Running,
            Some(TaskStatus::Completed) => Self::Completed,
            Some(TaskStatus::Failed) => Self::Failed,
            Some(TaskStatus::Cancelled) => Self::Cancelled,
        }
    }
}

/// The state that the caller expects a task to have. On a mismatch the command is refused, and the
/// refusal gives the actual state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Expected {
    /// Its status.
    #[n(0)]
    pub status: GivenStatus,
    /// The time of the last change, in milliseconds since 1970.
    #[n(1)]
    pub updated_at: Option<u64>,
    /// The revision that the caller has read.
    #[n(2)]
    pub revision: Option<u64>,
    /// The `updated_at` that the caller has read. The metadata must not be newer.
    #[n(3)]
    pub metadata_read_at: Option<u64>,
}

/// A task's metadata as given, and the part of it that is compared between tasks.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Metadata {
    /// A JSON object as text, at most 16 KiB.
    #[n(0)]
    pub json: String,
    /// Its member `target`, if that is a string (empty if there is none), at most 512 bytes.
    #[n(1)]
    pub target: String,
}

/// The fields of a task to change.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct TaskChange {
    /// The new status.
    #[n(0)]
    pub status: GivenStatus,
    /// The new progress in millionths, 0 to 1,000,000.
    #[n(1)]
    pub progress: Option<u32>,
    /// The location of the result.
    #[n(2)]
    pub result_uri: Option<String>,
    /// The error message.
    #[n(3)]
    pub error_message: Option<String>,
    /// The new metadata, which replaces all of the old.
    #[n(4)]
    pub metadata: Option<Metadata>,
    /// The new title.
    #[n(5)]
    pub title: Option<String>,
    /// The new text; an empty one deletes it.
    #[n(6)]
    pub text: Option<String>,
    /// The comment on a claim, a release, an assignment or a reopening, for the history.
    #[n(7)]
    pub note: Option<String>,
}

/// Commands of tasks.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum TaskCommand {
    /// Creates a pending task with the next number.
    #[n(0)]
    Create {
        /// The meeting in which the task originated.
        #[n(0)]
        source_meeting: Option<String>,
        /// The task's metadata.
        #[n(1)]
        metadata: Option<Metadata>,
        /// The ticks (milliseconds) after which an unfinished task fails.
        #[n(2)]
        ttl: Option<u64>,
        /// The title.
        #[n(3)]
        title: Option<String>,
        /// The description of the work.
        #[n(4)]
        text: Option<String>,
    },
    /// Changes the given fields of a task.
    #[n(1)]
    Update {
        /// The task's number.
        #[n(0)]
        task: TaskId,
        /// The expected current state.
        #[n(1)]
        expected: Expected,
        /// The changes.
        #[n(2)]
        change: TaskChange,
    },
    /// Cancels a pending or running task.
    #[n(2)]
    Cancel {
        /// The task's number.
        #[n(0)]
        task: TaskId,
        /// The expected current state.
        #[n(1)]
        expected: Expected,
    },
}

impl TaskCommand {
    /// Returns the command's name for logs, without its contents.
    pub(super) fn kind(&self) -> &'static str {
        match self {
            Self::Create { .. } => "task_create",
            Self::Update { .. } => "task_update",
            Self::Cancel { .. } => "task_cancel",
        }
    }
}
