//! The board's columns and cards.
//!
//! Every action on a card is a button or a link. Dragging the card to a column, or pressing Shift
//! and an arrow key, triggers the action that leads there.

mod forms;
mod task;

pub(crate) use forms::act;
pub(crate) use forms::create;
pub(crate) use forms::new_task;
use maud::{Markup, html};
use nexus_contract::ApiError;
use nexus_contract::board::{Board, BoardInput, Stage, Work};
use nexus_contract::tasks::{ListTasks, ListTasksInput, Task, TaskStatus};
use nexus_contract::workshops::WorkshopList;
pub(crate) use task::one;

use crate::address::{filtered, link};
use crate::visit::Visit;
use crate::{parts, tasks};

/// The maximum number of tasks of each status to scan for those without criteria.
const PLAIN_MAX: u32 = 50;
/// The columns: status in the URL, and title.
const COLUMNS: [(&str, &str); 4] = [
    ("pending", "To do"),
    ("running", "Being done"),
    ("review", "In review"),
    ("completed", "Done"),
];

/// Shows the board.
pub(crate) async fn columns(visit: &Visit<'_>) -> Result<Markup, ApiError> {
    let of = async |status| {
        visit
            .ask::<ListTasks>(&ListTasksInput {
                status: Some(status),
                limit: PLAIN_MAX,
                before: None,
            })
            .await
    };
    let (mut all, pending, running, done, workshops) = tokio::try_join!(
        listed(visit),
        of(TaskStatus::Pending),
        of(TaskStatus::Running),
        of(TaskStatus::Completed),
        visit.node().worker.workshops(),
    )?;
    let more = [pending.more, running.more, false, done.count > 10];
    let plain = [pending, running, done].into_iter().flat_map(|found| found.tasks);
    all.extend(plain.filter(|task| task.board.is_none()));
    Ok(html! {
        div.board {
            @for ((word, title), has_more) in COLUMNS.into_iter().zip(more) {
                @let own: Vec<_> = all.extract_if(.., |task| column(task) == word).collect();
                section aria-label=(title) data-column=(word) {
                    h2 { (title) " " span.quiet { (own.len()) @if has_more { "+" } } }
                    (cards(visit, &own, "board"))
                    @if has_more {
                        p { a href=(filtered(&["tasks"], &[("status", word)])) { "All" } }
                    }
                }
            }
        }
        p.quiet { "Drag a card, or go to it with the arrow keys and move it with Shift and ← →." }
        (machines(&workshops))
    })
}

/// Renders the tasks in progress, whose owners are shielded from chat messages.
pub(crate) async fn focus(visit: &Visit<'_>) -> Result<Markup, ApiError> {
    let mut all = listed(visit).await?;
    all.retain(|task| column(task) == "running");
    Ok(html! {
        @if !all.is_empty() {
            section #focus {
                h2 { "In focus" }
                p.quiet { "Only @name and direct messages reach them; the rest comes afterwards." }
                (cards(visit, &all, "board"))
            }
        }
    })
}

async fn listed(visit: &Visit<'_>) -> Result<Vec<Task>, ApiError> {
    Ok(visit.ask::<Board>(&BoardInput::default()).await?.tasks)
}

fn column(task: &Task) -> &'static str {
    match task.status {
        TaskStatus::Pending => "pending",
        _ if task.board.as_ref().is_some_and(|work| work.stage == Stage::Review) => "review",
        TaskStatus::Running => "running",
        TaskStatus::Completed | TaskStatus::Failed | TaskStatus::Cancelled => "completed",
    }
}

