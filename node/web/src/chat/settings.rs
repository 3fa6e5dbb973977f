//! The rate limit and loop protection of a room, and the messages that they have blocked.

use maud::{Markup, html};
use nexus_contract::chat::GLOBAL;
use nexus_domain::rooms::gates::Gate;
use nexus_domain::rooms::is_named;
use nexus_node_format::time;
use nexus_node_tools::messaging::gates::{self, Gates};

use super::room_path;
use crate::markdown;
use crate::strings::chat as strings;
use crate::ui::{self, Tone};
use crate::visit::Visit;

/// Renders a notice if the room has blocked messages.
pub(super) fn held_notice(gates: &Gates) -> Markup {
    let notice = html! {
        div.actions {
            (strings::blocked_messages(gates.held.len()))
            button.small.push type="button" popovertarget="room-settings" { (strings::show()) }
        }
    };
    html! {
        @if !gates.held.is_empty() {
            div #held.chat-card { (ui::callout(Tone::Attention, &notice)) }
        }
    }
}

/// Renders the dialog with a room's rules, their switch and the blocked messages.
pub(super) fn dialog(visit: &Visit<'_>, room: &str, gates: &Gates) -> Markup {
    let tally = gates::tally(&visit.node().context);
    let (state, action, label) = if gates.are_on {
        (strings::protection_on(), "gates_off", strings::turn_off())
    } else {
        (strings::protection_off(), "gates_on", strings::turn_on())
    };
    let body = html! {
        div.stack {
            p { b { (state) } " " (strings::protection_hint()) }
            @if room == GLOBAL || !is_named(room) { p.muted { (strings::protection_inherited()) } }
            p { (strings::blocked_when()) }
            ul.chat-rules {
                @for gate in Gate::ALL {
                    @let count = tally.get(gate.counter()).copied().unwrap_or_default();
                    li {
                        (rule(gate))
                        @if count > 0 { " " span.muted { (strings::blocked_so_far(count)) } }
                    }
                }
            }
            @for (from, held) in &gates.held {
                div.card.stack {
                    div.actions { (visit.name_of(from)) (ui::time(&time::text(held.at))) }
                    p.muted.small { (rule(held.gate)) }
                    (markdown::render(&held.text))
                }
            }
            div.actions.end { (ui::button(&room_path(room), action, label)) }
        }
    };
    ui::dialog("room-settings", strings::loop_protection(), &body)
}

fn rule(gate: Gate) -> &'static str {
    match gate {
        Gate::Rate => strings::rule_rate(),
        Gate::Repeated => strings::rule_repeated(),
        Gate::Unread => strings::rule_unread(),
        Gate::Lapping => strings::rule_turns(),
        Gate::Cap => strings::rule_total(),
    }
}
