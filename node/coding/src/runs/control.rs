//! Accepts, follows and stops this machine's runs: permission checks, limits and deduplication.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use nexus_agents::runs::Runs;
use nexus_contract::agents::{Purpose, Run};
use nexus_contract::coding::{RunUpdate, SendRequest, Stopped};
use nexus_contract::rights::{Access, Terms};
use nexus_contract::{ApiError, ErrorCode, Reason};
use nexus_domain::pauses::Work;
use nexus_domain::{Fault, NodeId, Read};
use nexus_node_core::{Context, errors};
use nexus_raft::View;
use nexus_vendors::hooks::IdentitySource;
use tokio::sync::Mutex;

use super::launcher::{RunLauncher, age};
use crate::access::control::AccessControl;
use crate::access::permissions::{Permissions, required_for};
use crate::components::Components;
use crate::profiles::Profiles;
use crate::protocol::{LONG_POLL_TIMEOUT, Requester, push_recent};
use crate::sessions::ids::session_key;

/// Maximum number of unfinished runs per restricted caller, to leave room for people who may steer.
const RESTRICTED_RUNS_MAX: usize = 2;
/// Maximum runs per minute from a machine without `steer`. Must be below the number of runs kept.
const RUNS_PER_WINDOW_MAX: usize = 20;
const RATE_WINDOW: Duration = Duration::from_secs(60);
/// The error of a run that its sender's permissions stopped covering.
const PERMISSION_ENDED: &str = "the sender's permission was revoked or has expired";

/// An accepted request, kept to deduplicate retries.
#[derive(Debug)]
struct Submission {
    request_id: String,
    run: String,
    by: String,
    /// The permission that a person has given for this run alone.
    allowed: Option<Terms>,
}

/// Decides which runs start and stop on this machine.
#[derive(Debug)]
pub(crate) struct RunControl {
    context: Context,
    runs: Runs,
    control: Arc<AccessControl>,
    profiles: Arc<Profiles>,
    launcher: RunLauncher,
    /// The latest requests for runs, each with its run. Locked while a run is started.
    submissions: Mutex<VecDeque<Submission>>,
}

impl RunControl {
    pub(crate) fn new(components: &Components, launcher: RunLauncher) -> Arc<Self> {
        Arc::new(Self {
            context: components.context.clone(),
            runs: components.runs.clone(),
            control: Arc::clone(&components.control),
            profiles: Arc::clone(&components.profiles),
            launcher,
            submissions: Mutex::default(),
        })
    }

    /// Starts a run, or returns the existing one if the request is a retry.
    pub(crate) async fn start(
        &self,
        requester: Requester<'_>,
        id: String,
        prompt: SendRequest,
    ) -> Result<Run, ApiError> {
        let prompt = Box::pin(self.profiles.resolve(requester, prompt)).await?;
        // Serialize requests, so that a retry finds the run of the first attempt.
        let mut submissions = self.submissions.lock().await;
        let permissions = self.control.check(requester, &[Access::Send])?;
        let known =
            submissions.iter().find(|known| known.request_id == id && known.by == requester.by);
        if let Some(run) = known.and_then(|known| self.runs.get(&known.run)) {
            return Ok(run);
        }
        self.check_limits(requester, &permissions)?;
        Box::pin(self.check_not_paused(requester)).await?;
        let run = self.launcher.launch(requester, &permissions, prompt).await?;
        submissions.retain(|known| self.runs.get(&known.run).is_some());
        push_recent(
            &mut submissions,
            Submission {
                request_id: id,
                run: run.id.clone(),
                by: requester.by.to_owned(),
                allowed: requester.allowed.cloned(),
            },
        );
        Ok(run)
    }

    /// Returns a run. With `after`, first waits for the events that follow that sequence number.
    pub(crate) async fn follow(
        &self,
        requester: Requester<'_>,
        id: &str,
        after: Option<u64>,
    ) -> Result<RunUpdate, ApiError> {
        let events = match after {
            Some(after) => self.runs.follow(id, after, LONG_POLL_TIMEOUT).await.unwrap_or_default(),
            None => Vec::new(),
        };
        let run = self.runs.get(id).ok_or_else(|| no_run_error(id))?;
        self.control.check_run(requester, Access::Read, &run)?;
        Ok(RunUpdate { run, events })
    }

    /// Stops a run. An agent may stop only its own runs.
    pub(crate) fn stop(&self, requester: Requester<'_>, id: &str) -> Result<Stopped, ApiError> {
        let Some(run) = self.runs.get(id) else { return Ok(Stopped { stopped: false }) };
        self.control.check_run(requester, Access::Stop, &run)?;
        if run.by != requester.by && !requester.is_person() {
            let text = "an agent can only stop runs that it started: ask a person to stop this one";
            return Err(ApiError::because(Reason::NotAllowed, text));
        }
        Ok(Stopped { stopped: self.runs.stop(id) })
    }

