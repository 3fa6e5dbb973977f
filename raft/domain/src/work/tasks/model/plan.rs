//! The state of a parent task's plan.
//!
//! ```text
//! phase:  planning ⇄ proposed → running              → combining
//! stage:  any        review     waiting or escalated   ready, in progress, done
//! ```

use alloc::vec::Vec;

use minicbor::{Decode, Encode};
use nexus_ids::TaskId;

use super::{Action, Stage, Workflow};

/// The phase of a plan. A finished parent keeps its last one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum Phase {
    /// The parent's agent has yet to propose subtasks.
    #[default]
    #[n(0)]
    Planning,
    /// The proposal waits for a person.
    #[n(1)]
    Proposed,
    /// The parent waits for its subtasks.
    #[n(2)]
    Running,
    /// The parent's agent combines their answers.
    #[n(3)]
    Combining,
}

/// The state of a parent task. Its counters include subtasks that retention has deleted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Breakdown {
    /// The phase.
    #[n(0)]
    pub phase: Phase,
    /// The confirmed subtasks, in the order of the plan.
    #[n(2)]
    pub subtasks: Vec<TaskId>,
    /// The tokens that the subtasks have used, if any were reported.
    #[n(3)]
    pub tokens: Option<u64>,
    /// The number of subtasks that were proposed last, or confirmed.
    #[n(4)]
    pub total: u32,
    /// The number of subtasks that are done.
    #[n(5)]
    pub done: u32,
    /// The number of subtasks that are cancelled.
    #[n(6)]
    pub cancelled: u32,
    /// True from the parent's cancellation until all its subtasks are finished.
    #[n(7)]
    pub is_cancelling: bool,
    /// The number of the confirmation's step in the parent's history.
    #[n(8)]
    pub confirmed_step: Option<u64>,
    /// The parent's dependencies at the confirmation, on which its subtasks build.
    #[n(9)]
    pub needs: Option<Vec<TaskId>>,
}

impl Workflow {
    /// Returns the phase of the task's plan; `None` if the task is no parent.
    #[must_use]
    pub fn phase(&self) -> Option<Phase> {
        self.breakdown.as_ref().map(|plan| plan.phase)
    }

    /// Returns the tokens that the task and its subtasks have used, if any were reported.
    #[must_use]
    pub fn total_tokens(&self) -> Option<u64> {
        let of_subtasks = self.breakdown.as_ref().and_then(|plan| plan.tokens);
        self.tokens().into_iter().chain(of_subtasks).reduce(u64::saturating_add)
    }

    /// Returns whether the task has a plan that waits for a person.
    #[must_use]
    pub fn has_proposal(&self) -> bool {
        self.stage == Stage::Review && self.phase() == Some(Phase::Proposed)
    }

    pub(crate) fn subtask_ids(&self) -> &[TaskId] {
        self.breakdown.as_ref().map(|plan| plan.subtasks.as_slice()).unwrap_or_default()
    }

    pub(crate) fn set_phase(&mut self, phase: Phase) {
        if let Some(plan) = &mut self.breakdown {
            plan.phase = phase;
        }
    }

    /// Returns why a parent cannot take an action that its stage allows.
    pub(crate) fn plan_refusal(&self, action: Action) -> Option<&'static str> {
        let has_subtasks = !self.breakdown.as_ref()?.subtasks.is_empty();
        if action == Action::Claim {
            Some("only a worker's agent can plan it")
        } else if has_subtasks && matches!(action, Action::Depend | Action::Reopen) {
            Some("its plan is confirmed, so do this to one of its subtasks instead")
        } else {
            None
        }
    }
}
