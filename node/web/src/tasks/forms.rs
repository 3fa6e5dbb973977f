//! The form for a new task, and the handlers of all task forms.

use maud::{Markup, html};
use nexus_contract::board::{Action, Board, BoardInput, Risk};
use nexus_contract::tasks::{
    CreateTask, CreateTaskInput, Task, TaskStatus, UpdateTask, UpdateTaskInput,
};
use nexus_contract::{ApiError, ErrorCode};

use crate::address::Form;
use crate::ui;
use crate::visit::Visit;

/// Shows the form for a new task.
pub(super) fn new_task(names: &[&str]) -> Markup {
    let criteria = "Acceptance criteria (one per line; without any, no agent gets it \
                    automatically)";
    html! {
        details #new {
            summary { "New task" }
            form.say method="post" action="/tasks" {
                (ui::line_field("title", "Title", true))
                (ui::lines_field("text", "Details"))
                (ui::lines_field("criteria", criteria))
                div.fields {
                    (ui::name_field("assignee", "Assignee (empty: anyone)", names))
                    label {
                        span { "Approver (empty: you)" }
                        input name="approver" list="names" dir="auto" autocomplete="off";
                    }
                    (ui::line_field("project", "Project (its repository or folder)", false))
                    (ui::line_field("agent", "Agent (empty: the worker's)", false))
                    (ui::line_field("model", "Model (empty: the agent's default)", false))
                    (ui::line_field("machine", "Machine (empty: any)", false))
                    (ui::line_field("room", "Room (only its members get the task)", false))
                    (ui::line_field("depends_on", "Depends on (task numbers, such as 3, 4)", false))
                    (ui::line_field("tokens", "Token limit (then a person is asked)", false))
                }
                div.row {
                    label.box {
                        input type="checkbox" name="risk";
                        " high risk: a person must approve the start"
                    }
                    button.main name="do" value="create" { "Create" }
                }
            }
        }
    }
}

/// Renders the fields for editing a task, with its current values.
pub(super) fn edit_fields(task: &Task) -> Markup {
    html! {
        label {
            span { "Title" }
            input name="title" value=(task.display_title()) required dir="auto" autocomplete="off";
        }
        label {
            span { "Details" }
            textarea name="details" rows="3" dir="auto" { (task.text.as_deref().unwrap_or("")) }
        }
        @if let Some(work) = &task.board {
            label {
                span { "Acceptance criteria (one per line)" }
                textarea name="criteria" rows="3" required dir="auto" { (work.criteria.join("\n")) }
            }
        }
    }
}

/// Renders the fields of a comment, which may be about a file.
pub(super) fn comment_fields(file: Option<&str>) -> Markup {
    html! {
        (ui::lines_field("text", "Comment"))
        div.fields {
            label {
                span { "File (optional)" }
                input name="file" value=[file] dir="auto" autocomplete="off";
            }
            (ui::line_field("line", "Line (optional)", false))
        }
    }
}

/// Creates a task.
pub(crate) async fn create(visit: &Visit<'_>, form: &Form) -> Result<(), ApiError> {
    let mut input = CreateTaskInput {
        title: Some(form.get("title").trim().to_owned()),
        text: form.optional("text"),
        criteria: Some(form.lines("criteria")).filter(|lines| !lines.is_empty()),
        approver: form.optional("approver"),
        project: form.optional("project"),
        agent: form.optional("agent"),
        model: form.optional("model"),
        machine: form.optional("machine"),
        source_meeting_id: form.optional("room"),
        depends_on: numbers(form),
        risk: form.is_checked("risk").then_some(Risk::High),
        max_tokens: form.number("tokens")?,
        ..CreateTaskInput::default()
    };
    if input.criteria.is_none() && input.needs_criteria() {
        let text = "an approver, project, agent, model, machine, dependency, token limit or high \
                    risk needs acceptance criteria: add at least one";
        return Err(ApiError::new(ErrorCode::BadRequest, text));
    }
    if let Some(name) = form.optional("assignee") {
        input.assign_to(&name);
    }
    visit.call::<CreateTask>(form.request_id("create"), &input).await.map(drop)
}

/// Applies an action to a task, at the epoch that the page showed.
pub(crate) async fn submit(visit: &Visit<'_>, form: &Form, id: &str) -> Result<(), ApiError> {
    // Failing is a status that only `update_task` sets.
    if form.get("do") == "fail" {
        let input = UpdateTaskInput {
            task_id: id.to_owned(),
            status: Some(TaskStatus::Failed),
            expected_status: Some(TaskStatus::Running),
            error_message: form.optional("output"),
            ..UpdateTaskInput::default()
        };
        return visit.call::<UpdateTask>(form.request_id("fail"), &input).await.map(drop);
    }
    let action: Action = form.action()?;
    let input = BoardInput {
        action,
        task_id: Some(id.to_owned()),
        epoch: form.number("epoch")?,
        text: form.optional("text"),
        output: form.optional("output"),
        owner: form.optional("owner"),
        depends_on: numbers(form),
        at: form.optional("at"),
        max_tokens: form.number("tokens")?,
        title: form.optional("title"),
        // An empty field deletes the description.
        details: (action == Action::Edit).then(|| form.get("details").to_owned()),
        criteria: Some(form.lines("criteria")).filter(|lines| !lines.is_empty()),
        file: form.optional("file"),
        line: form.number("line")?,
        ..BoardInput::default()
    };
    visit.call::<Board>(form.request_id("move"), &input).await.map(drop)
}

fn numbers(form: &Form) -> Vec<String> {
    let words = form.get("depends_on").split([',', ' ', '#']);
    words.filter(|word| !word.is_empty()).map(str::to_owned).collect()
}
