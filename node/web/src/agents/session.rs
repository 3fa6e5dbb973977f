//! The page of one session or run: its transcript, live output, and a field for the next prompt.

use maud::{Markup, html};
use nexus_contract::agents::{
    AgentKind, Changes, Role, Run, RunStatus, Session, SessionMessage, SessionStatus, Transcript,
};
use nexus_contract::coding::RunUpdate;
use nexus_contract::moving::CopyView;
use nexus_contract::{ApiError, ErrorCode};
use nexus_node_coding::{AgentRequest, WatchTarget};

use super::target::{Subject, Target};
use crate::address::query_link;
use crate::layout::View;
use crate::visit::Visit;
use crate::{markdown, ui};

/// The number of messages on a page, which is rendered again for each chunk of output.
const MESSAGES_MAX: usize = 100;

/// `/agents/{target}`
pub(crate) async fn one(visit: &Visit<'_>, target: &str) -> Result<View, ApiError> {
    let refused = match load(visit, target).await {
        // The machine may come back online, and a revoked permission may be granted again.
        Err(error) if error.code == ErrorCode::Conflict => error,
        found => return found,
    };
    visit.follow(WatchTarget::Runs);
    let body = html! {
        h1 { "Session unavailable" }
        (crate::error::render(&refused, visit.address))
        (resume_from_copy(visit, target))
        p { a href=(super::link(&["agents"])) { "All sessions" } }
    };
    Ok(View::new("Session unavailable", body))
}

/// Offers to resume from this machine's copy of the session, if there is one.
fn resume_from_copy(visit: &Visit<'_>, target: &str) -> Markup {
    let copies = visit.node().agents.copies.list().copies;
    let mut copies = copies.into_iter();
    let copy =
        copies.find(|it| format!("{}:{}@{}", it.agent.id(), it.session_id, it.from) == target);
    html! {
        @if let Some(CopyView { title, on, as_of: Some(as_of), .. }) = copy {
            form.card method="post" action=(super::link(&["agents", target])) {
                p { "A copy of " b { bdi { (title) } } " is here, from " (ui::time(&as_of)) }
                input type="hidden" name="machine" value=(on);
                (folder_field())
                button.main name="do" value="move" { "Resume from the copy" }
            }
        }
    }
}

async fn load(visit: &Visit<'_>, target: &str) -> Result<View, ApiError> {
    let not_found = || ApiError::new(ErrorCode::NotFound, "there is no such session or run");
    let Target { subject, machine } = Target::parse(target).ok_or_else(not_found)?;
    let (agent, id) = match subject {
        Subject::Session(agent, id) => (agent, id),
        Subject::Run(run) => {
            let question = AgentRequest::Run { id: run.clone(), after: None };
            let found: RunUpdate = ask(visit, &machine, question).await?;
            if found.run.session_id.is_empty() {
                let after = found.run.seq;
                visit.follow(WatchTarget::Run { machine: machine.clone(), run, after });
                return Ok(run_page(visit, &found.run, &machine, target));
            }
            (found.run.agent, found.run.session_id)
        }
    };
    session(visit, (agent, &id), &machine, target).await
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
    target: &str,
) -> Result<View, ApiError> {
    let before = visit.address.number("before").and_then(|before| before.try_into().ok());
    let limit = Some(MESSAGES_MAX);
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
    let is_run = found.runs.iter().any(|run| run.usage.is_some() && has_prompt(run, &found));
    let last_turn = found.last_turn.filter(|_| before.is_none() && live.is_none() && !is_run);
    let title = found.session.title.clone();
    let approver = &visit.node().agents.approver;
    let mut approvals = approver.pending_approvals(visit.person)?;
    approvals
        .retain(|approval| approval.session_id == found.session.id && approval.device == machine);
    let approvals = approver.with_details(visit.person, approvals).await;
    let body = html! {
        h1 { bdi { (title) } }
        (super::session_details(&found.session, machine))
        @if found.session.moved_to.is_none() { (actions(visit, &found.session, machine)) }
        @if found.first > 0 {
            p { a href=(query_link(&["agents", target], &[("before", &found.first.to_string())])) {
                "Earlier messages"
            } }
        }
        div role="log" {
            @for (message, index) in found.transcript.iter().zip(found.first..) {
                (transcript_message(message, index, found.session.agent))
            }
            @if before.is_none() {
                @for run in &found.runs { (run_status(visit, run, &found, target)) }
            }
            @if let Some(usage) = last_turn { p.quiet { (usage) } }
        }
        @for approval in &approvals { (super::approval_card(approval)) }
        @if before.is_none() { (composer(&found.session, live.is_some(), target)) }
    };
    Ok(View::new(title, body))
}

