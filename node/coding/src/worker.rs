//! The worker: starts agents for the tasks that are assigned to this machine.
//!
//! `runner` takes each assignment through `flow`, whose steps are in `repository_task`. The agent
//! runs through `agent_runs`, and everything else through `steps`, which retries transient errors.
//!
//! Beside them, `cleanup` removes the folders of finished tasks, `pauses` waits out usage limits,
//! `other_agents` tells the log which agents this machine has, and `health` which of
//! them are broken. `first_reviews` runs a repository's first reviewer, and `follow_ups` resumes
//! a task whose workspace a person works in. `costs` counts the tokens and the time of attempts.

mod agent_runs;
mod agent_trials;
mod assignments;
mod attachments;
mod attempt;
mod awake;
mod checkpoints;
mod cleanup;
mod costs;
mod dependencies;
mod ending;
mod first_reviews;
mod flow;
mod folders;
mod follow_ups;
mod handover;
mod hardware;
mod health;
mod logins;
mod opening;
mod other_agents;
mod pauses;
mod peer_questions;
mod placeholders;
mod plan_prompts;
mod progress;
mod prompt;
mod purges;
mod repository_task;
mod runner;
mod settings;
mod shared_agents;
mod steps;

use std::collections::BTreeSet;
use std::sync::Arc;

use assignments::{Assignment, Assignments, POLL_INTERVAL};
use checkpoints::Checkpoints;
use cleanup::Cleanup;
use first_reviews::FirstReviews;
use folders::Folders;
use follow_ups::FollowUps;
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use health::Health;
use nexus_contract::repos::AgentTrial;
use nexus_domain::command::board::Observation;
use nexus_domain::tasks::{self, Stage};
use nexus_domain::{Event, RepoId, TaskId, limits};
use nexus_node_core::Context;
use nexus_rt::boxed;
use opening::Opener;
use pauses::Pauses;
use progress::Progress;
use runner::TaskRunner;
use settings::WorkerSettings;
use tokio_util::sync::CancellationToken;
use tracing::Instrument as _;

use crate::components::Components;
use crate::router::Router;

/// Works on the tasks that are assigned to this machine.
#[derive(Debug)]
pub struct Worker {
    context: Context,
    runner: TaskRunner,
    /// The tool use of agents that work on tasks.
    pub progress: Progress,
    /// The work that people start in the workspaces of tasks.
    pub follow_ups: Arc<FollowUps>,
    /// Prepares workspaces for `nexus task open`.
    pub opener: Opener,
    /// This machine's offers and its daily limit.
    pub settings: Arc<WorkerSettings>,
    assignments: Arc<Assignments>,
    checkpoints: Arc<Checkpoints>,
    cleanup: Cleanup,
    pauses: Pauses,
    health: Health,
    first_reviews: FirstReviews,
}

impl Worker {
    pub(crate) fn new(components: &Components, router: &Arc<Router>) -> Arc<Self> {
        let context = &components.context;
        let assignments = Assignments::new(components);
        let settings = WorkerSettings::new(components);
        let checkpoints = Checkpoints::new(components, &assignments);
        let folders = Folders::new(components);
        let follow_ups = FollowUps::new(components, &folders);
        let opener = Opener::new(components, &folders);
        let runner = TaskRunner::new(
            components,
            router,
            &assignments,
            &settings,
            (&folders, &follow_ups),
            &checkpoints,
        );
        Arc::new(Self {
            context: context.clone(),
            runner,
            follow_ups,
            opener,
            progress: Progress::new(components, &assignments),
            cleanup: Cleanup::new(components, &folders, &checkpoints),
            pauses: Pauses::new(context, &settings),
            health: Health::new(components, &settings),
            first_reviews: FirstReviews::new(components, router, &settings, &folders),
            settings,
            assignments,
            checkpoints,
        })
    }

