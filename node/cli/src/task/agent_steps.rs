//! Shows what the agent of a followed task is doing.

use std::time::Duration;

use nexus_contract::agents::{Purpose, Run, RunStatus};
use nexus_contract::board::Stage;
use nexus_contract::tasks::Task;
use tokio::time::{Instant, timeout};

use crate::machine::MachineArgs;
use crate::out::Out;
use crate::person::CallerArgs;

/// The interval between two questions to the task's machine, and the timeout of each.
const ASK_INTERVAL: Duration = Duration::from_secs(1);
/// The most characters of a step.
const STEP_CHARS_MAX: usize = 72;

/// The steps that were shown.
#[derive(Debug, Default)]
pub(super) struct AgentSteps {
    asked_at: Option<Instant>,
    /// The run whose step was shown last, and the number of its tool uses then.
    shown: Option<(String, u32)>,
}

impl AgentSteps {
    /// Prints the agent's current step, if it is new. Another machine names it only to a person who
    /// may read its sessions.
    pub(super) async fn show(&mut self, caller: &CallerArgs, task: &Task, out: &mut Out) {
        let machine = task.board.as_ref().and_then(|work| work.started_on.clone());
        let is_due = self.asked_at.is_none_or(|at| at.elapsed() >= ASK_INTERVAL);
        if machine.is_none() || task.stage() != Stage::InProgress || !is_due {
            return;
        }

        let asked = MachineArgs { on: machine, ..MachineArgs::here(caller) };
        let answer = timeout(ASK_INTERVAL, asked.machines()).await;
        self.asked_at = Some(Instant::now());
        let Ok(Ok(machines)) = answer else { return };

        let mut runs = machines.iter().flat_map(|machine| &machine.runs);
        if let Some(run) = runs.find(|run| is_working_on(run, task))
            && let Some(step) = self.next_step(run)
        {
            out.note(&format!("  {step}"));
        }
    }

    /// Returns the first line of a run's latest step, unless that was shown.
    fn next_step(&mut self, run: &Run) -> Option<String> {
        let step = run.steps.last()?;
        let position = (run.id.clone(), run.tools);
        if self.shown.replace(position.clone()) == Some(position) {
            return None;
        }

        let mut shown: String = step.lines().next()?.chars().take(STEP_CHARS_MAX).collect();
        if shown.len() < step.trim_end().len() {
            shown.push('…');
        }
        Some(shown)
    }
}

fn is_working_on(run: &Run, task: &Task) -> bool {
    let is_own =
        matches!(&run.purpose, Some(Purpose::Task { task: id, .. }) if id.to_string() == task.id);
    is_own && run.status == RunStatus::Running
}
