//! The machines with their state and their work, for the sidebar.

use std::sync::atomic::Ordering;

use maud::{Markup, html};
use nexus_contract::http::MemberState;
use nexus_domain::command::presence::NodeState;
use nexus_domain::{Fault, Read, conversations, tasks};
use nexus_node_admin::{machine_work, status};
use nexus_raft::MemberStatus;

use crate::address::link;
use crate::reasons::stored_title;
use crate::strings::{layout, machines as strings};
use crate::ui::{self, Tone};
use crate::visit::Visit;

/// The number of machines in the sidebar. A link leads to the others.
const SIDEBAR_MACHINES_MAX: usize = 8;

/// A machine, and the tasks that it works on.
struct Machine {
    member: MemberStatus,
    tasks: Vec<tasks::Task>,
}

/// Loads the machines without asking the leader, because every page shows them. A read error leaves
/// the list empty, since the page's own reads report the error.
fn load(visit: &Visit<'_>) -> Vec<Machine> {
    let cluster = &visit.node().cluster;
    let members = cluster.local_status().members;
    // The other machines refuse a removed one, so their state is unknown.
    let is_listed = members.iter().any(|member| member.id == cluster.node());
    if !is_listed || visit.is_removed.load(Ordering::Relaxed) {
        return Vec::new();
    }

    cluster.read_local(|view| with_work(view, &members)).unwrap_or_default()
}

fn with_work(state: &dyn Read, members: &[MemberStatus]) -> Result<Vec<Machine>, Fault> {
    let mut tasks = machine_work::tasks_by_machine(state)?;
    let mut machines = Vec::new();
    for mut member in members.iter().cloned() {
        // Only the leader watches the others. A follower learns of an outage from the log.
        if conversations::node_state(state, member.id)? == NodeState::Down {
            member.state = nexus_raft::MemberState::Down;
        }
        let tasks = tasks.remove(&member.id).unwrap_or_default();
        machines.push(Machine { member, tasks });
    }
    Ok(machines)
}

/// Renders the sidebar's list.
pub(crate) fn sidebar(visit: &Visit<'_>) -> Markup {
    let machines = load(visit);
    let silent = visit.silent_machines().unwrap_or_default();
    let unlisted = machines.len().saturating_sub(SIDEBAR_MACHINES_MAX);
    html! {
        nav.desktop-only #machine-list aria-label=(layout::machines()) {
            @for machine in machines.iter().take(SIDEBAR_MACHINES_MAX) {
                (entry(machine, silent.contains(&machine.member.id)))
            }
            @if unlisted > 0 { a href="/machines" { (layout::more_machines(unlisted)) } }
            @if machines.len() == 1 && visit.check_may_grant().is_ok() {
                a href="/machines#invite" { (strings::add_machine()) }
            }
        }
    }
}

/// Renders a machine. With `is_silent`, the leader has told this page that it does not answer.
fn entry(Machine { member, tasks }: &Machine, is_silent: bool) -> Markup {
    let is_silent = is_silent || member.link.is_some_and(|link| link.is_silent);
    let (tone, state) = state(status::member_state(member.state), is_silent);
    html! {
        div id={ "sidebar-machine-" (member.name) } {
            a href="/machines" {
                span.dot.(tone.class()) {}
                b.truncate { (ui::text(&member.name)) } " " span.machine-state { (state) }
            }
            @for task in tasks { (task_link(task)) }
        }
    }
}

/// Returns the colour and the name of a machine's state.
pub(crate) fn state(state: MemberState, is_silent: bool) -> (Tone, &'static str) {
    match state {
        _ if is_silent => (Tone::Attention, strings::not_responding()),
        MemberState::Up => (Tone::Success, strings::online()),
        MemberState::Asleep => (Tone::Neutral, strings::asleep()),
        MemberState::Down => (Tone::Danger, strings::offline()),
        MemberState::Joining => (Tone::Active, strings::joining()),
    }
}

/// Renders a link to a machine's task.
pub(crate) fn task_link(task: &tasks::Task) -> Markup {
    let title = stored_title(task.title.as_deref().unwrap_or_default());
    html! {
        a.machine-task href=(link(&["tasks", &task.id.to_string()])) {
            span.truncate { "#" (task.id) " " (ui::text(&title)) }
        }
    }
}
