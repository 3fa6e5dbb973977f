//! The controls of an agent's page: the composer, and stopping, forking and moving.

use maud::{Markup, Render as _, html};
use nexus_contract::agents::{Run, RunStatus, SessionStatus};
use nexus_contract::directory::State;
use nexus_contract::timeline::Anchor;
use nexus_node_tools::directory::Agent;

use super::session::Page;
use super::start::permission_field;
use super::target::Place;
use crate::address::link;
use crate::strings::agents as strings;
use crate::ui::{self, Composer, Tone, lucide};
use crate::visit::Visit;

/// Renders the buttons of the header.
pub(super) fn buttons(page: &Page<'_>) -> Markup {
    let Page { place, agent, found, anchor, .. } = *page;
    let run = found.runs.iter().rfind(|run| run.status == RunStatus::Running);
    let is_here = found.session.moved_to.is_none();
    let changes = link(&["agents", &place.segment(), "changes"]);
    let items = html! {
        @if anchor != Anchor::Latest {
            a href=(place.link()) { (ui::icon(lucide::LuArrowDown)) (strings::latest()) }
        }
        a.agent-changes-item href=(changes) { (ui::icon(lucide::LuFileDiff)) (strings::changes()) }
        @if agent.is_registered {
            a href=(link(&["chat", "with", &agent.id])) {
                (ui::icon(lucide::LuMessageSquare)) (strings::direct_messages())
            }
        }
        @if can_fork(page) {
            button type="button" popovertarget="fork" {
                (ui::icon(lucide::LuGitFork)) (strings::fork_title())
            }
        }
        @if !destinations(page).is_empty() {
            button type="button" popovertarget="move" {
                (ui::icon(lucide::LuArrowRightLeft)) (strings::move_title())
            }
        }
    };
    html! {
        @if is_here {
            @if found.session.status == SessionStatus::Running { (stop(&place.link(), run)) }
            a.button.desktop-only href=(changes) {
                (ui::icon(lucide::LuFileDiff)) (strings::changes())
            }
            (ui::menu(&items))
        }
    }
}

/// Renders the button that stops a run, or without one the turn in a terminal.
pub(super) fn stop(path: &str, run: Option<&Run>) -> Markup {
    html! {
        form #stop method="post" action=(path) {
            @if let Some(run) = run { (ui::hidden("run", &run.id)) }
            button name="do" value=(if run.is_some() { "stop" } else { "interrupt" }) {
                (ui::icon(lucide::LuSquare))
                span.agent-stop-label { (strings::stop()) }
            }
        }
    }
}

/// Renders the dialogs that the menu opens.
pub(super) fn dialogs(page: &Page<'_>) -> Markup {
    let path = page.place.link();
    let machines = destinations(page);
    let machines: Vec<_> = machines.iter().map(|name| (name.as_str(), name.as_str())).collect();
    html! {
        @if can_fork(page) {
            (ui::dialog("fork", strings::fork_title(), &html! {
                form.stack method="post" action=(path) {
                    p.muted { (strings::fork_help()) }
                    (ui::text_field("text", strings::prompt(), "", true))
                    (permission_field())
                    div.actions.end { button.primary name="do" value="fork" { (strings::fork()) } }
                }
            }))
        }
        @if !machines.is_empty() {
            (ui::dialog("move", strings::move_title(), &html! {
                form.stack method="post" action=(path) {
                    p.muted { (strings::move_help()) }
                    (ui::select_field("machine", strings::machine(), "", &machines))
                    (ui::line_field("folder", strings::move_folder(), "", false))
                    p.muted.small { (strings::copy_help()) }
                    div.actions.end.agent-transfer-buttons {
                        button.primary name="do" value="move" { (strings::move_button()) }
                        button name="do" value="copy" { (strings::keep_copy()) }
                    }
                }
            }))
        }
    }
}

