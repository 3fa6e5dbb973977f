//! The facts that older nodes leave out of their answers. Nothing new belongs here.

use crate::board::{Outcome, PlanPhase, PullRequestState, Situation, Stage};
use crate::repos::LandMode;
use crate::tasks::Task;

/// Infers the situation of a task from nexus 0.20 or earlier.
pub(crate) fn situation(task: &Task) -> Situation {
    if let Some(schedule) = &task.schedule {
        return if schedule.paused { Situation::Paused } else { Situation::Scheduled };
    }
    let work = task.board.as_ref();
    let needs_fix = work.and_then(|it| Some(it.waiting_for.as_ref()?.needs_fix(it.confirmed)));
    let pull_request = task.code().and_then(|code| code.pull_request_state);
    let plan = task.plan.as_ref();
    let phase = plan.map(|plan| plan.phase);
    let has_subtasks = plan.is_some_and(|plan| !plan.subtasks.is_empty());
    let land = task.code().and_then(|code| code.land);
    match task.stage() {
        _ if task.code().is_some_and(|code| code.hold.is_some()) => Situation::OnHold,
        Stage::PendingApproval => Situation::NeedsApproval,
        Stage::Ready if work.is_none() => Situation::ToDo,
        Stage::Ready if needs_fix == Some(true) => Situation::CannotStart,
        Stage::Waiting | Stage::Ready if has_subtasks => Situation::SubtasksRunning,
        Stage::Waiting => Situation::Waiting,
        Stage::Ready => Situation::Ready,
        Stage::InProgress if phase == Some(PlanPhase::Planning) => Situation::Planning,
        Stage::InProgress if phase == Some(PlanPhase::Combining) => Situation::Summarizing,
        Stage::InProgress => Situation::InProgress,
        Stage::Review if phase == Some(PlanPhase::Proposed) => Situation::PlanProposed,
        Stage::Review => match task.outcome() {
            None => Situation::InReview,
            Some(Outcome::Answer) => Situation::Answered,
            Some(Outcome::Question) => Situation::Question,
            Some(Outcome::GaveUp) => Situation::GaveUp,
        },
        Stage::Merging if land == Some(LandMode::Pr) => Situation::Publishing,
        Stage::Merging => Situation::Merging,
        Stage::Escalated if plan.is_some_and(|it| it.over_budget) => Situation::OverBudget,
        Stage::Escalated => Situation::Escalated,
        Stage::Done if pull_request == Some(PullRequestState::Open) => Situation::PullRequestOpen,
        Stage::Done => Situation::Done,
        Stage::Cancelled => Situation::Cancelled,
        Stage::Failed => Situation::Failed,
    }
}
