//! Finds an agent's session, and reads it from its machine.

use nexus_contract::agents::{AgentKind, Run, Session, Transcript};
use nexus_contract::coding::RunUpdate;
use nexus_contract::timeline::{Anchor, Content, Entry, Timeline, ToolUse};
use nexus_contract::{ApiError, CallerId as _, Reason};
use nexus_node_coding::{AgentRequest, SessionFilter};
use serde::de::DeserializeOwned;

use super::target::Place;
use crate::visit::Visit;

/// The number of messages in a page from a machine without timelines.
const MESSAGES_MAX: u32 = 100;
/// The maximum number of sessions that are listed to find one.
const CANDIDATES_MAX: usize = 8;

/// Sends a request to a machine as the person.
pub(super) async fn ask<T: DeserializeOwned>(
    visit: &Visit<'_>,
    machine: &str,
    request: AgentRequest,
) -> Result<T, ApiError> {
    Box::pin(visit.node().agents.router.ask(visit.person, Some(machine), request)).await
}

/// Reads a run, and returns it with its session, if it has one yet.
pub(super) async fn run(
    visit: &Visit<'_>,
    id: &str,
    machine: &str,
) -> Result<(Run, Option<Place>), ApiError> {
    let request = AgentRequest::Run { id: id.to_owned(), after: None };
    let RunUpdate { run, .. } = ask(visit, machine, request).await?;
    let place = Place { agent: run.agent, id: run.session_id.clone(), machine: machine.to_owned() };
    Ok((run, Some(place).filter(|place| !place.id.is_empty())))
}

/// Looks for an agent's session on its machine, or else on all. This raises no access request.
///
/// Without a session, the error is the reason why the agent's machine did not answer, if any.
pub(super) async fn find(
    visit: &Visit<'_>,
    id: &str,
    machine: Option<&str>,
) -> Result<Place, Option<String>> {
    let (kind, own_id) = id.caller_kind().conversation().unwrap_or_default();
    let Ok(agent) = kind.parse::<AgentKind>() else { return Err(None) };
    // The session of a token's agent is not on the machine through which it connects.
    if nexus_domain::tokens::token_of(id).is_some() {
        return Err(None);
    }
    let filter = SessionFilter {
        agent: Some(agent),
        id: Some(id.to_owned()),
        limit: CANDIDATES_MAX,
        ..SessionFilter::default()
    };
    let lists = &visit.node().agents.lists;
    let found = lists.list_sessions(visit.person, &filter, machine).await;
    let is_own = |it: &Session| it.id == own_id || it.conversation.as_deref() == Some(id);
    let Some(session) = found.sessions.into_iter().find(is_own) else {
        return Err(machine.and(found.machines.into_iter().find_map(|machine| machine.trouble)));
    };
    let machine = session.device.unwrap_or_else(|| visit.node().name());
    Ok(Place { agent, id: session.id, machine })
}

/// Reads a page of a timeline. Returns true with it if the machine runs an older version, which has
/// no times and no tool results.
pub(super) async fn timeline(
    visit: &Visit<'_>,
    place: &Place,
    anchor: Anchor,
) -> Result<(Timeline, bool), ApiError> {
    let request = AgentRequest::Timeline { agent: place.agent, id: place.id.clone(), anchor };
    match ask::<Timeline>(visit, &place.machine, request).await {
        Err(error) if error.is(Reason::NotSupported) => {}
        found => return found.map(|found| (found, false)),
    }
    // The positions in a converted transcript are the indexes of its messages.
    let index = |position: u64| u32::try_from(position).unwrap_or(u32::MAX);
    let (first, before) = match anchor {
        Anchor::Latest => (0, None),
        Anchor::Before(position) => (0, Some(index(position))),
        Anchor::After(position) | Anchor::Entry { position, .. } => {
            (index(position), Some(index(position).saturating_add(MESSAGES_MAX)))
        }
        Anchor::Message(first) => (first, Some(first.saturating_add(MESSAGES_MAX))),
    };
    let agent = place.agent;
    let id = place.id.clone();
    let limit = Some(MESSAGES_MAX as usize);
    let request = AgentRequest::Session { agent, id, before, limit, since: None };
    Ok((from_transcript(ask(visit, &place.machine, request).await?, first), true))
}

/// Converts the messages of a transcript from the index `from` on.
fn from_transcript(found: Transcript, from: u32) -> Timeline {
    let Transcript { session, transcript, first, runs, last_turn } = found;
    let mut entries = Vec::new();
    let start = first.max(from);
    let mut end = first;
    for (message, place) in transcript.iter().zip(first..).filter(|(_, place)| *place >= from) {
        let calls = message.steps.iter().map(|step| {
            let (name, summary) = step.split_once(": ").unwrap_or((step.as_str(), ""));
            let name = name.to_owned();
            let summary = summary.to_owned();
            Content::Tool(Box::new(ToolUse { name, summary, ..ToolUse::default() }))
        });
        for (content, index) in Content::of_message(message).into_iter().chain(calls).zip(0..) {
            entries.push(Entry { position: place.into(), index, place, at: None, content });
        }
        end = place + 1;
    }
    let earlier = (start > 0).then_some(u64::from(start));
    let later = (end > start && end < session.messages).then_some(u64::from(end));
    Timeline { session, entries, earlier, later, runs, last_turn }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn transcript_of_an_older_machine_becomes_a_timeline() {
        let found = json!({
            "agent": "claude", "id": "a", "title": "", "workspace": "", "created_at": 0,
            "updated_at": 0, "messages": 9, "last_user": "", "last_assistant": "",
            "status": "idle", "source": "", "resumable": true, "first": 4,
            "transcript": [
                {"role": "user", "text": "[nexus] news"},
                {"role": "assistant", "text": "[tool: Bash]", "steps": ["Bash: make"]},
            ],
        });
        let found = from_transcript(serde_json::from_value(found).unwrap(), 0);
        assert_eq!((found.earlier, found.later, found.entries.len()), (Some(4), Some(6), 2));
        assert_eq!(found.entries[0].content, Content::Notice("news".to_owned()));
        assert!(matches!(&found.entries[1].content, Content::Tool(call) if call.summary == "make"));
    }
}
