//! The Inbox without items, which on a first visit leads to the first steps.

use maud::{Markup, html};
use nexus_contract::ApiError;
use nexus_domain::people::is_person;
use nexus_domain::{Fault, Read, cluster, conversations, events, repos};
use nexus_node_core::errors;

use crate::strings::{chat, inbox as strings, machines, ui as words};
use crate::ui::{self, lucide};
use crate::visit::Visit;

/// The number of recently active agents and people among whom an agent is looked for.
const PEERS_MAX: usize = 50;

/// An entry of the checklist.
struct FirstStep {
    text: &'static str,
    action: &'static str,
    path: &'static str,
    is_done: bool,
}

/// Renders the empty Inbox.
pub(super) fn render(visit: &Visit<'_>) -> Result<Markup, ApiError> {
    let cluster = &visit.node().cluster;
    let has_tasks = cluster
        .read_local(|view| Ok(!nexus_domain::tasks::list(view, None, None, 1)?.tasks.is_empty()));
    if !has_tasks.map_err(errors::read_failed)? {
        let steps = cluster.read_local(|view| first_steps(view));
        return Ok(welcome(&steps.map_err(errors::read_failed)?));
    }
    let actions = html! {
        a.button.primary href="/tasks#new-task" { (words::new_task()) }
        a.button href="/agents#start" { (words::start_agent()) }
        a.button href="/activity" { (strings::see_activity()) }
    };
    Ok(ui::empty(lucide::LuInbox, strings::empty(), strings::empty_text(), &actions))
}

fn first_steps(state: &dyn Read) -> Result<[FirstStep; 5], Fault> {
    let peers = conversations::peers(state, Some(0), PEERS_MAX)?;
    Ok([
        FirstStep {
            text: strings::start_agent_text(),
            action: words::start_agent(),
            path: "/agents#start",
            is_done: peers.iter().any(|peer| !is_person(&peer.id)),
        },
        FirstStep {
            text: strings::add_repository_text(),
            action: words::add_repository(),
            path: "/repositories#add",
            is_done: repos::all(state)?.iter().any(|repo| repo.target.is_some()),
        },
        FirstStep {
            text: strings::add_machine_text(),
            action: machines::add_machine(),
            path: "/machines#invite",
            is_done: cluster::members(state)?.len() > 1,
        },
        FirstStep {
            text: strings::start_meeting_text(),
            action: chat::start_meeting(),
            path: "/chat#new-meeting",
            is_done: !events::list(state, Some("meeting"), 1)?.is_empty(),
        },
        // The first task ends the checklist.
        FirstStep {
            text: strings::new_task_text(),
            action: words::new_task(),
            path: "/tasks#new-task",
            is_done: false,
        },
    ])
}

fn welcome(steps: &[FirstStep]) -> Markup {
    let next = steps.iter().position(|step| !step.is_done);
    html! {
        div.welcome #welcome {
            h2 { (strings::welcome()) }
            p.muted { (strings::welcome_text()) }
            ol.welcome-steps {
                @for (at, step) in steps.iter().enumerate() {
                    li.card {
                        p.muted[step.is_done] { (step.text) }
                        @if step.is_done { (ui::badge(ui::Tone::Success, strings::step_done())) }
                        @else {
                            a.button.primary[next == Some(at)] href=(step.path) { (step.action) }
                        }
                    }
                }
            }
            p.muted.small { (strings::demo_text()) }
            (ui::command("nexus demo"))
        }
    }
}
