//! The ranked search of everything: the replicated content, and the sessions of all machines.
//!
//! Each machine searches its own sessions, under the permissions of the caller. Only hits cross the
//! network.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use nexus_contract::search::{Cause, Gap, HITS_MAX, Hit, Kind, QUERY_CHARS_MAX, Results};
use nexus_contract::{ApiError, Reason};
use nexus_domain::tokens::Scope;
use nexus_node_core::{Context, as_of};
use nexus_node_search::{
    Filter, MailIndex, Matches, MessageSearch, StateIndex, Translate, untranslated,
};
use nexus_raft::MemberStatus;
use nexus_rt::boxed;
use tokio::time::timeout;

use crate::components::Components;
use crate::peers::Peers;
use crate::protocol::{AgentRequest, index_wait};
use crate::router::Router;
use crate::sessions::ids::parse_session_key;
use crate::sessions::owners::SessionOwners;

/// A search of everything.
#[derive(Debug, Clone, Copy)]
pub struct SearchRequest<'a> {
    /// The words, as they were typed.
    pub words: &'a str,
    /// The only kind to find.
    pub kind: Option<Kind>,
    /// The id of the only room or meeting whose messages to find.
    pub room: Option<&'a str>,
    /// Maximum number of hits. At most [`HITS_MAX`] are returned.
    pub limit: usize,
    /// Set while a person types: slow machines and unfinished indexes are not waited for.
    pub is_quick: bool,
}

/// Merges the hits of the local index and of every machine's sessions.
#[derive(Debug)]
pub struct ClusterSearch {
    context: Context,
    peers: Arc<Peers>,
    owners: Arc<SessionOwners>,
    router: Arc<Router>,
    state: StateIndex,
    mail: MailIndex,
}

impl ClusterSearch {
    pub(crate) fn new(components: &Components, router: &Arc<Router>) -> Self {
        Self {
            context: components.context.clone(),
            peers: Arc::clone(&components.peers),
            owners: Arc::clone(&components.owners),
            router: Arc::clone(router),
            state: StateIndex::new(&components.context),
            mail: MailIndex::new(&components.context),
        }
    }

    /// Deletes outdated indexes of direct messages, until the node stops.
    #[boxed]
    pub async fn clean_up(self: Arc<Self>, token: nexus_rt::CancellationToken) {
        token.run_until_cancelled(self.mail.clean_up()).await;
    }

    /// Searches on behalf of `by`. Machines that fail or refuse are named in the results.
    pub async fn search(&self, by: &str, request: SearchRequest<'_>) -> Results {
        self.search_translated(by, &request, untranslated).await
    }

    /// Like [`Self::search`], and translates the texts that nexus has put in the replicated state.
    #[boxed]
    pub async fn search_translated(
        &self,
        by: &str,
        request: &SearchRequest<'_>,
        translate: Translate,
    ) -> Results {
        let words: String = request.words.chars().take(QUERY_CHARS_MAX).collect();
        let limit = request.limit.min(HITS_MAX);
        // One more hit shows that there are more.
        let request = SearchRequest { words: &words, limit: limit + 1, ..*request };
        let wants_sessions =
            request.room.is_none() && request.kind.is_none_or(|kind| kind == Kind::Session);
        let machines = if wants_sessions { self.peers.machines() } else { Vec::new() };
        let sessions = join_all(machines.iter().map(|it| self.search_sessions(by, it, request)));
        let ((mut state, as_of), mut sessions) =
            tokio::join!(self.search_state(request, &[], None, translate), sessions);

        let answers = std::iter::once(&mut state).chain(&mut sessions);
        let partial = fall_back_to_partial(answers.flatten().collect());
        let mut results = Results { as_of, partial, ..Results::default() };
        let mut hits = take_hits(&self.peers.own_name(), state, &mut results.gaps);
        let mut found = Vec::new();
        for (member, answer) in machines.iter().zip(sessions) {
            let is_own = member.id == self.context.cluster.node();
            for hit in take_hits(&member.name, answer, &mut results.gaps) {
                let owner = parse_session_key(&hit.id)
                    .and_then(|(agent, id)| self.owners.owner(agent, &id));
                let has_moved = owner.is_some_and(|owner| owner != member.id);
                found.push((
                    has_moved,
                    Hit { machine: (!is_own).then(|| member.name.clone()), ..hit },
                ));
            }
        }
        // A session that several machines have is shown on its owner, or else on the first machine.
        found.sort_by_key(|(has_moved, _)| *has_moved);
        let mut seen = BTreeSet::new();
        hits.extend(
            found.into_iter().map(|(_, hit)| hit).filter(|hit| seen.insert(hit.id.clone())),
        );
        hits.sort_by(|one, other| other.score.total_cmp(&one.score));
        results.more = hits.len() > limit;
        hits.truncate(limit);
        Results { hits, ..results }
    }

    /// Searches only the replicated content, except for the `hidden` kinds and what is outside the
    /// `scope` of an agent token. No session is read.
    ///
    /// # Errors
    /// If the state cannot be read, or the index cannot be built.
    #[boxed]
    pub async fn search_replicated(
        &self,
        request: &SearchRequest<'_>,
        hidden: &'static [Kind],
        scope: Option<&Scope>,
    ) -> Result<Results, ApiError> {
        let limit = request.limit.min(HITS_MAX);
        let request = SearchRequest { limit: limit + 1, ..*request };
        let (matches, as_of) = self.search_state(request, hidden, scope, untranslated).await;
        let mut matches = matches?;
        let mut gaps = Vec::new();
        let partial = fall_back_to_partial(vec![&mut matches]);
        let mut hits = take_hits(&self.peers.own_name(), Ok(matches), &mut gaps);
        let more = hits.len() > limit;
        hits.truncate(limit);
        Ok(Results { hits, more, partial, gaps, as_of })
    }

