//! Finds the ready tasks that no worker can start, such as those with a mistyped machine.

use nexus_contract::board::{Wait, WorkerWait};
use nexus_domain::command::board::Placement;
use nexus_domain::tasks::{Stage, Task, Workflow};
use nexus_domain::{Epoch, Fault, Read};

use super::waiting;

/// The settings that decide whether a worker can start a new task.
#[derive(Debug, PartialEq, Eq)]
struct Settings {
    project: String,
    placement: Option<Placement>,
    is_confirmed: bool,
    /// Only a worker writes a plan.
    wants_plan: bool,
}

impl Settings {
    /// Returns the settings of a task that is ready, and has never been assigned.
    fn of(work: &Workflow) -> Option<Self> {
        let is_new = work.stage == Stage::Ready && work.epoch == Epoch(0) && work.owner.is_none();
        is_new.then(|| Self {
            project: work.project.clone(),
            placement: work.placement.clone(),
            is_confirmed: work.is_confirmed,
            wants_plan: work.breakdown.is_some(),
        })
    }
}

/// A search within one read. Every page counts the Inbox, so of many tasks with the same settings,
/// only the first is matched against the workers and the open agents.
#[derive(Debug, Default)]
pub(crate) struct StuckTasks {
    startable: Vec<Settings>,
    /// The reasons that depend on nothing but the settings.
    reasons: Vec<(Settings, Wait)>,
}

impl StuckTasks {
    /// Returns whether a task is stuck.
    pub(super) fn contains(&mut self, state: &dyn Read, task: &Task) -> Result<bool, Fault> {
        let Some(work) = task.work.as_ref().filter(|work| work.stage == Stage::Ready) else {
            return Ok(false);
        };
        if Settings::of(work).is_some_and(|settings| self.startable.contains(&settings)) {
            return Ok(false);
        }
        Ok(self.reason(state, task, work)?.is_some_and(|wait| wait.needs_fix(work.is_confirmed)))
    }

    /// Returns why a task waits, whether or not it is stuck.
    pub(super) fn reason(
        &mut self,
        state: &dyn Read,
        task: &Task,
        work: &Workflow,
    ) -> Result<Option<Wait>, Fault> {
        let Some(settings) = Settings::of(work) else { return waiting::reason(state, task, work) };
        let known = self.reasons.iter().find(|(known, _)| *known == settings);
        // A parent or a schedule may hold a task back for a reason that comes first.
        let stands_alone = work.parent.is_none() && task.scheduled_by.is_none();
        if let Some((_, wait)) = known.filter(|_| stands_alone) {
            return Ok(Some(wait.clone()));
        }
        let wait = waiting::reason(state, task, work)?;
        match &wait {
            Some(wait) if wait.needs_fix(work.is_confirmed) || lacks_worker(wait) => {
                self.reasons.push((settings, wait.clone()));
            }
            None | Some(Wait::Worker(_) | Wait::Confirmation) => self.startable.push(settings),
            // Any other reason is the task's own, and hides whether a worker could start it.
            Some(_) => {}
        }
        Ok(wait)
    }
}

/// Returns whether no machine is a worker for a task. Finding that out reads every open agent.
fn lacks_worker(wait: &Wait) -> bool {
    matches!(wait, Wait::Worker(WorkerWait::FreeAgent | WorkerWait::NoWorker { .. }))
}
