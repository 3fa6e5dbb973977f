//! Session lists and searches across machines, and the entry point for requests from peers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use nexus_contract::agents::{AgentKind, Hit, Session, SessionStatus};
use nexus_contract::audit::AuditEntry;
use nexus_contract::browsers::PERSON;
use nexus_contract::coding::{AgentMachine, AgentsView, SearchResult, SessionList};
use nexus_contract::error::coding::PeerError;
use nexus_contract::{ApiError, Reason};
use nexus_domain::{NodeId, agents};
use nexus_node_format::time;
use nexus_raft::MemberStatus;

use super::Agents;
use crate::access::audit;
use crate::peers::{ANSWER_LIMIT, called};
use crate::protocol::{Asked, Question, Requester, Wanted};
use crate::runs::shared_home;
use crate::sessions::ids::own_part;

/// The timeout for each machine in a cluster-wide list.
const LIST_LIMIT: Duration = Duration::from_secs(3);

/// Maximum number of cached sessions per machine.
const KEPT: usize = 200;
/// Maximum length of a caller id. Valid ids are shorter.
const BY_CHARS: usize = 200;

/// The last known agents and sessions of each other machine.
#[derive(Debug, Default)]
pub(crate) struct ListCache(BTreeMap<NodeId, CachedList>);

#[derive(Debug, Clone, Default)]
struct CachedList {
    at: u64,
    view: AgentsView,
    sessions: Vec<Session>,
}

impl CachedList {
    /// Merges a new response into the cache. The response may cover only some sessions.
    fn renew(&mut self, now: &Self) {
        let is_same =
            |one: &Session, other: &Session| one.agent == other.agent && one.id == other.id;
        self.sessions.retain(|old| !now.sessions.iter().any(|new| is_same(old, new)));
        self.sessions.splice(..0, now.sessions.iter().cloned());
        self.sessions.truncate(KEPT);
        // Permissions and access requests depend on the caller and the time, so are not cached.
        let view = AgentsView { may: Vec::new(), requests: Vec::new(), ..now.view.clone() };
        (self.at, self.view) = (now.at, view);
    }
}

impl Agents {
    /// Answers and audits a request from another machine.
    ///
    /// # Errors
    /// If the answer cannot be encoded.
    pub async fn answer_member(
        self: Arc<Self>,
        from: NodeId,
        asked: Asked,
    ) -> Result<Bytes, String> {
        let Asked { by, question, insists } = asked;
        // Limit the caller id, because it is stored and displayed.
        let by: String = by.chars().take(BY_CHARS).collect();
        let entry = audit::of_question(&question);
        let answer = self.answer(Requester { node: from, by: &by, insists }, question).await;
        if let Some(entry) = entry {
            let entry = AuditEntry { by, ..audit::answered(entry, &answer) };
            self.audit.note(entry, self.control.name(from), self.peers.name());
        }
        serde_json::to_vec(&answer.map_err(PeerError::from))
            .map(Bytes::from)
            .map_err(|error| error.to_string())
    }

    /// Lists the sessions and agents of all machines, using cached data for offline ones.
    pub async fn everywhere(self: &Arc<Self>, by: &str, wanted: &Wanted) -> SessionList {
        self.among(by, wanted, None).await
    }

    /// Lists like [`Self::everywhere`], restricted to one machine if `only` names one.
    pub(crate) async fn among(
        self: &Arc<Self>,
        by: &str,
        wanted: &Wanted,
        only: Option<&str>,
    ) -> SessionList {
        let mut machines = self.peers.machines();
        if let Some(name) = only {
            machines = called(&machines, name).cloned().into_iter().collect();
        }
        let ask = |member: MemberStatus| async move {
            let name = Some(member.name.as_str());
            let overview = Question::Overview { fresh: false };
            let overview = self.put::<AgentsView>(by, name, overview, false);
            let sessions = self.sessions_of((by, name, false), wanted);
            let answers = async { tokio::join!(overview, sessions) };
            // A long list is asked for explicitly, and may have to read many files.
            let limit = if wanted.limit > KEPT { ANSWER_LIMIT } else { LIST_LIMIT };
            let said = match tokio::time::timeout(limit, answers).await {
                Ok((Ok(view), Ok(sessions))) => Ok((view, sessions)),
                // The caller may have permission to send or approve, but not to read.
                Ok((Ok(view), Err(error))) if error.is(Reason::NotAllowed) => {
                    Ok((view, SessionList::default()))
                }
                Ok((Err(error), _) | (_, Err(error))) => Err(error),
                Err(_elapsed) => {
                    let text = format!("{} does not answer in time", member.name);
                    Err(ApiError::because(Reason::DeviceOffline, text))
                }
            };
            (member, said)
        };
        let mut list = SessionList::default();
        for (member, said) in join_all(machines.into_iter().map(ask)).await {
            let said = said.map(|(view, own)| {
                list.more |= own.more;
                list.left_out.extend(own.left_out);
                (view, own.sessions)
            });
            self.add(&mut list, &member, said, (by, wanted));
        }
        let newest_first = |one: &Session, other: &Session| {
            let by_time = other.updated_at.total_cmp(&one.updated_at);
            by_time.then_with(|| (one.agent, &one.id).cmp(&(other.agent, &other.id)))
        };
        leave_out_moved(&mut list.sessions, |session| session);
        shared_home::mark(&mut list.sessions, &self.peers.name());
        list.sessions.sort_by(newest_first);
        list.more |= list.sessions.len() > wanted.limit;
        list.sessions.truncate(wanted.limit);
        list
    }

