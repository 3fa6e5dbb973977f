//! Queries about this machine's sessions: lists, searches, transcripts and uncommitted changes.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use nexus_agents::GitError;
use nexus_agents::changes::{ChangesError, changes_within};
use nexus_agents::runs::Runs;
use nexus_agents::sessions::{self, Listing, Page, Sessions, Visible};
use nexus_contract::ApiError;
use nexus_contract::agents::{AgentKind, Changes, Hit, Run, Session, Transcript};
use nexus_contract::rights::Access;
use nexus_contract::timeline::{Anchor, Timeline};
use nexus_node_search::{Matches, Scope, SessionIndex};
use nexus_rt::{Clock, Jobs};
use tokio::time::{Instant, timeout};

use crate::access::control::AccessControl;
use crate::access::permissions::Permissions;
use crate::components::Components;
use crate::protocol::{
    LISTED_RUNS_MAX, LONG_POLL_TIMEOUT, PAGE_MAX, Requester, SessionFilter, index_wait,
    internal_error, with_short_output,
};
use crate::sessions::ids::{no_session_error, without_prefix};
use crate::sessions::status::{LiveStatus, belongs_to};
use crate::sessions::store::SessionStore;

/// Maximum number of session messages in one response.
const MESSAGES_MAX: usize = 400;
/// The interval for checking a session file during a long poll.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Reads local sessions within the scope of a requester's permissions.
#[derive(Debug)]
pub(crate) struct SessionQueries {
    jobs: Jobs,
    clock: Arc<dyn Clock>,
    runs: Runs,
    index: SessionIndex,
    sessions: Arc<Sessions>,
    control: Arc<AccessControl>,
    store: Arc<SessionStore>,
    status: Arc<LiveStatus>,
}

impl SessionQueries {
    pub(crate) fn new(components: &Components) -> Self {
        let context = &components.context;
        Self {
            jobs: context.jobs.clone(),
            clock: Arc::clone(&context.clock),
            runs: components.runs.clone(),
            index: SessionIndex::new(&components.sessions, &context.data, &context.jobs),
            sessions: Arc::clone(&components.sessions),
            control: Arc::clone(&components.control),
            store: Arc::clone(&components.store),
            status: Arc::clone(&components.status),
        }
    }

    /// Lists the sessions that the permissions cover.
    pub(crate) async fn list(
        &self,
        permissions: Permissions,
        filter: SessionFilter,
    ) -> Result<Listing<Session>, ApiError> {
        let id = filter.id.map(|id| self.store.resolve_agent_id(id));
        let skip = filter.skip;
        let wanted = sessions::ListFilter {
            agent: filter.agent,
            workspace: filter.workspace.map(PathBuf::from),
            limit: filter.limit.min(PAGE_MAX).saturating_add(skip),
        };
        let list = move |all: &Sessions, now| {
            let visible: Visible<'_> =
                &|agent, folder| permissions.covers(Access::Read, agent, folder);
            let visible = if permissions.has_unscoped(Access::Read) { None } else { Some(visible) };
            all.list_by_prefix(without_prefix(id.as_deref()), &wanted, visible, now)
        };
        let mut found = self.store.read(list).await?;
        self.status.apply_to(found.found.iter_mut().collect()).await?;
        Ok(page(found, skip))
    }

    /// Searches the sessions that the permissions cover.
    pub(crate) async fn search(
        &self,
        permissions: Permissions,
        words: String,
        agent: Option<AgentKind>,
        (skip, limit): (usize, usize),
    ) -> Result<Listing<Hit>, ApiError> {
        let limit = limit.min(PAGE_MAX).saturating_add(skip);
        let search = move |all: &Sessions, now| {
            let visible: Visible<'_> =
                &|agent, folder| permissions.covers(Access::Read, agent, folder);
            all.search_visible(&words, agent, limit, visible, now)
        };
        let mut hits = self.store.read(search).await?;
        self.status.apply_to(hits.found.iter_mut().map(|hit| &mut hit.session).collect()).await?;
        Ok(page(hits, skip))
    }

