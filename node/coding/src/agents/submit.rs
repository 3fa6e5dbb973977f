//! Starts runs on this machine: permission checks, limits, deduplication and sandbox settings.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use nexus_agents::confinement::Protected;
use nexus_agents::runs::{Order, Prior, RunError};
use nexus_agents::sessions::{FRESH, Origin};
use nexus_contract::agents::{AgentKind, Freedom, Run, Session, SessionStatus};
use nexus_contract::coding::SendRequest;
use nexus_contract::rights::Access;
use nexus_contract::{ApiError, ErrorCode, Reason};
use nexus_domain::NodeId;
use nexus_node_format::time;

use super::Agents;
use crate::access::audit;
use crate::access::permissions::{Permissions, required_for};
use crate::log_entries;
use crate::protocol::{Requester, push_recent};
use crate::sessions::ids::session_key;

/// Maximum number of unfinished runs per restricted caller, to leave room for people who may steer.
const RESTRICTED_RUNS_MAX: usize = 2;
/// Maximum runs per minute from a machine without `steer`. Must be below the number of runs kept.
const RUNS_PER_WINDOW_MAX: usize = 20;
const RATE_WINDOW: Duration = Duration::from_secs(60);

/// Explains why a run that asked to edit files is read-only.
const NO_FOLDER_GRANTED: &str = "read-only, because the permission names no folder: to allow \
                                 edits, grant `send` with --folder";

/// An accepted request, kept to deduplicate retries.
#[derive(Debug)]
pub(crate) struct Submission {
    request_id: String,
    run: String,
    by: String,
}

impl Agents {
    /// Starts a run, or returns the existing one if the request is a retry.
    pub(crate) async fn start_run(
        self: &Arc<Self>,
        requester: Requester<'_>,
        id: String,
        prompt: SendRequest,
    ) -> Result<Run, ApiError> {
        // Serialize requests, so that a retry finds the run of the first attempt.
        let mut submissions = self.submissions.lock().await;
        let permissions = self.control.check(requester, &[Access::Send])?;
        let known =
            submissions.iter().find(|known| known.request_id == id && known.by == requester.by);
        if let Some(run) = known.and_then(|known| self.runs.get(&known.run)) {
            return Ok(run);
        }
        self.check_limits(requester, &permissions)?;
        let run = self.launch(requester, &permissions, prompt).await?;
        submissions.retain(|known| self.runs.get(&known.run).is_some());
        push_recent(
            &mut submissions,
            Submission { request_id: id, run: run.id.clone(), by: requester.by.to_owned() },
        );
        Ok(run)
    }

    /// Stops the runs whose senders no longer have permission to start them.
    pub(crate) async fn stop_unauthorized_runs(&self) {
        // Wait for any request that has passed its check to create its run.
        let _no_submission = self.submissions.lock().await;
        for (run, permissions) in self.live_remote_runs() {
            if !permissions.covers(required_for(run.freedom), run.agent, &run.workspace) {
                self.runs.stop(&run.id);
            }
        }
    }

    /// Refuses a local agent that may be working for a machine without `steer`, which would
    /// otherwise gain this machine's permissions through the agent.
    pub(crate) fn check_not_delegated(&self, caller: &str) -> Result<(), ApiError> {
        let session = self.presence.session_of(caller);
        let names_session = |agent| {
            nexus_vendors::hooks_of(agent).is_some_and(|hooks| hooks.info().names_session_in_calls)
        };
        let is_unknown = caller.starts_with("mcp-");
        let may_be_caller = |run: &Run| {
            session_key(run.agent, &run.session_id) == session
                || (is_unknown && !names_session(run.agent))
        };
        if self
            .live_remote_runs()
            .any(|(run, permissions)| may_be_caller(&run) && !permissions.has(Access::Steer))
        {
            let text = "this call may come from an agent that works for a machine with single \
                        rights here, and such an agent uses no others: go on without them";
            return Err(ApiError::because(Reason::NotAllowed, text));
        }
        Ok(())
    }

