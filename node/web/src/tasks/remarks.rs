//! The worker's remarks on a task: warnings, refused hosts, and an answer with its reply box.

use maud::{Markup, html};
use nexus_contract::board::{Action, Code, Outcome, Situation, Stage};
use nexus_contract::tasks::Task;
use nexus_domain::tasks;
use nexus_vendors::install::quoted;

use super::{moves, path};
use crate::markdown;
use crate::strings::tasks as strings;
use crate::ui::{self, Tone};
use crate::visit::Visit;

/// Renders the warnings about a result.
pub(crate) fn warnings(commits: &Code) -> Markup {
    html! {
        @for text in &commits.warnings {
            (ui::callout(Tone::Attention, &crate::reasons::render(text)))
        }
    }
}

/// Returns the commits of a task that waits for a person.
fn waiting(task: &Task) -> Option<&Code> {
    if matches!(task.stage(), Stage::Review | Stage::Escalated) { task.code() } else { None }
}

fn may_accept_answer(task: &Task) -> bool {
    task.situation() == Situation::Answered && task.allows(Action::Accept)
}

fn hidden_fields(visit: &Visit<'_>, task: &Task) -> Markup {
    html! { (moves::revision(task)) (ui::hidden("back", &visit.address.path())) }
}

/// Renders the warnings of a task that waits for a person.
pub(super) fn current_warnings(task: &Task) -> Markup {
    html! { @if let Some(commits) = waiting(task) { (warnings(commits)) } }
}

/// Renders the agent's question or answer for the task's page, whose message box takes the reply.
pub(super) fn answer(task: &Task) -> Markup {
    let text = waiting(task).and_then(|commits| commits.answer.as_ref());
    let Some(text) = text else { return html! {} };
    if task.has_proposal() {
        return html! {};
    }
    let heading = match task.outcome() {
        Some(Outcome::Question) => strings::page::agent_asks(),
        Some(Outcome::GaveUp) => strings::page::agent_gave_up(),
        Some(Outcome::Answer) | None => strings::page::agent_answered(),
    };
    html! {
        section.card.stack.task-answer id={ "reply-" (task.id) } {
            h2 { (heading) }
            (markdown::render(text))
            @if may_accept_answer(task) {
                form.actions method="post" action=(path(&task.id)) {
                    (moves::revision(task))
                    button.primary name="do" value="accept" { (strings::accept_answer()) }
                }
            }
        }
    }
}

/// Renders all remarks on a task for the Inbox, with a reply box.
pub(super) fn render(visit: &Visit<'_>, task: &Task) -> Markup {
    let Some(commits) = waiting(task) else { return html! {} };
    html! {
        (warnings(commits))
        (refused_hosts(visit, task))
        @if let Some(answer) = &commits.answer {
            form.card.stack id={ "reply-" (task.id) } method="post" action=(path(&task.id)) {
                (markdown::render(answer))
                @if task.allows(Action::Return) {
                    (hidden_fields(visit, task))
                    (ui::text_field("text", strings::reply_field(), "", true))
                    div.actions {
                        button.primary name="do" value="return" { (strings::reply()) }
                        @if may_accept_answer(task) {
                            button name="do" value="accept" formnovalidate {
                                (strings::accept_answer())
                            }
                        }
                    }
                }
            }
        }
    }
}

/// Renders the hosts that the sandbox refused, each with the way to allow it.
pub(super) fn refused_hosts(visit: &Visit<'_>, task: &Task) -> Markup {
    let commits = waiting(task).filter(|commits| !commits.refused_hosts.is_empty());
    let Some(commits) = commits else { return html! {} };
    let hidden = hidden_fields(visit, task);
    let allowed = hosts_allowed_here(visit, task);
    let machine = task.board.as_ref().and_then(|work| work.started_on.as_deref());
    let is_refused = |host: &&String| allowed.as_ref().is_none_or(|hosts| !hosts.contains(host));
    html! {
        @for host in commits.refused_hosts.iter().filter(is_refused) {
            @let text = strings::refused_host(ui::isolated(host));
            (ui::callout(Tone::Attention, &html! {
                @if allowed.is_some() {
                    form.actions method="post" action=(path(&task.id)) {
                        (hidden)
                        (ui::hidden("host", host)) (ui::hidden("project", &commits.repository))
                        span.task-question { (text) }
                        button name="do" value="allow_host" { (strings::allow_host()) }
                    }
                } @else {
                    p { (text) " " (strings::allow_host_on(ui::isolated(machine.unwrap_or("")))) }
                    (ui::command(&format!("nexus repo add --allow-host {}", quoted(host))))
                }
            }))
        }
    }
}

/// Returns the allowed hosts if the task runs on this machine, and the person may change them.
fn hosts_allowed_here(visit: &Visit<'_>, task: &Task) -> Option<Vec<String>> {
    let node = visit.node();
    let id = task.id.parse().ok()?;
    visit.check_may_grant().ok()?;
    let work = node.cluster.read_local(|view| tasks::task(view, id)).ok()??.workflow?;
    work.started.as_ref().filter(|started| started.node == node.cluster.node())?;
    Some(node.agents.repos.environments.rules(work.repo()?).ok()?.hosts)
}