    /// Returns the best matches in the index, among the sessions that the requester may read.
    pub(crate) async fn search_index(
        &self,
        requester: Requester<'_>,
        words: &str,
        limit: usize,
        is_quick: bool,
    ) -> Result<Matches, ApiError> {
        let permissions = self.control.check(requester, &[Access::Read])?;
        let granted = permissions.clone();
        let covers: Scope = Arc::new(move |agent: AgentKind, folder: &str| {
            granted.covers(Access::Read, agent, folder)
        });
        let scope = (!permissions.has_unscoped(Access::Read)).then_some(covers);
        let limit = limit.min(PAGE_MAX);
        let now = self.clock.wall_millis();
        let matches = self.index.search(words, limit, scope, now, index_wait(is_quick)).await?;
        // Check again: the permission may have been revoked or narrowed during the wait.
        if self.control.check(requester, &[Access::Read])?.0 != permissions.0 {
            return Err(ApiError::busy("the permissions changed during the search: try again"));
        }
        Ok(matches)
    }

    /// Returns a page of a session's messages. With `since`, first waits until the session's
    /// modification time differs from it.
    pub(crate) async fn read(
        &self,
        requester: Requester<'_>,
        (agent, id): (AgentKind, String),
        (before, limit): (Option<u32>, Option<usize>),
        since: Option<f64>,
    ) -> Result<Transcript, ApiError> {
        let page = Page { before, limit: limit.unwrap_or(MESSAGES_MAX).min(MESSAGES_MAX) };
        if let Some(since) = since {
            let id = self.store.latest_id(agent, id.clone());
            self.check_read(requester, agent, &id).await?;
            self.wait_for_change(agent, &id, since).await;
        }
        // Check again: the permission may have been revoked during the wait.
        let id = self.store.latest_id(agent, id);
        let permissions = self.check_read(requester, agent, &id).await?;
        let wanted = id.clone();
        let found = self.store.read(move |all, now| all.read(agent, &wanted, page, now)).await?;
        let mut found = found.ok_or_else(|| no_session_error(agent, &id))?;
        self.status.apply_to(vec![&mut found.session]).await?;
        found.runs = self.runs_in(&found.session, &permissions);
        Ok(found)
    }

    /// Returns a page of a session's timeline.
    pub(crate) async fn timeline(
        &self,
        requester: Requester<'_>,
        agent: AgentKind,
        id: String,
        anchor: Anchor,
    ) -> Result<Timeline, ApiError> {
        let id = self.store.latest_id(agent, id);
        let permissions = self.check_read(requester, agent, &id).await?;
        let wanted = id.clone();
        let found = self.store.read(move |all, now| all.timeline(agent, &wanted, anchor, now));
        let mut found = found.await?.ok_or_else(|| no_session_error(agent, &id))?;
        self.status.apply_to(vec![&mut found.session]).await?;
        found.runs = self.runs_in(&found.session, &permissions);
        Ok(found)
    }

    /// Returns the uncommitted changes in a session's folder.
    pub(crate) async fn changes(
        &self,
        requester: Requester<'_>,
        agent: AgentKind,
        id: &str,
    ) -> Result<Changes, ApiError> {
        let permissions = self.check_read(requester, agent, id).await?;
        let denied = self.control.denied_error(requester, &permissions, Access::Read);
        let folder = self.store.origin_of(agent, id).await?.folder;
        let read = move || {
            let text = "the folder of this session is unknown";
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

    async fn check_read(
        &self,
        requester: Requester<'_>,
        agent: AgentKind,
        id: &str,
    ) -> Result<Permissions, ApiError> {
        self.control.check_session(&self.store, requester, Access::Read, agent, id).await
    }

    /// Returns the recent runs in a session that the permissions cover, oldest first.
    fn runs_in(&self, session: &Session, permissions: &Permissions) -> Vec<Run> {
        let is_shown = |run: &Run| {
            run.agent == session.agent
                && belongs_to(run, &session.id)
                && permissions.covers(Access::Read, run.agent, &run.workspace)
        };
        let runs = self.runs.list(LISTED_RUNS_MAX).into_iter().rev();
        runs.filter(is_shown).map(with_short_output).collect()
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

/// Returns a listing without its first entries.
fn page<T>(mut listing: Listing<T>, skip: usize) -> Listing<T> {
    listing.found.drain(..skip.min(listing.found.len()));
    listing
}
