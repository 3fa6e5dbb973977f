//! Session lists and searches across machines.

mod paging;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::future::join_all;
use nexus_contract::agents::{AgentKind, Hit, RunStatus, Session, SessionStatus};
use nexus_contract::coding::{AgentMachine, AgentsView, SearchResult, SessionList};
use nexus_contract::pause::PromptRun;
use nexus_contract::{ApiError, CallerId as _, Reason};
use nexus_domain::{NodeId, agents};
use nexus_node_core::Context;
use nexus_node_format::time;
use nexus_raft::{MemberState, MemberStatus};
use nexus_rt::boxed;
use paging::Pager;

use crate::components::Components;
use crate::copies::store::CopyStore;
use crate::peers::{Peers, REQUEST_TIMEOUT, find_member};
use crate::protocol::{AgentRequest, SessionFilter};
use crate::router::Router;
use crate::runs::pauses::pausable_work;
use crate::runs::shared_home;
use crate::sessions::ids::{session_key, without_prefix};
use crate::sessions::owners::SessionOwners;

/// The timeout for each machine in a cluster-wide list.
const LIST_TIMEOUT: Duration = Duration::from_secs(3);
/// Maximum number of cached sessions per machine.
const CACHED_SESSIONS_MAX: usize = 200;

/// The last known agents and sessions of another machine.
#[derive(Debug, Clone, Default)]
struct CachedList {
    fetched_at: u64,
    view: AgentsView,
    sessions: Vec<Session>,
}

impl CachedList {
    /// Merges a new response into the cache. The response may cover only some sessions.
    fn merge(&mut self, new: &Self) {
        let is_same =
            |one: &Session, other: &Session| one.agent == other.agent && one.id == other.id;
        self.sessions.retain(|old| !new.sessions.iter().any(|fresh| is_same(old, fresh)));
        self.sessions.splice(..0, new.sessions.iter().cloned());
        self.sessions.truncate(CACHED_SESSIONS_MAX);
        // These depend on the caller and the time, so are not cached.
        let view = AgentsView {
            unprompted: Vec::new(),
            may: Vec::new(),
            requests: Vec::new(),
            ..new.view.clone()
        };
        self.fetched_at = new.fetched_at;
        self.view = view;
    }
}

/// Merges the session lists and search results of the cluster's machines.
#[derive(Debug)]
pub struct ClusterLists {
    context: Context,
    peers: Arc<Peers>,
    owners: Arc<SessionOwners>,
    router: Arc<Router>,
    copies: Arc<CopyStore>,
    pager: Pager,
    cache: Mutex<BTreeMap<NodeId, CachedList>>,
}

impl ClusterLists {
    pub(crate) fn new(
        components: &Components,
        router: &Arc<Router>,
        copies: &Arc<CopyStore>,
    ) -> Arc<Self> {
        Arc::new(Self {
            context: components.context.clone(),
            peers: Arc::clone(&components.peers),
            owners: Arc::clone(&components.owners),
            router: Arc::clone(router),
            copies: Arc::clone(copies),
            pager: Pager::new(components, router),
            cache: Mutex::default(),
        })
    }

    /// Lists the sessions and agents of all machines, using cached data for offline ones.
    #[boxed]
    pub async fn list_all(&self, by: &str, filter: &SessionFilter) -> SessionList {
        self.list_sessions(by, filter, None).await
    }

