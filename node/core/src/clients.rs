//! The mapping between agents and the log's names for them.

use nexus_contract::agents::AgentKind;
use nexus_domain::command::Client;

/// The agents that the log has a variant for. Adding one takes a new state version.
const LOGGED_AGENTS: [(AgentKind, Client); 2] =
    [(AgentKind::Claude, Client::Claude), (AgentKind::Codex, Client::Codex)];

/// Returns the log's name for an agent.
pub fn log_client(agent: AgentKind) -> Client {
    LOGGED_AGENTS.iter().find(|(known, _)| *known == agent).map_or(Client::Other, |(_, it)| *it)
}

/// Returns the agent that a client in the log stands for, if it is one.
pub fn agent_of(client: Client) -> Option<AgentKind> {
    LOGGED_AGENTS.iter().find(|(_, known)| *known == client).map(|(agent, _)| *agent)
}
