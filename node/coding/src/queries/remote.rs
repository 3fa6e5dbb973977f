//! The other machines: which there are, how they are asked, and what they said last.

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
use nexus_contract::moving::MOVE_LIMIT;
use nexus_contract::{ApiError, Hint, Reason};
use nexus_domain::{NodeId, agents};
use nexus_node_core::peer;
use nexus_node_format::{join_names, time};
use nexus_raft::{AskError, MemberState, MemberStatus};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::local::own_part;
use crate::access::audit;
use crate::runs::shared_home;
use crate::{Agents, Asker, Question, Wanted};

/// How long a machine may take for an answer: some wait for news.
const ANSWER_LIMIT: Duration = Duration::from_secs(25);
/// How long one may hold up a list of all.
const LIST_LIMIT: Duration = Duration::from_secs(3);

/// How many sessions of a machine are remembered.
const KEPT: usize = 200;
/// How many characters of who asks are kept: ids have fewer.
const BY_CHARS: usize = 200;

/// What the other machines said last about their agents.
#[derive(Debug, Default)]
pub(crate) struct Known(BTreeMap<NodeId, Said>);

#[derive(Debug, Clone, Default)]
struct Said {
    at: u64,
    view: AgentsView,
    sessions: Vec<Session>,
}

impl Said {
    /// Takes in what a machine says now. It may have been asked for a few sessions only.
    fn renew(&mut self, now: &Self) {
        let is_same =
            |one: &Session, other: &Session| one.agent == other.agent && one.id == other.id;
        self.sessions.retain(|old| !now.sessions.iter().any(|new| is_same(old, new)));
        self.sessions.splice(..0, now.sessions.iter().cloned());
        self.sessions.truncate(KEPT);
        // Rights and requests are those of one asker, and of that moment.
        let view = AgentsView { may: Vec::new(), requests: Vec::new(), ..now.view.clone() };
        (self.at, self.view) = (now.at, view);
    }
}

/// A question, as one member sends it to another.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Asked {
    by: String,
    question: Question,
    #[serde(default)]
    insists: bool,
}

impl Asked {
    pub fn new(by: &str, question: Question, insists: bool) -> Self {
        Self { by: by.to_owned(), question, insists }
    }
}

impl Agents {
    /// Returns the machine of this name or id; `None` if it is this one.
    pub(crate) fn member(&self, name: Option<&str>) -> Result<Option<MemberStatus>, ApiError> {
        let Some(name) = name.filter(|name| !name.is_empty()) else { return Ok(None) };
        let members = self.cluster.local_status().members;
        if let Some(member) = called(&members, name) {
            return Ok((member.id != self.cluster.node()).then(|| member.clone()));
        }
        let names: Vec<&str> = members.iter().map(|member| member.name.as_str()).collect();
        let names = join_names(&names, "and");
        let text = format!("there is no machine {name:?}: there are {names}");
        Err(ApiError::because(Reason::NoDevice, text))
    }

    /// Asks another machine.
    pub(crate) async fn ask_member(
        &self,
        member: &MemberStatus,
        asked: Asked,
    ) -> Result<Value, ApiError> {
        let name = &member.name;
        if matches!(member.state, MemberState::Asleep | MemberState::Down) {
            let word = if member.state == MemberState::Asleep { "asleep" } else { "away" };
            let text = format!("{name} is {word}: wake it, or start its node, first");
            return Err(ApiError::because(Reason::DeviceOffline, text));
        }
        let is_order = matches!(asked.question, Question::Send { .. });
        // A machine that goes away meanwhile ends its connection long before.
        let is_long = matches!(asked.question, Question::Move(_));
        let limit = if is_long { MOVE_LIMIT } else { ANSWER_LIMIT };
        let asked = PeerRequest::Agents(asked);
        let put = || peer::put(&self.cluster, member.id, &asked, limit);
        let mut answer = put().await;
        if is_order && answer.is_err() {
            // It may have arrived; under the same id it is done once.
            answer = put().await;
        }
        let answer = answer.map_err(|error| unanswered(name, &error))?;
        let answer: Result<Value, PeerError> =
            serde_json::from_slice(&answer).map_err(|error| {
                let text = format!("the answer of {name} cannot be read: {error}");
                ApiError::because(Reason::NotSupported, text)
            })?;
        Ok(answer?)
    }

    /// Answers what another member asks.
    ///
    /// # Errors
    /// If the answer cannot be encoded.
    pub async fn answer_member(
        self: Arc<Self>,
        from: NodeId,
        asked: Asked,
    ) -> Result<Bytes, String> {
        let Asked { by, question, insists } = asked;
        // It is kept, and shown.
        let by: String = by.chars().take(BY_CHARS).collect();
        let entry = audit::of_question(&question);
        let answer = self.answer(Asker { node: from, by: &by, insists }, question).await;
        if let Some(entry) = entry {
            let entry = AuditEntry { by, ..audit::answered(entry, &answer) };
            self.note(entry, self.door.name(from), self.name());
        }
        serde_json::to_vec(&answer.map_err(PeerError::from))
            .map(Bytes::from)
            .map_err(|error| error.to_string())
    }

    /// Lists the sessions of all machines, with what each has. Of one that does not answer, there
    /// is what it said last.
    pub async fn everywhere(self: &Arc<Self>, by: &str, wanted: &Wanted) -> SessionList {
        self.among(by, wanted, None).await
    }