    /// Lists like [`Self::list_all`], restricted to one machine if `only` names one.
    #[boxed]
    pub async fn list_sessions(
        &self,
        by: &str,
        filter: &SessionFilter,
        only: Option<&str>,
    ) -> SessionList {
        let mut machines = self.peers.machines();
        if let Some(name) = only {
            machines = find_member(&machines, name).cloned().into_iter().collect();
        }
        let ask = |member: MemberStatus| async move {
            let name = Some(member.name.as_str());
            let overview = AgentRequest::Overview { fresh: false };
            let overview = self.router.send_request::<AgentsView>(by, name, overview, false);
            let sessions = self.pager.sessions_of((by, name, false), filter);
            let answers = async { tokio::join!(overview, sessions) };
            // A long list is asked for explicitly, and may have to read many files.
            let limit =
                if filter.limit > CACHED_SESSIONS_MAX { REQUEST_TIMEOUT } else { LIST_TIMEOUT };
            let response = match tokio::time::timeout(limit, answers).await {
                Ok((Ok(view), Ok(sessions))) => Ok((view, sessions)),
                // The caller may have permission to send or approve, but not to read.
                Ok((Ok(view), Err(error))) if error.is(Reason::NotAllowed) => {
                    Ok((view, SessionList::default()))
                }
                Ok((Err(error), _) | (_, Err(error))) => Err(error),
                Err(_elapsed) => {
                    let text = format!("{} did not respond in time", member.name);
                    Err(ApiError::because(Reason::DeviceOffline, text))
                }
            };
            (member, response)
        };
        let mut list = SessionList::default();
        for (member, response) in join_all(machines.into_iter().map(ask)).await {
            let response = response.map(|(view, own)| {
                list.more |= own.more;
                list.left_out.extend(own.left_out);
                (view, own.sessions)
            });
            self.add_machine(&mut list, &member, response, (by, filter));
        }
        let newest_first = |one: &Session, other: &Session| {
            let by_time = other.updated_at.total_cmp(&one.updated_at);
            by_time.then_with(|| (one.agent, &one.id).cmp(&(other.agent, &other.id)))
        };
        remove_moved(&mut list.sessions, |session| session);
        shared_home::fill_also_on(&mut list.sessions, &self.peers.own_name());
        list.sessions.sort_by(newest_first);
        list.more |= list.sessions.len() > filter.limit;
        list.sessions.truncate(filter.limit);
        list
    }

    /// Lists the sessions of one machine without the cache; `None` is this one.
    ///
    /// # Errors
    /// If the machine refuses, or does not answer.
    #[boxed]
    pub async fn list_machine(
        &self,
        by: &str,
        machine: Option<&str>,
        filter: &SessionFilter,
    ) -> Result<SessionList, ApiError> {
        self.pager.sessions_of((by, machine, true), filter).await
    }

    /// Lists the runs that a person's pause covers, on the machines that answer.
    #[boxed]
    pub async fn prompt_runs(&self, person: &str) -> Vec<PromptRun> {
        let mut machines = self.peers.machines();
        machines.retain(|it| !matches!(it.state, MemberState::Asleep | MemberState::Down));
        let ask = |member: MemberStatus| async move {
            let overview = AgentRequest::Overview { fresh: false };
            let view = self.router.send_request(person, Some(&member.name), overview, false);
            let view: Option<AgentsView> =
                tokio::time::timeout(LIST_TIMEOUT, view).await.ok().and_then(Result::ok);
            (member, view.unwrap_or_default().runs)
        };

        let mut found = Vec::new();
        for (member, runs) in join_all(machines.into_iter().map(ask)).await {
            for run in runs {
                let sender = self.context.cluster.read_local(|view| {
                    pausable_work(view, &run, member.id)?.map_or(Ok(None), |work| work.person(view))
                });
                if sender.ok().flatten().as_deref() == Some(person) {
                    found.push(PromptRun {
                        machine: member.name.clone(),
                        agent: session_key(run.agent, &run.session_id),
                        is_working: run.status != RunStatus::Queued && !run.paused,
                        id: run.id,
                    });
                }
            }
        }
        found
    }

    /// Searches the sessions of all machines.
    #[boxed]
    pub async fn search(
        &self,
        by: &str,
        words: &str,
        agent: Option<AgentKind>,
        limit: usize,
    ) -> SearchResult {
        let page =
            |skip, limit| AgentRequest::Search { words: words.to_owned(), agent, limit, skip };
        let ask = |member: MemberStatus| async move {
            let found = self.pager.fetch_pages::<Hit>((by, Some(&member.name), false), limit, page);
            let timed_out = |_elapsed| {
                let text = format!("{} did not respond in time", member.name);
                ApiError::because(Reason::DeviceOffline, text)
            };
            let found =
                tokio::time::timeout(REQUEST_TIMEOUT, found).await.map_err(timed_out).flatten();
            (member, found)
        };
        let mut result = SearchResult::default();
        for (member, found) in join_all(self.peers.machines().into_iter().map(ask)).await {
            let is_own = member.id == self.context.cluster.node();
            let trouble = found.as_ref().err().map(ToString::to_string);
            let (hits, left_out) = found.unwrap_or_default();
            result.more |= hits.len() > limit;
            result.left_out.extend(left_out);
            result.hits.extend(hits.into_iter().map(|mut hit| {
                hit.session.device = (!is_own).then(|| member.name.clone());
                hit
            }));
            result.machines.push(AgentMachine {
                name: member.name,
                is_this: is_own,
                trouble,
                ..AgentMachine::default()
            });
        }
        remove_moved(&mut result.hits, |hit| &hit.session);
        result
            .hits
            .sort_by(|one, other| other.session.updated_at.total_cmp(&one.session.updated_at));
        result.more |= result.hits.len() > limit;
        result.hits.truncate(limit);
        result
    }

