//! The page of one session or run: its transcript, live output, and a field for the next prompt.

use maud::{Markup, html};
use nexus_contract::agents::{
    AgentKind, Changes, Role, Run, RunStatus, Session, SessionMessage, SessionStatus, Transcript,
};
use nexus_contract::coding::RunUpdate;
use nexus_contract::moving::CopyView;
use nexus_contract::{ApiError, ErrorCode};
use nexus_node_coding::{AgentRequest, WatchTarget};

use super::target::{Place, What};
use crate::address::filtered;
use crate::layout::View;
use crate::visit::Visit;
use crate::{markdown, ui};

/// The number of messages on a page, which is rendered again for each chunk of output.
const MESSAGES: usize = 100;

/// `/agents/{place}`
pub(crate) async fn one(visit: &Visit<'_>, place: &str) -> Result<View, ApiError> {
    let refused = match found(visit, place).await {
        // The machine may come back online, and a revoked permission may be granted again.
        Err(error) if error.code == ErrorCode::Conflict => error,
        found => return found,
    };
    visit.follow(WatchTarget::Runs);
    let body = html! {
        h1 { "Not to be seen now" }
        (crate::error::render(&refused, visit.address))
        (take_over(visit, place))
        p { a href=(super::link(&["agents"])) { "All agents" } }
    };
    Ok(View::new("Not to be seen now", body))
}

/// Offers to resume from this machine's copy of the session, if there is one.
fn take_over(visit: &Visit<'_>, place: &str) -> Markup {
    let copies = visit.node().agents.copies.list().copies;
    let mut copies = copies.into_iter();
    let copy =
        copies.find(|it| format!("{}:{}@{}", it.agent.id(), it.session_id, it.from) == place);
    html! {
        @if let Some(CopyView { title, on, as_of: Some(as_of), .. }) = copy {
            form.card method="post" action=(super::link(&["agents", place])) {
                p { "A copy of " b { bdi { (title) } } " is here, from " (ui::moment(&as_of)) }
                input type="hidden" name="machine" value=(on);
                (folder_field())
                button.main name="do" value="move" { "Go on from the copy" }
            }
        }
    }
}

async fn found(visit: &Visit<'_>, place: &str) -> Result<View, ApiError> {
    let lost = || ApiError::new(ErrorCode::NotFound, "there is no such session or run");
    let Place { what, machine } = Place::parse(place).ok_or_else(lost)?;
    let (agent, id) = match what {
        What::Session(agent, id) => (agent, id),
        What::Run(run) => {
            let question = AgentRequest::Run { id: run.clone(), after: None };
            let found: RunUpdate = ask(visit, &machine, question).await?;
            if found.run.session_id.is_empty() {
                let after = found.run.seq;
                visit.follow(WatchTarget::Run { machine: machine.clone(), run, after });
                return Ok(alone(&found.run, &machine, place));
            }
            (found.run.agent, found.run.session_id)
        }
    };
    session(visit, (agent, &id), &machine, place).await
}

async fn ask<T: serde::de::DeserializeOwned>(
    visit: &Visit<'_>,
    machine: &str,
    question: AgentRequest,
) -> Result<T, ApiError> {
    visit.node().agents.router.ask(visit.person, Some(machine), question).await
}

async fn session(
    visit: &Visit<'_>,
    (agent, id): (AgentKind, &str),
    machine: &str,
    place: &str,
) -> Result<View, ApiError> {
    let before = visit.address.number("before").and_then(|before| before.try_into().ok());
    let limit = Some(MESSAGES);
    let question = AgentRequest::Session { agent, id: id.to_owned(), before, since: None, limit };
    let found: Transcript = ask(visit, machine, question).await?;
    let live = found.runs.iter().rfind(|run| run.status == RunStatus::Running);
    visit.follow(match live {
        Some(run) => {
            WatchTarget::Run { machine: machine.to_owned(), run: run.id.clone(), after: run.seq }
        }
        None => WatchTarget::Session {
            machine: machine.to_owned(),
            agent,
            id: id.to_owned(),
            since: found.session.updated_at,
        },
    });
    // A run shows its own usage.
    let is_run = found.runs.iter().any(|run| run.usage.is_some() && is_said(run, &found));
    let last_turn = found.last_turn.filter(|_| before.is_none() && live.is_none() && !is_run);
    let title = found.session.title.clone();
    let approver = &visit.node().agents.approver;
    let mut asked = approver.pending_approvals(visit.person)?;
    asked.retain(|approval| approval.session_id == found.session.id && approval.device == machine);
    let asked = approver.with_details(visit.person, asked).await;
    let body = html! {
        h1 { bdi { (title) } }
        (super::line(&found.session, machine))
        @if found.session.moved_to.is_none() { (tools(visit, &found.session, machine)) }
        @if found.first > 0 {
            p { a href=(filtered(&["agents", place], &[("before", &found.first.to_string())])) {
                "Earlier messages"
            } }
        }
        div role="log" {
            @for (message, place) in found.transcript.iter().zip(found.first..) {
                (said(message, place, found.session.agent))
            }
            @if before.is_none() { @for run in &found.runs { (shown(run, &found, place)) } }
            @if let Some(usage) = last_turn { p.quiet { (usage) } }
        }
        @for approval in &asked { (super::card(approval)) }
        @if before.is_none() { (composer(&found.session, live.is_some(), place)) }
    };
    Ok(View::new(title, body))
}

