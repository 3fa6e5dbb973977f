//! The answer to "what if this machine goes offline?", in the form that clients get.

use nexus_contract::http::{IfOffline, OfflineOutcome, TaskFate, TaskOutcome};
use nexus_domain::tasks::{Fate, Task};
use nexus_domain::{Fault, Read};
use nexus_node_tools::work::tasks::convert_wait;
use nexus_raft::planner::forecast::{self, Outcome};
use nexus_raft::{MemberState, MemberStatus, Status};

/// Returns the forecast for a member; `None` if it is offline, or the leader has made none.
pub(crate) fn of(
    state: &dyn Read,
    status: &Status,
    member: &MemberStatus,
) -> Result<Option<IfOffline>, Fault> {
    let Some(writes) = member.writes_without else { return Ok(None) };
    let forecast = forecast::forecast(state, member.id, writes)?;
    Ok(Some(IfOffline {
        sleeps: outcome(state, status, &forecast.tasks, forecast.sleeps)?,
        vanishes: outcome(state, status, &forecast.tasks, forecast.vanishes)?,
    }))
}

/// Returns whether a member's forecast assumes that another one is online which does not answer.
pub(crate) fn counts_on_silent_member(status: &Status, member: &MemberStatus) -> bool {
    status.members.iter().any(|other| {
        other.id != member.id
            && other.state == MemberState::Up
            && other.link.is_some_and(|link| link.is_silent)
    })
}

fn outcome(
    state: &dyn Read,
    status: &Status,
    tasks: &[Task],
    outcome: Outcome,
) -> Result<OfflineOutcome, Fault> {
    let of_task = |task: &Task, fate| TaskOutcome { id: task.id.to_string(), fate };
    let Outcome::Continues(fates) = outcome else {
        let tasks = tasks.iter().map(|task| of_task(task, TaskFate::Blocked)).collect();
        return Ok(OfflineOutcome { writes_continue: false, tasks });
    };

    let mut outcomes = Vec::new();
    for (task, fate) in tasks.iter().zip(fates) {
        let fate = match fate {
            Fate::Resumes(node) => TaskFate::Resumes { on: status.name_of(node) },
            Fate::Waits(waiting) => {
                let known = task.workflow.as_ref().zip(waiting);
                let wait = known.map(|(work, waiting)| convert_wait(state, work, waiting));
                TaskFate::Waits { waiting_for: wait.transpose()? }
            }
            Fate::Stays => TaskFate::Stays,
        };
        outcomes.push(of_task(task, fate));
    }
    Ok(OfflineOutcome { writes_continue: true, tasks: outcomes })
}