    /// Does the same with one machine, if one is named.
    pub(crate) async fn among(
        self: &Arc<Self>,
        by: &str,
        wanted: &Wanted,
        only: Option<&str>,
    ) -> SessionList {
        let mut machines = self.machines();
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
                // Some may send or approve there, and not read.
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
        shared_home::mark(&mut list.sessions, &self.name());
        list.sessions.sort_by(newest_first);
        list.more |= list.sessions.len() > wanted.limit;
        list.sessions.truncate(wanted.limit);
        list
    }

    /// Adds what one machine said, or else what it said last.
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
                let said = Said { at: self.clock.wall_millis(), view, sessions };
                if !is_own {
                    known.0.entry(member.id).or_default().renew(&said);
                }
                (said, None)
            }
            // Somebody else may have asked for it, and it may have been taken back.
            Err(error) if error.is(Reason::DeviceOffline) && self.may_see(member.id, by) => {
                let mut said = known.0.get(&member.id).cloned().unwrap_or_default();
                let (id, copies) = (wanted.id.as_deref(), &self.copies);
                let mut kept = copies.kept_for(&member.name, id);
                // A conversation's id is also that of the session which it has left behind.
                let is_found = !kept.is_empty() && id.is_some_and(|id| id.contains(':'));
                said.sessions.retain(|session| !is_found && session.id.starts_with(own_part(id)));
                kept.retain(|copy| said.sessions.iter().all(|session| session.id != copy.id));
                said.sessions.extend(kept);
                // Nobody knows that now.
                said.sessions.iter_mut().for_each(|session| session.status = SessionStatus::Idle);
                (said, Some(error))
            }
            Err(error) => (Said::default(), Some(error)),
        };
        let is_wanted = |session: &Session| {
            wanted.agent.is_none_or(|agent| agent == session.agent)
                && wanted.workspace.as_ref().is_none_or(|folder| *folder == session.workspace)
        };
        list.sessions.extend(said.sessions.into_iter().filter(is_wanted).map(|mut session| {
            session.device = (!is_own).then(|| member.name.clone());
            session
        }));
        // What a machine said last may be older than a move.
        let of_member = |session: &&mut Session| match &session.device {
            Some(name) => *name == member.name,
            None => is_own,
        };
        self.note_moves(member.id, list.sessions.iter_mut().filter(of_member));
        list.machines.push(AgentMachine {
            is_this: is_own,
            as_of: (trouble.is_some() && said.at > 0).then(|| time::text(said.at)),
            is_refused: trouble.as_ref().is_some_and(|error| error.is(Reason::NotAllowed)),
            trouble: trouble.map(|error| error.to_string()),
            ..AgentMachine::of(member.name.clone(), said.view)
        });
    }

    /// Returns whether the log lets somebody see all agents of another machine.
    fn may_see(&self, machine: NodeId, by: &str) -> bool {
        let (own, person) = (self.cluster.node(), Some(by).filter(|by| by.starts_with(PERSON)));
        let now = self.clock.wall_millis();
        let level =
            self.cluster.read_local(|view| agents::level_at(view, machine, own, person, now));
        level.is_ok_and(|level| level.is_some())
    }

    /// Looks for words in the sessions of all machines.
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
        for (member, found) in join_all(self.machines().into_iter().map(ask)).await {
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

    /// Returns the names of all machines, this one first.
    pub fn members(&self) -> Vec<String> {
        self.machines().into_iter().map(|member| member.name).collect()
    }

    /// Returns all machines, this one first.
    fn machines(&self) -> Vec<MemberStatus> {
        let mut members = self.cluster.local_status().members;
        members.sort_by_key(|member| (member.id != self.cluster.node(), member.id));
        members
    }
}

fn called<'a>(members: &'a [MemberStatus], name: &str) -> Option<&'a MemberStatus> {
    let by_name = members.iter().find(|member| member.name.eq_ignore_ascii_case(name));
    by_name.or_else(|| members.iter().find(|member| name.parse() == Ok(member.id)))
}

/// Returns the error for a machine that did not answer.
fn unanswered(name: &str, error: &AskError) -> ApiError {
    tracing::debug!(name, "no answer about agents: {error}");
    let text = format!("{name} does not answer now");
    match error {
        AskError::Unsupported(why) => {
            ApiError::because(Reason::NotSupported, format!("{text}: {why}"))
                .with_hint(Hint::Upgrade { machine: name.to_owned() })
        }
        AskError::Failed(_) => {
            ApiError::because(Reason::DeviceOffline, format!("{text}: try again"))
        }
    }
}

/// Leaves out what stayed behind of sessions that have moved, if they are listed where they go on.
fn leave_out_moved<T>(found: &mut Vec<T>, session: impl Fn(&T) -> &Session) {
    let key = |found: &T| (session(found).agent, session(found).id.clone());
    let goes_on: BTreeSet<_> =
        found.iter().filter(|found| session(found).moved_to.is_none()).map(key).collect();
    found.retain(|found| session(found).moved_to.is_none() || !goes_on.contains(&key(found)));
}

/// A request of another node to this node's coding agents.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum PeerRequest {
    /// A query or a command.
    Agents(Asked),
    /// Send the next part of a session archive.
    Parcel {
        /// The archive's ticket.
        ticket: String,
        /// The number of bytes that were already received.
        from: u64,
    },
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_machine_that_lacks_a_question_is_told_from_one_that_is_silent() {
        let older = unanswered("desk", &AskError::Unsupported("it runs nexus 0.4.0".into()));
        assert!(older.is(Reason::NotSupported) && older.to_string().contains("nexus upgrade"));
        let silent = unanswered("desk", &AskError::Failed("the connection was lost".into()));
        assert!(silent.is(Reason::DeviceOffline));
    }
}
