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
use super::paging::{PAGE_MAX, Reply};
use crate::access::permissions::Rights;
use crate::protocol::{Question, RUNS, Requester, Wanted, failed, json, shortened};
use crate::sessions::ids::{no_session, own_part};

/// Maximum number of session messages in one response.
const MESSAGES: usize = 400;
/// The timeout of a long poll.
const WAIT: Duration = Duration::from_secs(10);
/// The time in seconds for which an agent may still write after its run has ended.
const JUST_NOW: f64 = 2.0;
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
        question: Question,
    ) -> Result<Value, ApiError> {
        let rights = self.control.check(requester, question.needs())?;
        match question {
            Question::Overview { fresh } => json(&self.overview(requester, rights, fresh).await),
            Question::Sessions(wanted) => json(&self.list(rights, wanted).await?),
            Question::Session { agent, id, before, limit, since } => {
                let page = Page { before, limit: limit.unwrap_or(MESSAGES).min(MESSAGES) };
                if let Some(since) = since {
                    let id = self.store.latest(agent, id.clone());
                    self.check_session(requester, Access::Read, agent, &id).await?;
                    self.wait_for_change(agent, &id, since).await;
                }
                // Check again: the permission may have been revoked during the wait.
                let id = self.store.latest(agent, id);
                let rights = self.check_session(requester, Access::Read, agent, &id).await?;
                let mut found = self.transcript(agent, id, page).await?;
                found.runs.retain(|run| rights.covers(Access::Read, run.agent, &run.workspace));
                json(&found)
            }
            Question::Search { words, agent, limit, skip } => {
                json(&self.hits(rights, words, agent, (skip, limit)).await?)
            }
            Question::Run { id, after } => {
                let events = match after {
                    Some(after) => self.runs.follow(&id, after, WAIT).await.unwrap_or_default(),
                    None => Vec::new(),
                };
                let run = self.runs.get(&id).ok_or_else(|| no_run(&id))?;
                self.check_run(requester, Access::Read, &run)?;
                json(&Followed { run, events })
            }
            Question::Send { id, order } => json(&self.take_order(requester, id, order).await?),
            Question::Approval { id } => {
                json(&self.approvals.dialogs.contents(&id).unwrap_or_default())
            }
            Question::Choose { id, answers } => {
                json(&self.approvals.dialogs.keep(&id, requester.by, answers)?)
            }
            Question::Stop { run } => json(&self.stop(requester, &run)?),
            Question::Interrupt { agent, id, close } => {
                json(&self.stop_turn(requester, agent, id, close).await?)
            }
            Question::Changes { agent, id } => json(&self.changes(requester, agent, &id).await?),
            Question::Usage { .. } if !rights.has_everywhere(Access::Read) => {
                Err(self.control.beyond(requester, &rights, Access::Read))
            }
            Question::Usage { per, days } => json(&self.usage.usage_here(per, days).await?),
            Question::Move(step) => self.step(requester, step).await,
            Question::Admit(request) => json(&self.admit(requester, request).await?),
            Question::AtWork { agent, id } => json(&self.claims.is_at_work(agent, &id)),
        }
    }

    async fn overview(&self, requester: Requester<'_>, rights: Rights, fresh: bool) -> AgentsView {
        let runs = self.runs.list(usize::MAX).into_iter();
        let runs = runs.filter(|run| reaches(requester, &rights, Access::Read, run));
        let runs = runs.take(RUNS).map(shortened).collect();
        let (agents, endpoints) = (self.programs.agents(fresh).await, self.models.endpoint_views());
        let requests = self.guests_for(requester);
        AgentsView { agents, endpoints, runs, may: rights.0, requests, device: None }
    }

    /// Checks that a permission covers a session, and returns the requester's permissions.
    async fn check_session(
        &self,
        requester: Requester<'_>,
        access: Access,
        agent: AgentKind,
        id: &str,
    ) -> Result<Rights, ApiError> {
        let rights = self.control.check(requester, &[access])?;
        let is_covered = rights.has_everywhere(access)
            || rights.covers(
                access,
                agent,
                &self.store.origin_of(agent, id).await?.session.workspace,
            );
        if is_covered { Ok(rights) } else { Err(self.control.beyond(requester, &rights, access)) }
    }

    /// Checks that the requester currently has a permission for a run.
    fn check_run(
        &self,
        requester: Requester<'_>,
        access: Access,
        run: &Run,
    ) -> Result<(), ApiError> {
        let rights = self.control.check(requester, &[access, Access::Send])?;
        let is_covered = reaches(requester, &rights, access, run);
        if is_covered { Ok(()) } else { Err(self.control.beyond(requester, &rights, access)) }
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
        let rights = self.check_session(requester, Access::Read, agent, id).await?;
        let beyond = self.control.beyond(requester, &rights, Access::Read);
        let folder = self.store.origin_of(agent, id).await?.folder;
        let look = move || {
            let text = "nobody knows the folder of this session";
            let folder = folder.ok_or_else(|| ApiError::internal(text))?;
            let is_allowed =
                |folder: &Path| rights.covers(Access::Read, agent, &folder.to_string_lossy());
            match changes_within(&folder, is_allowed) {
                Err(ChangesError::NotAllowed) => Err(beyond),
                // git quotes files that it cannot parse, and those can be links to any file.
                Err(ChangesError::Git(GitError::Failed { .. } | GitError::File { .. }))
                    if !rights.has(Access::Steer) =>
                {
                    let text = "git cannot read the repository: run `git status` there to see why";
                    Err(ApiError::internal(text))
                }
                changes => changes.map_err(failed),
            }
        };
        self.jobs.blocking("read changes", look).await.map_err(failed).flatten()
    }

    async fn list(&self, rights: Rights, wanted: Wanted) -> Result<Reply<Session>, ApiError> {
        let (id, skip) = (wanted.id.map(|id| self.store.written_as(id)), wanted.skip);
        let wanted = sessions::Wanted {
            agent: wanted.agent,
            workspace: wanted.workspace.map(PathBuf::from),
            limit: wanted.limit.min(PAGE_MAX).saturating_add(skip.unwrap_or(0)),
        };
        let list = move |all: &Sessions, now| {
            let visible: Visible<'_> = &|agent, folder| rights.covers(Access::Read, agent, folder);
            let visible = Some(visible).filter(|_| !rights.has_everywhere(Access::Read));
            all.list_named(own_part(id.as_deref()), &wanted, visible, now)
        };
        let mut found = self.store.look(list).await?;
        self.note_present(found.found.iter_mut().collect()).await?;
        Ok(Reply::new(found, skip))
    }

    async fn hits(
        &self,
        rights: Rights,
        words: String,
        agent: Option<AgentKind>,
        (skip, limit): (Option<usize>, usize),
    ) -> Result<Reply<Hit>, ApiError> {
        let limit = limit.min(PAGE_MAX).saturating_add(skip.unwrap_or(0));
        let search = move |all: &Sessions, now| {
            let visible: Visible<'_> = &|agent, folder| rights.covers(Access::Read, agent, folder);
            all.search_visible(&words, agent, limit, visible, now)
        };
        let mut hits = self.store.look(search).await?;
        self.note_present(hits.found.iter_mut().map(|hit| &mut hit.session).collect()).await?;
        Ok(Reply::new(hits, skip))
    }

    /// Adds live state that session files lack: current activity and moves.
    pub(crate) async fn note_present(
        &self,
        mut sessions: Vec<&mut Session>,
    ) -> Result<(), ApiError> {
        let (open, turns) =
            (self.terminals.in_terminals().await?, self.store.look(|all, _| all.turns()).await?);
        let runs = self.runs.list(usize::MAX);
        for session in &mut sessions {
            session.status = match (turns.get(&session.id), session.status) {
                (Some(true), _) => SessionStatus::Running,
                (Some(false), SessionStatus::Running) => SessionStatus::Active,
                (_, written) => written,
            };
            note_work(session, &runs, &open);
        }
        self.owners.note_moves(self.cluster.node(), sessions.into_iter());
        Ok(())
    }

    async fn transcript(
        &self,
        agent: AgentKind,
        id: String,
        page: Page,
    ) -> Result<Transcript, ApiError> {
        let wanted = id.clone();
        let found = self.store.look(move |all, now| all.read(agent, &wanted, page, now)).await?;
        let mut found = found.ok_or_else(|| no_session(agent, &id))?;
        self.note_present(vec![&mut found.session]).await?;
        let of_session = |run: &Run| run.agent == agent && is_about(run, &id);
        let runs = self.runs.list(RUNS).into_iter().filter(of_session).map(shortened);
        found.runs = runs.collect();
        found.runs.reverse();
        Ok(found)
    }

    /// Waits until a session's file changes, or a turn starts or ends.
    async fn wait_for_change(&self, agent: AgentKind, id: &str, since: f64) {
        let mut runs = self.runs.changes();
        let until = Instant::now() + WAIT;
        let was_busy = self.sessions.is_busy(agent, id);
        while Instant::now() < until && self.sessions.is_busy(agent, id) == was_busy {
            let id = id.to_owned();
            let written =
                self.store.look(move |all, _| all.changed(agent, &id)).await.ok().flatten();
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
fn reaches(requester: Requester<'_>, rights: &Rights, access: Access, run: &Run) -> bool {
    let is_own = run.from_node == Some(requester.node) && run.by == requester.by;
    (is_own && rights.has(Access::Send)) || rights.covers(access, run.agent, &run.workspace)
}

fn is_about(run: &Run, session: &str) -> bool {
    run.session_id == session || run.asked_session_id == session
}

/// Updates a session's status from its runs and from the terminals that have it open.
fn note_work(session: &mut Session, runs: &[Run], open: &BTreeSet<String>) {
    let is_there = |run: &&Run| run.agent == session.agent && is_about(run, &session.id);
    let own = || runs.iter().filter(is_there);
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
        && ended.is_some_and(|ended| has_died || ended + JUST_NOW >= session.updated_at)
    {
        session.status = SessionStatus::Active;
    }
}

fn no_run(id: &str) -> ApiError {
    let id: String = id.chars().take(64).collect();
    ApiError::because(
        Reason::NoRun,
        format!("this machine knows no run {id:?}: the last 50 are kept"),
    )
}