fn can_fork(page: &Page<'_>) -> bool {
    let session = &page.found.session;
    let is_able = nexus_vendors::driver_of(session.agent).is_some_and(|it| it.can_fork());
    is_able && session.resumable && session.moved_to.is_none()
}

/// Returns the machines to which the session can move.
fn destinations(page: &Page<'_>) -> Vec<String> {
    let session = &page.found.session;
    let is_able = nexus_vendors::of(session.agent).is_some_and(|it| it.transfer().is_some());
    if !is_able || session.moved_to.is_some() {
        return Vec::new();
    }
    let names = page.visit.node().agents.peers.names();
    names.into_iter().filter(|name| *name != page.place.machine).collect()
}

/// Offers to resume from this machine's copy of a session, if there is one.
pub(super) fn resume_from_copy(visit: &Visit<'_>, place: &Place) -> Markup {
    let mut copies = visit.node().agents.copies.list().copies.into_iter();
    let copy = copies.find(|it| {
        it.agent == place.agent && it.session_id == place.id && it.from == place.machine
    });
    html! {
        @if let Some(copy) = &copy {
            @if let Some(as_of) = &copy.as_of {
                form.card.stack #resume method="post" action=(place.link()) {
                    p { (strings::copy_here(ui::isolated(&copy.title))) " " (ui::time(as_of)) }
                    (ui::hidden("machine", &copy.on))
                    (ui::line_field("folder", strings::move_folder(), "", false))
                    div.actions {
                        button.primary name="do" value="move" { (strings::resume_copy()) }
                    }
                }
            }
        }
    }
}

/// Renders the composer of a session, which says how the text reaches the agent.
pub(super) fn composer(page: &Page<'_>) -> Markup {
    let session = &page.found.session;
    if let Some(machine) = &session.moved_to {
        let there = Place { machine: machine.clone(), ..page.place.clone() }.link();
        let text = html! { a href=(there) { (strings::moved_to(ui::isolated(machine))) } };
        return ui::callout(Tone::Neutral, &text);
    }
    if !nexus_vendors::can_start(session.agent) || session.other_home.is_some() {
        return html! { @if page.agent.is_registered { (note_composer(page.visit, page.agent)) } };
    }
    let is_busy = page.found.runs.iter().any(|run| run.status == RunStatus::Running);
    let extra = html! {
        @if session.open {
            span.agent-delivery.agent-as-note {
                b { (strings::as_note()) } " " (strings::is_open())
            }
            span.agent-delivery.agent-as-instruction {
                b { (strings::as_instruction()) } " " (strings::closes_terminal())
            }
            (ui::hidden("to", &page.agent.id))
            (checkbox("take", strings::take_over()))
        } @else {
            span.agent-delivery {
                b { (strings::as_instruction()) }
                @if !session.resumable { " " (strings::not_resumable()) }
                @else if page.agent.state == State::Ended { " " (strings::resumes()) }
            }
            (checkbox("full", strings::without_approvals()))
            @if is_busy { (checkbox("wait", strings::after_this_run())) }
        }
    };
    let to = page.place.link();
    let label = strings::message(ui::isolated(&page.agent.name));
    let action = if session.open { "write" } else { "send" };
    Composer { to: &to, action, label: &label, names: &[], extra }.render()
}

/// Renders the composer of an agent that only gets direct messages.
pub(super) fn note_composer(visit: &Visit<'_>, agent: &Agent) -> Markup {
    let extra = html! {
        (ui::hidden("back", &visit.address.path()))
        span.agent-delivery { b { (strings::as_note()) } " " (strings::note_help()) }
        label.check {
            input type="checkbox" name="expects_reply" checked; (strings::expect_reply())
        }
    };
    let to = link(&["chat", "with", &agent.id]);
    let label = strings::message(ui::isolated(&agent.name));
    Composer { to: &to, action: "send", label: &label, names: &[], extra }.render()
}

fn checkbox(name: &str, label: &str) -> Markup {
    html! {
        label.check id=(format!("option-{name}")) { input type="checkbox" name=(name); (label) }
    }
}
