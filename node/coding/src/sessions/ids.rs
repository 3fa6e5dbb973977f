//! Session ids, with and without the prefix of their agent.

use nexus_contract::agents::AgentKind;
use nexus_contract::{ApiError, Reason};

/// Returns a session id with its agent prefix, as in `claude:ID`.
pub(crate) fn key(agent: AgentKind, id: &str) -> String {
    format!("{}:{id}", agent.id())
}

/// Strips the agent prefix from an id.
pub(crate) fn own_part(id: Option<&str>) -> &str {
    id.and_then(|id| id.rsplit(':').next()).unwrap_or_default()
}

pub(crate) fn no_session(agent: AgentKind, id: &str) -> ApiError {
    let id: String = id.chars().take(64).collect();
    ApiError::because(Reason::NoSession, format!("{agent} has no session {id:?} on this machine"))
}

pub(crate) fn session(conversation: &str) -> Option<(AgentKind, String)> {
    let (agent, id) = conversation.split_once(':')?;
    Some((agent.parse().ok()?, id.to_owned()))
}
