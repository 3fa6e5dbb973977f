//! The dialogs that create a task, and those of the actions that need input.

use maud::{Markup, html};
use nexus_contract::agents::AgentKind;
use nexus_contract::board::{Action, Placement};
use nexus_contract::tasks::Task;
use nexus_node_tools::work::tasks::overview::Choices;

use super::{forms, moves, path};
use crate::strings::{tasks as strings, ui as words};
use crate::ui;

/// Renders the dialog for a new task. `back` is the page that it is on.
pub(super) fn new_task(choices: &Choices, project: &str, back: &str) -> Markup {
    let names = names(choices);
    let rooms: Vec<_> = choices.rooms.iter().map(String::as_str).collect();
    let form = html! {
        form.stack method="post" action="/tasks" {
            (ui::hidden("back", back))
            (ui::line_field("title", strings::title_field(), "", true))
            (ui::text_field("text", strings::description(), "", false))
            (ui::text_field("criteria", strings::criteria_field(), "", false))
            p.muted.small { (strings::criteria_hint()) }
            div.fields {
                (project_field(choices, project))
                (ui::name_field("assignees", "assignee", strings::assignee_field(), &names))
            }
            details.fold {
                summary { (strings::more_options()) }
                div.fields {
                    (ui::name_field("approvers", "approver", strings::approver_field(), &names))
                    (placement_fields(choices, &Placement::default()))
                    (ui::name_field("task-rooms", "room", strings::room_field(), &rooms))
                    (ui::line_field("depends_on", strings::depends_on_field(), "", false))
                    (ui::line_field("tokens", strings::token_limit(), "", false))
                    (ui::line_field("branch", strings::target_branch(), "", false))
                    (ui::line_field("issue", strings::issue_field(), "", false))
                }
                label.check { input type="checkbox" name="stack"; (strings::stack_field()) }
                label.check { input type="checkbox" name="risk"; (strings::risk_field()) }
            }
            div.actions.end { button.primary name="do" value="create" { (strings::create()) } }
        }
    };
    ui::dialog("new-task", words::new_task(), &form)
}

/// Renders the dialog that a `Control::Dialog` names.
pub(super) fn of_task(id: &str, task: &Task, choices: &Choices) -> Markup {
    let work = task.board.clone().unwrap_or_default();
    let may_fail = task.board.is_none() && task.allows(Action::Release);
    let (action, title, button, fields) = match id {
        "edit" => ("edit", strings::edit_task(), words::save(), edit_fields(task, choices)),
        "submit" => {
            let label = if task.board.is_some() { strings::submit() } else { strings::finish() };
            ("hand_in", label, label, ui::text_field("output", strings::result_field(), "", false))
        }
        "reopen" => {
            let fields = ui::text_field("text", strings::reopen_field(), "", true);
            ("reopen", strings::reopen(), strings::reopen(), fields)
        }
        "assign" => {
            let fields = html! {
                (ui::name_field("assignees", "owner", strings::assignee_field(), &names(choices)))
                @if work.max_tokens.is_some() {
                    (ui::line_field("tokens", strings::new_token_limit(), "", false))
                }
            };
            ("assign", strings::assign(), strings::assign(), fields)
        }
        "depend" => {
            let current = work.depends_on.join(", ");
            let fields = ui::line_field("depends_on", strings::depends_on_field(), &current, false);
            ("depend", strings::set_dependencies(), words::save(), fields)
        }
        "cancel" => {
            let fields = ui::line_field("text", strings::reason_field(), "", false);
            ("cancel", strings::cancel_task(), strings::cancel_task(), fields)
        }
        _ => return html! {},
    };
    let form = html! {
        form.stack method="post" action=(path(&task.id)) {
            (moves::epoch(task))
            (fields)
            div.actions.end {
                @if id == "submit" && may_fail {
                    button.danger name="do" value="fail" { (strings::mark_failed()) }
                }
                button.primary name="do" value=(action) { (button) }
            }
        }
    };
    ui::dialog(id, title, &form)
}

fn edit_fields(task: &Task, choices: &Choices) -> Markup {
    let description = task.text.as_deref().unwrap_or_default();
    html! {
        (ui::hidden("revision", &forms::revision(task)))
        (ui::line_field("title", strings::title_field(), &task.display_title(), true))
        (ui::text_field("details", strings::description(), description, false))
        @if let Some(work) = &task.board {
            @let project = work.project.as_deref().unwrap_or_default();
            @let limit = work.max_tokens.map(|limit| limit.to_string()).unwrap_or_default();
            (ui::text_field("criteria", strings::criteria_field(), &work.criteria.join("\n"), true))
            (ui::hidden("has_placement", "yes"))
            div.fields {
                // The project cannot change once work has begun.
                @if work.epoch == 0 { (project_field(choices, project)) }
                @else { (ui::hidden("project", project)) }
                (placement_fields(choices, &work.placement.clone().unwrap_or_default()))
                (ui::line_field("tokens", strings::token_limit(), &limit, false))
            }
        }
    }
}

fn names(choices: &Choices) -> Vec<&str> {
    choices.participants.iter().map(|participant| participant.name.as_str()).collect()
}

/// Renders a field with suggestions, because the folder of any open agent is a project too.
fn project_field(choices: &Choices, current: &str) -> Markup {
    html! {
        label.field {
            span { (strings::project_field()) }
            input name="project" value=(current) list="task-projects" dir="auto" autocomplete="off";
        }
        datalist #task-projects { @for name in &choices.projects { option value=(name) {} } }
    }
}

fn placement_fields(choices: &Choices, current: &Placement) -> Markup {
    let kinds = AgentKind::ALL.into_iter().filter(|kind| nexus_vendors::can_start(*kind));
    let agents = kinds.map(|kind| (kind.id(), kind.name())).collect();
    let machines = choices.machines.iter().map(|name| (name.as_str(), name.as_str())).collect();
    let model = current.model.as_deref().unwrap_or_default();
    let profiles: Vec<_> = choices.profiles.iter().map(|it| (it.as_str(), it.as_str())).collect();
    let profile = current.profile.as_deref();
    // The agent of a profile is not the task's own choice.
    let agent = current.agent.as_deref().filter(|_| profile.is_none());
    html! {
        @if profile.is_some() || !profiles.is_empty() {
            (ui::hidden("has_profile", "yes"))
            (picker("profile", strings::profile(), profile, profiles))
        }
        (picker("machine", strings::machine(), current.machine.as_deref(), machines))
        (picker("agent", strings::agent(), agent, agents))
        (ui::line_field("model", strings::model(), model, false))
    }
}

/// Renders a picker that also has an empty choice, and keeps a value that is not a known one.
fn picker<'a>(
    name: &str,
    label: &str,
    current: Option<&'a str>,
    mut options: Vec<(&'a str, &'a str)>,
) -> Markup {
    let unknown = current.filter(|current| options.iter().all(|(value, _)| value != current));
    options.extend(unknown.map(|value| (value, value)));
    options.insert(0, ("", strings::any()));
    ui::select_field(name, label, current.unwrap_or_default(), &options)
}
