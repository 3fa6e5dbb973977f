//! Commands of the board.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};
use nexus_ids::{Epoch, TaskId};

use super::Origin;
use super::landing::ChangePlan;
use super::schedules::{Repeat, ScheduleAction};
pub use super::subtask::Subtask;
use super::tasks::Metadata;
use super::workers::Hardware;

/// A new task for the board.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Plan {
    /// The title.
    #[n(0)]
    pub title: String,
    /// The description of the work.
    #[n(1)]
    pub text: Option<String>,
    /// The acceptance criteria: 1 to 20 lines.
    #[n(2)]
    pub criteria: Vec<String>,
    /// The owner, by name or id. If absent, the scheduler assigns the task.
    #[n(3)]
    pub owner: Option<String>,
    /// The approver, by name or id. If absent, the author or a person approves.
    #[n(4)]
    pub approver: Option<String>,
    /// The task's dependencies.
    #[n(5)]
    pub needs: Vec<TaskId>,
    /// True if a person must confirm the task before work begins.
    #[n(6)]
    pub is_risky: bool,
    /// The name of the task's project folder; empty for any.
    #[n(7)]
    pub project: String,
    /// The room or meeting among whose members the task is assigned.
    #[n(8)]
    pub room: Option<String>,
    /// The maximum time without progress from the owner; half an hour by default.
    #[n(9)]
    pub lease_ticks: Option<u64>,
    /// The token budget, after which a person is asked.
    #[n(10)]
    pub tokens_max: Option<u64>,
    /// The task's metadata.
    #[n(11)]
    pub metadata: Option<Metadata>,
    /// The agent, model and machine that have to do the work.
    #[n(12)]
    pub placement: Option<Placement>,
    /// The choices about the task's change.
    #[n(13)]
    pub change: Option<ChangePlan>,
    /// The priority; normal by default.
    #[n(14)]
    pub priority: Option<Priority>,
    /// The key under which the task is created at most once.
    #[n(15)]
    pub key: Option<String>,
    /// True if the task is not started yet. With either value, it needs no criteria.
    #[n(16)]
    pub is_to_do: Option<bool>,
    /// True if a read-only agent first proposes subtasks.
    #[n(17)]
    pub is_planned: Option<bool>,
    /// The times of a schedule.
    #[n(18)]
    pub repeat: Option<Repeat>,
}

/// The priority of a task. The variants are ordered as the scheduler takes them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum Priority {
    /// Before all others.
    #[n(1)]
    Urgent,
    /// Before normal tasks.
    #[n(2)]
    High,
    /// The default.
    #[n(0)]
    #[default]
    Normal,
    /// After all others.
    #[n(3)]
    Low,
}

/// The requirements for the agent that is started for a task.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Placement {
    /// The coding agent. If absent, the machine starts that of its offer.
    #[n(0)]
    pub agent: Option<String>,
    /// The model, as the agent names it.
    #[n(1)]
    pub model: Option<String>,
    /// The name of the machine.
    #[n(2)]
    pub machine: Option<String>,
    /// The profile, which decides the agent.
    #[n(3)]
    pub profile: Option<String>,
    /// The labels that the machine must have.
    #[n(4)]
    pub needs: Option<Vec<String>>,
}

impl Placement {
    /// Returns whether the placement requires nothing.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// A change to a task. An absent field keeps its value.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Edit {
    /// The title.
    #[n(0)]
    pub title: Option<String>,
    /// The description; an empty one deletes it.
    #[n(1)]
    pub details: Option<String>,
    /// All acceptance criteria. Only a to-do may have none.
    #[n(2)]
    pub criteria: Option<Vec<String>>,
    /// The maximum time without progress from the owner, from the next renewal on.
    #[n(3)]
    pub lease_ticks: Option<u64>,
    /// The token budget; 0 removes it. Only a person may change it.
    #[n(4)]
    pub tokens_max: Option<u64>,
    /// The reason for the change; may be empty.
    #[n(5)]
    pub reason: String,
    /// The project, until work has begun; an empty one clears it.
    #[n(6)]
    pub project: Option<String>,
    /// The parts of the placement to change; an empty value clears its part.
    #[n(7)]
    pub placement: Option<Placement>,
    /// The priority.
    #[n(8)]
    pub priority: Option<Priority>,
    /// The times of a schedule.
    #[n(9)]
    pub repeat: Option<Repeat>,
}

/// A comment on a task.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Comment {
    /// The text.
    #[n(0)]
    pub text: String,
    /// The file that the comment is about.
    #[n(1)]
    pub file: Option<String>,
    /// The line in that file, from 1.
    #[n(2)]
    pub line: Option<u64>,
}

/// The evidence that a task is done.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Evidence {
    /// The files that were made or changed.
    #[n(0)]
    pub files: Vec<String>,
    /// The changes.
    #[n(1)]
    pub diff: String,
    /// The output of tests or commands, or the result itself.
    #[n(2)]
    pub output: String,
}

