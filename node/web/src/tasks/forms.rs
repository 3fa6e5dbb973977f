//! The handlers of the forms that create and change tasks.

use nexus_contract::board::{Action, Board, BoardInput, Risk};
use nexus_contract::repos::WorkerRules;
use nexus_contract::tasks::{
    CreateTask, CreateTaskInput, GetTask, GetTaskInput, Task, TaskStatus, UpdateTask,
    UpdateTaskInput,
};
use nexus_contract::{ApiError, ErrorCode};
use serde_json::json;
use sha2::{Digest as _, Sha256};

use crate::address::Form;
use crate::strings::tasks as strings;
use crate::visit::Visit;
use crate::{layout, pages, review};

/// Creates a task.
pub(super) async fn create(visit: &Visit<'_>, form: &Form) -> Result<(), ApiError> {
    let (title, project) = (form.get("title").trim().to_owned(), form.optional("project"));
    let criteria = match form.get("do") {
        "create" => Some(form.lines("criteria")).filter(|lines| !lines.is_empty()),
        // An agent is started only for a task with criteria, and one line has only its title.
        "add" => project.is_some().then(|| vec![title.clone()]),
        other => return Err(pages::unknown_action(other)),
    };
    let mut input = CreateTaskInput {
        title: Some(title),
        text: form.optional("text"),
        criteria,
        approver: form.optional("approver"),
        project,
        profile: form.optional("profile"),
        agent: form.optional("agent"),
        model: form.optional("model"),
        machine: form.optional("machine"),
        source_meeting_id: form.optional("room"),
        depends_on: numbers(form),
        stack: form.is_checked("stack").then_some(true),
        branch: form.optional("branch"),
        issue: form.optional("issue"),
        risk: form.is_checked("risk").then_some(Risk::High),
        max_tokens: form.number("tokens")?,
        ..CreateTaskInput::default()
    };
    if input.criteria.is_none() && input.issue.is_none() && input.needs_criteria() {
        return Err(ApiError::new(ErrorCode::BadRequest, strings::needs_criteria()));
    }
    if let Some(name) = form.optional("assignee") {
        input.assign_to(&name);
    }
    visit.call::<CreateTask>(form.request_id("create"), &input).await.map(drop)
}

/// Applies an action to a task, at the epoch that the page showed.
pub(super) async fn submit(visit: &Visit<'_>, form: &Form, id: &str) -> Result<(), ApiError> {
    if form.get("do") == "allow_host" {
        visit.check_may_grant()?;
        let rules =
            WorkerRules { hosts: Vec::from_iter(form.optional("host")), ..Default::default() };
        return visit.node().agents.repos.registry.allow(form.get("project"), rules).await;
    }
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
    if matches!(action, Action::Accept | Action::Return) {
        return Box::pin(review::decide(visit, form, id, action)).await;
    }
    let is_edit = action == Action::Edit;
    if is_edit {
        check_revision(visit, form, id).await?;
    }
    // In an edit, an empty field deletes the value.
    let placed = |name: &str| {
        (is_edit && form.is_checked("has_placement")).then(|| form.get(name).trim().to_owned())
    };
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
        details: is_edit.then(|| form.get("details").to_owned()),
        criteria: Some(form.lines("criteria")).filter(|lines| !lines.is_empty()),
        project: placed("project"),
        // A cluster that is too old for profiles would refuse even an empty one.
        profile: placed("profile").filter(|_| form.is_checked("has_profile")),
        agent: placed("agent"),
        model: placed("model"),
        machine: placed("machine"),
        ..BoardInput::default()
    };
    visit.call::<Board>(form.request_id("move"), &input).await.map(drop)
}

/// Returns a hash of the fields that the form for editing replaces.
pub(super) fn revision(task: &Task) -> String {
    let work = task.board.as_ref().map(|it| (&it.criteria, &it.project, &it.placement));
    let limit = task.board.as_ref().and_then(|work| work.max_tokens);
    let fields = json!([task.title, task.text, work, limit]);
    layout::short_hash(Sha256::new_with_prefix(fields.to_string()))
}

/// Refuses an edit that would undo another person's. The person's own change may be the first
/// attempt of this request, so it does not count.
async fn check_revision(visit: &Visit<'_>, form: &Form, id: &str) -> Result<(), ApiError> {
    let Some(shown) = form.optional("revision") else { return Ok(()) };
    let task = visit.query::<GetTask>(&GetTaskInput { task_id: id.to_owned() }).await?;
    let is_applied = task.updated_by == visit.person
        && task.display_title() == form.get("title").trim()
        && task.text.as_deref().unwrap_or_default() == form.get("details");
    if revision(&task) == shown || is_applied {
        return Ok(());
    }
    Err(ApiError::new(ErrorCode::Conflict, strings::edited_meanwhile()))
}

fn numbers(form: &Form) -> Vec<String> {
    let words = form.get("depends_on").split([',', ' ', '#']);
    words.filter(|word| !word.is_empty()).map(str::to_owned).collect()
}
