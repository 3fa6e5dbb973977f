//! The handlers of the forms that change tasks.

use nexus_contract::board::{Action, Board, BoardInput, Priority};
use nexus_contract::repos::WorkerRules;
use nexus_contract::tasks::{TaskStatus, UpdateTask, UpdateTaskInput};
use nexus_contract::{ApiError, ErrorCode};

use crate::address::Form;
use crate::review;
use crate::visit::Visit;

/// Applies an action to a task, at the revision that the page showed.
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
    let is_edited = |name: &str| is_edit && form.names().any(|it| it == name);
    // In an edit, an empty field deletes the value.
    let placed =
        |name: &str| form.is_checked("has_placement").then(|| form.get(name).trim().to_owned());
    // Setting an interval again would restart it.
    let changed =
        |name: &str| form.optional(name).filter(|it| it != form.get(&format!("before_{name}")));
    let input = BoardInput {
        action,
        task_id: Some(id.to_owned()),
        revision: form.number("revision")?,
        text: form.optional("text"),
        output: form.optional("output"),
        owner: form.optional("owner"),
        depends_on: numbers(form, "depends_on"),
        at: form.optional("at"),
        max_tokens: form.number("tokens")?.or(is_edited("tokens").then_some(0)),
        title: form.optional("title"),
        details: (is_edit && has_goal(form)).then(|| form.get("details").to_owned()),
        criteria: is_edited("criteria").then(|| form.lines("criteria")),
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