/// An action on a task.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Move {
    /// Allows work to begin, including by an agent started for the task. Only a person may confirm.
    #[n(0)]
    Confirm,
    /// Claims a ready task.
    #[n(1)]
    Claim,
    /// Renews the owner's lease.
    #[n(2)]
    Renew,
    /// Releases the task.
    #[n(3)]
    Release,
    /// Submits the work for review.
    #[n(4)]
    Submit(#[n(0)] Evidence),
    /// Accepts the submission.
    #[n(5)]
    Accept,
    /// Requests changes from the owner.
    #[n(6)]
    Return,
    /// Reassigns the task.
    #[n(7)]
    Assign {
        /// The new owner, by name or id. If absent, the scheduler assigns the task.
        #[n(0)]
        owner: Option<String>,
        /// The new token budget; 0 removes it.
        #[n(1)]
        tokens_max: Option<u64>,
    },
    /// Replaces the task's dependencies.
    #[n(8)]
    Depend(#[n(0)] Vec<TaskId>),
    /// Cancels the task.
    #[n(9)]
    Cancel,
    /// Reopens a finished task.
    #[n(10)]
    Reopen,
    /// Promises a date, or requests a promise.
    #[n(11)]
    Promise {
        /// The promiser, by name or id; the caller by default.
        #[n(0)]
        by: Option<String>,
        /// The date. Without one, the caller confirms the requested date.
        #[n(1)]
        at: Option<TimeSpec>,
    },
    /// Declines a promise that was requested from the caller.
    #[n(12)]
    Decline,
}

/// A point in time. A retried call must encode the same command, so relative times such as "in an
/// hour" are resolved in the state machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct TimeSpec {
    /// Milliseconds.
    #[n(0)]
    pub millis: u64,
    /// True if the milliseconds count from now instead of from 1970.
    #[n(1)]
    pub is_from_now: bool,
}

/// A node's observation of the work on a task.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Observation {
    /// The task's owner used a tool.
    #[n(0)]
    Progress,
    /// Only the token count.
    #[n(1)]
    Cost,
    /// The agent that was started for the task has this conversation id.
    #[n(2)]
    Began(#[n(0)] String),
    /// The started agent did not finish.
    #[n(4)]
    Failed {
        /// The cause.
        #[n(0)]
        why: String,
        /// True if the agent was stopped on request, in which case no other one is started.
        #[n(1)]
        was_stopped: bool,
    },
    /// The agent of a parent task has ended its turn with a plan.
    #[n(6)]
    Proposed {
        /// The agent's message about the plan.
        #[n(0)]
        text: String,
        /// The subtasks.
        #[n(1)]
        subtasks: Vec<Subtask>,
    },
}