    /// Adds one machine's response to the list, or its cached data if it is offline.
    fn add_machine(
        &self,
        list: &mut SessionList,
        member: &MemberStatus,
        response: Result<(AgentsView, Vec<Session>), ApiError>,
        (by, filter): (&str, &SessionFilter),
    ) {
        let is_own = member.id == self.context.cluster.node();
        let mut cache = nexus_rt::lock(&self.cache);
        let (response, trouble) = match response {
            Ok((view, sessions)) => {
                let response =
                    CachedList { fetched_at: self.context.clock.wall_millis(), view, sessions };
                if !is_own {
                    cache.entry(member.id).or_default().merge(&response);
                }
                (response, None)
            }
            // Check the permission: another caller may have filled the cache, or it was revoked.
            Err(error) if error.is(Reason::DeviceOffline) && self.may_read(member.id, by) => {
                let mut response = cache.get(&member.id).cloned().unwrap_or_default();
                let id = filter.id.as_deref();
                let copies = &self.copies;
                let mut copied = copies.sessions_from(&member.name, id);
                // An agent's id also matches the earlier session that it has left.
                let is_found =
                    !copied.is_empty() && id.is_some_and(|id| id.caller_kind().is_conversation());
                response
                    .sessions
                    .retain(|session| !is_found && session.id.starts_with(without_prefix(id)));
                copied.retain(|copy| response.sessions.iter().all(|session| session.id != copy.id));
                response.sessions.extend(copied);
                // The current status is unknown.
                response
                    .sessions
                    .iter_mut()
                    .for_each(|session| session.status = SessionStatus::Idle);
                (response, Some(error))
            }
            Err(error) => (CachedList::default(), Some(error)),
        };
        let is_wanted = |session: &Session| {
            filter.agent.is_none_or(|agent| agent == session.agent)
                && filter.workspace.as_ref().is_none_or(|folder| *folder == session.workspace)
        };
        list.sessions.extend(response.sessions.into_iter().filter(is_wanted).map(|mut session| {
            session.device = (!is_own).then(|| member.name.clone());
            session
        }));
        // Cached data may predate a move.
        let of_member = |session: &&mut Session| match &session.device {
            Some(name) => *name == member.name,
            None => is_own,
        };
        self.owners.fill_moved_to(member.id, list.sessions.iter_mut().filter(of_member));
        list.machines.push(AgentMachine {
            is_this: is_own,
            as_of: (trouble.is_some() && response.fetched_at > 0)
                .then(|| time::text(response.fetched_at)),
            is_refused: trouble.as_ref().is_some_and(|error| error.is(Reason::NotAllowed)),
            trouble: trouble.map(|error| error.to_string()),
            ..AgentMachine::of(member.name.clone(), response.view)
        });
    }

    /// Returns whether the log permits a caller to read all agents of another machine.
    fn may_read(&self, machine: NodeId, by: &str) -> bool {
        let own = self.context.cluster.node();
        let person = Some(by).filter(|by| by.caller_kind().is_person());
        let now = self.context.clock.wall_millis();
        let level = self
            .context
            .cluster
            .read_local(|view| agents::level_at(view, machine, own, person, now));
        level.is_ok_and(|level| level.is_some())
    }
}

/// Drops the old entries of moved sessions that are also listed on their new machine.
fn remove_moved<T>(found: &mut Vec<T>, session: impl Fn(&T) -> &Session) {
    let key = |found: &T| (session(found).agent, session(found).id.clone());
    let current: BTreeSet<_> =
        found.iter().filter(|found| session(found).moved_to.is_none()).map(key).collect();
    found.retain(|found| session(found).moved_to.is_none() || !current.contains(&key(found)));
}