/// Renders tasks as cards. `stays` selects the page that their buttons return to.
pub(crate) fn cards(visit: &Visit<'_>, all: &[Task], stays: &str) -> Markup {
    html! {
        @if all.is_empty() { p.empty { "None." } }
        ul.cards {
            @for task in all {
                @let to = link(&["tasks", &task.id]);
                li id=(format!("task-{}", task.id)) draggable="true" {
                    a.title href=(to) { bdi { (tasks::title(task)) } }
                    @if task.status == TaskStatus::Running && task.progress.millionths() > 0 {
                        progress max="1000000" value=(task.progress.millionths()) {}
                    }
                    div.quiet {
                        "#" (task.id) " "
                        @if let Some(work) = &task.board { (standing(work)) } @else {
                            @if let Some(who) = tasks::assignee(task) { "for " bdi { (who) } " · " }
                            (tasks::changed_by(task)) " " (parts::moment(&task.updated_at))
                        }
                    }
                    form.moves method="post" action=(to) {
                        input type="hidden" name="stays" value=(stays);
                        (moves(visit, task, &to))
                    }
                }
            }
        }
    }
}

/// Renders a task's stage and owner.
fn standing(work: &Work) -> Markup {
    let class = match work.stage {
        _ if work.trouble.is_some() => "bad",
        Stage::InProgress | Stage::Done => "good",
        Stage::PendingApproval | Stage::Ready | Stage::Review | Stage::Escalated => "fair",
        Stage::Waiting | Stage::Cancelled | Stage::Failed => "away",
    };
    html! {
        (parts::mark(class, work.stage.words()))
        @if work.stage == Stage::Waiting { " for #" (work.depends_on.join(", #")) }
        @if let Some(owner) = &work.owner {
            " · "
            @if let Some(machine) = &work.started_on {
                a href=(link(&["agents", &format!("{}@{machine}", owner.id)])) {
                    "an agent on " (machine)
                }
            } @else { (parts::somebody(owner)) }
        }
        @if let Some(tokens) = work.tokens { " · " (parts::count(tokens, "token")) }
        @if let Some(trouble) = &work.trouble { " · " bdi { (trouble) } }
    }
}

/// Renders the actions that move a card to another column: buttons, or links if input is needed.
fn moves(visit: &Visit<'_>, task: &Task, page: &str) -> Markup {
    let button = |what: &str, to: &str, label: &str| {
        html! { button name="do" value=(what) data-to=(to) { (label) } }
    };
    let asks = |to: &str, label: &str| html! { a href={ (page) "#act" } data-to=(to) { (label) } };
    let Some(work) = &task.board else {
        return html! {
            @if task.status == TaskStatus::Pending { (button("claim", "running", "Take it on")) }
            @if task.status == TaskStatus::Running { (button("finish", "completed", "Done")) }
        };
    };
    let is_own = work.owner.as_ref().is_some_and(|owner| owner.id == visit.person);
    html! {
        input type="hidden" name="epoch" value=(work.epoch);
        @match work.stage {
            Stage::PendingApproval => (button("confirm", "running", "Let it begin")),
            Stage::Ready => (button("claim", "running", "Take it on")),
            Stage::Escalated => (button("assign", "running", "Hand it out again")),
            Stage::InProgress if is_own => {
                (asks("review", "Hand in")) (button("release", "pending", "Give back"))
            }
            Stage::InProgress => (asks("pending", "Give to another")),
            Stage::Review if !is_own => {
                (asks("running", "Review")) (button("accept", "completed", "Accept"))
            }
            Stage::Done => (asks("running", "Reopen")),
            Stage::Review | Stage::Waiting | Stage::Cancelled | Stage::Failed => {}
        }
    }
}

fn machines(workshops: &WorkshopList) -> Markup {
    html! {
        @for workshop in &workshops.machines {
            p.quiet {
                b { (workshop.machine) }
                @for offer in &workshop.offers {
                    " · starts " (offer.agent) " in " code { (offer.folder) } ", "
                    (offer.most) " at a time"
                }
                @if let Some(most) = workshop.tokens_a_day { " · " (most) " tokens a day" }
                @if workshop.rests { " " (parts::mark("bad", "used up")) }
            }
        }
        @if workshops.machines.iter().all(|workshop| workshop.offers.is_empty()) {
            p.quiet {
                "No machine starts agents for tasks. To allow it, type " code { "nexus task offer" }
                " in a repository there."
            }
        }
    }
}
