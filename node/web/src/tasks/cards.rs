//! Task cards.
//!
//! Every action on a card is a button or a link. Dragging the card to a column, or pressing Shift
//! and an arrow key, triggers the action that leads there.

use maud::{Markup, html};
use nexus_contract::board::{Action, Stage};
use nexus_contract::tasks::{Task, TaskStatus};
use nexus_node_format::tasks::started_agent_name;
use nexus_node_format::time::local_times;

use crate::address::link;
use crate::ui;
use crate::visit::Visit;

/// Renders tasks as cards. `stays` selects the page that their buttons return to.
pub(crate) fn list(visit: &Visit<'_>, all: &[Task], stays: &str) -> Markup {
    html! {
        @if all.is_empty() { p.empty { "No tasks." } }
        ul.cards {
            @for task in all {
                @let to = link(&["tasks", &task.id]);
                li id=(format!("task-{}", task.id)) draggable="true" {
                    a.title href=(to) { bdi { (task.display_title()) } }
                    (progress(task))
                    div.quiet { (summary(task)) }
                    form.moves method="post" action=(to) {
                        input type="hidden" name="stays" value=(stays);
                        (epoch(task))
                        (moves(visit, task, &to))
                    }
                }
            }
        }
    }
}

/// Renders a task's number, stage and owner.
pub(super) fn summary(task: &Task) -> Markup {
    let (stage, work) = (task.stage(), task.board.clone().unwrap_or_default());
    let class = match stage {
        _ if work.trouble.is_some() => "bad",
        Stage::Failed => "bad",
        Stage::InProgress | Stage::Merging | Stage::Done => "good",
        Stage::PendingApproval | Stage::Ready | Stage::Review | Stage::Escalated => "fair",
        Stage::Waiting | Stage::Cancelled => "away",
    };
    html! {
        "#" (task.id) " " (ui::badge(class, stage.label()))
        @if stage == Stage::Waiting { " for #" (work.depends_on.join(", #")) }
        @if let Some(owner) = &work.owner {
            " · "
            @if let Some(machine) = &work.started_on {
                a href=(link(&["agents", &format!("{}@{machine}", owner.id)])) {
                    bdi { (started_agent_name(owner)) } " on " (machine)
                }
            } @else { (ui::actor(owner)) }
        } @else if let Some(name) = task.owner_name() {
            " · " bdi { (name) }
        }
        @if let Some(tokens) = work.tokens { " · " (ui::count(tokens, "token")) }
        @for overlap in work.code.iter().flat_map(|code| &code.overlaps) {
            " " (ui::badge("fair", &format!("overlaps #{}", overlap.task)))
        }
        @if let Some(trouble) = &work.trouble { " · " bdi { (trouble) } }
        @if let Some(waiting) = work.waiting.as_ref().filter(|_| stage != Stage::Waiting) {
            " · " (with_code_spans(&local_times(waiting)))
        }
    }
}

/// Renders a sentence whose commands are in backticks.
fn with_code_spans(text: &str) -> Markup {
    html! {
        bdi {
            @for (index, part) in text.split('`').enumerate() {
                @if index % 2 == 1 { code { (part) } } @else { (part) }
            }
        }
    }
}

/// Returns the label of the button that approves a task, which says if that starts a merge.
pub(super) fn approve_label(task: &Task) -> &'static str {
    let code = task.board.as_ref().and_then(|work| work.code.as_ref());
    let lands = code.is_some_and(|code| code.target.is_some() && code.has_changes());
    if lands { "Approve and land" } else { "Approve" }
}

/// Renders the reported progress of a running task.
pub(super) fn progress(task: &Task) -> Markup {
    html! {
        @if task.status == TaskStatus::Running && task.progress.millionths() > 0 {
            progress max="1000000" value=(task.progress.millionths()) {}
        }
    }
}

/// Renders the field that ties a form to the assignment that the page shows.
pub(super) fn epoch(task: &Task) -> Markup {
    html! {
        @if let Some(work) = &task.board { input type="hidden" name="epoch" value=(work.epoch); }
    }
}

/// Returns whether a task allows an action to a person. With criteria, only the owner submits or
/// releases it, and the owner never reviews it.
pub(super) fn is_allowed(task: &Task, person: &str, action: Action) -> bool {
    let is_permitted = task.board.as_ref().is_none_or(|work| {
        let is_owner = work.owner.as_ref().is_some_and(|owner| owner.id == person);
        let needs_owner = matches!(action, Action::HandIn | Action::Release);
        let is_review = matches!(action, Action::Accept | Action::Return);
        if is_owner { !is_review } else { !needs_owner }
    });
    task.allows(action) && is_permitted
}

/// Renders the actions that move a card to another column: buttons, or links if input is needed.
fn moves(visit: &Visit<'_>, task: &Task, page: &str) -> Markup {
    let button = |action: &str, to: &str, label: &str| {
        html! { button name="do" value=(action) data-to=(to) { (label) } }
    };
    let form_link =
        |to: &str, label: &str| html! { a href={ (page) "#act" } data-to=(to) { (label) } };
    let can = |action| is_allowed(task, visit.person, action);
    let (stage, has_criteria) = (task.stage(), task.board.is_some());
    html! {
        @if stage == Stage::PendingApproval { (button("confirm", "running", "Approve start")) }
        @if stage == Stage::Escalated { (button("assign", "running", "Reassign")) }
        @if can(Action::Claim) { (button("claim", "running", "Claim")) }
        @if can(Action::HandIn) {
            @if has_criteria { (form_link("review", "Submit")) }
            @else { (button("hand_in", "completed", "Done")) }
        }
        @if can(Action::Release) { (button("release", "pending", "Release")) }
        @else if stage == Stage::InProgress { (form_link("pending", "Reassign")) }
        @if can(Action::Accept) {
            (form_link("running", "Review")) (button("accept", "completed", approve_label(task)))
        }
        @if can(Action::Reopen) {
            @if has_criteria { (form_link("running", "Reopen")) }
            @else { (button("reopen", "pending", "Reopen")) }
        }
    }
}
