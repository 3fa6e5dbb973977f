//! Checks permissions for requests to this machine's agents, and dispatches them.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use nexus_agents::GitError;
use nexus_agents::changes::{ChangesError, changes_within};
use nexus_agents::sessions::{self, Page, Sessions, Visible};
use nexus_contract::agents::{
    AgentKind, Changes, Hit, Run, RunStatus, Session, SessionStatus, Transcript,
};
use nexus_contract::coding::{AgentsView, Followed, Stopped};
use nexus_contract::rights::Access;
use nexus_contract::{ApiError, Reason};
use serde_json::Value;
use tokio::time::{Instant, timeout};

use super::Agents;
use super::paging::{PAGE_MAX, PageResponse};
use crate::access::permissions::Permissions;
use crate::protocol::{
    AgentRequest, LISTED_RUNS_MAX, Requester, SessionFilter, encode, internal_error,
    with_short_output,
};
use crate::sessions::ids::{no_session_error, without_prefix};

/// Maximum number of session messages in one response.
const MESSAGES_MAX: usize = 400;
/// The timeout of a long poll.
const LONG_POLL_TIMEOUT: Duration = Duration::from_secs(10);
/// The time in seconds for which an agent may still write after its run has ended.
const TRAILING_WRITE_SECONDS: f64 = 2.0;
/// The interval for checking a session file during a long poll.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

impl Agents {
    /// Checks the requester's permissions, and executes a request.
    ///
    /// # Errors
    /// If the requester lacks permission, or the request fails.
    pub async fn answer(
        self: &Arc<Self>,
        requester: Requester<'_>,
        request: AgentRequest,
    ) -> Result<Value, ApiError> {
        let permissions = self.control.check(requester, request.required_access())?;
        match request {
            AgentRequest::Overview { fresh } => {
                encode(&self.overview(requester, permissions, fresh).await)
            }
            AgentRequest::Sessions(wanted) => encode(&self.list(permissions, wanted).await?),
            AgentRequest::Session { agent, id, before, limit, since } => {
                let page = Page { before, limit: limit.unwrap_or(MESSAGES_MAX).min(MESSAGES_MAX) };
                if let Some(since) = since {
                    let id = self.store.latest_id(agent, id.clone());
                    self.check_session(requester, Access::Read, agent, &id).await?;
                    self.wait_for_change(agent, &id, since).await;
                }
                // Check again: the permission may have been revoked during the wait.
                let id = self.store.latest_id(agent, id);
                let permissions = self.check_session(requester, Access::Read, agent, &id).await?;
                let mut found = self.transcript(agent, id, page).await?;
                found
                    .runs
                    .retain(|run| permissions.covers(Access::Read, run.agent, &run.workspace));
                encode(&found)
            }
            AgentRequest::Search { words, agent, limit, skip } => {
                encode(&self.hits(permissions, words, agent, (skip, limit)).await?)
            }
            AgentRequest::Run { id, after } => {
                let events = match after {
                    Some(after) => {
                        self.runs.follow(&id, after, LONG_POLL_TIMEOUT).await.unwrap_or_default()
                    }
                    None => Vec::new(),
                };
                let run = self.runs.get(&id).ok_or_else(|| no_run_error(&id))?;
                self.check_run(requester, Access::Read, &run)?;
                encode(&Followed { run, events })
            }
            AgentRequest::Send { id, prompt } => {
                encode(&self.start_run(requester, id, prompt).await?)
            }
            AgentRequest::Approval { id } => {
                encode(&self.approvals.dialogs.details(&id).unwrap_or_default())
            }
            AgentRequest::StoreAnswers { id, answers } => {
                encode(&self.approvals.dialogs.store_answers(&id, requester.by, answers)?)
            }
            AgentRequest::Stop { run } => encode(&self.stop(requester, &run)?),
            AgentRequest::Interrupt { agent, id, close } => {
                encode(&self.stop_turn(requester, agent, id, close).await?)
            }
            AgentRequest::Changes { agent, id } => {
                encode(&self.changes(requester, agent, &id).await?)
            }
            AgentRequest::Usage { .. } if !permissions.has_unscoped(Access::Read) => {
                Err(self.control.denied_error(requester, &permissions, Access::Read))
            }
            AgentRequest::Usage { per, days } => encode(&self.usage.local_rows(per, days).await?),
            AgentRequest::Transfer(step) => self.step(requester, step).await,
            AgentRequest::DecideAccess(request) => {
                encode(&self.decide_access(requester, request).await?)
            }
            AgentRequest::HasActiveRun { agent, id } => {
                encode(&self.claims.has_active_run(agent, &id))
            }
        }
    }

    async fn overview(
        &self,
        requester: Requester<'_>,
        permissions: Permissions,
        fresh: bool,
    ) -> AgentsView {
        let runs = self.runs.list(usize::MAX).into_iter();
        let runs = runs.filter(|run| covers_run(requester, &permissions, Access::Read, run));
        let runs = runs.take(LISTED_RUNS_MAX).map(with_short_output).collect();
        let (agents, endpoints) = (self.programs.agents(fresh).await, self.models.endpoint_views());
        let requests = self.decidable_requests(requester);
        AgentsView { agents, endpoints, runs, may: permissions.0, requests, device: None }
    }

