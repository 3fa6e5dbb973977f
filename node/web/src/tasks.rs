//! The task lists, and the page of a task without criteria. [`super::board`] shows the others.

use maud::{Markup, html};
use nexus_contract::ApiError;
use nexus_contract::tasks::ASSIGNEE;
use nexus_contract::tasks::{GetTask, GetTaskInput, ListTasks, ListTasksInput, Task, TaskStatus};
use serde_json::Value;

use crate::address::{filtered, link};
use crate::frame::View;
use crate::visit::Visit;
use crate::{board, conversations, parts};

/// The number of tasks on a page.
const PAGE: u32 = 200;

/// The statuses: URL value, status and label.
const STATES: [(&str, TaskStatus, &str); 5] = [
    ("pending", TaskStatus::Pending, "To do"),
    ("running", TaskStatus::Running, "Being done"),
    ("completed", TaskStatus::Completed, "Done"),
    ("failed", TaskStatus::Failed, "Failed"),
    ("cancelled", TaskStatus::Cancelled, "Cancelled"),
];

pub(crate) fn assignee(task: &Task) -> Option<&str> {
    task.metadata.as_ref()?.get(ASSIGNEE).and_then(Value::as_str)
}

/// `/tasks`
pub(crate) async fn list(visit: &Visit<'_>) -> Result<View, ApiError> {
    let wanted = visit.address.get("status").unwrap_or_default();
    let section = ["tasks"];
    let mut choices = vec![("", link(&section), "Board")];
    let of = |word: &str| filtered(&section, &[("status", word)]);
    choices.extend(STATES.iter().map(|(word, _, title)| (*word, of(word), *title)));
    let chosen = STATES.iter().find(|(word, _, _)| *word == wanted);
    let shown = match chosen {
        Some((word, status, _)) => column(visit, word, *status).await?,
        None => board::columns(visit).await?,
    };
    let names = conversations::present(visit, false).await?;
    let names: Vec<&str> = names.iter().map(|peer| peer.name.as_str()).collect();
    let body = html! {
        div.head { h1 { "Tasks" } (parts::choices("Which", wanted, &choices)) }
        (board::new_task(&names))
        (shown)
    };
    Ok(View::new("Tasks", body))
}

async fn column(visit: &Visit<'_>, word: &str, status: TaskStatus) -> Result<Markup, ApiError> {
    let before = visit.address.get("before").map(str::to_owned);
    let input = ListTasksInput { status: Some(status), limit: PAGE, before };
    let found = visit.ask::<ListTasks>(&input).await?;
    let last = found.tasks.last().filter(|_| found.more);
    Ok(html! {
        (board::cards(visit, &found.tasks, "board"))
        @if let Some(last) = last {
            @let older = [("status", word), ("before", &last.id)];
            p { a href=(filtered(&["tasks"], &older)) { "Older tasks" } }
        }
    })
}

/// Shows who changed a task last.
pub(crate) fn changed_by(task: &Task) -> Markup {
    parts::who(&task.updated_by, task.updated_by_name.as_deref().unwrap_or_default())
}

/// Returns a task's title, or else its number.
pub(crate) fn title(task: &Task) -> String {
    let target = || task.metadata.as_ref()?.get("target")?.as_str().map(str::to_owned);
    task.title.clone().or_else(target).unwrap_or_else(|| format!("Task {}", task.id))
}

/// `/tasks/{id}`
pub(crate) async fn one(visit: &Visit<'_>, id: &str) -> Result<View, ApiError> {
    let task = visit.ask::<GetTask>(&GetTaskInput { task_id: id.to_owned() }).await?;
    if task.board.is_some() {
        return board::one(visit, id).await;
    }
    let state = STATES.iter().find(|(_, status, _)| *status == task.status);
    let (word, class) = (state.map_or("", |(_, _, title)| title), class(task.status));
    let to = link(&["tasks", id]);
    let name = title(&task);
    let body = html! {
        h1 { bdi { (name) } }
        p {
            (parts::mark(class, word))
            @if task.status == TaskStatus::Running { " by " (changed_by(&task)) }
            " · task " (task.id)
            @if let Some(who) = assignee(&task) { " · for " bdi { (who) } }
            @if let Some(meeting) = &task.source_meeting_id {
                " · from " a href=(link(&["meetings", meeting])) { "a meeting" }
            }
        }
        @if task.status == TaskStatus::Running {
            progress max="1000000" value=(task.progress.millionths()) {}
        }
        @if let Some(text) = &task.text { (parts::said(text)) }
        @if let Some(result) = &task.result_uri { h2 { "Result" } (parts::said(result)) }
        @if let Some(error) = &task.error_message { h2 { "What went wrong" } (parts::said(error)) }
        (actions(&task, &to))
        p.quiet {
            "Created " (parts::moment(&task.created_at)) " by " (visit.who(&task.created_by))
            ", last changed " (parts::moment(&task.updated_at)) " by "
            (changed_by(&task))
        }
        (more(&task))
    };
    Ok(View::new(name, body))
}

fn class(status: TaskStatus) -> &'static str {
    match status {
        TaskStatus::Pending => "fair",
        TaskStatus::Running | TaskStatus::Completed => "good",
        TaskStatus::Failed => "bad",
        TaskStatus::Cancelled => "away",
    }
}

fn actions(task: &Task, to: &str) -> Markup {
    html! {
        @match task.status {
            TaskStatus::Pending => div.row {
                (parts::button(to, "claim", "Take it on"))
                (parts::button(to, "cancel", "Cancel"))
            },
            TaskStatus::Running => {
                form.say method="post" action=(to) {
                    (parts::line_field("result", "Result, such as a link", false))
                    div.row {
                        button.main name="do" value="finish" { "Done" }
                        button name="do" value="fail" { "It failed" }
                        button name="do" value="cancel" { "Cancel" }
                    }
                }
            }
            TaskStatus::Completed | TaskStatus::Failed | TaskStatus::Cancelled => {}
        }
    }
}

/// Renders a task's remaining metadata.
fn more(task: &Task) -> Markup {
    let shown = ["target", ASSIGNEE];
    let fields = task.metadata.iter().flatten().filter(|(key, _)| !shown.contains(&key.as_str()));
    let fields: Vec<_> = fields.collect();
    html! {
        @if !fields.is_empty() {
            dl {
                @for (key, value) in fields {
                    dt { bdi { (key) } }
                    dd { bdi { (value.as_str().map_or_else(|| value.to_string(), str::to_owned)) } }
                }
            }
        }
    }
}