    /// Searches a person's own direct messages.
    ///
    /// # Errors
    /// If the state cannot be read, or the index cannot be built.
    #[boxed]
    pub async fn search_messages(&self, request: &MessageSearch<'_>) -> Result<Results, ApiError> {
        let wait = index_wait(request.is_quick);
        // Waits until the local state has every acknowledged write, if a majority answers.
        timeout(wait, self.context.read(|_| Ok(()))).await.ok().transpose()?;
        let limit = request.limit;
        let request = MessageSearch { limit: limit + 1, ..*request };
        let matches = self.mail.search(&request, wait).await?;
        let mut gaps = Vec::new();
        let mut hits = take_hits(&self.peers.own_name(), Ok(matches), &mut gaps);
        let more = hits.len() > limit;
        hits.truncate(limit);
        Ok(Results { hits, more, gaps, ..Results::default() })
    }

    /// Searches the replicated content. Also returns its time if it may be stale.
    async fn search_state(
        &self,
        request: SearchRequest<'_>,
        hidden: &'static [Kind],
        scope: Option<&Scope>,
        translate: Translate,
    ) -> (Result<Matches, ApiError>, Option<String>) {
        let SearchRequest { words, kind, room, limit, is_quick } = request;
        if kind == Some(Kind::Session) {
            return (Ok(Matches::default()), None);
        }
        let wait = index_wait(is_quick);
        // Waits until the local state has every acknowledged write.
        let stale = match timeout(wait, self.context.read(|_| Ok(()))).await {
            Ok(Ok(fresh)) => fresh.stale.map(|stale| stale.as_of),
            Ok(Err(error)) => return (Err(error), None),
            Err(_elapsed) => Some(None),
        };
        let now = self.context.clock.wall_millis();
        let filter = Filter { kind, hidden, scope: scope.cloned(), translate };
        let matches = self.state.search(words, room, limit, filter, now, wait).await;
        (matches, stale.map(|known| as_of(&self.context.cluster, known)))
    }

    async fn search_sessions(
        &self,
        by: &str,
        member: &MemberStatus,
        request: SearchRequest<'_>,
    ) -> Result<Matches, ApiError> {
        let SearchRequest { words, limit, is_quick, .. } = request;
        let request = AgentRequest::RankedSearch { words: words.to_owned(), limit, is_quick };
        let answer = Box::pin(self.router.send_request(by, Some(&member.name), request, false));
        timeout(answer_timeout(is_quick), answer).await.unwrap_or_else(|_elapsed| {
            let text = format!("{} did not respond in time", member.name);
            Err(ApiError::because(Reason::DeviceOffline, text))
        })
    }
}

/// Returns the time that a machine has to update its index, search it, and answer.
fn answer_timeout(is_quick: bool) -> Duration {
    index_wait(is_quick) * 2
}

/// Uses the partial hits if no index has a full match. Returns true if any are used.
fn fall_back_to_partial(answers: Vec<&mut Matches>) -> bool {
    let is_partial = answers.iter().all(|it| it.hits.is_empty())
        && answers.iter().any(|it| !it.partial_hits.is_empty());
    if is_partial {
        for answer in answers {
            answer.hits = std::mem::take(&mut answer.partial_hits);
        }
    }
    is_partial
}

/// Returns the hits of an answer, and adds the reasons why some may be missing to `gaps`.
fn take_hits(machine: &str, answer: Result<Matches, ApiError>, gaps: &mut Vec<Gap>) -> Vec<Hit> {
    let mut add = |cause: Cause, message: String| {
        let is_indexing = |cause: Cause| matches!(cause, Cause::Indexing { .. });
        // This machine has two indexes. The sessions come last, and take longer.
        gaps.retain(|gap| {
            !(gap.machine == machine && is_indexing(gap.cause) && is_indexing(cause))
        });
        gaps.push(Gap { machine: machine.to_owned(), cause, message });
    };
    let Matches { hits, progress, unreadable, .. } = answer.unwrap_or_else(|error| {
        let causes = [
            (Reason::DeviceOffline, Cause::Offline),
            (Reason::NotAllowed, Cause::Refused),
            (Reason::NotSupported, Cause::Outdated),
        ];
        match causes.into_iter().find(|(reason, _)| error.is(*reason)) {
            Some((_, cause)) => add(cause, error.to_string()),
            None => add(Cause::Failed, format!("the search failed on {machine}: {error}")),
        }
        Matches::default()
    });
    if let Some(percent) = progress {
        let text =
            format!("{machine} is building its search index ({percent}%): search again soon");
        add(Cause::Indexing { percent }, text);
    }
    if !unreadable.is_empty() {
        let names = unreadable.join(", ");
        add(
            Cause::Unreadable,
            format!("{machine} cannot read all files of these sessions: {names}"),
        );
    }
    hits
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_reason_for_missing_hits_names_its_machine() {
        let mut gaps = Vec::new();
        for reason in [Reason::DeviceOffline, Reason::NotAllowed, Reason::NotSupported] {
            take_hits("desk", Err(ApiError::because(reason, "no")), &mut gaps);
        }
        take_hits("desk", Err(ApiError::internal("no")), &mut gaps);
        for percent in [90, 10] {
            take_hits(
                "desk",
                Ok(Matches { progress: Some(percent), ..Matches::default() }),
                &mut gaps,
            );
        }
        let causes: Vec<_> = gaps.iter().map(|gap| gap.cause).collect();
        let indexing = Cause::Indexing { percent: 10 };
        assert_eq!(
            causes,
            [Cause::Offline, Cause::Refused, Cause::Outdated, Cause::Failed, indexing]
        );
        assert!(gaps.iter().all(|gap| gap.machine == "desk"));
    }
}
