//! The state and the chips of an agent, for the list and the agent's page.

use maud::{Markup, html};
use nexus_contract::agents::AgentKind;
use nexus_contract::directory::State;
use nexus_node_format::names::token_of;
use nexus_node_tools::directory::Agent;

use crate::strings::agents as strings;
use crate::ui::{self, Tone, lucide};

/// Returns the name of a kind of agent. All but one are products, whose names are not translated.
pub(crate) fn kind_name(kind: AgentKind) -> &'static str {
    if kind == AgentKind::Acp { strings::acp_agent() } else { kind.name() }
}

pub(super) fn label(state: State) -> &'static str {
    match state {
        State::Waiting => strings::waiting(),
        State::Working => strings::working(),
        State::Idle => strings::idle(),
        State::Asleep => strings::asleep(),
        State::Ended => strings::ended(),
    }
}

pub(super) fn tone(state: State) -> Tone {
    match state {
        State::Waiting => Tone::Attention,
        State::Working => Tone::Active,
        State::Idle | State::Asleep | State::Ended => Tone::Neutral,
    }
}

/// Renders a state as a badge.
pub(crate) fn state(state: State) -> Markup {
    ui::badge(tone(state), label(state))
}

/// Renders the added model, the branch and the machine.
pub(super) fn chips(agent: &Agent) -> Markup {
    html! {
        // An unregistered agent is named after its model.
        @if agent.is_registered && let Some(endpoint) = &agent.endpoint {
            (ui::chip(lucide::LuCpu, endpoint))
        }
        @if let Some(branch) = &agent.branch {
            span.agent-branch { (ui::chip(lucide::LuGitBranch, branch)) }
        }
        @if let Some(token) = token_of(&agent.id) {
            (ui::chip(lucide::LuKeyRound, &strings::token(token)))
        }
        @if !agent.machine.is_empty() { (ui::chip(lucide::LuServer, &agent.machine)) }
    }
}