    /// Stops the runs whose senders no longer have permission to start them.
    pub(crate) async fn stop_unauthorized(&self) {
        // Wait for any request that has passed its check to create its run.
        let submissions = self.submissions.lock().await;
        for (run, node) in self.live_runs_of_others() {
            let submission = submissions.iter().find(|known| known.run == run.id);
            let allowed = submission.and_then(|known| known.allowed.as_ref());
            let sender = Requester { allowed, ..Requester::new(node, &run.by) };
            let permissions = self.control.permissions(sender).unwrap_or_default();
            if !permissions.covers(required_for(run.permission_mode), run.agent, &run.workspace) {
                self.runs.stop_with_reason(&run.id, Some(PERMISSION_ENDED));
            }
        }
    }

    /// Returns all runs, once any request that has passed its check has created its run.
    pub(crate) async fn list_after_submissions(&self) -> Vec<Run> {
        let _no_submission = self.submissions.lock().await;
        self.runs.list(usize::MAX)
    }

    /// Refuses a local agent that may be working for a machine without `steer`, which would
    /// otherwise gain this machine's permissions through the agent.
    pub(crate) fn check_not_delegated(&self, caller: &str) -> Result<(), ApiError> {
        let session = self.context.presence.session_of(caller);
        let names_session = |agent| {
            nexus_vendors::hooks_of(agent)
                .is_some_and(|hooks| hooks.info().identity == IdentitySource::Call)
        };
        let is_unknown = caller.starts_with("mcp-");
        let may_be_caller = |run: &Run| {
            session_key(run.agent, &run.session_id) == session
                || (is_unknown && !names_session(run.agent))
        };
        let may_steer = |run: &Run, node| {
            let permissions = self.control.permissions(Requester::new(node, &run.by));
            permissions.is_ok_and(|permissions| permissions.has(Access::Steer))
        };
        if self
            .live_runs_of_others()
            .any(|(run, node)| may_be_caller(&run) && !may_steer(&run, node))
        {
            let text = "this call may come from an agent that was started by a machine without the \
                        `steer` permission, and such an agent cannot use other agents: continue \
                        without them";
            return Err(ApiError::because(Reason::NotAllowed, text));
        }
        Ok(())
    }

    /// Returns the unfinished runs from other machines, each with its sender's machine.
    fn live_runs_of_others(&self) -> impl Iterator<Item = (Run, NodeId)> {
        let live = self.runs.list(usize::MAX).into_iter().filter(|run| run.ended_at.is_none());
        live.filter_map(|run| run.from_node.map(|node| (run, NodeId(node))))
    }

    /// Refuses a prompt while its sender's work is paused.
    async fn check_not_paused(&self, requester: Requester<'_>) -> Result<(), ApiError> {
        let is_paused =
            |view: &View<'_>| work_of(view, requester.by, requester.node)?.is_paused(view);
        // This machine may not have applied a recent `nexus resume` yet, so it asks the leader.
        if *requester.purpose == Purpose::Prompt
            && self.context.cluster.read_local(is_paused).map_err(errors::read_failed)?
            && self.context.read(is_paused).await?.value
        {
            let text = "all your work is paused, so no agent was started: run `nexus resume`";
            return Err(ApiError::new(ErrorCode::Conflict, text));
        }
        Ok(())
    }

    /// Checks the limits for restricted callers: agents, and machines without `steer`. Such a
    /// machine counts as one caller, regardless of the caller names that it sends.
    fn check_limits(
        &self,
        requester: Requester<'_>,
        permissions: &Permissions,
    ) -> Result<(), ApiError> {
        let steers = permissions.has(Access::Steer);
        if steers && requester.is_person() {
            return Ok(());
        }
        let mut own = self.runs.list(usize::MAX);
        own.retain(|run| {
            if steers { run.by == requester.by } else { run.from_node == Some(requester.node.0) }
        });
        let now = self.context.clock.wall_millis();
        let recent = own.iter().filter(|run| age(now, run.started_at) < RATE_WINDOW);
        let unfinished = own.iter().filter(|run| run.ended_at.is_none());
        let text = if unfinished.count() >= RESTRICTED_RUNS_MAX {
            format!(
                "you already have {RESTRICTED_RUNS_MAX} unfinished runs on that machine: wait for \
                 one, or stop it"
            )
        } else if !steers && recent.count() >= RUNS_PER_WINDOW_MAX {
            format!(
                "rate limit of {RUNS_PER_WINDOW_MAX} runs per minute reached on that machine: try \
                 again in a minute"
            )
        } else {
            return Ok(());
        };
        Err(ApiError::busy(text))
    }
}

/// Returns the work that a prompt belongs to. An unknown sender works for its machine's owner.
pub(super) fn work_of<'a>(state: &dyn Read, by: &'a str, from: NodeId) -> Result<Work<'a>, Fault> {
    let is_known = Work::Caller(by).person(state)?.is_some();
    Ok(if is_known { Work::Caller(by) } else { Work::Machine(from) })
}

fn no_run_error(id: &str) -> ApiError {
    let id: String = id.chars().take(64).collect();
    ApiError::because(
        Reason::NoRun,
        format!("run {id:?} not found on the selected machine: only the last 50 runs are kept"),
    )
}
