//! The worker: starts agents for the tasks that are assigned to this machine.

mod agent_runs;
mod assignments;
mod checkpoints;
mod handover;
mod progress;
mod settings;
mod worktrees;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use agent_runs::TaskRunner;
use assignments::{Assignments, POLL_INTERVAL, wait_for_event};
use checkpoints::Checkpoints;
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use nexus_domain::command::board::Observation;
use nexus_domain::tasks::{self, Stage};
use nexus_domain::{Event, limits};
use nexus_raft::Cluster;
use progress::Progress;
use settings::WorkerSettings;
use tokio_util::sync::CancellationToken;
use worktrees::Worktrees;

use crate::components::Components;
use crate::router::Router;

/// Works on the tasks that are assigned to this machine.
#[derive(Debug)]
pub struct Worker {
    cluster: Cluster,
    runner: TaskRunner,
    /// The tool use of agents that work on tasks.
    pub progress: Progress,
    /// This machine's offers and its daily limit.
    pub settings: Arc<WorkerSettings>,
    assignments: Arc<Assignments>,
    checkpoints: Arc<Checkpoints>,
    worktrees: Arc<Worktrees>,
}

impl Worker {
    pub(crate) fn new(components: &Components, router: &Arc<Router>) -> Arc<Self> {
        let assignments = Assignments::new(components);
        let settings = WorkerSettings::new(components);
        let worktrees = Worktrees::new(components, &assignments);
        Arc::new(Self {
            cluster: components.context.cluster.clone(),
            runner: TaskRunner::new(components, router, &assignments, &settings, &worktrees),
            progress: Progress::new(components, &assignments),
            checkpoints: Checkpoints::new(components, &assignments),
            settings,
            assignments,
            worktrees,
        })
    }

    /// Runs assignments, removes finished worktrees and counts tokens until the node stops.
    pub async fn run(self: Arc<Self>, data: PathBuf, stopping: CancellationToken) {
        let root = data.join(tasks::WORKTREES);
        let root = std::path::absolute(&root).unwrap_or(root);
        let all = async {
            tokio::join!(
                self.follow_assignments(&root),
                self.worktrees.remove_finished(&root),
                self.settings.watch_daily_limit()
            )
        };
        Box::pin(stopping.run_until_cancelled(all)).await;
    }

    /// Writes a task's cost to the log before its owner releases it.
    pub async fn report_cost(&self, task: u64) {
        let found = self.cluster.read_local(|view| {
            tasks::task(view, task)?
                .map_or(Ok(None), |task| self.assignments.assignment_of(view, task))
        });
        let Ok(Some(assignment)) = found else { return };
        let tokens = self
            .assignments
            .tokens_used(&assignment, assignment.work.owner.as_deref().unwrap_or_default())
            .await;
        // If this write fails, the caller's next write fails too and reports the error.
        if tokens > assignment.work.latest_tokens {
            self.assignments.report(&assignment, tokens, Observation::Cost).await.ok();
        }
        self.settings.check_daily_limit().await;
    }

    async fn follow_assignments(&self, root: &Path) {
        let (mut known, mut followed) = (BTreeSet::new(), FuturesUnordered::new());
        let mut hints = self.cluster.hints();
        loop {
            let here = self.cluster.read_local(|view| {
                let all = tasks::in_stage(view, Stage::InProgress).take(limits::team::SCAN_MAX);
                all.map(|task| self.assignments.assignment_of(view, task?))
                    .collect::<Result<Vec<_>, _>>()
            });
            for found in here.unwrap_or_default().into_iter().flatten() {
                let key = (found.task.id, found.work.epoch);
                if known.insert(key) {
                    followed.push(async move {
                        match &found.work.started {
                            Some(started) => {
                                Box::pin(self.runner.run_agent(&found, started, root)).await;
                            }
                            None => self.progress.renew_lease(&found).await,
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
}
