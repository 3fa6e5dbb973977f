//! Reads where tasks run now, and from which absent machines they have moved.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use nexus_ids::{CallerId as _, NodeId, TaskId};

use crate::conversation::assignments::IN_PROGRESS;
use crate::kernel::store::{Direction, Fault, Read};
use crate::protocol::limits::team;
use crate::work::agents;
use crate::work::tasks::model::{StepKind, Task, Workflow};
use crate::work::tasks::tables::{STEPS, TASKS};
use crate::work::wording::{Absence, absent_machine, assigned_machine};

/// A task's move away from an absent machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failover {
    /// The time at which the work continued, in milliseconds since 1970.
    pub at: u64,
    /// The name of the absent machine.
    pub from: String,
    /// True if it had announced a sleep.
    pub was_asleep: bool,
    /// The name of the machine that took over.
    pub to: String,
}

/// Returns the tasks in progress whose agents a worker has started.
pub fn on_workers(state: &dyn Read) -> impl Iterator<Item = Result<Task, Fault>> {
    let keys = IN_PROGRESS.keys(state, IN_PROGRESS.text_prefix_range("node/"), Direction::Forward);
    keys.map(move |key| TASKS.require(state, key?.1))
}

/// Returns a task's failovers, oldest first. An assignment alone is none: the new machine must have
/// reported a workspace or a result.
pub fn failovers(state: &dyn Read, task: TaskId) -> Result<Vec<Failover>, Fault> {
    let mut reader = FailoverReader::default();
    let mut found = Vec::new();
    for row in STEPS.rows(state, STEPS.prefix_range::<TaskId>(task), Direction::Forward) {
        let (_, step) = row?;
        found.extend(reader.read(step.kind, &step.text, step.at));
    }
    Ok(found)
}

/// The parts of a failover that the steps so far have named.
#[derive(Default)]
struct FailoverReader {
    absent: Option<(String, Absence)>,
    assigned: Option<String>,
}

impl FailoverReader {
    fn read(&mut self, kind: StepKind, text: &str, at: u64) -> Option<Failover> {
        if kind == StepKind::Interrupted {
            let (machine, absence) = absent_machine(text)?;
            *self = Self { absent: Some((machine.into(), absence)), assigned: None };
        } else if kind == StepKind::Assigned {
            self.assigned = assigned_machine(text).map(String::from);
        } else if matches!(kind, StepKind::Released | StepKind::Cancelled | StepKind::Queued) {
            *self = Self::default();
        } else if matches!(kind, StepKind::Prepared | StepKind::Submitted) {
            let (from, absence) = self.absent.take()?;
            let to = self.assigned.take().filter(|to| *to != from)?;
            return Some(Failover { at, from, was_asleep: matches!(absence, Absence::Asleep), to });
        }
        None
    }
}

/// Returns the task in progress for which a session was started.
pub fn started_for(state: &dyn Read, agent: &str, session: &str) -> Result<Option<Task>, Fault> {
    let range = IN_PROGRESS.prefix_range::<String>(&format!("{agent}:{session}"));
    for key in IN_PROGRESS.keys(state, range, Direction::Forward).take(team::SCAN_MAX) {
        let task = TASKS.require(state, key?.1)?;
        if task.workflow.as_ref().is_some_and(|work| work.started.is_some()) {
            return Ok(Some(task));
        }
    }
    Ok(None)
}

/// Returns the machine to which the session of a task's owner was moved, if it ever was.
pub fn moved_to(state: &dyn Read, work: &Workflow) -> Result<Option<NodeId>, Fault> {
    let Some((agent, session)) =
        work.owner.as_ref().and_then(|owner| owner.caller_kind().conversation())
    else {
        return Ok(None);
    };
    Ok(agents::session_owner(state, agent, session)?.map(|owner| owner.node))
}

#[cfg(test)]
mod tests {
    use super::*;

    const ASLEEP: (StepKind, &str) = (StepKind::Interrupted, "lap went to sleep");
    const RESUMED: (StepKind, &str) = (StepKind::Assigned, "to desk, which resumes it");
    const PREPARED: (StepKind, &str) = (StepKind::Prepared, "");

    fn read(steps: &[(StepKind, &str)]) -> Option<Failover> {
        let mut reader = FailoverReader::default();
        steps.iter().find_map(|(kind, text)| reader.read(*kind, text, 7))
    }

    #[test]
    fn failover_needs_an_absence_another_machine_and_its_workspace() {
        let moved = Failover { at: 7, from: "lap".into(), was_asleep: true, to: "desk".into() };
        assert_eq!(read(&[ASLEEP, RESUMED, PREPARED]), Some(moved));
        assert_eq!(read(&[ASLEEP, RESUMED]), None);
        assert_eq!(read(&[ASLEEP, PREPARED, RESUMED, PREPARED]), None);
        assert_eq!(read(&[ASLEEP, (StepKind::Assigned, "to a new agent on lap"), PREPARED]), None);
        assert_eq!(read(&[(StepKind::Interrupted, "a usage limit"), RESUMED, PREPARED]), None);
    }
}
