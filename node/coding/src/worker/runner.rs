//! Runs one attempt at a task, and reports why it failed if it did.
//!
//! The node submits the result, so the diff comes from git rather than from the agent, and the
//! agent needs no nexus tools.

use std::sync::Arc;

use nexus_contract::agents::{Outage, Run, RunStatus};
use nexus_domain::command::board::Observation;
use nexus_domain::command::repos::Report;
use nexus_domain::profiles::{self, Profile};
use nexus_domain::tasks::Used;
use nexus_node_core::Context;
use nexus_node_repos::RepoError;
use nexus_rt::{boxed, terminal};
use tokio::time::sleep;

use super::agent_runs::AgentRuns;
use super::assignments::{Assignment, Assignments, RETRY_DELAY};
use super::attempt::{Attempt, TaskError};
use super::awake::prevent_idle_sleep;
use super::checkpoints::Checkpoints;
use super::flow;
use super::folders::Folders;
use super::follow_ups::FollowUps;
use super::pauses::Pauses;
use super::repository_task::RepositoryTasks;
use super::settings::WorkerSettings;
use crate::components::Components;
use crate::peers::Peers;
use crate::router::Router;

/// Runs assignments, and turns their errors into reports.
#[derive(Debug)]
pub(crate) struct TaskRunner {
    context: Context,
    peers: Arc<Peers>,
    assignments: Arc<Assignments>,
    settings: Arc<WorkerSettings>,
    folders: Arc<Folders>,
    pauses: Pauses,
    agents: Arc<AgentRuns>,
    repository_tasks: RepositoryTasks,
}

impl TaskRunner {
    pub(crate) fn new(
        components: &Components,
        router: &Arc<Router>,
        assignments: &Arc<Assignments>,
        settings: &Arc<WorkerSettings>,
        (folders, follow_ups): (&Arc<Folders>, &Arc<FollowUps>),
        checkpoints: &Arc<Checkpoints>,
    ) -> Self {
        let agents = AgentRuns::new(components, router, assignments, settings);
        Self {
            context: components.context.clone(),
            peers: Arc::clone(&components.peers),
            assignments: Arc::clone(assignments),
            settings: Arc::clone(settings),
            folders: Arc::clone(folders),
            pauses: Pauses::new(&components.context, settings),
            repository_tasks: RepositoryTasks::new(
                components,
                assignments,
                folders,
                follow_ups,
                checkpoints,
                &agents,
            ),
            agents,
        }
    }

    /// Runs an agent on an assignment, and writes the outcome to the log. If the assignment is
    /// still current afterwards, the caller runs it again.
    pub(crate) async fn run(&self, assignment: &Assignment) {
        let _folder = self.folders.lock(assignment.task.id).await;
        // After sleeping, this node may not know yet that the task was reassigned.
        let fresh = self.context.read(|view| assignment.is_current(view)).await;
        if !fresh.is_ok_and(|fresh| fresh.value && fresh.stale.is_none()) {
            return sleep(RETRY_DELAY).await;
        }
        let Some(assignment) = self.assignments.reload(assignment) else { return };
        if self.give_back_if_paused(&assignment).await {
            return;
        }
        let settings = self.settings.own();
        let offer = assignment.workflow.repo().and_then(|repo| settings.offer_in(repo));
        let Some(offer) = offer.cloned() else {
            // The log is about to move the task to another worker.
            return sleep(RETRY_DELAY).await;
        };
        let interruption =
            assignment.workflow.code.as_ref().and_then(|it| it.interruption.as_ref());
        if let Some(why) = interruption.and_then(|why| why.lines().next()) {
            tracing::info!("resuming after an interruption: {:.300}", terminal::plain(why));
        }
        let folder = self.folders.of(&assignment.task, &offer.project);
        let mut attempt = Attempt { assignment, offer, by: settings.by, folder, profile: None };
        let result = match self.profile_of(&attempt) {
            Ok(profile) => {
                attempt.profile = profile;
                tokio::select! {
                    result = Box::pin(self.run_flow(&attempt)) => result,
                    never = prevent_idle_sleep(&self.context.jobs) => match never {},
                }
            }
            Err(error) => Err(error),
        };
        if let Err(error) = result {
            Box::pin(self.report_error(&attempt, error)).await;
        }
    }

    /// Returns whether the agent that this machine started for an assignment has finished.
    pub(crate) fn has_finished(&self, assignment: &Assignment) -> bool {
        assignment.workflow.started.as_ref().is_some_and(|started| {
            let folder = self.folders.of(&assignment.task, &started.project);
            self.agents.has_finished(assignment, &folder)
        })
    }

    #[boxed]
    async fn run_flow(&self, attempt: &Attempt) -> Result<(), TaskError> {
        Box::pin(flow::run(&self.repository_tasks, &self.agents, attempt)).await
    }

    /// Returns the profile that a task names. A reopened task may have lost it, and then does not
    /// run, because it would lose the profile's restrictions too.
    fn profile_of(&self, attempt: &Attempt) -> Result<Option<Profile>, TaskError> {
        let Some(name) = attempt.assignment.workflow.profile() else { return Ok(None) };
        let found = self.context.cluster.read_local(|view| profiles::profile(view, name))?;
        let Some(profile) = found.filter(|profile| profile.settings.agent == attempt.agent())
        else {
            return Err(TaskError::Permanent(format!(
                "its profile {name} was removed, or has another agent: choose one with `nexus task \
                 edit {} --profile NAME`",
                attempt.assignment.task.id
            )));
        };
        Ok(Some(profile))
    }

