//! Finds the ready tasks that no worker can start, such as those with a mistyped machine.

use nexus_contract::board::Wait;
use nexus_domain::command::board::Placement;
use nexus_domain::tasks::{Stage, Task};
use nexus_domain::{Fault, Read};

use super::waiting;

/// A search within one read. Every page counts the Inbox, so of many tasks with the same settings,
/// only the first is matched against the workers.
#[derive(Debug, Default)]
pub(super) struct StuckTasks {
    /// The project, the placement and the confirmation of new tasks that were not stuck.
    startable: Vec<(String, Option<Placement>, bool)>,
}

impl StuckTasks {
    /// Returns whether a task is stuck.
    pub(super) fn contains(&mut self, state: &dyn Read, task: &Task) -> Result<bool, Fault> {
        let Some(work) = task.work.as_ref().filter(|work| work.stage == Stage::Ready) else {
            return Ok(false);
        };
        let is_new = work.epoch.0 == 0 && work.owner.is_none();
        let settings = (work.project.clone(), work.placement.clone(), work.is_confirmed);
        if is_new && self.startable.contains(&settings) {
            return Ok(false);
        }
        let wait = waiting::reason(state, task, work)?;
        let is_stuck = wait.as_ref().is_some_and(|wait| wait.needs_fix(work.is_confirmed));
        // Any other reason is the task's own, and hides whether a worker could start it.
        let is_by_settings = matches!(wait, None | Some(Wait::Worker(_) | Wait::Confirmation));
        if is_new && is_by_settings && !is_stuck {
            self.startable.push(settings);
        }
        Ok(is_stuck)
    }
}
