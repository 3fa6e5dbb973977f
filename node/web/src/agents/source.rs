//! Finds an agent's session, and reads it from its machine.

use nexus_contract::agents::{AgentKind, Run, Session};
use nexus_contract::coding::RunUpdate;
use nexus_contract::timeline::{Anchor, Timeline};
use nexus_contract::{ApiError, CallerId as _};
use nexus_node_coding::{AgentRequest, SessionFilter};
use serde::de::DeserializeOwned;

use super::target::Place;
use crate::visit::Visit;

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

/// Reads a page of a timeline.
pub(super) async fn timeline(
    visit: &Visit<'_>,
    place: &Place,
    anchor: Anchor,
) -> Result<Timeline, ApiError> {
    let request = AgentRequest::Timeline { agent: place.agent, id: place.id.clone(), anchor };
    ask(visit, &place.machine, request).await
}