    /// Checks that a permission covers a session, and returns the requester's permissions.
    async fn check_session(
        &self,
        requester: Requester<'_>,
        access: Access,
        agent: AgentKind,
        id: &str,
    ) -> Result<Permissions, ApiError> {
        let permissions = self.control.check(requester, &[access])?;
        let is_covered = permissions.has_unscoped(access)
            || permissions.covers(
                access,
                agent,
                &self.store.origin_of(agent, id).await?.session.workspace,
            );
        if is_covered {
            Ok(permissions)
        } else {
            Err(self.control.denied_error(requester, &permissions, access))
        }
    }

    /// Checks that the requester currently has a permission for a run.
    fn check_run(
        &self,
        requester: Requester<'_>,
        access: Access,
        run: &Run,
    ) -> Result<(), ApiError> {
        let permissions = self.control.check(requester, &[access, Access::Send])?;
        let is_covered = covers_run(requester, &permissions, access, run);
        if is_covered {
            Ok(())
        } else {
            Err(self.control.denied_error(requester, &permissions, access))
        }
    }

    fn stop(&self, requester: Requester<'_>, id: &str) -> Result<Stopped, ApiError> {
        let Some(run) = self.runs.get(id) else { return Ok(Stopped { stopped: false }) };
        self.check_run(requester, Access::Stop, &run)?;
        if run.by != requester.by && !requester.is_person() {
            let text = "somebody else has begun this run: only people may stop it";
            return Err(ApiError::because(Reason::NotAllowed, text));
        }
        Ok(Stopped { stopped: self.runs.stop(id) })
    }

    async fn stop_turn(
        &self,
        requester: Requester<'_>,
        agent: AgentKind,
        id: String,
        close: bool,
    ) -> Result<Stopped, ApiError> {
        self.store.origin_of(agent, &id).await?;
        self.check_session(requester, Access::Stop, agent, &id).await?;
        if !requester.is_person() {
            let text = "only people may stop what somebody else has begun";
            return Err(ApiError::because(Reason::NotAllowed, text));
        }
        let id = self.store.successor(agent, &id).unwrap_or(id);
        let Stopped { stopped } = self.interrupt(requester, (agent, &id)).await?;
        let is_closed = close && self.terminals.close(agent, &id).await;
        Ok(Stopped { stopped: stopped || is_closed })
    }

    /// Returns the uncommitted changes in a session's folder.
    async fn changes(
        &self,
        requester: Requester<'_>,
        agent: AgentKind,
        id: &str,
    ) -> Result<Changes, ApiError> {
        let permissions = self.check_session(requester, Access::Read, agent, id).await?;
        let denied = self.control.denied_error(requester, &permissions, Access::Read);
        let folder = self.store.origin_of(agent, id).await?.folder;
        let read = move || {
            let text = "nobody knows the folder of this session";
            let folder = folder.ok_or_else(|| ApiError::internal(text))?;
            let is_allowed =
                |folder: &Path| permissions.covers(Access::Read, agent, &folder.to_string_lossy());
            match changes_within(&folder, is_allowed) {
                Err(ChangesError::NotAllowed) => Err(denied),
                // git quotes files that it cannot parse, and those can be links to any file.
                Err(ChangesError::Git(GitError::Failed { .. } | GitError::File { .. }))
                    if !permissions.has(Access::Steer) =>
                {
                    let text = "git cannot read the repository: run `git status` there to see why";
                    Err(ApiError::internal(text))
                }
                changes => changes.map_err(internal_error),
            }
        };
        self.jobs.blocking("read changes", read).await.map_err(internal_error).flatten()
    }

    async fn list(
        &self,
        permissions: Permissions,
        filter: SessionFilter,
    ) -> Result<PageResponse<Session>, ApiError> {
        let (id, skip) = (filter.id.map(|id| self.store.resolve_agent_id(id)), filter.skip);
        let wanted = sessions::Wanted {
            agent: filter.agent,
            workspace: filter.workspace.map(PathBuf::from),
            limit: filter.limit.min(PAGE_MAX).saturating_add(skip.unwrap_or(0)),
        };
        let list = move |all: &Sessions, now| {
            let visible: Visible<'_> =
                &|agent, folder| permissions.covers(Access::Read, agent, folder);
            let visible = Some(visible).filter(|_| !permissions.has_unscoped(Access::Read));
            all.list_named(without_prefix(id.as_deref()), &wanted, visible, now)
        };
        let mut found = self.store.read(list).await?;
        self.add_live_status(found.found.iter_mut().collect()).await?;
        Ok(PageResponse::new(found, skip))
    }

