//! The worker's remarks on a task: warnings, refused hosts, and an answer with its reply box.

use maud::{Markup, html};
use nexus_contract::board::{Action, Code, Outcome, Stage};
use nexus_contract::tasks::Task;
use nexus_domain::tasks;
use nexus_vendors::install::quoted;

use super::{code, moves, path};
use crate::markdown;
use crate::strings::tasks as strings;
use crate::ui::{self, Tone};
use crate::visit::Visit;

/// Renders the warnings about a result.
pub(crate) fn warnings(commits: &Code) -> Markup {
    html! {
        @for text in &commits.warnings { (ui::callout(Tone::Attention, &code::sentence(text))) }
    }
}

/// Renders all remarks on a task that waits for a person.
pub(super) fn render(visit: &Visit<'_>, task: &Task) -> Markup {
    let waits = matches!(task.stage(), Stage::Review | Stage::Escalated);
    let Some(commits) = task.code().filter(|_| waits) else { return html! {} };
    let hidden = html! { (moves::epoch(task)) (ui::hidden("back", &visit.address.path())) };
    html! {
        (warnings(commits))
        @if !commits.refused_hosts.is_empty() { (refused_hosts(visit, task, commits, &hidden)) }
        @if let Some(answer) = &commits.answer {
            form.card.stack id={ "reply-" (task.id) } method="post" action=(path(&task.id)) {
                (markdown::render(answer))
                @if moves::is_allowed(task, visit.person, Action::Return) {
                    (hidden)
                    (ui::text_field("text", strings::reply_field(), "", true))
                    div.actions {
                        button.primary name="do" value="return" { (strings::reply()) }
                        @if commits.outcome == Some(Outcome::Answer) {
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

fn refused_hosts(visit: &Visit<'_>, task: &Task, commits: &Code, hidden: &Markup) -> Markup {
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
    let (node, id) = (visit.node(), task.id.parse().ok()?);
    visit.check_may_grant().ok()?;
    let work = node.cluster.read_local(|view| tasks::task(view, id)).ok()??.work?;
    work.started.as_ref().filter(|started| started.node == node.cluster.node())?;
    Some(node.agents.repos.environments.rules(work.repo()?).ok()?.hosts)
}