/// Renders the other actions on a session: show its changes, move it, stop its turn.
fn actions(visit: &Visit<'_>, session: &Session, machine: &str) -> Markup {
    // The page may be that of a run.
    let target = &format!("{}:{}@{machine}", session.agent.id(), session.id);
    let members = visit.node().agents.peers.names();
    let others: Vec<_> = members.into_iter().filter(|name| name != machine).collect();
    let here = super::link(&["agents", target]);
    let is_working = session.status == SessionStatus::Running && session.run.is_none();
    html! {
        div.row {
            a href=(super::link(&["agents", target, "changes"])) { "Changes in its folder" }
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
                    "The session moves with its branch and uncommitted changes. "
                    "It becomes read-only on its current machine."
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
    html! {
        label { span { "Folder (empty: the same path)" } input name="folder" autocomplete="off"; }
    }
}

/// Renders the choice of a machine.
fn machines(names: &[String]) -> Markup {
    html! {
        fieldset {
            legend { "Machine" }
            @for (index, name) in names.iter().enumerate() {
                label.box {
                    input type="radio" name="machine" value=(name) checked[index == 0];
                    " " bdi { (name) } " "
                }
            }
        }
    }
}

/// `/agents/{target}/changes`
pub(crate) async fn changes(visit: &Visit<'_>, target: &str) -> Result<View, ApiError> {
    let not_found = || ApiError::new(ErrorCode::NotFound, "there is no such session");
    let Target { subject, machine } = Target::parse(target).ok_or_else(not_found)?;
    let Subject::Session(agent, id) = subject else { return Err(not_found()) };
    let found: Changes = ask(visit, &machine, AgentRequest::Changes { agent, id }).await?;
    let body = html! {
        h1 { "Changes" }
        p.quiet {
            "In " code { (found.folder) } " on " (machine) ", since the last commit"
            @if let Some(branch) = &found.branch { " on " code { (branch) } } "."
        }
        p { a href=(super::link(&["agents", target])) { "Back to the session" } }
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
        @if found.truncated { p.quiet { "The diff is truncated. The folder has the rest." } }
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
fn run_page(visit: &Visit<'_>, run: &Run, machine: &str, target: &str) -> View {
    let body = html! {
        h1 { bdi { (run.text) } }
        p.quiet {
            (run.agent) " on " (machine) ", in " code { (run.workspace) } " · "
            (super::time_from_seconds(run.started_at))
        }
        div role="log" { (run_message(visit, run, target, true)) }
    };
    View::new(run.text.clone(), body)
}

fn transcript_message(message: &SessionMessage, index: u32, agent: AgentKind) -> Markup {
    let (is_user, words) = (message.role == Role::User, message.plain_text());
    html! {
        @if is_user {
            article.letter.own id=(format!("m{index}")) { (ui::user_text(&message.text)) }
        } @else if words.is_empty() {
            div id=(format!("m{index}")) { (steps(&message.steps)) }
        } @else {
            article.letter id=(format!("m{index}")) {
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
fn run_status(visit: &Visit<'_>, run: &Run, found: &Transcript, target: &str) -> Markup {
    let is_last = found.runs.last().is_some_and(|last| last.id == run.id);
    html! {
        @match run.status {
            RunStatus::Running | RunStatus::Queued => {
                (run_message(visit, run, target, !has_prompt(run, found)))
            }
            RunStatus::Failed | RunStatus::Stopped if is_last => {
                (run_message(visit, run, target, false))
            }
            RunStatus::Done if is_last && !run.asked_session_id.is_empty() && !run.resumed => {
                p.quiet { "A new session was started, because the old one could not be resumed." }
            }
            RunStatus::Done if is_last && has_prompt(run, found) => {
                @if let Some(usage) = run.usage { p.quiet { (usage) } }
            }
            RunStatus::Done | RunStatus::Failed | RunStatus::Stopped => {}
        }
    }
}

/// Returns whether the transcript already contains a run's prompt.
fn has_prompt(run: &Run, found: &Transcript) -> bool {
    let mut own = found.transcript.iter().rev().filter(|message| message.role == Role::User);
    own.next().is_some_and(|message| message.text.trim() == run.text.trim())
}

fn run_message(visit: &Visit<'_>, run: &Run, target: &str, with_text: bool) -> Markup {
    let is_live = matches!(run.status, RunStatus::Running | RunStatus::Queued);
    let word = match run.status {
        RunStatus::Queued => ui::badge("fair", "queued"),
        RunStatus::Running => ui::badge("good", "working"),
        RunStatus::Done => ui::badge("good", "done"),
        RunStatus::Failed => ui::badge("bad", "failed"),
        RunStatus::Stopped => ui::badge("away", "stopped"),
    };
    html! {
        @if with_text {
            article id=(format!("{}-text", run.id)) class="letter own" {
                (ui::user_text(&run.text))
            }
        }
        article.letter id=(run.id) {
            header {
                (word) @if !run.by.is_empty() { " · sent by " (visit.name_of(&run.by)) }
                @if let Some(usage) = run.usage { " · " (usage) }
            }
            (steps(&run.steps))
            @if is_live && !run.output.is_empty() { (ui::user_text(&run.output)) }
            @if !run.error.is_empty() { p.bad { (run.error) } }
            @if is_live {
                form method="post" action=(super::link(&["agents", target])) {
                    input type="hidden" name="run" value=(run.id);
                    button name="do" value="stop" { "Stop" }
                }
            }
        }
    }
}

/// Renders the form for a session that is open in a terminal, which gets a direct message.
fn direct_message_form(target: &str) -> Markup {
    html! {
        form.say #say method="post" action=(super::link(&["agents", target])) {
            p.quiet {
                "This session is open in a terminal. Your message wakes the agent, but arrives "
                "as a note, not as a prompt. To send prompts from here, close it in the terminal."
            }
            (ui::text_field("text", "Message", ""))
            div.row {
                button.main name="do" value="write" { "Send" }
                button name="do" value="take" { "Close it in the terminal and send" }
            }
        }
    }
}

fn composer(session: &Session, is_busy: bool, target: &str) -> Markup {
    if let Some(machine) = &session.moved_to {
        let there = Target::of_session(&Session { device: None, ..session.clone() }, machine);
        return html! { p #say { "This session has moved to " a href=(there) { (machine) } "." } };
    }
    if session.open {
        return direct_message_form(target);
    }
    let label = if is_busy { "Next message" } else { "Message" };
    html! {
        form.say #say method="post" action=(super::link(&["agents", target])) {
            @if !session.resumable {
                p.quiet {
                    "This session cannot be resumed from here. Your message starts a new one in "
                    "the same folder, with the last messages of this one."
                }
            }
            (ui::text_field("text", label, ""))
            div.row {
                label.box { input type="checkbox" name="full"; " run without approvals" }
                @if is_busy {
                    label.box { input type="checkbox" name="wait"; " after the current run" }
                }
                button.main name="do" value="send" { "Send" }
            }
        }
    }
}

fn can_move(agent: AgentKind) -> bool {
    nexus_vendors::of(agent).is_some_and(|vendor| vendor.transfer().is_some())
}
