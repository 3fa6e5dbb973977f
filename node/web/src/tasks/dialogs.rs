//! The dialogs of the actions that need input, and the fields that they share with `new_task`.

use maud::{Markup, html};
use nexus_contract::agents::AgentKind;
use nexus_contract::board::{Action, Placement, Priority, Situation};
use nexus_contract::schedules::Schedule;
use nexus_contract::tasks::Task;
use nexus_node_tools::work::tasks::overview::Choices;

use super::{cards, moves, path, preview};
use crate::strings::tasks::{page, plans};
use crate::strings::{tasks as strings, ui as words};
use crate::ui;
use crate::visit::Visit;

/// Renders the dialog that a `Control::Dialog` names.
pub(super) fn of_task(visit: &Visit<'_>, id: &str, task: &Task, choices: &Choices) -> Markup {
    let work = task.settings().cloned().unwrap_or_default();
    let may_fail = task.board.is_none() && task.allows(Action::Release);
    let (action, title, button, fields) = match id {
        "edit" => ("edit", strings::edit_task(), words::save(), edit_fields(visit, task, choices)),
        "start" => {
            let first = choices.repositories.first().or(choices.projects.first());
            let project = work.project.as_ref().or(first).map_or("", String::as_str);
            let current = work.placement.clone().unwrap_or_default();
            let fields = html! {
                (ui::hidden("mode", "start"))
                (placement(choices, &project_field(choices, project), work.placement.as_ref()))
                (preview::initial(visit, "start", project, current))
            };
            ("start", plans::start_task(), plans::start(), fields)
        }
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
            ("cancel", moves::cancel_label(task), moves::cancel_label(task), fields)
        }
        "stop-agent" => {
            let fields = html! {
                (ui::hidden("epoch", &work.epoch.to_string()))
                p { (page::stop_effect()) }
            };
            ("stop", page::stop_title(), page::stop(), fields)
        }
        "revert" => {
            let target = task.code().and_then(|code| code.target.as_deref()).unwrap_or_default();
            let effect = html! { p { (page::revert_effect(ui::isolated(target))) } };
            ("revert", page::revert_title(), page::revert(), effect)
        }
        _ => return html! {},
    };
    let dropping = if id == "assign" { moves::start_without(task) } else { None };
    let button = dropping.as_deref().unwrap_or(button);
    let form = html! {
        form.stack method="post" action=(path(&task.id)) {
            (moves::revision(task))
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

fn edit_fields(visit: &Visit<'_>, task: &Task, choices: &Choices) -> Markup {
    let description = task.text.as_deref().unwrap_or_default();
    let work = task.settings().cloned().unwrap_or_default();
    let project = work.project.as_deref().unwrap_or_default();
    // The project cannot change once work has begun.
    let project = if work.epoch == 0 {
        project_field(choices, project)
    } else {
        ui::hidden("project", project)
    };
    let limit = work.max_tokens.map(|limit| limit.to_string()).unwrap_or_default();
    let is_started = task.board.is_some();
    let label = if is_started { strings::criteria_field() } else { plans::criteria_field() };
    // A confirmed plan fixes the goal, and its agent cannot change while it combines the answers.
    let is_parent = cards::has_subtasks(task);
    let is_combining = task.situation() == Situation::Summarizing;
    html! {
        @if is_parent {
            p.muted { (plans::edit_subtasks_instead()) }
        } @else {
            (ui::line_field("title", strings::title_field(), &task.display_title(), true))
            (ui::text_field("details", strings::description(), description, false))
        }
        @if !is_parent {
            (ui::text_field("criteria", label, &work.criteria.join("\n"), is_started))
        }
        @if !is_combining { (placement(choices, &project, work.placement.as_ref())) }
        div.fields {
            (priority_field(task.priority))
            (ui::line_field("tokens", strings::token_limit(), &limit, false))
        }
        @if let Some(schedule) = &task.schedule {
            (ui::hidden("before_every", &schedule.every))
            (ui::hidden("before_time_zone", &schedule.time_zone))
            (repeat_fields(Some(schedule)))
            (preview::initial(visit, "", "", Placement::default()))
        }
    }
}

fn placement(choices: &Choices, project: &Markup, current: Option<&Placement>) -> Markup {
    html! {
        (ui::hidden("has_placement", "yes"))
        div.fields { (project) (placement_fields(choices, &current.cloned().unwrap_or_default())) }
    }
}

/// Renders the picker of a priority.
pub(super) fn priority_field(current: Option<Priority>) -> Markup {
    let options = Priority::ALL.map(|it| (it.label(), cards::priority_name(it)));
    let current = current.unwrap_or(Priority::Normal).label();
    ui::select_field("priority", plans::priority(), current, &options)
}

/// Renders the fields of a schedule. The time zone appears once there is an expression.
pub(super) fn repeat_fields(current: Option<&Schedule>) -> Markup {
    let is_edit = current.is_some();
    html! {
        div.fields.task-repeat {
            label.field {
                span { @if is_edit { (plans::repeat()) } @else { (plans::repeat_field()) } }
                input name="every" value=[current.map(|it| &it.every)] required[is_edit]
                    autocomplete="off" autocapitalize="off" placeholder=(plans::repeat_examples());
            }
            label.field {
                span { (plans::time_zone()) }
                input name="time_zone" value=[current.map(|it| &it.time_zone)] required[is_edit]
                    autocomplete="off" placeholder=[(!is_edit).then(plans::browser_zone)];
            }
        }
    }
}

/// Returns the names of the agents and people that are online.
pub(super) fn names(choices: &Choices) -> Vec<&str> {
    choices.participants.iter().map(|participant| participant.name.as_str()).collect()
}

/// Renders the picker of a repository or project.
pub(super) fn project_field(choices: &Choices, current: &str) -> Markup {
    let folders: Vec<_> =
        choices.folders.difference(&choices.projects).filter(|name| *name != current).collect();
    html! {
        label.field {
            span { (strings::project_field()) }
            select name="project" {
                (project_options(choices, current))
                @if !folders.is_empty() {
                    optgroup label=(plans::open_folders()) {
                        @for name in folders { option value=(name) { (ui::isolated(name)) } }
                    }
                }
            }
        }
    }
}

/// Renders the known projects, the current one, and the choice of none.
pub(super) fn project_options(choices: &Choices, current: &str) -> Markup {
    let unknown = (!current.is_empty() && !choices.projects.contains(current)).then_some(current);
    html! {
        @for name in choices.projects.iter().map(String::as_str).chain(unknown) {
            option value=(name) selected[name == current] { (ui::isolated(name)) }
        }
        option value="" selected[current.is_empty()] { (plans::no_repository()) }
    }
}

/// Renders the fields that choose a worker and its agent.
pub(super) fn placement_fields(choices: &Choices, current: &Placement) -> Markup {
    let kinds = AgentKind::ALL.into_iter().filter(|kind| nexus_vendors::can_start(*kind));
    let agents = kinds.map(|kind| (kind.id(), kind.name())).collect();
    let machines = choices.machines.iter().map(|name| (name.as_str(), name.as_str())).collect();
    let model = current.model.as_deref().unwrap_or_default();
    let profiles: Vec<_> = choices.profiles.iter().map(|it| (it.as_str(), it.as_str())).collect();
    let profile = current.profile.as_deref();
    // The agent of a profile is not the task's own choice.
    let agent = if profile.is_none() { current.agent.as_deref() } else { None };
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
