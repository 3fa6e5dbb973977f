//! Starts the agent of an attempt, and follows its run to the end.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use nexus_agents::repos::Visits;
use nexus_agents::repos::{Isolation, workspace_isolation};
use nexus_agents::runs::Runs;
use nexus_contract::agents::{AgentKind, PermissionMode, Purpose, Run, RunStatus};
use nexus_contract::coding::{SendRequest, Stopped};
use nexus_contract::{ErrorCode, Reason};
use nexus_domain::command::board::Observation;
use nexus_domain::{Epoch, conversations, tasks};
use nexus_node_repos::ConsentGate;
use nexus_raft::Cluster;
use tokio::time::{Instant, sleep, timeout};

use super::assignments::{Assignment, Assignments, POLL_INTERVAL, RETRY_DELAY};
use super::attempt::{Attempt, TaskError};
use super::ending::{Claim, Ending};
use super::peer_questions::{self, PeerQuestions};
use super::settings::WorkerSettings;
use super::{dependencies, plan_prompts, prompt};
use crate::approvals::pending::Approvals;
use crate::authors::Author;
use crate::components::Components;
use crate::models::Models;
use crate::outages::UnknownErrors;
use crate::protocol::AgentRequest;
use crate::purposes;
use crate::router::Router;

/// The time for which a task's folder stays reserved for an agent that was told to stop.
const STOP_TIMEOUT: Duration = Duration::from_secs(15);

/// The time for which an agent that waits for a person keeps its slot while other tasks are ready.
const SLOT_TIMEOUT: Duration = Duration::from_secs(5 * 60);

/// The runs of the agents that work on tasks.
#[derive(Debug)]
pub(crate) struct AgentRuns {
    cluster: Cluster,
    gate: Arc<ConsentGate>,
    runs: Runs,
    models: Arc<Models>,
    approvals: Arc<Approvals>,
    router: Arc<Router>,
    assignments: Arc<Assignments>,
    settings: Arc<WorkerSettings>,
    pub(super) unknown_errors: UnknownErrors,
}

impl AgentRuns {
    pub(crate) fn new(
        components: &Components,
        router: &Arc<Router>,
        assignments: &Arc<Assignments>,
        settings: &Arc<WorkerSettings>,
    ) -> Arc<Self> {
        Arc::new(Self {
            cluster: components.context.cluster.clone(),
            gate: Arc::clone(&components.repos.gate),
            runs: components.runs.clone(),
            models: Arc::clone(&components.models),
            approvals: Arc::clone(&components.approvals),
            router: Arc::clone(router),
            assignments: Arc::clone(assignments),
            settings: Arc::clone(settings),
            unknown_errors: UnknownErrors::default(),
        })
    }

    /// Returns the successful run of this attempt, or of one of the `earlier` ones just before it.
    /// Such a run exists if the node stopped before it had submitted the result.
    pub(crate) fn finished(&self, attempt: &Attempt, folder: &Path, earlier: u64) -> Option<Run> {
        let Assignment { task, workflow: work } = &attempt.assignment;
        let epochs = Epoch(work.epoch.0.saturating_sub(earlier))..=work.epoch;
        let comments = self.comments(attempt).ok()?.unwrap_or_default();
        self.runs.list(usize::MAX).into_iter().find(|run| {
            let Some(epoch) = purposes::epoch_in(run, task.id) else { return false };
            run.status == RunStatus::Done
                && epochs.contains(&epoch)
                // The log assumes that a new attempt delivers all earlier comments.
                && (epoch == work.epoch || purposes::has_delivered(run, &comments))
                && Path::new(&run.workspace) == folder
        })
    }

    /// Returns whether the newest run in an assignment's folder is its own, and has succeeded.
    pub(crate) fn has_finished(&self, assignment: &Assignment, folder: &Path) -> bool {
        let Assignment { task, workflow: work } = assignment;
        let is_follow_up = work.code.as_ref().is_some_and(|it| it.is_follow_up);
        self.latest_in(folder).is_some_and(|run| {
            run.status == RunStatus::Done
                && (is_follow_up || purposes::epoch_in(&run, task.id) == Some(work.epoch))
        })
    }

