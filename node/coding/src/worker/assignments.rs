//! Follows the tasks assigned to this machine. Assignments are stored only in the log, so a
//! restarted node resumes them.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use nexus_domain::command::BoardCommand;
use nexus_domain::command::board::Sighting;
use nexus_domain::conversations::caller_row;
use nexus_domain::tasks::{self, Stage, Task, Work};
use nexus_domain::{Actor, Command, Event, Fault, Read, limits, people};
use nexus_node_core::Context;
use nexus_raft::{Hint, ProposeError, Request};
use tokio::sync::broadcast::Receiver;
use tokio::sync::broadcast::error::RecvError;
use tokio_util::sync::CancellationToken;

use super::progress::Progress;
use crate::access::audit::AuditLog;
use crate::components::Components;
use crate::models::Models;
use crate::router::Router;
use crate::sessions::owners::SessionOwners;
use crate::usage::Usage;

/// The interval for polling a run, and the minimum interval between reads of the board.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Maximum interval between progress reports.
const REPORT_MILLIS_MAX: u64 = 60_000;
/// The shorter maximum for a task with a token limit, which can be overshot between reports.
const LIMITED_REPORT_MILLIS_MAX: u64 = 5_000;

/// A snapshot of a task that is assigned to this machine.
pub(crate) struct Assignment {
    pub(crate) task: Task,
    pub(crate) work: Work,
}

impl Assignment {
    /// Returns the interval between progress reports. A lease survives two lost reports.
    pub(crate) fn report_interval(&self) -> Duration {
        let most = if self.work.tokens_max.is_some() {
            LIMITED_REPORT_MILLIS_MAX
        } else {
            REPORT_MILLIS_MAX
        };
        Duration::from_millis(most.min(self.work.lease_ticks / 4))
    }

    /// Returns whether the task is still in progress under this assignment.
    pub(crate) fn is_current(&self, state: &impl Read) -> Result<bool, Fault> {
        let now = tasks::task(state, self.task.id)?.and_then(|task| task.work);
        Ok(now.is_some_and(|now| (now.stage, now.epoch) == (Stage::InProgress, self.work.epoch)))
    }
}

/// Works on the tasks that are assigned to this machine.
#[derive(Debug)]
pub struct Worker {
    pub(crate) context: Context,
    pub(crate) audit: Arc<AuditLog>,
    pub(crate) owners: Arc<SessionOwners>,
    pub(crate) models: Arc<Models>,
    pub(crate) usage: Arc<Usage>,
    pub(crate) router: Arc<Router>,
    pub(crate) progress: Arc<Progress>,
}

impl Worker {
    pub(crate) fn new(components: &Components, router: &Arc<Router>) -> Arc<Self> {
        Arc::new(Self {
            context: components.context.clone(),
            audit: Arc::clone(&components.audit),
            owners: Arc::clone(&components.owners),
            models: Arc::clone(&components.models),
            usage: Arc::clone(&components.usage),
            router: Arc::clone(router),
            progress: Arc::default(),
        })
    }

    /// Runs assignments, removes finished worktrees and counts tokens until the node stops.
    pub async fn run(self: Arc<Self>, data: PathBuf, stopping: CancellationToken) {
        let root = data.join(tasks::WORKTREES);
        let root = std::path::absolute(&root).unwrap_or(root);
        let all = async {
            tokio::join!(
                self.follow_assignments(&root),
                self.remove_finished_worktrees(&root),
                self.watch_daily_limit()
            )
        };
        Box::pin(stopping.run_until_cancelled(all)).await;
    }

    async fn follow_assignments(&self, root: &Path) {
        let (mut known, mut followed) = (BTreeSet::new(), FuturesUnordered::new());
        let mut hints = self.context.cluster.hints();
        loop {
            let here = self.context.cluster.read_local(|view| {
                let all = tasks::in_stage(view, Stage::InProgress).take(limits::team::WALK_MAX);
                all.map(|task| self.assignment_of(view, task?)).collect::<Result<Vec<_>, _>>()
            });
            for found in here.unwrap_or_default().into_iter().flatten() {
                let key = (found.task.id, found.work.epoch);
                if known.insert(key) {
                    followed.push(async move {
                        match &found.work.started {
                            Some(started) => Box::pin(self.run_agent(&found, started, root)).await,
                            None => self.renew_lease(&found).await,
                        }
                        tokio::time::sleep(POLL_INTERVAL).await;
                        key
                    });
                }
            }
            // A task's owner may have moved to this machine.
            let is_relevant =
                |event: &Event| matches!(event, Event::Task { .. } | Event::Conversation { .. });
            tokio::select! {
                Some(key) = followed.next() => drop(known.remove(&key)),
                () = wait_for_event(&mut hints, is_relevant) => {}
            }
        }
    }

    /// Returns a task's assignment, if an agent works on it on this machine.
    pub(crate) fn assignment_of(
        &self,
        state: &impl Read,
        task: Task,
    ) -> Result<Option<Assignment>, Fault> {
        let Some(work) = task.work.clone().filter(|work| work.stage == Stage::InProgress) else {
            return Ok(None);
        };
        let node = match (&work.started, &work.owner) {
            (Some(started), _) => Some(started.node),
            (None, Some(owner)) if !people::is_person(owner) => {
                caller_row(state, owner)?.map(|row| row.home)
            }
            (None, _) => None,
        };
        Ok((node == Some(self.context.cluster.node())).then_some(Assignment { task, work }))
    }

    /// Returns whether an assignment is still current in the local state.
    pub(crate) fn is_current(&self, assignment: &Assignment) -> bool {
        self.context.cluster.read_local(|view| assignment.is_current(view)).unwrap_or(false)
    }

    /// Reports progress or an outcome. A repeated outcome is harmless, because the first one ends
    /// the epoch.
    pub(crate) async fn report(
        &self,
        assignment: &Assignment,
        tokens: Option<u64>,
        what: Sighting,
    ) -> Result<(), ProposeError> {
        self.propose(BoardCommand::Saw {
            task: assignment.task.id,
            epoch: assignment.work.epoch,
            tokens,
            what,
        })
        .await
    }

    pub(crate) async fn propose(&self, command: BoardCommand) -> Result<(), ProposeError> {
        let request = Request { actor: Actor::Node, id: None, command: Command::Board(command) };
        self.context.cluster.propose(request).await.map(drop)
    }
}

/// Waits for a matching event, then briefly longer, so that one read covers a burst of events.
pub(crate) async fn wait_for_event(
    hints: &mut Receiver<Hint>,
    is_relevant: impl Fn(&Event) -> bool,
) {
    loop {
        match hints.recv().await {
            Ok(Hint::Applied { events, .. }) if !events.iter().any(&is_relevant) => {}
            Ok(_) | Err(RecvError::Lagged(_)) => break,
            // The node is stopping, and will cancel this future.
            Err(RecvError::Closed) => std::future::pending().await,
        }
    }
    tokio::time::sleep(POLL_INTERVAL).await;
    *hints = hints.resubscribe();
}
