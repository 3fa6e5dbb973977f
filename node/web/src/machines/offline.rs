//! The part of the Machines page that says what follows if a machine goes offline.

use maud::{Markup, html};
use nexus_contract::http::{ClusterView, IfOffline, OfflineOutcome, TaskFate, TaskOutcome};
use nexus_node_format::offline::Tolerance;

use crate::address::link;
use crate::strings::machines as strings;
use crate::{reasons, ui};

/// Says which machines a working cluster can do without.
pub(super) fn summary(cluster: &ClusterView) -> Markup {
    if cluster.members.len() < 2 {
        return html! { p { (strings::add_two_machines()) } };
    }
    let Some(tolerance) = Tolerance::of(cluster) else { return html! {} };

    let traveller = cluster.away.as_deref().filter(|away| tolerance.needed == [*away]);
    let writes = if let Some(away) = traveller {
        strings::keeps_the_vote(ui::isolated(away))
    } else if !tolerance.needed.is_empty() {
        strings::must_stay_online(ui::listed(tolerance.critical()))
    } else if !tolerance.must_announce.is_empty() {
        strings::must_not_fail(any_of(&tolerance.must_announce))
    } else {
        strings::can_go_offline().to_owned()
    };
    html! {
        p { (writes) }
        @if !tolerance.with_waiting_tasks.is_empty() {
            p { (strings::tasks_would_wait(any_of(&tolerance.with_waiting_tasks))) }
        }
        @if let (Some(name), None) = (&cluster.always_on, traveller) {
            p { (strings::keep_on(ui::isolated(name))) }
        }
    }
}

fn any_of(names: &[&str]) -> String {
    names.iter().map(|name| ui::isolated(name)).reduce(strings::either).unwrap_or_default()
}

/// Renders the forecast of one machine.
pub(super) fn cases(IfOffline { sleeps, vanishes }: &IfOffline) -> Markup {
    html! {
        @if sleeps == vanishes {
            (outcome("", sleeps))
        } @else {
            (outcome(strings::if_asleep(), sleeps))
            (outcome(strings::if_vanished(), vanishes))
        }
    }
}

fn outcome(case: &str, outcome: &OfflineOutcome) -> Markup {
    let writes =
        if outcome.writes_continue { strings::writes_continue() } else { strings::writes_stop() };
    html! {
        p { (case) " " span.writes-stop[!outcome.writes_continue] { (writes) } }
        @for task in &outcome.tasks { p { (fate(task)) } }
    }
}

fn fate(TaskOutcome { id, fate }: &TaskOutcome) -> Markup {
    html! {
        a href=(link(&["tasks", id])) { "#" (id) } " "
        @match fate {
            TaskFate::Resumes { on } => (strings::task_resumes(ui::isolated(on))),
            TaskFate::Waits { waiting_for } => {
                (strings::task_stops())
                @if let Some(wait) = waiting_for { ": " (ui::sentence(&reasons::wait(id, wait))) }
            }
            TaskFate::Stays => (strings::task_stays()),
            TaskFate::Blocked => (strings::task_blocked()),
        }
    }
}
