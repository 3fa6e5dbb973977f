//! Names and avatars of agents and people.

use maud::{Markup, html};
use nexus_contract::CallerId as _;
use nexus_contract::board::Participant;
use nexus_domain::chat::CLUSTER;
use nexus_node_format::names::shown_name;

use super::{icon, lucide, text};
use crate::address::link;

/// Returns the page of an agent, or the direct messages with a person.
pub(crate) fn profile_link(id: &str) -> String {
    if id.caller_kind().is_person() { link(&["chat", "with", id]) } else { link(&["agents", id]) }
}

/// Renders a name: as a link for an agent or a person, otherwise as text.
pub(crate) fn name(id: &str, name: &str) -> Markup {
    let shown = text(shown_name(id, name));
    let has_page = id.caller_kind().is_conversation() && !id.caller_kind().is_profile();
    html! {
        @if has_page { a.name href=(profile_link(id)) { (shown) } }
        @else { span.name { (shown) } }
    }
}

/// Renders a participant of a task or a vote.
pub(crate) fn actor(one: &Participant) -> Markup {
    name(&one.id, &one.name)
}

/// Renders a person's initial, or the symbol of a kind of agent. `id` is an id or a kind.
pub(crate) fn avatar(id: &str, name: &str) -> Markup {
    let (class, symbol) = match id.caller_kind().program().unwrap_or(id) {
        "person" => {
            let initial = shown_name(id, name).chars().find(|it| it.is_alphanumeric());
            let initial: String = initial.into_iter().flat_map(char::to_uppercase).collect();
            return html! { span.avatar.person aria-hidden="true" data-initial=(initial) {} };
        }
        "claude" => ("claude", lucide::LuAsterisk),
        "codex" => ("codex", lucide::LuTerminal),
        "cursor" => ("cursor", lucide::LuMousePointer2),
        CLUSTER => ("cluster", lucide::LuNetwork),
        _ => ("other", lucide::LuBot),
    };
    html! { span.avatar.(class) { (icon(symbol)) } }
}
