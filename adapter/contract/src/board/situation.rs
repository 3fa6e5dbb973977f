//! The situation of a task, which the node decides once and every interface shows.
//!
//! Match on it without a wildcard, so that a new situation fails to compile until it is handled.

use serde::{Deserialize, Deserializer, Serialize};

use super::{Action, Stage, Wait};
use crate::tasks::Task;

/// The state of a task as people know it. It refines the stage.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Situation {
    /// The task was not started.
    ToDo,
    /// A schedule creates tasks at its times.
    Scheduled,
    /// A schedule has missed a time, because its last task waits for a worker.
    Stalled,
    /// A person has paused a schedule.
    Paused,
    /// nexus has paused a schedule after failures or an error.
    PausedByFailure,
    /// The task is high-risk, and no person has approved its start.
    NeedsApproval,
    /// A task on which it depends is not done.
    Waiting,
    /// The task waits for an owner.
    Ready,
    /// No worker can start the task until a person fixes it, or sets up a worker.
    CannotStart,
    /// The owner is working on the task.
    InProgress,
    /// A parent's agent is writing a plan.
    Planning,
    /// A plan waits for its confirmation.
    PlanProposed,
    /// A parent waits for its subtasks, or for its last turn.
    SubtasksRunning,
    /// A parent's subtasks are stopped by its token budget.
    OverBudget,
    /// A parent's agent is combining the answers of its subtasks.
    Summarizing,
    /// A result waits for its check or its review.
    InReview,
    /// The agent says that it has done only a part of the task.
    PartlyDone,
    /// The agent did not say whether it has finished.
    UnclearEnding,
    /// The agent has answered without changing a file.
    Answered,
    /// The agent has asked a question.
    Question,
    /// The agent cannot do the task.
    GaveUp,
    /// The change waits for another task, a consent or a passing base, and resumes by itself.
    OnHold,
    /// The change is in the merge queue.
    Merging,
    /// The change is in the queue for a pull request.
    Publishing,
    /// The change is in a pull request that is not merged yet.
    PullRequestOpen,
    /// A person has to retry or cancel the task.
    Escalated,
    /// The task is done.
    Done,
    /// The task was done, and a revert has undone its change.
    Reverted,
    /// The task was cancelled.
    Cancelled,
    /// A to-do has failed or timed out.
    Failed,
}

impl Situation {
    /// All situations.
    pub const ALL: [Self; 30] = [
        Self::ToDo,
        Self::Scheduled,
        Self::Stalled,
        Self::Paused,
        Self::PausedByFailure,
        Self::NeedsApproval,
        Self::Waiting,
        Self::Ready,
        Self::CannotStart,
        Self::InProgress,
        Self::Planning,
        Self::PlanProposed,
        Self::SubtasksRunning,
        Self::OverBudget,
        Self::Summarizing,
        Self::InReview,
        Self::PartlyDone,
        Self::UnclearEnding,
        Self::Answered,
        Self::Question,
        Self::GaveUp,
        Self::OnHold,
        Self::Merging,
        Self::Publishing,
        Self::PullRequestOpen,
        Self::Escalated,
        Self::Done,
        Self::Reverted,
        Self::Cancelled,
        Self::Failed,
    ];

    /// Returns the English name.
    #[must_use]
    pub fn label(self) -> &'static str {
        match self {
            Self::ToDo => "to-do",
            Self::Scheduled => "scheduled",
            Self::Stalled => "missed a time",
            Self::Paused | Self::PausedByFailure => "paused",
            Self::NeedsApproval => "needs approval",
            Self::Waiting => "waiting",
            Self::Ready => "ready",
            Self::CannotStart => "cannot start",
            Self::InProgress | Self::SubtasksRunning => "in progress",
            Self::Planning => "planning",
            Self::PlanProposed => "plan ready",
            Self::OverBudget | Self::Escalated => "needs a person",
            Self::Summarizing => "summarizing",
            Self::InReview => "in review",
            Self::PartlyDone => "partly done",
            Self::UnclearEnding => "maybe unfinished",
            Self::Answered => "answered",
            Self::Question => "needs a reply",
            Self::GaveUp => "gave up",
            Self::OnHold => "on hold",
            Self::Merging => "merging",
            Self::Publishing => "publishing",
            Self::PullRequestOpen => "pull request open",
            Self::Done => "done",
            Self::Reverted => "reverted",
            Self::Cancelled => "cancelled",
            Self::Failed => "failed",
        }
    }

    /// Reads a situation; `None` for one from a newer version.
    pub(crate) fn if_known<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Self>, D::Error> {
        Ok(serde_json::from_value(serde_json::Value::deserialize(from)?).ok())
    }
}

