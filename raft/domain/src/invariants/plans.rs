//! Invariants between parents, their proposals and their subtasks.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::{rows, timers};
use crate::kernel::store::{Direction, Fault, Read};
use crate::protocol::command::DueKind;
use crate::work::tasks::tables::{PROPOSED_PLANS, TASKS};
use crate::work::tasks::{self, Phase, Stage};

pub(super) fn check(state: &dyn Read, found: &mut Vec<String>) -> Result<(), Fault> {
    let has_timer = !timers(state, DueKind::Failover)?.is_empty();
    for row in rows!(TASKS, state) {
        let (id, task) = row?;
        let Some(work) = &task.workflow else { continue };
        let Some(plan) = &work.breakdown else { continue };
        let fits_stage = match plan.phase {
            Phase::Planning => work.stage != Stage::Merging,
            Phase::Proposed => work.stage == Stage::Review && PROPOSED_PLANS.has(state, id)?,
            Phase::Running => matches!(work.stage, Stage::Waiting | Stage::Escalated),
            Phase::Combining => {
                matches!(work.stage, Stage::Ready | Stage::InProgress | Stage::Done)
            }
        };
        let all = tasks::subtasks(state, work)?;
        let open = all.iter().filter(|it| !it.status.is_finished()).count();
        let finished = usize::try_from(plan.done.saturating_add(plan.cancelled)).unwrap_or(0);
        let rules = [
            (fits_stage || work.stage == Stage::Cancelled, "its phase does not fit its stage"),
            (open.saturating_add(finished) == plan.subtasks.len(), "it miscounts its subtasks"),
            (
                all.iter().flat_map(|it| &it.workflow).all(|it| it.parent == Some(id)),
                "it is no parent",
            ),
            (has_timer || tasks::next_plan_step(state, work)?.is_none(), "its plan is stuck"),
        ];
        let broken = rules.into_iter().filter(|(holds, _)| !holds);
        found.extend(broken.map(|(_, rule)| format!("task {id}: {rule}: {work:?}")));
    }
    for row in rows!(PROPOSED_PLANS, state) {
        let (id, _) = row?;
        if !TASKS.has(state, id)? {
            found.push(format!("plan of task {id}: the task is gone"));
        }
    }
    Ok(())
}