    async fn report_error(&self, attempt: &Attempt, error: TaskError) {
        let assignment = &attempt.assignment;
        match error {
            TaskError::Abandoned => {
                self.give_back_if_paused(assignment).await;
            }
            // The task is run again.
            TaskError::Transient(_) => {
                sleep(RETRY_DELAY).await;
            }
            TaskError::Permanent(why) => {
                let report = Report::NeedsPerson { why: format!("on {}: {why}", self.machine()) };
                self.deliver(assignment, || {
                    self.assignments.report_code(assignment, None, report.clone())
                })
                .await;
            }
            TaskError::NotStarted(why) => {
                self.assignments.finish(assignment, None, failure(why)).await;
            }
            TaskError::NeedsConsent(why) => {
                // The log may be about to take the task back, after a change of consent.
                sleep(RETRY_DELAY).await;
                self.deliver(assignment, || {
                    let report = Report::Interrupted { why: why.clone() };
                    self.assignments.report_code(assignment, None, report)
                })
                .await;
            }
            TaskError::Run(run) => Box::pin(self.report_run(attempt, &run)).await,
        }
    }

    /// Reports a run that failed or was stopped.
    async fn report_run(&self, attempt: &Attempt, run: &Run) {
        let used = Some(self.agents.used(attempt, run).await);
        let task = attempt.assignment.task.id;
        let is_unknown_outage = run.has_unknown_api_error
            && self.agents.unknown_errors.is_outage(attempt.agent(), task, run.tools > 0);
        let outage = run.outage.or(is_unknown_outage.then_some(Outage::UNAVAILABLE));
        let outcome = if run.status == RunStatus::Stopped {
            Observation::Failed { why: "the agent was stopped".into(), was_stopped: true }
        } else if let Some(outage) = outage {
            return self.report_outage(attempt, run, outage, used).await;
        } else if let Some(error) = Box::pin(self.start_error(attempt, run)).await {
            let why = format!("{} on {} does not start: {error}", attempt.agent(), self.machine());
            let pause = || self.pauses.pause_until_reported(attempt.agent(), &error);
            self.deliver(&attempt.assignment, pause).await;
            return self.give_back(&attempt.assignment, why, used).await;
        } else {
            failure(format!("the agent failed: {}", run.error))
        };
        self.assignments.finish(&attempt.assignment, used, outcome).await;
    }

    /// Pauses the agent, and only then gives the task back, so that it does not return at once.
    async fn report_outage(
        &self,
        attempt: &Attempt,
        run: &Run,
        outage: Outage,
        used: Option<Used>,
    ) {
        let assignment = &attempt.assignment;
        let agent = attempt.agent();
        let interruptions = self.assignments.interruptions(assignment);
        let problem = if outage.needs_login {
            let ran = run.started_at..run.ended_at.unwrap_or(run.started_at);
            self.settings.logins.record_refusal(agent, run.agent, &ran);
            "is not logged in"
        } else if outage.is_usage_limit {
            "reached a usage limit"
        } else {
            "cannot reach its model"
        };
        let why = format!("{agent} on {} {problem}: {}", self.machine(), run.error);
        let cause = if run.error.is_empty() { problem } else { run.error.as_str() };
        self.deliver(assignment, || self.pauses.pause(agent, outage, interruptions, cause)).await;
        self.give_back(assignment, why, used).await;
    }

    /// Returns the reason if a run has failed before the model's first answer, unless that keeps
    /// happening to this task alone.
    async fn start_error(&self, attempt: &Attempt, run: &Run) -> Option<String> {
        let is_early = run.tools == 0 && run.output.is_empty() && attempt.image().is_none();
        if !is_early {
            return None;
        }
        let repo = attempt.assignment.workflow.repo()?;
        let trials = &self.settings.trials;
        let agent = attempt.agent();
        if let Some(error) = trials.run(repo, &attempt.offer, agent).await.and_then(|it| it.error) {
            return Some(error);
        }
        // An error of the model's server has been counted already.
        let is_machine_fault = !run.has_unknown_api_error
            && self.agents.unknown_errors.is_outage(agent, attempt.assignment.task.id, false);
        is_machine_fault.then(|| {
            trials.record_failure(repo, agent, run.error.clone());
            run.error.clone()
        })
    }

    /// Ends an assignment whose task is paused. Returns `false` if it is not paused.
    async fn give_back_if_paused(&self, assignment: &Assignment) -> bool {
        let Some(person) = self.assignments.paused_by(assignment) else { return false };
        self.give_back(assignment, format!("{person} paused all their work"), None).await;
        true
    }

    /// Ends an assignment without counting a failure.
    async fn give_back(&self, assignment: &Assignment, why: String, used: Option<Used>) {
        let report = Report::Interrupted { why };
        self.deliver(assignment, || self.assignments.report_code(assignment, used, report.clone()))
            .await;
    }

    /// Repeats a write until the log has answered it, or the assignment has ended.
    async fn deliver<F: Future<Output = Result<(), RepoError>>>(
        &self,
        assignment: &Assignment,
        write: impl Fn() -> F,
    ) {
        while self.assignments.is_current(assignment) {
            let Err(error) = Box::pin(write()).await else { return };
            sleep(RETRY_DELAY).await;
            if !error.is_transient() {
                tracing::warn!(%error, task = assignment.task.id.0, "a report was refused");
                return;
            }
        }
    }

    fn machine(&self) -> String {
        self.peers.own_name()
    }
}

/// Returns a failure that lets another agent try.
fn failure(why: String) -> Observation {
    Observation::Failed { why, was_stopped: false }
}