    /// Adds one machine's response to the list, or its cached data if it is offline.
    fn add(
        &self,
        list: &mut SessionList,
        member: &MemberStatus,
        said: Result<(AgentsView, Vec<Session>), ApiError>,
        (by, wanted): (&str, &Wanted),
    ) {
        let is_own = member.id == self.cluster.node();
        let mut known = nexus_rt::lock(&self.known);
        let (said, trouble) = match said {
            Ok((view, sessions)) => {
                let said = CachedList { at: self.clock.wall_millis(), view, sessions };
                if !is_own {
                    known.0.entry(member.id).or_default().renew(&said);
                }
                (said, None)
            }
            // Check the permission: another caller may have filled the cache, or it was revoked.
            Err(error) if error.is(Reason::DeviceOffline) && self.may_see(member.id, by) => {
                let mut said = known.0.get(&member.id).cloned().unwrap_or_default();
                let (id, copies) = (wanted.id.as_deref(), &self.copies);
                let mut kept = copies.kept_for(&member.name, id);
                // An agent's id also matches the earlier session that it has left.
                let is_found = !kept.is_empty() && id.is_some_and(|id| id.contains(':'));
                said.sessions.retain(|session| !is_found && session.id.starts_with(own_part(id)));
                kept.retain(|copy| said.sessions.iter().all(|session| session.id != copy.id));
                said.sessions.extend(kept);
                // The current status is unknown.
                said.sessions.iter_mut().for_each(|session| session.status = SessionStatus::Idle);
                (said, Some(error))
            }
            Err(error) => (CachedList::default(), Some(error)),
        };
        let is_wanted = |session: &Session| {
            wanted.agent.is_none_or(|agent| agent == session.agent)
                && wanted.workspace.as_ref().is_none_or(|folder| *folder == session.workspace)
        };
        list.sessions.extend(said.sessions.into_iter().filter(is_wanted).map(|mut session| {
            session.device = (!is_own).then(|| member.name.clone());
            session
        }));
        // Cached data may predate a move.
        let of_member = |session: &&mut Session| match &session.device {
            Some(name) => *name == member.name,
            None => is_own,
        };
        self.owners.note_moves(member.id, list.sessions.iter_mut().filter(of_member));
        list.machines.push(AgentMachine {
            is_this: is_own,
            as_of: (trouble.is_some() && said.at > 0).then(|| time::text(said.at)),
            is_refused: trouble.as_ref().is_some_and(|error| error.is(Reason::NotAllowed)),
            trouble: trouble.map(|error| error.to_string()),
            ..AgentMachine::of(member.name.clone(), said.view)
        });
    }

    /// Returns whether the log permits a caller to read all agents of another machine.
    fn may_see(&self, machine: NodeId, by: &str) -> bool {
        let (own, person) = (self.cluster.node(), Some(by).filter(|by| by.starts_with(PERSON)));
        let now = self.clock.wall_millis();
        let level =
            self.cluster.read_local(|view| agents::level_at(view, machine, own, person, now));
        level.is_ok_and(|level| level.is_some())
    }

    /// Searches the sessions of all machines.
    pub async fn search(
        self: &Arc<Self>,
        by: &str,
        words: &str,
        agent: Option<AgentKind>,
        limit: usize,
    ) -> SearchResult {
        let page = |skip, limit| Question::Search {
            words: words.to_owned(),
            agent,
            limit,
            skip: Some(skip),
        };
        let ask = |member: MemberStatus| async move {
            let found = self.fetch_pages::<Hit>((by, Some(&member.name), false), limit, page);
            let late = |_elapsed| {
                let text = format!("{} does not answer in time", member.name);
                ApiError::because(Reason::DeviceOffline, text)
            };
            let found = tokio::time::timeout(ANSWER_LIMIT, found).await.map_err(late).flatten();
            (member, found)
        };
        let mut result = SearchResult::default();
        for (member, found) in join_all(self.peers.machines().into_iter().map(ask)).await {
            let is_own = member.id == self.cluster.node();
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
        leave_out_moved(&mut result.hits, |hit| &hit.session);
        result
            .hits
            .sort_by(|one, other| other.session.updated_at.total_cmp(&one.session.updated_at));
        result.more |= result.hits.len() > limit;
        result.hits.truncate(limit);
        result
    }
}

/// Drops the old entries of moved sessions that are also listed on their new machine.
fn leave_out_moved<T>(found: &mut Vec<T>, session: impl Fn(&T) -> &Session) {
    let key = |found: &T| (session(found).agent, session(found).id.clone());
    let goes_on: BTreeSet<_> =
        found.iter().filter(|found| session(found).moved_to.is_none()).map(key).collect();
    found.retain(|found| session(found).moved_to.is_none() || !goes_on.contains(&key(found)));
}
