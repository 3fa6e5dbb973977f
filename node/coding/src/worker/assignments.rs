//! The tasks assigned to this machine. Assignments are stored only in the log, so a restarted node
//! resumes them.

use std::sync::Arc;
use std::time::Duration;

use nexus_domain::command::BoardCommand;
use nexus_domain::command::board::Observation;
use nexus_domain::command::repos::{RepoCommand, Report};
use nexus_domain::conversations::caller_row;
use nexus_domain::limits::team::{NOTE_CHARS_MAX, OUTPUT_CHARS_MAX};
use nexus_domain::pauses::Work;
use nexus_domain::tasks::{self, Stage, StepKind, Task, Used, Workflow};
use nexus_domain::{Actor, Command, Event, Fault, Read, Rejection, people};
use nexus_node_core::Context;
use nexus_node_repos::RepoError;
use nexus_raft::{Cluster, Hint, ProposeError, Request};
use tokio::sync::broadcast::Receiver;

use super::costs::Costs;
use crate::components::Components;

/// The interval for polling a run, and the minimum interval between reads of the board.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The delay before a retry when there is no quorum, or no capacity for a run.
pub(crate) const RETRY_DELAY: Duration = Duration::from_secs(1);
/// Maximum interval between progress reports.
const REPORT_MILLIS_MAX: u64 = 60_000;
/// The shorter maximum for a task with a token limit, which can be overshot between reports.
const LIMITED_REPORT_MILLIS_MAX: u64 = 5_000;

/// A snapshot of a task that is assigned to this machine.
#[derive(Clone)]
pub(crate) struct Assignment {
    pub(crate) task: Task,
    pub(crate) workflow: Workflow,
}

impl Assignment {
    /// Returns the interval between progress reports. A lease survives two lost reports.
    pub(crate) fn report_interval(&self) -> Duration {
        // A subtask shares its parent's limit, which may be set at any time.
        let most = if self.workflow.tokens_max.is_some() || self.workflow.parent.is_some() {
            LIMITED_REPORT_MILLIS_MAX
        } else {
            REPORT_MILLIS_MAX
        };
        Duration::from_millis(most.min(self.workflow.lease_ticks / 4))
    }

    /// Returns whether the task is still in progress under this assignment.
    pub(crate) fn is_current(&self, state: &dyn Read) -> Result<bool, Fault> {
        let now = tasks::task(state, self.task.id)?.and_then(|task| task.workflow);
        Ok(now
            .is_some_and(|now| (now.stage, now.epoch) == (Stage::InProgress, self.workflow.epoch)))
    }
}

/// Reads this machine's assignments from the log, and reports on them.
#[derive(Debug)]
pub(crate) struct Assignments {
    context: Context,
    /// The tokens and the time of attempts.
    pub(crate) costs: Costs,
}

impl Assignments {
    pub(crate) fn new(components: &Components) -> Arc<Self> {
        Arc::new(Self { context: components.context.clone(), costs: Costs::new(components) })
    }

    /// Returns a task's assignment, if an agent works on it on this machine.
    pub(crate) fn assignment_of(
        &self,
        state: &dyn Read,
        task: Task,
    ) -> Result<Option<Assignment>, Fault> {
        let Some(work) = task.workflow.clone().filter(|work| work.stage == Stage::InProgress)
        else {
            return Ok(None);
        };
        let node = match (&work.started, &work.owner) {
            (Some(started), _) => Some(started.node),
            (None, Some(owner)) if !people::is_person(owner) => {
                caller_row(state, owner)?.map(|row| row.home)
            }
            (None, _) => None,
        };
        Ok((node == Some(self.context.cluster.node()))
            .then_some(Assignment { task, workflow: work }))
    }

    /// Returns whether an assignment is still current in the local state.
    pub(crate) fn is_current(&self, assignment: &Assignment) -> bool {
        self.context.cluster.read_local(|view| assignment.is_current(view)).unwrap_or(false)
    }

    /// Returns the name of the person who has paused an assignment's task.
    pub(crate) fn paused_by(&self, assignment: &Assignment) -> Option<String> {
        let name = self.context.cluster.read_local(|view| {
            let person = Work::Task(&assignment.workflow).paused_by(view)?;
            person.map(|id| people::name_of(view, &id)).transpose()
        });
        name.ok().flatten()
    }

    /// Returns whether an assignment is current, and not paused. A paused one still takes reports.
    pub(crate) fn may_continue(&self, assignment: &Assignment) -> bool {
        self.is_current(assignment) && self.paused_by(assignment).is_none()
    }