    /// Returns the unfinished runs from other machines, with their senders' current permissions.
    fn live_remote_runs(&self) -> impl Iterator<Item = (Run, Permissions)> {
        let live = self.runs.list(usize::MAX).into_iter().filter(|run| run.ended_at.is_none());
        live.filter_map(|run| {
            let requester = Requester { node: run.from_node?, by: &run.by, requests_access: false };
            let permissions = self.control.permissions(requester).unwrap_or_default();
            Some((run, permissions))
        })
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
            if steers { run.by == requester.by } else { run.from_node == Some(requester.node) }
        });
        let recent = own.iter().filter(|run| self.age(run.started_at) < RATE_WINDOW);
        let text = if own.iter().filter(|run| run.ended_at.is_none()).count() >= RESTRICTED_RUNS_MAX
        {
            format!("you have {RESTRICTED_RUNS_MAX} runs there: wait for one, or stop it")
        } else if !steers && recent.count() >= RUNS_PER_WINDOW_MAX {
            format!(
                "you have begun {RUNS_PER_WINDOW_MAX} runs there within a minute: wait a little"
            )
        } else {
            return Ok(());
        };
        Err(ApiError::busy(text))
    }

    /// Returns the distance of a timestamp from now, in either direction: the clock can be reset.
    fn age(&self, seconds: f64) -> Duration {
        Duration::from_millis(self.clock.wall_millis().abs_diff(time::from_seconds(seconds)))
    }

    /// Sends a prompt to an agent.
    async fn launch(
        self: &Arc<Self>,
        requester: Requester<'_>,
        permissions: &Permissions,
        request: SendRequest,
    ) -> Result<Run, ApiError> {
        let (agent, endpoint) = self.models.resolve(&request.agent)?;
        let session_id = request.session_id.filter(|id| !id.is_empty());
        // A read-only agent must not gain write access through another agent.
        let freedom = if requester.is_person() { request.freedom } else { Freedom::ReadOnly };
        // Joining a turn inherits its permission mode, so it requires `steer`.
        let may_join = request.now && requester.is_person() && permissions.has(Access::Steer);
        if let Some(session) = session_id.as_ref().filter(|_| may_join)
            && let Some(run) = self.runs.add(agent, session, &request.text).await
        {
            return Ok(run);
        }
        let mut workspace = request.workspace.filter(|folder| !folder.is_empty());
        let within = permissions.allowed_folders(required_for(freedom), agent);
        if session_id.is_none() && workspace.is_none() {
            workspace = within.first().map(|root| root.display().to_string());
        }
        let mut stays_held = false;
        if !permissions.has(Access::Steer) {
            let folders =
                self.affected_folders(agent, session_id.as_deref(), workspace.as_deref()).await?;
            let covers =
                |access| folders.iter().all(|folder| permissions.covers(access, agent, folder));
            if !covers(required_for(freedom)) {
                return Err(self.control.denied_error(
                    requester,
                    permissions,
                    required_for(freedom),
                ));
            }
            stays_held = !covers(Access::Full);
        }
        let (_claim, prior) = match &session_id {
            Some(id) => (
                Some(self.claims.claim(requester, agent, id).await?),
                Some(self.resumable_origin(agent, id).await?),
            ),
            None => (None, None),
        };
        let lacks_folder = freedom == Freedom::Edit && stays_held && within.is_empty();
        let freedom = if lacks_folder { Freedom::ReadOnly } else { freedom };
        let order = Order {
            protected: self.protected_data(
                requester,
                permissions,
                freedom,
                workspace.as_deref(),
                &request.text,
            ),
            remark: lacks_folder.then_some(NO_FOLDER_GRANTED),
            agent,
            endpoint: self
                .models
                .endpoint_for(endpoint, prior.as_ref().map(|prior| &prior.session))?,
            text: request.text,
            session_id: session_id.map(|id| self.store.successor(agent, &id).unwrap_or(id)),
            workspace: workspace.map(PathBuf::from),
            within,
            freedom,
            stays_held,
            by: requester.by.to_owned(),
            from_node: Some(requester.node).filter(|node| *node != self.cluster.node()),
            prior: prior.map(|origin| Prior {
                is_in_turn: self.is_in_turn(&origin.session),
                folder: origin.folder,
                title: origin.session.title,
                resumable: origin.session.resumable,
                last: origin.last,
            }),
        };
        // Identify the binary first: an unrelated program may have the same name.
        self.programs.find(agent).await;
        let run = self.runs.start(order).map_err(api_error)?;
        self.record_in_background(run.clone(), requester.node);
        Ok(run)
    }

    /// Returns the data to hide from a run for another machine, an agent or a task. A person who
    /// may steer and asks for full access is treated like the owner.
    fn protected_data(
        &self,
        requester: Requester<'_>,
        permissions: &Permissions,
        freedom: Freedom,
        workspace: Option<&str>,
        prompt: &str,
    ) -> Option<Protected> {
        let real = |path: &Path| path.canonicalize().unwrap_or_else(|_| path.to_owned());
        let data = real(&self.data);
        let worktrees = real(&data.join(nexus_domain::tasks::WORKTREES));
        // A task that has moved here works in a folder outside the worktrees.
        let is_task = self.audit.task_authors.is_pending(prompt)
            || workspace.is_some_and(|it| real(Path::new(it)).starts_with(&worktrees));
        let is_sender_trusted = !is_task && requester.is_person() && permissions.has(Access::Steer);
        let is_owner = is_sender_trusted
            && (requester.node == self.cluster.node() || freedom == Freedom::Full);
        (!is_owner).then_some(Protected { data, worktrees, is_sender_trusted })
    }

    /// Returns the folders that a request needs permission for, at least one: the named folder, and
    /// the session's own, because resuming a session anywhere exposes its history.
    async fn affected_folders(
        &self,
        agent: AgentKind,
        session: Option<&str>,
        workspace: Option<&str>,
    ) -> Result<Vec<String>, ApiError> {
        let mut folders = Vec::new();
        if let Some(named) = workspace.map(Path::new) {
            // For a missing folder, check its nearest ancestor. It is reported as missing later.
            let existing = named.ancestors().find(|part| part.is_absolute() && part.exists());
            let existing =
                existing.ok_or_else(|| api_error(RunError::NoFolder(named.to_owned())))?;
            folders.push(existing.display().to_string());
        }
        match session {
            Some(id) => folders.push(self.store.origin_of(agent, id).await?.session.workspace),
            None if folders.is_empty() => folders.push(String::new()),
            None => {}
        }
        Ok(folders)
    }

    /// Returns a session's origin, or an error if it cannot be resumed here.
    async fn resumable_origin(&self, agent: AgentKind, id: &str) -> Result<Origin, ApiError> {
        if let Some(why) =
            self.owners.closed_reason(agent, &self.store.latest_id(agent, id.to_owned()))
        {
            return Err(ApiError::busy(why));
        }
        let mut origin = self.store.origin_of(agent, id).await?;
        self.add_live_status(vec![&mut origin.session]).await?;
        if origin.session.open {
            let text = format!(
                "this session is open in a terminal, and would have two ends: write to the \
                 conversation {}:{id}, which gets your message there, or close it first",
                agent.id()
            );
            return Err(ApiError::busy(text));
        }
        Ok(origin)
    }

    /// Returns whether a turn appears to be running, with the session file as the only evidence.
    fn is_in_turn(&self, session: &Session) -> bool {
        session.status == SessionStatus::Running
            && self.age(session.updated_at) < FRESH
            && !self.runs.is_live(session.agent, &session.id)
            // A session that has moved here was stopped mid-turn.
            && self.owners.owner(session.agent, &session.id).is_none()
    }

    /// Records a run in the log and the audit, and refreshes its session's copy when it ends.
    fn record_in_background(self: &Arc<Self>, run: Run, from: NodeId) {
        let agents = Arc::clone(self);
        self.jobs.spawn("log run", async move {
            let (token, id) = (agents.jobs.token(), run.id.clone());
            let log = log_entries::record_run(agents.cluster.clone(), agents.runs.clone(), run);
            let audit = async {
                let mut changes = agents.runs.changes();
                let is_live = || agents.runs.get(&id).is_some_and(|run| run.ended_at.is_none());
                while is_live() && changes.changed().await.is_ok() {}
                if let Some(run) = agents.runs.get(&id) {
                    agents.audit.record(
                        audit::run_end_entry(&run),
                        agents.peers.name_of(from),
                        agents.peers.own_name(),
                    );
                }
            };
            Box::pin(token.run_until_cancelled(async { tokio::join!(log, audit) })).await;
            if let Some(run) = agents.runs.get(&id) {
                agents.refresh_in_background(run.agent, &run.session_id);
            }
        });
    }
}

fn api_error(error: RunError) -> ApiError {
    match error {
        RunError::NoProgram(_) => ApiError::because(Reason::NotInstalled, error),
        RunError::TooLong(_) => ApiError::new(ErrorCode::TooLarge, error),
        RunError::NoSession(_) => ApiError::because(Reason::NoSession, error),
        RunError::Outside(_) => ApiError::because(Reason::NotAllowed, error),
        RunError::TooManyLive | RunError::TooManyWaiting | RunError::Stopping => {
            ApiError::busy(error)
        }
        RunError::NoText(_) | RunError::NoFolder(_) | RunError::OtherUser(_) => {
            ApiError::invalid(error)
        }
    }
}