/// The step with which a person moves a task on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NextStep {
    /// Take a to-do.
    Claim,
    /// Correct the project, machine or agent.
    FixSettings,
    /// Allow work to begin.
    ApproveStart,
    /// Confirm or edit the proposed plan.
    ConfirmPlan,
    /// Raise the token budget of a plan.
    RaiseBudget,
    /// Approve the result, or request changes.
    Review,
    /// Reply to the agent.
    Reply,
    /// Queue the approved change again.
    Requeue,
    /// Give the task to an agent again.
    Retry,
    /// Cancel the task, or wait: a newer task of its schedule is unfinished.
    Cancel,
}

impl Task {
    /// Returns the situation. For one that only a newer version knows, the stage decides.
    #[must_use]
    pub fn situation(&self) -> Situation {
        self.situation.unwrap_or(match self.stage {
            Stage::PendingApproval => Situation::NeedsApproval,
            Stage::Waiting => Situation::Waiting,
            Stage::Ready => Situation::Ready,
            Stage::InProgress => Situation::InProgress,
            Stage::Review => Situation::InReview,
            Stage::Merging => Situation::Merging,
            Stage::Escalated => Situation::Escalated,
            Stage::Done => Situation::Done,
            Stage::Cancelled => Situation::Cancelled,
            Stage::Failed => Situation::Failed,
        })
    }

    /// Returns the step that the task needs from a person, if its actions include that.
    #[must_use]
    pub fn next_step(&self) -> Option<NextStep> {
        let with = |action, step| self.allows(action).then_some(step);
        let step = match self.situation() {
            Situation::ToDo => with(Action::Claim, NextStep::Claim),
            Situation::CannotStart => Some(NextStep::FixSettings),
            Situation::OnHold if self.stage() == Stage::Merging => None,
            Situation::NeedsApproval
            | Situation::Waiting
            | Situation::Ready
            | Situation::SubtasksRunning
            | Situation::OnHold => with(Action::Confirm, NextStep::ApproveStart),
            Situation::PlanProposed => Some(NextStep::ConfirmPlan),
            Situation::OverBudget => with(Action::Assign, NextStep::RaiseBudget),
            Situation::InReview | Situation::PartlyDone | Situation::UnclearEnding
                if self.has_result_in_review() =>
            {
                with(Action::Accept, NextStep::Review).or(with(Action::Return, NextStep::Review))
            }
            Situation::InReview
            | Situation::PartlyDone
            | Situation::UnclearEnding
            | Situation::Answered
            | Situation::Question
            | Situation::GaveUp => with(Action::Return, NextStep::Reply),
            Situation::Escalated => {
                with(Action::Accept, NextStep::Requeue).or(with(Action::Assign, NextStep::Retry))
            }
            Situation::Scheduled
            | Situation::Stalled
            | Situation::Paused
            | Situation::PausedByFailure
            | Situation::InProgress
            | Situation::Planning
            | Situation::Summarizing
            | Situation::Merging
            | Situation::Publishing
            | Situation::PullRequestOpen
            | Situation::Done
            | Situation::Reverted
            | Situation::Cancelled
            | Situation::Failed => return None,
        };
        step.or(self.is_superseded().then_some(NextStep::Cancel))
    }

    /// Returns whether a result waits for its review, whether or not it is finished work.
    #[must_use]
    pub fn has_result_in_review(&self) -> bool {
        let situation = self.situation();
        let is_unfinished = matches!(situation, Situation::PartlyDone | Situation::UnclearEnding);
        situation == Situation::InReview || (is_unfinished && self.outcome().is_none())
    }

    /// Returns whether a newer task of the same schedule keeps this one from a retry or a reply.
    #[must_use]
    pub fn is_superseded(&self) -> bool {
        let wait = self.board.as_ref().and_then(|work| work.waiting_for.as_deref());
        matches!(wait, Some(Wait::ScheduleMovedOn { .. }))
    }

    /// Returns whether the task has a plan that waits for a person.
    #[must_use]
    pub fn has_proposal(&self) -> bool {
        self.situation() == Situation::PlanProposed
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn missing_or_newer_situation_falls_back_to_the_stage() {
        for (given, expected) in [
            (json!("on_hold"), Situation::OnHold),
            (json!("from_the_future"), Situation::Merging),
            (json!({"from": "the future"}), Situation::Merging),
            (Value::Null, Situation::Merging),
        ] {
            let task = json!({
                "id": "7", "status": "running", "progress": 0, "created_at": "", "created_by": "",
                "updated_at": "", "updated_by": "", "stage": "merging", "situation": given,
            });
            assert_eq!(serde_json::from_value::<Task>(task).unwrap().situation(), expected);
        }
    }
}