    /// Returns the latest snapshot of an assignment; `None` if it has ended.
    pub(crate) fn reload(&self, assignment: &Assignment) -> Option<Assignment> {
        let task = self.context.cluster.read_local(|view| tasks::task(view, assignment.task.id));
        let task = task.ok()??;
        let work = task.workflow.clone()?;
        let is_same = (work.stage, work.epoch) == (Stage::InProgress, assignment.workflow.epoch);
        is_same.then_some(Assignment { task, workflow: work })
    }

    /// Waits until an assignment has ended, or is paused.
    pub(crate) async fn ended(&self, assignment: &Assignment) {
        let mut hints = self.context.cluster.background_hints();
        let changed = Event::Task { id: assignment.task.id };
        let is_relevant = |event: &Event| *event == changed || *event == Event::Pause;
        while self.may_continue(assignment) {
            nexus_node_repos::wait_for_event(&mut hints, is_relevant).await;
        }
    }

    /// Returns the number of attempts just before this one that were interrupted, with no
    /// submission, failure or feedback since.
    pub(crate) fn interruptions(&self, assignment: &Assignment) -> u64 {
        const NEUTRAL: [StepKind; 3] = [StepKind::Assigned, StepKind::Prepared, StepKind::Rescued];
        let count = self.context.cluster.read_local(|view| {
            let mut count = 0;
            for step in tasks::steps(view, assignment.task.id) {
                let kind = step?.kind;
                if kind == StepKind::Interrupted {
                    count += 1;
                } else if !NEUTRAL.contains(&kind) {
                    break;
                }
            }
            Ok(count)
        });
        count.unwrap_or(0)
    }

    /// Reports progress or an outcome. A repeated outcome is harmless, because the first one ends
    /// the epoch.
    pub(crate) async fn report(
        &self,
        assignment: &Assignment,
        used: Option<Used>,
        mut what: Observation,
    ) -> Result<(), ProposeError> {
        let task = assignment.task.id;
        let parts = if let Observation::Proposed { text, .. } = &mut what {
            tasks::split_text(task, text, OUTPUT_CHARS_MAX)
        } else if let Observation::Failed { why, .. } = &mut what {
            tasks::split_text(task, why, NOTE_CHARS_MAX)
        } else {
            Vec::new()
        };
        nexus_node_repos::keep_texts(&self.context.cluster, parts).await?;
        let epoch = assignment.workflow.epoch;
        let Used { tokens, millis } = used.unwrap_or_default();
        let command = BoardCommand::Observe { task, epoch, tokens, millis, what };
        propose(&self.context.cluster, command).await
    }

    /// Reports the outcome of an assignment, and retries until the assignment has ended.
    pub(crate) async fn finish(
        &self,
        assignment: &Assignment,
        used: Option<Used>,
        mut outcome: Observation,
    ) {
        while self.is_current(assignment) {
            match self.report(assignment, used, outcome.clone()).await {
                Ok(()) => return,
                Err(ProposeError::Rejected(Rejection::Conflict { .. })) => {}
                Err(error @ (ProposeError::Rejected(_) | ProposeError::TooLarge { .. })) => {
                    let why = format!("cannot submit the result: {error}");
                    outcome = Observation::Failed { why, was_stopped: true };
                }
                Err(error) => tracing::debug!(%error, "cannot report the end of a task yet"),
            }
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }

    /// Like [`Self::report`], for the reports about a task's code.
    pub(crate) async fn report_code(
        &self,
        assignment: &Assignment,
        used: Option<Used>,
        report: Report,
    ) -> Result<(), RepoError> {
        let task = assignment.task.id;
        let epoch = assignment.workflow.epoch;
        let Used { tokens, millis } = used.unwrap_or_default();
        let command = RepoCommand::Report { task, epoch, tokens, millis, report };
        nexus_node_repos::propose(&self.context.cluster, command).await
    }
}

/// Returns a delay that doubles with each failure, up to a maximum.
pub(crate) fn backoff(first: Duration, failures: u64, max: Duration) -> Duration {
    let factor = 2_u32.saturating_pow(u32::try_from(failures).unwrap_or(u32::MAX));
    first.saturating_mul(factor).min(max)
}

/// Proposes a task command as this node.
pub(crate) async fn propose(cluster: &Cluster, command: BoardCommand) -> Result<(), ProposeError> {
    let request = Request { actor: Actor::Node, id: None, command: Command::Board(command) };
    cluster.propose(request).await.map(drop)
}

/// Waits for a matching event, then briefly longer, so that one read covers a burst of events.
pub(crate) async fn wait_for_event(
    hints: &mut Receiver<Hint>,
    is_relevant: impl Fn(&Event) -> bool,
) {
    nexus_node_repos::wait_for_event(hints, is_relevant).await;
    tokio::time::sleep(POLL_INTERVAL).await;
    *hints = hints.resubscribe();
}