    /// Returns the comments that belong in an attempt's prompt.
    pub(crate) fn comments(&self, attempt: &Attempt) -> Result<Option<String>, TaskError> {
        let task = attempt.assignment.task.id;
        Ok(self.cluster.read_local(|view| tasks::comments_for_prompt(view, task))?)
    }

    /// Returns an attempt with the session that the log has learnt since it began.
    pub(super) fn reload(&self, attempt: &Attempt) -> Result<Attempt, TaskError> {
        let assignment =
            self.assignments.reload(&attempt.assignment).ok_or(TaskError::Abandoned)?;
        Ok(Attempt { assignment, ..attempt.clone() })
    }

    pub(super) fn peer_questions(&self, attempt: &Attempt) -> Result<PeerQuestions, TaskError> {
        Ok(self
            .cluster
            .read_local(|view| PeerQuestions::load(view, &attempt.assignment.workflow))?)
    }

    /// Returns whether a turn has ended with a wait that an answer can end.
    pub(super) fn may_wait(&self, attempt: &Attempt, ending: &Ending) -> Result<bool, TaskError> {
        Ok(ending.claim == Some(Claim::Waiting)
            && self.peer_questions(&self.reload(attempt)?)?.confirm(ending.claim).is_some())
    }

    /// Returns the kind of an attempt's agent, unless this machine has none of that name.
    pub(crate) fn kind(&self, attempt: &Attempt) -> Option<AgentKind> {
        self.models.resolve(attempt.agent()).ok().map(|(kind, _)| kind)
    }

    /// Starts the agent in a folder, in `session` or else in a new one. The paragraphs follow the
    /// task's brief in the prompt.
    pub(crate) async fn start(
        &self,
        attempt: &Attempt,
        folder: &Path,
        session: Option<(&str, &str)>,
        paragraphs: &[String],
    ) -> Result<Run, TaskError> {
        let Assignment { task, workflow: work } = &attempt.assignment;
        let (brief, comments) = self.cluster.read_local(|view| {
            let mut brief = tasks::brief(view, task, work)?;
            brief += &plan_prompts::background(view, task.id, work)?;
            brief += &dependencies::answers(view, work)?;
            brief += &peer_questions::heard(view, work)?;
            Ok((brief, tasks::comments_for_prompt(view, task.id)?.unwrap_or_default()))
        })?;
        let mut request = SendRequest {
            agent: session.map_or(attempt.agent(), |(agent, _)| agent).to_owned(),
            model: attempt.model(),
            image: attempt.image().map(str::to_owned),
            text: prompt::build(attempt, &brief, paragraphs),
            session_id: session.map(|(_, id)| id.to_owned()),
            workspace: Some(folder.display().to_string()),
            permission_mode: self.permission_mode(attempt),
            ..SendRequest::default()
        };
        let purpose = purposes::assignment(task.id, work.epoch, &comments, work.phase().is_some());
        let author = Author::of_task(&self.cluster, task.id, &task.created_by);
        while self.assignments.may_continue(&attempt.assignment) {
            // This follows the reading of the brief, so that it covers all comments in it.
            attempt.require_consent(&self.gate)?;
            let start = self.router.start_for_task(&attempt.by, &purpose, &author, request.clone());
            match Box::pin(start).await {
                Ok(run) => return Ok(run),
                Err(error) if error.code == ErrorCode::Busy => sleep(RETRY_DELAY).await,
                // The agent died before it wrote its session file, or the session uses an added
                // model that this machine lacks.
                Err(error)
                    if request.session_id.is_some()
                        && (error.is(Reason::NoSession) || error.is(Reason::NotInstalled)) =>
                {
                    request.session_id = None;
                    attempt.agent().clone_into(&mut request.agent);
                }
                Err(error) => return Err(TaskError::NotStarted(error.to_string())),
            }
        }
        Err(TaskError::Abandoned)
    }

