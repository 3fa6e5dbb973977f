//! The handlers of the forms that change tasks.

use nexus_contract::board::{Action, Board, BoardInput, Priority};
use nexus_contract::repos::WorkerRules;
use nexus_contract::tasks::{GetTask, GetTaskInput, Task, TaskStatus, UpdateTask, UpdateTaskInput};
use nexus_contract::{ApiError, ErrorCode};
use serde_json::json;
use sha2::{Digest as _, Sha256};

use crate::address::Form;
use crate::strings::tasks as strings;
use crate::visit::Visit;
use crate::{layout, review};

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
    let placed =
        |name: &str| form.is_checked("has_placement").then(|| form.get(name).trim().to_owned());
    // Setting an interval again would restart it.
    let changed =
        |name: &str| form.optional(name).filter(|it| it != form.get(&format!("before_{name}")));
    let input = BoardInput {
        action,
        task_id: Some(id.to_owned()),
        epoch: form.number("epoch")?,
        text: form.optional("text"),
        output: form.optional("output"),
        owner: form.optional("owner"),
        depends_on: numbers(form, "depends_on"),
        at: form.optional("at"),
        max_tokens: form.number("tokens")?,
        title: form.optional("title"),
        details: (is_edit && has_goal(form)).then(|| form.get("details").to_owned()),
        criteria: Some(form.lines("criteria")).filter(|lines| !lines.is_empty()),
        priority: priority(form)?,
        every: changed("every"),
        time_zone: changed("time_zone"),
        project: placed("project"),
        // A cluster that is too old for profiles would refuse even an empty one.
        profile: if form.is_checked("has_profile") { placed("profile") } else { None },
        agent: placed("agent"),
        model: placed("model"),
        machine: placed("machine"),
        ..BoardInput::default()
    };
    visit.call_or_queue::<Board>(form.request_id("move"), &input).await.map(drop)
}

/// Returns whether an edit has the title and description, which that of a confirmed plan lacks.
fn has_goal(form: &Form) -> bool {
    form.names().any(|name| name == "title" || name == "details")
}

/// Returns a hash of the fields that the form for editing replaces.
pub(super) fn revision(task: &Task) -> String {
    let work = task.settings().map(|it| (&it.criteria, &it.project, &it.placement, it.max_tokens));
    let fields = json!([task.title, task.text, task.priority, work]);
    layout::short_hash(Sha256::new_with_prefix(fields.to_string()))
}

/// Refuses an edit that would undo another person's. The person's own change may be the first
/// attempt of this request, so it does not count.
async fn check_revision(visit: &Visit<'_>, form: &Form, id: &str) -> Result<(), ApiError> {
    let Some(shown) = form.optional("revision") else { return Ok(()) };
    let task = visit.query::<GetTask>(&GetTaskInput { task_id: id.to_owned(), full: None }).await?;
    let is_same_goal = task.display_title() == form.get("title").trim()
        && task.text.as_deref().unwrap_or_default() == form.get("details");
    let is_applied = task.updated_by == visit.person && (is_same_goal || !has_goal(form));
    if revision(&task) == shown || is_applied {
        return Ok(());
    }
    Err(ApiError::new(ErrorCode::Conflict, strings::edited_meanwhile()))
}

/// Returns the form's priority, if it has one.
pub(super) fn priority(form: &Form) -> Result<Option<Priority>, ApiError> {
    let invalid = |_other| {
        ApiError::of_field(ErrorCode::BadRequest, "priority", "use urgent, high, normal or low")
    };
    form.optional("priority").map(|name| name.parse::<Priority>().map_err(invalid)).transpose()
}

/// Splits a field with a list of numbers, which may have Chinese punctuation.
pub(super) fn numbers(form: &Form, name: &str) -> Vec<String> {
    let words = form.get(name).split([',', '，', '、', ' ', '#']);
    words.filter(|word| !word.is_empty()).map(str::to_owned).collect()
}
