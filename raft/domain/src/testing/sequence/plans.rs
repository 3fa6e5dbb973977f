//! Plans in a generated log: the steps that only a parent task takes.

use alloc::vec::Vec;
use alloc::{format, vec};

use nexus_ids::{NodeId, TaskId};

use super::Sequence;
use crate::protocol::command::board::{Move, Observation, Subtask};
use crate::protocol::command::{BoardCommand, Command};
use crate::protocol::entry::Proposal;
use crate::work::tasks::{Stage, Workflow};

impl Sequence {
    /// Makes the next step of a parent task.
    pub(super) fn advance_plan(
        &mut self,
        task: TaskId,
        work: &Workflow,
    ) -> Option<(NodeId, Proposal)> {
        work.breakdown.as_ref()?;
        if work.stage == Stage::InProgress {
            let text = "Here is the result.".into();
            let what = Observation::Proposed { text, subtasks: self.some_subtasks() };
            let observe = BoardCommand::Observe {
                task,
                epoch: work.epoch,
                tokens: Some(10),
                millis: Some(5),
                what,
            };
            return self.as_node(work.started.as_ref()?.node, Command::Board(observe));
        }
        let command = if work.has_proposal() {
            let subtasks = self.random.chance(50).then(|| self.some_subtasks());
            BoardCommand::ConfirmPlan {
                task,
                revision: Some(work.revision()),
                subtasks,
                note: None,
            }
        } else {
            let tokens_max = work.total_tokens().map(|used| used.saturating_add(15));
            let what = Move::Assign { owner: None, tokens_max };
            BoardCommand::Move {
                task,
                epoch: None,
                text: "for good reasons".into(),
                what,
                revision: None,
            }
        };
        self.as_person(Command::Board(command))
    }

    /// Makes up to three subtasks, which occasionally have an invalid dependency.
    fn some_subtasks(&mut self) -> Vec<Subtask> {
        let count = self.random.below(3).saturating_add(1);
        let subtask = |position: u64| {
            let has_dependency = self.random.chance(if position == 2 { 5 } else { 30 });
            let after = if has_dependency { vec![2] } else { Vec::new() };
            Subtask { title: format!("Part {position}"), after, ..Subtask::default() }
        };
        (1..=count).map(subtask).collect()
    }
}