    /// Fails if the task itself lacks consent, as after a denial or another machine's comment. A
    /// wait for the repository's settings is left to the next step.
    pub(crate) fn require_consent_to_continue(&self, attempt: &Attempt) -> Result<(), TaskError> {
        match attempt.require_consent(&self.gate) {
            Err(TaskError::Transient(_)) => Ok(()),
            result => result,
        }
    }

    /// Returns the permission mode of an attempt. Its `--full` may have been meant for a container
    /// that the owner has removed since.
    fn permission_mode(&self, attempt: &Attempt) -> PermissionMode {
        let mode = attempt.permission_mode();
        let own = self.settings.own();
        let offer = attempt.assignment.workflow.repo().map(|repo| own.offer_in(repo));
        let is_withdrawn = offer.is_some_and(|offer| offer.is_none_or(|it| !it.skips_approvals));
        if mode == PermissionMode::Full && is_withdrawn { PermissionMode::Edit } else { mode }
    }

    /// Returns whether a container claims the session of an agent on another machine, which would
    /// put that session into the task after a failover.
    fn is_foreign(&self, attempt: &Attempt, agent: &str) -> bool {
        let is_in_container = workspace_isolation(&attempt.folder)
            .is_some_and(|(_, it)| matches!(it, Isolation::Container { .. }));
        let row = self.cluster.read_local(|view| conversations::caller_row(view, agent));
        is_in_container
            && row.is_ok_and(|row| row.is_some_and(|row| row.home != self.cluster.node()))
    }

    /// Returns a run once it has succeeded, and renews the lease while it makes progress or waits
    /// for a person. A long wait ends the run with its request as a question. Stops the run if the
    /// assignment ends first, or is paused.
    pub(crate) async fn follow(&self, attempt: &Attempt, id: &str) -> Result<Run, TaskError> {
        let assignment = &attempt.assignment;
        let mut owner = assignment.workflow.owner.clone();
        let mut reported = (0, Instant::now());
        let mut waiting_since = None;
        let mut changes = self.runs.changes();
        while self.assignments.may_continue(assignment) {
            let run = self.runs.get(id).ok_or(TaskError::Abandoned)?;
            if let Err(refusal) = self.require_consent_to_continue(attempt) {
                Box::pin(self.stop(&attempt.by, id)).await;
                return Err(refusal);
            }
            let request = self.approvals.dialogs.waiting_in(&run.session_id);
            waiting_since = request.as_ref().map(|request| {
                let same = waiting_since.take().filter(|(id, _)| *id == request.id);
                same.unwrap_or_else(|| (request.id.clone(), Instant::now()))
            });
            if let Some((request, (_, since))) = request.as_ref().zip(waiting_since.as_ref())
                && self.should_free_slot(assignment, since.elapsed())
            {
                Box::pin(self.stop(&attempt.by, id)).await;
                return Ok(Run {
                    final_message: Some(prompt::unanswered(request)),
                    ending: None,
                    ..run
                });
            }
            let agent = agent_id(&run);
            if !run.session_id.is_empty() && owner.as_ref() != Some(&agent) {
                if !run.resumed && self.is_foreign(attempt, &agent) {
                    Box::pin(self.stop(&attempt.by, id)).await;
                    let why = format!("the agent named a session of another machine: {agent}");
                    return Err(TaskError::NotStarted(why));
                }
                let began = Observation::Began(agent.clone());
                owner = self.assignments.report(assignment, None, began).await.ok().map(|()| agent);
            } else if run.ended_at.is_some() {
                self.settings.check_daily_limit().await;
                let is_done = run.status == RunStatus::Done;
                if is_done {
                    self.unknown_errors.record_success(attempt.agent(), assignment.task.id);
                }
                return if is_done { Ok(run) } else { Err(TaskError::Run(Box::new(run))) };
            } else if (run.seq != reported.0 || request.is_some())
                && reported.1.elapsed() >= assignment.report_interval()
            {
                let used = Some(self.used(attempt, &run).await);
                let written =
                    self.assignments.report(assignment, used, Observation::Progress).await;
                reported = (written.map_or(reported.0, |()| run.seq), Instant::now());
            }
            timeout(POLL_INTERVAL, changes.changed()).await.ok();
        }
        Box::pin(self.stop(&attempt.by, id)).await;
        Box::pin(self.record_late_session(attempt, id, owner.as_deref())).await;
        Err(TaskError::Abandoned)
    }

