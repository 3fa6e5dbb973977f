//! The list of machines, each with its state, its work, and what follows if it goes offline.

use maud::{Markup, html};
use nexus_contract::http::{ClusterView, MemberState, MemberView, Role};
use nexus_node_format::offline::Tolerance;
use nexus_node_format::{links, versions};

use super::picture::{Machine, Picture};
use super::{PATH, offline};
use crate::machine_list;
use crate::strings::{layout, machines as strings, ui as words};
use crate::ui::{self, Tone, lucide};

/// The number of a machine's agents that are named. A link leads to the others.
const AGENTS_MAX: usize = 12;

/// Renders the list. The demo's story needs all its machines, so none of them can be removed.
pub(super) fn list(picture: &Picture, is_demo: bool) -> Markup {
    let cluster = &picture.cluster;
    let newest = versions::newest(cluster.members.iter().map(|member| member.version.as_str()));
    let may_remove = cluster.members.len() > 1 && !is_demo;
    let has_forecasts = Tolerance::of(cluster).is_some();
    html! {
        ul.rows.boxed #machines {
            @for machine in &picture.machines {
                li.row id={ "machine-" (machine.member.id) } data-row {
                    (heading(machine, cluster, newest, may_remove))
                    (work(machine, has_forecasts))
                }
            }
        }
    }
}

/// Renders a machine's first line, and its dialogs. `newest` is the cluster's newest version.
fn heading(
    machine: &Machine,
    cluster: &ClusterView,
    newest: Option<&str>,
    may_remove: bool,
) -> Markup {
    let member = &machine.member;
    let is_older = !member.version.is_empty()
        && newest.is_some_and(|newest| versions::is_newer(newest, &member.version));
    let (tone, state) = machine.state();
    let details = format!("details-{}", member.id);
    let removal = format!("remove-{}", member.id);
    html! {
        span.toned.(tone.class()) { (ui::icon(lucide::LuServer)) }
        span.row-title { (ui::text(&member.name)) }
        span.row-detail { (summary(machine, cluster).join(" · ")) }
        div.row-meta {
            @if member.temporary { (ui::badge(Tone::Neutral, strings::temporary())) }
            @if is_older { (ui::badge(Tone::Attention, strings::needs_upgrade())) }
            @if let Some(since) = &member.since {
                @if member.state != MemberState::Up && !member.is_silent() { (ui::time(since)) }
            }
            (ui::badge(tone, state))
            (ui::menu(&html! {
                button type="button" popovertarget=(details) { (words::details()) }
                @if may_remove {
                    button type="button" popovertarget=(removal) { (words::remove()) }
                }
            }))
        }
        (ui::dialog(&details, &ui::isolated(&member.name), &facts(member, cluster)))
        @if may_remove { (remove_dialog(&removal, member)) }
    }
}

/// Returns the short facts beside a machine's name.
fn summary(machine: &Machine, cluster: &ClusterView) -> Vec<String> {
    let member = &machine.member;
    let mut parts = Vec::new();
    if member.name == cluster.node {
        parts.push(strings::this_machine().to_owned());
    }
    parts.extend(member.owner.as_deref().map(ui::isolated));
    parts.push(machine.role().to_owned());
    if machine.is_worker {
        parts.push(strings::worker().to_owned());
    }

    parts.extend(links::round_trip(member).map(strings::round_trip));
    parts.extend(machine.lag().map(strings::changes_behind));
    parts
}

/// Renders a machine's tasks and agents, and its forecast.
fn work(machine: &Machine, has_forecasts: bool) -> Markup {
    let Machine { member, tasks, agents, .. } = machine;
    let forecast = if has_forecasts { member.if_offline.as_ref() } else { None };
    let unlisted = agents.len().saturating_sub(AGENTS_MAX);
    html! {
        @if let Some(seconds) = member.offline_in_seconds() {
            p.machine-countdown.toned.attention {
                @if tasks.is_empty() { (strings::offline_in(seconds)) }
                @else { (strings::tasks_move_in(seconds)) }
            }
        }
        @if !tasks.is_empty() || !agents.is_empty() || forecast.is_some() {
            dl.facts.machine-work {
                @if !tasks.is_empty() {
                    dt { (layout::tasks()) }
                    dd { @for task in tasks { (machine_list::task_link(task)) } }
                }
                @if !agents.is_empty() {
                    dt { (layout::agents()) }
                    dd {
                        @for agent in agents.iter().take(AGENTS_MAX) {
                            (ui::name(&agent.id, &agent.name))
                        }
                        @if unlisted > 0 { a href="/agents" { (strings::more_agents(unlisted)) } }
                    }
                }
                @if let Some(forecast) = forecast {
                    dt { (strings::if_offline()) }
                    dd.if-offline { (offline::cases(forecast)) }
                }
            }
        }
    }
}

fn facts(member: &MemberView, cluster: &ClusterView) -> Markup {
    let role = match member.role {
        Role::Voter if cluster.leader.as_ref() == Some(&member.name) => strings::coordinates(),
        Role::Voter => strings::counts(),
        Role::Learner => strings::does_not_count(),
    };
    html! {
        dl.facts {
            @if let Some(owner) = &member.owner {
                dt { (strings::owner()) } dd { (ui::text(owner)) }
            }
            dt { (strings::version()) } dd { (ui::text(&member.version)) }
            dt { (strings::majority()) } dd { (role) }
            @if let Some(since) = &member.since {
                dt { (strings::status_noticed()) } dd { (ui::time(since)) }
            }
            dt { (strings::addresses()) }
            dd { @for address in &member.addresses { div { (ui::text(address)) } } }
        }
    }
}

fn remove_dialog(id: &str, member: &MemberView) -> Markup {
    let title = words::remove_named(ui::isolated(&member.name));
    let form = html! {
        form.stack method="post" action=(PATH) {
            p { (strings::about_removing_machine()) }
            (ui::hidden("name", &member.name))
            @if member.state != MemberState::Up {
                label.check { input type="checkbox" name="lost"; (strings::is_lost()) }
            }
            div.actions.end { button.danger name="do" value="remove" { (title) } }
        }
    };
    ui::dialog(id, &title, &form)
}
