//! The cluster's health, at the top of the Machines page.

use maud::{Markup, html};
use nexus_contract::http::{ClusterView, MemberState};
use nexus_node_format::health::{
    HealthLevel, is_majority_silent, other_warnings, summary, waits_for_last_machine,
};
use nexus_node_format::offline::is_unsettled;

use super::offline;
use crate::reasons;
use crate::strings::machines as strings;
use crate::ui::{self, Tone};

/// Renders the health, and the warnings.
pub(super) fn section(cluster: &ClusterView) -> Markup {
    let (tone, headline) = headline(cluster);
    html! {
        div.stack #health {
            (ui::callout(tone, &html! {
                p role="status" { b { (headline) } }
                @if tone == Tone::Danger || !cluster.outdated.is_empty() {
                    p { (reasons::render(&summary(cluster).1)) }
                } @else if cluster.electing == Some(true) || is_majority_silent(cluster) {
                    p { (strings::writes_wait()) }
                } @else if is_unsettled(cluster) { p { (strings::writes_continue()) } }
                @else { (offline::summary(cluster)) }
            }))
            @for warning in other_warnings(cluster) {
                (ui::callout(Tone::Attention, &reasons::render(warning)))
            }
        }
    }
}

/// Returns the cluster's health in one line.
pub(super) fn headline(cluster: &ClusterView) -> (Tone, String) {
    let level = summary(cluster).0;
    if level == HealthLevel::Bad {
        return (Tone::Danger, strings::writes_blocked().to_owned());
    }

    if cluster.electing == Some(true) {
        return (Tone::Attention, strings::electing().to_owned());
    }

    if let Some(progress) = cluster.catching_up {
        return (Tone::Attention, strings::catching_up(progress.applied, progress.target));
    }

    let silent: Vec<_> = cluster.members.iter().filter(|member| member.is_silent()).collect();
    if !silent.is_empty() {
        let names = ui::listed(silent.iter().map(|member| member.name.as_str()));
        return (Tone::Attention, strings::silent_machines(names));
    }

    let count = cluster.members.len();
    let online = cluster.members.iter().filter(|member| member.state == MemberState::Up).count();
    let machines = if online == count {
        strings::all_online(count)
    } else {
        strings::online_of(online, count)
    };
    (if level == HealthLevel::Good { Tone::Success } else { Tone::Attention }, machines)
}

/// Renders the effects of blocked writes. It translates [`ClusterView::outage`].
pub(super) fn outage(cluster: &ClusterView, has_outbox: bool) -> Markup {
    let is_pair = cluster.members.len() == 2;
    html! {
        section.section #outage {
            h2 { (strings::outage_works()) }
            ul {
                li { (strings::outage_reads()) }
                @if has_outbox { li { (strings::outage_local_messages()) } }
                @if is_pair { li { (strings::outage_confined_tasks()) } }
                @else { li { (strings::outage_own_tasks()) } }
            }
            h2 { (strings::outage_waits()) }
            ul {
                li { (strings::outage_other_tasks()) }
                @if has_outbox {
                    li { (strings::outage_other_messages()) }
                    li { (strings::outage_actions()) }
                }
            }
            h2 { (strings::outage_fails()) }
            ul {
                @if !has_outbox { li { (strings::outage_without_outbox()) } }
                li { (strings::outage_other_changes()) }
            }
            h2 { (strings::outage_advice()) }
            ul {
                li { (strings::outage_wake()) }
                li { (strings::outage_vpn()) }
                @if waits_for_last_machine(cluster) { li { (strings::outage_last_machine()) } }
                li { (strings::outage_recover()) " " code { "nexus recover --help" } }
                @if is_pair && cluster.away.is_none() {
                    li { (ui::sentence(strings::outage_trip())) }
                }
            }
        }
    }
}
