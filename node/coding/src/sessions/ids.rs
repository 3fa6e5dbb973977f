//! Session ids, with and without the prefix of their agent.

use nexus_contract::agents::AgentKind;
use nexus_contract::{ApiError, CallerId as _, Reason};

/// Returns a session id with its agent prefix, as in `claude:ID`.
pub(crate) fn session_key(agent: AgentKind, id: &str) -> String {
    format!("{}:{id}", agent.id())
}

/// Strips the agent prefix from an id.
pub(crate) fn without_prefix(id: Option<&str>) -> &str {
    id.and_then(|id| id.rsplit(':').next()).unwrap_or_default()
}

/// Returns the error for an unknown session.
pub(crate) fn no_session_error(agent: AgentKind, id: &str) -> ApiError {
    let id: String = id.chars().take(64).collect();
    ApiError::because(
        Reason::NoSession,
        format!("{agent} has no session {id:?} on the selected machine"),
    )
}

/// Splits `claude:ID` into the agent and the session id.
pub(crate) fn parse_session_key(conversation: &str) -> Option<(AgentKind, String)> {
    let (agent, id) = conversation.caller_kind().conversation()?;
    Some((agent.parse().ok()?, id.to_owned()))
}
