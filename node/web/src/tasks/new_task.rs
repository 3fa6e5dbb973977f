//! The two forms that create a task, one line and a dialog, and their handler.

use maud::{Markup, html};
use nexus_contract::ApiError;
use nexus_contract::board::{Placement, Priority, Risk};
use nexus_contract::tasks::{CreateTask, CreateTaskInput};
use nexus_node_format::titles::Request;
use nexus_node_tools::work::tasks::overview::Choices;

use super::{dialogs, filters, forms, path, preview};
use crate::address::Form;
use crate::pages::{self, Outcome};
use crate::strings::tasks::plans;
use crate::strings::{tasks as strings, ui as words};
use crate::ui::{self, lucide};
use crate::visit::Visit;

/// Renders the form that adds a task from one line. It clears the filters that would hide the task.
pub(super) fn quick_add(visit: &Visit<'_>, choices: &Choices, project: &str) -> Markup {
    let back = filters::url(visit, &[("status", ""), ("assignee", ""), ("q", "")]);
    html! {
        form.task-add #task-add method="post" action="/tasks" {
            (ui::hidden("back", &back))
            (ui::icon(lucide::LuPlus))
            input name="title" required dir="auto" autocomplete="off" data-key="c"
                aria-label=(strings::add_prompt()) placeholder=(strings::add_prompt());
            @if !choices.projects.is_empty() {
                select name="project" aria-label=(plans::repository()) {
                    (dialogs::project_options(choices, project))
                }
            }
            button name="do" value="todo" { (plans::save_to_do()) }
            @if !choices.projects.is_empty() { button name="do" value="add" { (plans::start()) } }
        }
    }
}

/// Renders the dialog for a new task.
pub(super) fn dialog(visit: &Visit<'_>, choices: &Choices, project: &str) -> Markup {
    // Without a repository, a started task would go to an agent in a person's own checkout.
    let mode = if project.is_empty() { "todo" } else { "start" };
    let modes = [
        ("start", plans::start_now()),
        ("plan", plans::plan_first()),
        ("todo", plans::save_to_do()),
    ];
    let form = html! {
        form.stack method="post" action="/tasks" {
            // With `back`, the handler could not lead to the page of a plan.
            (ui::hidden("before_page", &filters::url(visit, &[])))
            (ui::line_field("title", plans::title_field(), "", true))
            (ui::text_field("text", plans::description_field(), "", false))
            (dialogs::project_field(choices, project))
            fieldset.task-modes aria-label=(plans::mode()) {
                @for (value, label) in modes {
                    label.check {
                        input type="radio" name="mode" value=(value) checked[value == mode];
                        (label)
                    }
                }
            }
            (dialogs::repeat_fields(None))
            (more_options(choices))
            (preview::initial(visit, mode, project, Placement::default()))
            div.actions.end { button.primary name="do" value="create" { (strings::create()) } }
        }
    };
    ui::dialog("new-task", words::new_task(), &form)
}

fn more_options(choices: &Choices) -> Markup {
    let names = dialogs::names(choices);
    let rooms: Vec<_> = choices.rooms.iter().map(String::as_str).collect();
    html! {
        details.fold {
            summary { (strings::more_options()) }
            (ui::text_field("criteria", plans::criteria_field(), "", false))
            div.fields {
                (dialogs::priority_field(None))
                (ui::name_field("assignees", "assignee", strings::assignee_field(), &names))
                (ui::name_field("approvers", "approver", strings::approver_field(), &names))
                (dialogs::placement_fields(choices, &Placement::default()))
                (ui::name_field("task-rooms", "room", strings::room_field(), &rooms))
                (ui::line_field("depends_on", strings::depends_on_field(), "", false))
                (ui::line_field("tokens", strings::token_limit(), "", false))
                (ui::line_field("branch", strings::target_branch(), "", false))
                (ui::line_field("issue", strings::issue_field(), "", false))
            }
            label.check { input type="checkbox" name="stack"; (strings::stack_field()) }
            label.check { input type="checkbox" name="risk"; (strings::risk_field()) }
        }
    }
}

/// Creates a task. A plan or a schedule leads to its own page.
pub(super) async fn create(visit: &Visit<'_>, form: &Form) -> Result<Outcome, ApiError> {
    let mut input = settings(form)?;
    let mode = match form.get("do") {
        "create" => form.get("mode"),
        // One line has no room for the warning that an open agent would get the task.
        "add" if input.project.is_some() => "start",
        "add" | "todo" => "todo",
        other => return Err(pages::unknown_action(other)),
    };
    let has_criteria = input.criteria.is_some() || input.issue.is_some();
    if mode != "todo" && form.optional("every").is_some() {
        input.every = form.optional("every");
        input.time_zone = form.optional("time_zone").or_else(|| form.optional("browser_zone"));
    }
    match mode {
        "plan" => input.plan = Some(true),
        "start" if !has_criteria && input.every.is_none() => {
            input.criteria = Some(Vec::from_iter(input.title.clone()));
        }
        "todo" => input.start = Some(false),
        "start" => {}
        other => return Err(pages::unknown_action(other)),
    }
    if let Some(name) = form.optional("assignee") {
        input.assign_to(&name);
    }
    let created = visit.call_or_queue::<CreateTask>(form.request_id("create"), &input).await?;
    Ok(Outcome::Redirect(if mode == "plan" || input.every.is_some() {
        path(&created.task_id)
    } else {
        form.local_path("before_page").unwrap_or("/tasks").to_owned()
    }))
}

fn settings(form: &Form) -> Result<CreateTaskInput, ApiError> {
    let Request { title, text } = Request::of_prompt(form.get("title"), form.optional("text"));
    Ok(CreateTaskInput {
        title: Some(title),
        text,
        criteria: Some(form.lines("criteria")).filter(|lines| !lines.is_empty()),
        priority: forms::priority(form)?.filter(|priority| *priority != Priority::Normal),
        approver: form.optional("approver"),
        project: form.optional("project"),
        profile: form.optional("profile"),
        agent: form.optional("agent"),
        model: form.optional("model"),
        machine: form.optional("machine"),
        source_meeting_id: form.optional("room"),
        depends_on: forms::numbers(form, "depends_on"),
        stack: form.is_checked("stack").then_some(true),
        branch: form.optional("branch"),
        issue: form.optional("issue"),
        risk: form.is_checked("risk").then_some(Risk::High),
        max_tokens: form.number("tokens")?,
        ..CreateTaskInput::default()
    })
}