    async fn hits(
        &self,
        permissions: Permissions,
        words: String,
        agent: Option<AgentKind>,
        (skip, limit): (Option<usize>, usize),
    ) -> Result<PageResponse<Hit>, ApiError> {
        let limit = limit.min(PAGE_MAX).saturating_add(skip.unwrap_or(0));
        let search = move |all: &Sessions, now| {
            let visible: Visible<'_> =
                &|agent, folder| permissions.covers(Access::Read, agent, folder);
            all.search_visible(&words, agent, limit, visible, now)
        };
        let mut hits = self.store.read(search).await?;
        self.add_live_status(hits.found.iter_mut().map(|hit| &mut hit.session).collect()).await?;
        Ok(PageResponse::new(hits, skip))
    }

    /// Adds live state that session files lack: current activity and moves.
    pub(crate) async fn add_live_status(
        &self,
        mut sessions: Vec<&mut Session>,
    ) -> Result<(), ApiError> {
        let (open, turns) =
            (self.terminals.open_sessions().await?, self.store.read(|all, _| all.turns()).await?);
        let runs = self.runs.list(usize::MAX);
        for session in &mut sessions {
            session.status = match (turns.get(&session.id), session.status) {
                (Some(true), _) => SessionStatus::Running,
                (Some(false), SessionStatus::Running) => SessionStatus::Active,
                (_, written) => written,
            };
            apply_activity(session, &runs, &open);
        }
        self.owners.fill_moved_to(self.cluster.node(), sessions.into_iter());
        Ok(())
    }

    async fn transcript(
        &self,
        agent: AgentKind,
        id: String,
        page: Page,
    ) -> Result<Transcript, ApiError> {
        let wanted = id.clone();
        let found = self.store.read(move |all, now| all.read(agent, &wanted, page, now)).await?;
        let mut found = found.ok_or_else(|| no_session_error(agent, &id))?;
        self.add_live_status(vec![&mut found.session]).await?;
        let of_session = |run: &Run| run.agent == agent && belongs_to(run, &id);
        let runs =
            self.runs.list(LISTED_RUNS_MAX).into_iter().filter(of_session).map(with_short_output);
        found.runs = runs.collect();
        found.runs.reverse();
        Ok(found)
    }

    /// Waits until a session's file changes, or a turn starts or ends.
    async fn wait_for_change(&self, agent: AgentKind, id: &str, since: f64) {
        let mut runs = self.runs.changes();
        let until = Instant::now() + LONG_POLL_TIMEOUT;
        let was_busy = self.sessions.is_busy(agent, id);
        while Instant::now() < until && self.sessions.is_busy(agent, id) == was_busy {
            let id = id.to_owned();
            let written =
                self.store.read(move |all, _| all.changed(agent, &id)).await.ok().flatten();
            let is_new = |at: SystemTime| {
                let at = at.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
                (at.as_secs_f64() - since).abs() > 0.000_5
            };
            if written.is_none_or(|(_, at)| is_new(at)) {
                return;
            }
            if timeout(POLL_INTERVAL, runs.changed()).await.is_ok() {
                return;
            }
        }
    }
}

/// Returns whether permissions cover a run. `send` covers following and stopping one's own runs.
fn covers_run(
    requester: Requester<'_>,
    permissions: &Permissions,
    access: Access,
    run: &Run,
) -> bool {
    let is_own = run.from_node == Some(requester.node) && run.by == requester.by;
    (is_own && permissions.has(Access::Send))
        || permissions.covers(access, run.agent, &run.workspace)
}

fn belongs_to(run: &Run, session: &str) -> bool {
    run.session_id == session || run.asked_session_id == session
}

/// Updates a session's status from its runs and from the terminals that have it open.
fn apply_activity(session: &mut Session, runs: &[Run], open: &BTreeSet<String>) {
    let is_in_session = |run: &&Run| run.agent == session.agent && belongs_to(run, &session.id);
    let own = || runs.iter().filter(is_in_session);
    if let Some(run) = own().find(|run| run.status == RunStatus::Running) {
        session.status = SessionStatus::Running;
        session.run = Some(run.id.clone());
        return;
    }
    session.open = open.contains(&session.id) && own().all(|run| run.ended_at.is_some());
    // An agent may not record the end of a stopped turn.
    let ended = own().find_map(|run| run.ended_at);
    // The end time is unknown for a run that died with its node.
    let has_died = !session.open
        && own().next().is_some_and(|run| {
            run.ended_at == Some(run.started_at)
                && run.text.starts_with(session.last_user.trim_end_matches('…'))
        });
    if session.status == SessionStatus::Running
        && ended
            .is_some_and(|ended| has_died || ended + TRAILING_WRITE_SECONDS >= session.updated_at)
    {
        session.status = SessionStatus::Active;
    }
}

fn no_run_error(id: &str) -> ApiError {
    let id: String = id.chars().take(64).collect();
    ApiError::because(
        Reason::NoRun,
        format!("this machine knows no run {id:?}: the last 50 are kept"),
    )
}