/// Commands of the board.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum BoardCommand {
    /// Creates a task.
    #[n(0)]
    Create(#[n(0)] Box<Plan>),
    /// Applies an action to a task.
    #[n(1)]
    Move {
        /// The task's number.
        #[n(0)]
        task: TaskId,
        /// The expected epoch. The command is refused if the task has another one.
        #[n(1)]
        epoch: Option<Epoch>,
        /// The caller's comment.
        #[n(2)]
        text: String,
        /// The action.
        #[n(3)]
        what: Move,
        /// The revision of the task that the caller has read.
        #[n(4)]
        revision: Option<u64>,
    },
    /// Reports an observation of a task; from the node on which the work is done.
    #[n(2)]
    Observe {
        /// The task's number.
        #[n(0)]
        task: TaskId,
        /// The epoch of the assignment.
        #[n(1)]
        epoch: Epoch,
        /// The tokens used so far, if the agent has reported them.
        #[n(2)]
        tokens: Option<u64>,
        /// The observation.
        #[n(3)]
        what: Observation,
        /// The duration of the agent's turns so far, if it has recorded that.
        #[n(4)]
        millis: Option<u64>,
    },
    /// Sets the proposing node's daily token budget.
    #[n(4)]
    SetTokenLimit(#[n(0)] Option<u64>),
    /// Reports whether the daily budget is used up; from the node itself.
    #[n(5)]
    SetOverBudget(#[n(0)] bool),
    /// Edits a task that is not finished.
    #[n(6)]
    Edit {
        /// The task's number.
        #[n(0)]
        task: TaskId,
        /// The expected epoch.
        #[n(1)]
        epoch: Option<Epoch>,
        /// The change.
        #[n(2)]
        edit: Box<Edit>,
        /// The revision of the task that the caller has read.
        #[n(3)]
        revision: Option<u64>,
    },
    /// Adds a comment to a task's history.
    #[n(7)]
    Comment {
        /// The task's number.
        #[n(0)]
        task: TaskId,
        /// The expected epoch.
        #[n(1)]
        epoch: Option<Epoch>,
        /// The comment.
        #[n(2)]
        comment: Comment,
        /// The revision of the task that the caller has read.
        #[n(3)]
        revision: Option<u64>,
    },
    /// Gives a to-do to an agent.
    #[n(8)]
    Start {
        /// The task's number.
        #[n(0)]
        task: TaskId,
        /// The owner, by name or id, instead of the to-do's own.
        #[n(1)]
        owner: Option<String>,
        /// A change to make first; may be empty.
        #[n(2)]
        edit: Box<Edit>,
        /// The revision of the task that the caller has read.
        #[n(3)]
        revision: Option<u64>,
    },
    /// Creates the subtasks of a proposed plan. Only a person may do so.
    #[n(9)]
    ConfirmPlan {
        /// The parent's number.
        #[n(0)]
        task: TaskId,
        /// The revision of the task that the caller has read.
        #[n(1)]
        revision: Option<u64>,
        /// The edited subtasks; `None` for those that were proposed.
        #[n(2)]
        subtasks: Option<Vec<Subtask>>,
        /// The person's note for the agents of all subtasks.
        #[n(3)]
        note: Option<String>,
    },
    /// Applies an action to a schedule.
    #[n(10)]
    Schedule {
        /// The schedule's number.
        #[n(0)]
        task: TaskId,
        /// The action.
        #[n(1)]
        what: ScheduleAction,
    },
    /// Replaces the labels that the owner has given the calling person's node.
    #[n(11)]
    SetLabels(#[n(0)] Vec<String>),
    /// Reports a worker's hardware; from the node itself.
    #[n(12)]
    DescribeWorker(#[n(0)] Hardware),
    /// Edits or deletes the caller's pending comment on a review.
    #[n(13)]
    EditComment {
        /// The task's number.
        #[n(0)]
        task: TaskId,
        /// The number of the comment's step in the task's history.
        #[n(1)]
        step: u64,
        /// The new text; `None` deletes the comment.
        #[n(2)]
        text: Option<String>,
    },
    /// Makes the calling person's node stop starting agents in the repository with this name.
    #[n(14)]
    Withdraw(#[n(0)] String),
}

impl BoardCommand {
    /// Returns the kind of sender that may propose this command.
    pub(super) fn origin(&self) -> Origin {
        match self {
            Self::Create(_)
            | Self::Move { .. }
            | Self::Withdraw(_)
            | Self::ConfirmPlan { .. }
            | Self::SetTokenLimit(_)
            | Self::SetLabels(_)
            | Self::Edit { .. }
            | Self::Start { .. }
            | Self::EditComment { .. }
            | Self::Comment { .. } => Origin::Caller,
            Self::Observe { .. } | Self::SetOverBudget(_) | Self::DescribeWorker(_) => {
                Origin::Member
            }
            Self::Schedule { what, .. } => what.origin(),
        }
    }

    /// Returns the task and the revision that the caller has read, if the command names one.
    #[must_use]
    pub fn read_revision(&self) -> Option<(TaskId, u64)> {
        let (Self::Move { task, revision, .. }
        | Self::Edit { task, revision, .. }
        | Self::Comment { task, revision, .. }
        | Self::Start { task, revision, .. }
        | Self::ConfirmPlan { task, revision, .. }) = self
        else {
            return None;
        };
        Some((*task, (*revision)?))
    }

    /// Returns the command without the values that its node may have filled in, which differ
    /// between retries of one call; `None` if it has none.
    pub(super) fn as_given(&self) -> Option<Self> {
        let timeless = self.without_next_time();
        if self.read_revision().is_none() {
            return timeless;
        }

        let mut given = timeless.unwrap_or_else(|| self.clone());
        if let Self::Move { revision, .. }
        | Self::Edit { revision, .. }
        | Self::Comment { revision, .. }
        | Self::Start { revision, .. }
        | Self::ConfirmPlan { revision, .. } = &mut given
        {
            *revision = None;
        }
        Some(given)
    }

    /// Returns the command's name for logs, without its contents.
    pub(super) fn kind(&self) -> &'static str {
        match self {
            Self::Create(_) => "board_create",
            Self::Move { .. } => "board_move",
            Self::Observe { .. } => "board_saw",
            Self::Withdraw(_) => "board_withdraw",
            Self::SetTokenLimit(_) => "board_limit",
            Self::SetOverBudget(_) => "board_rest",
            Self::Edit { .. } => "board_edit",
            Self::Start { .. } => "board_start",
            Self::Schedule { .. } => "board_schedule",
            Self::ConfirmPlan { .. } => "board_confirm_plan",
            Self::Comment { .. } => "board_comment",
            Self::EditComment { .. } => "board_edit_comment",
            Self::SetLabels(_) => "board_labels",
            Self::DescribeWorker(_) => "board_describe_worker",
        }
    }
}