/// Renders the other actions on a session: show its changes, move it, stop its turn.
fn tools(visit: &Visit<'_>, session: &Session, machine: &str) -> Markup {
    // The page may be that of a run.
    let place = &format!("{}:{}@{machine}", session.agent.id(), session.id);
    let members = visit.node().agents.peers.names();
    let others: Vec<_> = members.into_iter().filter(|name| name != machine).collect();
    let here = super::link(&["agents", place]);
    let is_working = session.status == SessionStatus::Running && session.run.is_none();
    html! {
        div.row {
            a href=(super::link(&["agents", place, "changes"])) { "Changes in its folder" }
            @if is_working {
                form.inline method="post" action=(here) {
                    button name="do" value="interrupt" { "Stop its turn" }
                }
            }
        }
        @if can_move(session.agent) && !others.is_empty() {
            details #move {
                summary { "Move to another machine" }
                p.quiet {
                    "The session goes there with the branch and the changes of its folder, and "
                    "nobody can write to it here any more."
                }
                form.row method="post" action=(here) {
                    (machines(&others))
                    (folder_field())
                    button.main name="do" value="move" { "Move" }
                    button name="do" value="copy" { "Keep a copy there after each turn" }
                }
            }
        }
    }
}

/// Renders the field for the destination folder.
fn folder_field() -> Markup {
    html! { label { span { "Folder, if not the same" } input name="folder" autocomplete="off"; } }
}

/// Renders the choice of a machine.
fn machines(names: &[String]) -> Markup {
    html! {
        fieldset {
            legend { "Machine" }
            @for (place, name) in names.iter().enumerate() {
                label.box {
                    input type="radio" name="machine" value=(name) checked[place == 0];
                    " " bdi { (name) } " "
                }
            }
        }
    }
}

/// `/agents/{place}/changes`
pub(crate) async fn changes(visit: &Visit<'_>, place: &str) -> Result<View, ApiError> {
    let lost = || ApiError::new(ErrorCode::NotFound, "there is no such session");
    let Place { what, machine } = Place::parse(place).ok_or_else(lost)?;
    let What::Session(agent, id) = what else { return Err(lost()) };
    let found: Changes = ask(visit, &machine, AgentRequest::Changes { agent, id }).await?;
    let body = html! {
        h1 { "Changes" }
        p.quiet {
            "In " code { (found.folder) } " on " (machine) ", since the last commit"
            @if let Some(branch) = &found.branch { " on " code { (branch) } } "."
        }
        p { a href=(super::link(&["agents", place])) { "Back to the session" } }
        @if found.files.is_empty() { p.empty { "Nothing has changed." } }
        ul.plain {
            @for file in &found.files {
                li {
                    code { (file.path) } " "
                    @if let (Some(added), Some(removed)) = (file.added, file.removed) {
                        span.quiet { "+" (added) " −" (removed) }
                    }
                }
            }
        }
        @if !found.diff.is_empty() { pre.diff tabindex="0" { (coloured(&found.diff)) } }
        @if found.truncated { p.quiet { "There is more: look at the folder itself." } }
    };
    Ok(View::new("Changes", body))
}

/// Highlights the added and removed lines of a diff.
pub(super) fn coloured(diff: &str) -> Markup {
    html! {
        @for line in diff.lines() {
            @if line.starts_with('+') && !line.starts_with("+++") { ins { (line) } "\n" }
            @else if line.starts_with('-') && !line.starts_with("---") { del { (line) } "\n" }
            @else { (line) "\n" }
        }
    }
}

/// Shows a run whose session is not known yet.
fn alone(run: &Run, machine: &str, place: &str) -> View {
    let body = html! {
        h1 { bdi { (run.text) } }
        p.quiet {
            (run.agent) " on " (machine) ", in " code { (run.workspace) } " · "
            (super::moment(run.started_at))
        }
        div role="log" { (bubble(run, place, true)) }
    };
    View::new(run.text.clone(), body)
}