    /// Records a session that began just before a pause, so that the task resumes in it.
    async fn record_late_session(&self, attempt: &Attempt, id: &str, owner: Option<&str>) {
        let Some(run) = self.runs.get(id) else { return };
        let agent = agent_id(&run);
        let is_new = !run.session_id.is_empty() && owner != Some(agent.as_str());
        let is_own = run.resumed || !self.is_foreign(attempt, &agent);
        if is_new && is_own && self.assignments.is_current(&attempt.assignment) {
            let began = Observation::Began(agent);
            // Without the record, the next run starts a new session on the same files.
            self.assignments.report(&attempt.assignment, None, began).await.ok();
        }
    }

    fn should_free_slot(&self, assignment: &Assignment, waited: Duration) -> bool {
        let has_ready = || {
            let first = self
                .cluster
                .read_local(|view| tasks::in_stage(view, tasks::Stage::Ready).next().transpose());
            matches!(first, Ok(Some(_)))
        };
        let is_over = waited >= Duration::from_millis(assignment.workflow.lease_ticks)
            || (waited >= SLOT_TIMEOUT && has_ready());
        is_over && assignment.workflow.repo().is_some()
    }

    /// Returns the newest run in a folder.
    pub(crate) fn latest_in(&self, folder: &Path) -> Option<Run> {
        let real = folder.canonicalize().ok()?;
        let runs = self.runs.list(usize::MAX).into_iter();
        runs.filter(|run| [folder, &real].contains(&Path::new(&run.workspace)))
            // A turn in a meeting is no work on the task.
            .filter(|run| purposes::of(run) != Purpose::MeetingTurn)
            .max_by(|one, other| one.started_at.total_cmp(&other.started_at))
    }

    /// Returns the ending of a follow-up that had no run, which keeps the agent's summary.
    pub(crate) fn ending_by_hand(&self, folder: &Path) -> Ending {
        let last = self.latest_in(folder).map(|run| Ending::of(&run)).unwrap_or_default();
        let words =
            format!("{}\n\nA person continued the work in the task's workspace.", last.words);
        Ending {
            claim: Some(Claim::Done),
            words: words.trim().into(),
            warnings: Vec::new(),
            editor: Visits::of(folder).person(),
            ..last
        }
    }

    /// Returns the tokens and the time that a run's agent has used in this attempt.
    pub(crate) async fn used(&self, attempt: &Attempt, run: &Run) -> tasks::Used {
        self.assignments.costs.so_far(&attempt.assignment, &agent_id(run)).await
    }

    /// Stops a run, and waits until it no longer writes to its folder.
    async fn stop(&self, by: &str, id: &str) {
        let request = AgentRequest::Stop { run: id.to_owned() };
        if let Err(error) = self.router.ask::<Stopped>(by, None, request).await {
            tracing::warn!(%error, run = id, "cannot stop the agent of a task");
        }
        let ended = async {
            while self.runs.get(id).is_some_and(|run| run.ended_at.is_none()) {
                sleep(POLL_INTERVAL).await;
            }
        };
        timeout(STOP_TIMEOUT, ended).await.ok();
    }
}

fn agent_id(run: &Run) -> String {
    format!("{}:{}", run.agent.id(), run.session_id)
}
