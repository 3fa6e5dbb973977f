//! The mapping between agents and the log's frozen names for them.
//!
//! Two agents have a [`Client`] of their own. The log records every other agent as
//! [`Client::Other`], with the agent's id as the prefix of its conversations. That value also
//! covers people and programs without hooks, so ask [`has_hooks`] instead of comparing clients.
//!
//! The state machine treats `Other` like the two agents in names, presence, turns, direct messages,
//! notices, tasks and meetings. The one exception is `listen`: see [`check_can_listen`].

use nexus_contract::agents::AgentKind;
use nexus_contract::{ApiError, CallerId as _, ErrorCode};
use nexus_domain::command::Client;
use nexus_vendors::hooks::{HookInfo, IdentitySource};

/// The agents that have a value of their own in the log. A new agent needs no entry.
const FROZEN_CLIENTS: [(AgentKind, Client); 2] =
    [(AgentKind::Claude, Client::Claude), (AgentKind::Codex, Client::Codex)];

/// Returns the log's name for an agent.
pub fn log_client(agent: AgentKind) -> Client {
    client_of_prefix(agent.id())
}

/// Returns the log's name for the client of a caller. Only the ids of conversations have a colon.
pub fn client_of(id: &str) -> Client {
    id.caller_kind().conversation().map_or(Client::Instance, |(prefix, _)| client_of_prefix(prefix))
}

/// Returns the agent of a conversation, if that agent has hooks.
pub fn agent_with_hooks(id: &str) -> Option<AgentKind> {
    Some(hook_info(id)?.agent)
}

/// Returns whether a caller is a conversation of an agent with hooks.
pub fn has_hooks(id: &str) -> bool {
    agent_with_hooks(id).is_some()
}

/// Returns whether a caller has to confirm its messages, because no hook and no page does that.
pub fn confirms_itself(id: &str) -> bool {
    let kind = id.caller_kind();
    !has_hooks(id) && !kind.is_person() && !kind.is_bus()
}

/// Returns the hook capabilities of a conversation's agent, if that agent has hooks.
pub fn hook_info(id: &str) -> Option<&'static HookInfo> {
    Some(nexus_vendors::hooks_by_id(id.caller_kind().program()?)?.info())
}

/// Returns whether the calls of a conversation are identified by its agent's process.
pub(crate) fn is_known_by_process(id: &str) -> bool {
    hook_info(id).is_some_and(|hooks| hooks.identity == IdentitySource::ParentProcess)
}

/// Returns whether a new session in a process of this agent ends the previous one.
pub fn has_one_session_per_process(agent: AgentKind) -> bool {
    nexus_vendors::hooks_of(agent).is_some_and(|hooks| hooks.has_one_session_per_process())
}

/// Explains why an agent with hooks cannot use `listen` if the log records it as
/// [`Client::Other`]. The state machine would refuse too, but claim that the agent has no hooks.
///
/// # Errors
/// If the conversation belongs to such an agent.
pub fn check_can_listen(id: &str) -> Result<(), ApiError> {
    let Some(agent) = agent_with_hooks(id).filter(|agent| log_client(*agent) == Client::Other)
    else {
        return Ok(());
    };
    let text = format!(
        "listen is not available in {agent}: to wait for a message, call read with waitSeconds"
    );
    Err(ApiError::new(ErrorCode::Conflict, text))
}

/// Lists the agents whose prefixes the log refuses for [`Client::Other`], for messages.
pub(crate) fn reserved_names() -> String {
    FROZEN_CLIENTS.map(|(agent, _)| agent.name()).join(" or ")
}

fn client_of_prefix(prefix: &str) -> Client {
    let frozen = FROZEN_CLIENTS.iter().find(|(agent, _)| agent.id() == prefix);
    frozen.map_or(Client::Other, |(_, client)| *client)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn client_and_hooks_are_derived_from_the_id() {
        for (id, client, hooks) in [
            ("claude:1", Client::Claude, true),
            ("codex:1", Client::Codex, true),
            ("cursor:1", Client::Other, false),
            ("vscode:1", Client::Other, false),
            ("cli-me", Client::Instance, false),
            ("claude", Client::Instance, false),
        ] {
            assert_eq!((client_of(id), has_hooks(id)), (client, hooks), "{id}");
            assert!(check_can_listen(id).is_ok(), "the state machine decides about {id}");
        }
    }
}