fn said(message: &SessionMessage, place: u32, agent: AgentKind) -> Markup {
    let (is_user, words) = (message.role == Role::User, message.plain_text());
    html! {
        @if is_user {
            article.letter.own id=(format!("m{place}")) { (ui::said(&message.text)) }
        } @else if words.is_empty() {
            div id=(format!("m{place}")) { (steps(&message.steps)) }
        } @else {
            article.letter id=(format!("m{place}")) {
                span.unseen { (agent) ": " }
                div.markdown dir="auto" { (markdown::render(&words)) }
                (steps(&message.steps))
            }
        }
    }
}

/// Renders an agent's tool calls.
fn steps(steps: &[String]) -> Markup {
    html! {
        @if !steps.is_empty() { ul.steps { @for step in steps { li { bdi { (step) } } } } }
    }
}

/// Renders the part of a run that the transcript lacks: running, queued, or failed at the end.
fn shown(run: &Run, found: &Transcript, place: &str) -> Markup {
    let is_last = found.runs.last().is_some_and(|last| last.id == run.id);
    html! {
        @match run.status {
            RunStatus::Running | RunStatus::Queued => (bubble(run, place, !is_said(run, found))),
            RunStatus::Failed | RunStatus::Stopped if is_last => (bubble(run, place, false)),
            RunStatus::Done if is_last && !run.asked_session_id.is_empty() && !run.resumed => {
                p.quiet { "This went on as a new session: the old one could not be continued." }
            }
            RunStatus::Done if is_last && is_said(run, found) => {
                @if let Some(usage) = run.usage { p.quiet { (usage) } }
            }
            RunStatus::Done | RunStatus::Failed | RunStatus::Stopped => {}
        }
    }
}

/// Returns whether the transcript already contains a run's prompt.
fn is_said(run: &Run, found: &Transcript) -> bool {
    let mut own = found.transcript.iter().rev().filter(|message| message.role == Role::User);
    own.next().is_some_and(|message| message.text.trim() == run.text.trim())
}

fn bubble(run: &Run, place: &str, with_text: bool) -> Markup {
    let is_live = matches!(run.status, RunStatus::Running | RunStatus::Queued);
    let word = match run.status {
        RunStatus::Queued => ui::mark("fair", "waits until the session is free"),
        RunStatus::Running => ui::mark("good", "at work"),
        RunStatus::Done => ui::mark("good", "done"),
        RunStatus::Failed => ui::mark("bad", "failed"),
        RunStatus::Stopped => ui::mark("away", "stopped"),
    };
    html! {
        @if with_text {
            article id=(format!("{}-text", run.id)) class="letter own" { (ui::said(&run.text)) }
        }
        article.letter id=(run.id) {
            header {
                (word) @if !run.by.is_empty() { " for " bdi { (run.by) } }
                @if let Some(usage) = run.usage { " · " (usage) }
            }
            (steps(&run.steps))
            @if is_live && !run.output.is_empty() { (ui::said(&run.output)) }
            @if !run.error.is_empty() { p.bad { (run.error) } }
            @if is_live {
                form method="post" action=(super::link(&["agents", place])) {
                    input type="hidden" name="run" value=(run.id);
                    button name="do" value="stop" { "Stop" }
                }
            }
        }
    }
}

/// Renders the form for a session that is open in a terminal, which gets a direct message.
fn letter(place: &str) -> Markup {
    html! {
        form.say #say method="post" action=(super::link(&["agents", place])) {
            p.quiet {
                "It is open in a terminal. Your message reaches it there as one from you to the "
                "agent, and wakes it. Or close it there, and go on here as its user."
            }
            (ui::text_field("text", "Message", ""))
            div.row {
                button.main name="do" value="write" { "Send" }
                button name="do" value="take" { "Close it there, and send" }
            }
        }
    }
}

fn composer(session: &Session, is_busy: bool, place: &str) -> Markup {
    if let Some(machine) = &session.moved_to {
        let there = Place::of_session(&Session { device: None, ..session.clone() }, machine);
        return html! { p #say { "It has moved to " a href=(there) { (machine) } "." } };
    }
    if session.open {
        return letter(place);
    }
    let label = if is_busy { "Next message" } else { "Message" };
    html! {
        form.say #say method="post" action=(super::link(&["agents", place])) {
            @if !session.resumable {
                p.quiet {
                    "This session cannot be continued from here: your message begins a new one in "
                    "the same folder, with the last words of this one."
                }
            }
            (ui::text_field("text", label, ""))
            div.row {
                label.box { input type="checkbox" name="full"; " may do everything without asking" }
                @if is_busy {
                    label.box { input type="checkbox" name="wait"; " only when it has finished" }
                }
                button.main name="do" value="send" { "Send" }
            }
        }
    }
}

fn can_move(agent: AgentKind) -> bool {
    nexus_vendors::of(agent).is_some_and(|vendor| vendor.transfer().is_some())
}