    /// Runs assignments and the worker's upkeep until the node stops.
    #[boxed]
    pub async fn run(self: Arc<Self>, stopping: CancellationToken) {
        let all = async {
            tokio::join!(
                Box::pin(self.follow_assignments()),
                Box::pin(self.cleanup.run()),
                Box::pin(self.assignments.costs.report_ended()),
                Box::pin(self.follow_ups.run()),
                Box::pin(self.first_reviews.run()),
                Box::pin(self.pauses.end_on_time()),
                Box::pin(self.health.report_changes()),
                Box::pin(other_agents::keep_current(&self.context, &self.settings)),
                Box::pin(hardware::keep_current(&self.context, &self.settings)),
                Box::pin(self.settings.watch_daily_limit())
            )
        };
        stopping.run_until_cancelled(all).await;
    }

    /// Starts this machine's agent for a repository without a prompt; `None` if that is impossible.
    #[boxed]
    pub async fn try_agent(&self, repo: &RepoId) -> Option<AgentTrial> {
        let offer = self.settings.own().offer_in(repo)?.clone();
        self.settings.trials.run(repo, &offer, &offer.agent).await
    }

    /// Returns whether a task's agent has finished on this machine, and the log lacks its result.
    pub fn has_unsubmitted_result(&self, task: TaskId) -> bool {
        self.assignment(task).is_some_and(|assignment| self.runner.has_finished(&assignment))
    }

    /// Returns a task's assignment, if it is in progress on this machine.
    fn assignment(&self, task: TaskId) -> Option<Assignment> {
        let found = self.context.cluster.read_local(|view| {
            tasks::task(view, task)?
                .map_or(Ok(None), |task| self.assignments.assignment_of(view, task))
        });
        found.ok().flatten()
    }

    /// Writes a task's cost to the log before its owner releases it.
    #[boxed]
    pub async fn report_cost(&self, task: TaskId) {
        let Some(assignment) = self.assignment(task) else { return };
        let owner = assignment.workflow.owner.as_deref().unwrap_or_default();
        let used = self.assignments.costs.so_far(&assignment, owner).await;
        // If this write fails, the caller's next write fails too and reports the error.
        if used.tokens > assignment.workflow.latest_tokens
            || used.millis > Some(assignment.workflow.latest_millis)
        {
            self.assignments.report(&assignment, Some(used), Observation::Cost).await.ok();
        }
        self.settings.check_daily_limit().await;
    }

    async fn follow_assignments(&self) {
        let mut known = BTreeSet::new();
        let mut followed = FuturesUnordered::new();
        let mut hints = self.context.cluster.background_hints();
        loop {
            let here = self.context.cluster.read_local(|view| {
                let all = tasks::in_stage(view, Stage::InProgress).take(limits::team::SCAN_MAX);
                all.map(|task| self.assignments.assignment_of(view, task?))
                    .collect::<Result<Vec<_>, _>>()
            });
            for found in here.unwrap_or_default().into_iter().flatten() {
                let key = (found.task.id, found.workflow.epoch);
                if known.insert(key) {
                    let span = tracing::error_span!(
                        "work",
                        task = u64::from(key.0),
                        epoch = u64::from(key.1)
                    );
                    followed.push(async move {
                        if found.workflow.started.is_some() {
                            Box::pin(self.runner.run(&found)).instrument(span).await;
                        } else {
                            self.progress.renew_lease(&found).await;
                        }
                        tokio::time::sleep(POLL_INTERVAL).await;
                        key
                    });
                }
            }
            // A task's owner may have moved to this machine.
            let is_relevant =
                |event: &Event| matches!(event, Event::Task { .. } | Event::Conversation { .. });
            // A new task starts at once, but a burst of events causes few reads.
            let next_read = tokio::time::sleep(POLL_INTERVAL);
            let changed = async {
                nexus_node_repos::wait_for_event(&mut hints, is_relevant).await;
                next_read.await;
                hints = hints.resubscribe();
            };
            tokio::select! {
                Some(key) = followed.next() => drop(known.remove(&key)),
                () = changed => {}
            }
        }
    }
}
