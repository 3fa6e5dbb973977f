//! The Tasks page: a board with a column for each group of stages, and lists by status.

pub(crate) mod cards;
mod code;
pub(crate) mod details;
pub(crate) mod diff;
pub(crate) mod forms;

use maud::{Markup, html};
use nexus_contract::ApiError;
use nexus_contract::board::{Board, BoardInput, Stage};
use nexus_contract::tasks::{ListTasks, ListTasksInput, TaskStatus};
use nexus_contract::workers::WorkerList;

use crate::address::{link, query_link};
use crate::layout::View;
use crate::visit::Visit;
use crate::{conversations, ui};

/// The number of tasks on a page.
const PAGE: u32 = 200;

/// The filters: URL value, status and label.
const FILTERS: [(&str, TaskStatus, &str); 5] = [
    ("pending", TaskStatus::Pending, "Not started"),
    ("running", TaskStatus::Running, "In progress"),
    ("completed", TaskStatus::Completed, "Done"),
    ("failed", TaskStatus::Failed, "Failed"),
    ("cancelled", TaskStatus::Cancelled, "Cancelled"),
];

/// The columns: name, title, and the filter that lists all of their tasks.
const COLUMNS: [(&str, &str, &str); 4] = [
    ("pending", "Not started", "pending"),
    ("running", "In progress", "running"),
    ("review", "In review", "running"),
    ("completed", "Done", "completed"),
];

/// `/tasks`
pub(crate) async fn list(visit: &Visit<'_>) -> Result<View, ApiError> {
    let wanted = visit.address.get("status").unwrap_or_default();
    let section = ["tasks"];
    let mut choices = vec![("", link(&section), "Board")];
    let of = |word: &str| query_link(&section, &[("status", word)]);
    choices.extend(FILTERS.iter().map(|(word, _, title)| (*word, of(word), *title)));
    let chosen = FILTERS.iter().find(|(word, _, _)| *word == wanted);
    let shown = match chosen {
        Some((word, status, _)) => with_status(visit, word, *status).await?,
        None => board(visit).await?,
    };
    let names = conversations::list_others(visit, false).await?;
    let names: Vec<&str> = names.iter().map(|peer| peer.name.as_str()).collect();
    let body = html! {
        div.head { h1 { "Tasks" } (ui::filter_links("Filter", wanted, &choices)) }
        (forms::new_task(&names))
        (shown)
    };
    Ok(View::new("Tasks", body))
}

/// Renders the tasks in progress whose owners are shielded from chat messages: those with criteria.
pub(crate) async fn focus(visit: &Visit<'_>) -> Result<Markup, ApiError> {
    let mut all = visit.query::<Board>(&BoardInput::default()).await?.tasks;
    all.retain(|task| task.board.is_some() && task.stage() == Stage::InProgress);
    Ok(html! {
        @if !all.is_empty() {
            section #focus {
                h2 { "Tasks in progress" }
                p.quiet { "Until they submit, agents get only @mentions and direct messages." }
                (cards::list(visit, &all, "board"))
            }
        }
    })
}

async fn board(visit: &Visit<'_>) -> Result<Markup, ApiError> {
    let input = BoardInput::default();
    let (mut found, workers) =
        tokio::try_join!(visit.query::<Board>(&input), visit.node().agents.worker.settings.list())?;
    Ok(html! {
        div.board {
            @for (name, title, filter) in COLUMNS {
                @let has_more = found.more_in.iter().any(|stage| column(*stage) == name);
                @let own: Vec<_> =
                    found.tasks.extract_if(.., |task| column(task.stage()) == name).collect();
                section aria-label=(title) data-column=(name) {
                    h2 { (title) " " span.quiet { (own.len()) @if has_more { "+" } } }
                    (cards::list(visit, &own, "board"))
                    @if has_more {
                        p { a href=(query_link(&["tasks"], &[("status", filter)])) { "All" } }
                    }
                }
            }
        }
        p.quiet { "Drag a card, or select it with the arrow keys and move it with Shift+← →." }
        (machines(&workers))
    })
}

/// Returns the name of a stage's column.
fn column(stage: Stage) -> &'static str {
    match stage {
        Stage::PendingApproval | Stage::Waiting | Stage::Ready | Stage::Escalated => "pending",
        Stage::InProgress => "running",
        Stage::Review | Stage::Merging => "review",
        Stage::Done | Stage::Cancelled | Stage::Failed => "completed",
    }
}

async fn with_status(
    visit: &Visit<'_>,
    word: &str,
    status: TaskStatus,
) -> Result<Markup, ApiError> {
    let before = visit.address.get("before").map(str::to_owned);
    let input = ListTasksInput { status: Some(status), limit: PAGE, before };
    let found = visit.query::<ListTasks>(&input).await?;
    let last = found.tasks.last().filter(|_| found.more);
    Ok(html! {
        (cards::list(visit, &found.tasks, "board"))
        @if let Some(last) = last {
            @let older = [("status", word), ("before", &last.id)];
            p { a href=(query_link(&["tasks"], &older)) { "Older tasks" } }
        }
    })
}

fn machines(workers: &WorkerList) -> Markup {
    html! {
        @for worker in &workers.machines {
            p.quiet {
                b { (worker.machine) }
                @for offer in &worker.offers {
                    " · starts " (offer.agent) " in " code { (offer.folder) } ", "
                    (offer.most) " at a time"
                }
                @if let Some(most) = worker.tokens_a_day { " · " (most) " tokens a day" }
                @if worker.is_over_budget { " " (ui::badge("bad", "limit reached")) }
                @for pause in &worker.pauses {
                    " " (ui::badge("bad", "paused")) " " (pause.agent) " until "
                    (ui::time(&pause.until)) ": " (pause.why)
                }
            }
        }
        @if workers.machines.iter().all(|worker| worker.offers.is_empty()) {
            p.quiet {
                "No machine starts agents for tasks. To make one a worker, run "
                code { "nexus repo add" }
                " in a git repository on that machine."
            }
        }
    }
}
