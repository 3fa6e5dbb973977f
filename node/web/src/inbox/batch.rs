//! The forms that approve several tasks at once: their results, or their start.
//!
//! Each checkbox is named `approve-TASK-REVISION`. So a live update clears the checkbox of a task
//! that has changed, and the log refuses an approval of the older revision.

use std::sync::atomic::Ordering;

use maud::{Markup, html};
use nexus_contract::board::{Action, Board, BoardInput, NextStep, Risk};
use nexus_contract::inbox::RefusedTask;
use nexus_contract::tasks::Task;
use nexus_contract::{ApiError, ErrorCode};

use crate::address::{Form, link};
use crate::reasons;
use crate::strings::inbox as strings;
use crate::strings::tasks::plans;
use crate::tasks;
use crate::ui::{self, Tone, lucide};
use crate::visit::Visit;

/// The id of the dialog.
const DIALOG: &str = "approve-several";

/// Returns the tasks whose result the person may approve, perhaps after others among them.
pub(super) fn candidates(all: &[Task]) -> Vec<&Task> {
    let is_stacked = |task: &Task| task.code().is_some_and(|code| !code.approve_after.is_empty());
    let in_review = all.iter().filter(|task| task.next_step() == Some(NextStep::Review));
    in_review.filter(|task| task.allows(Action::Accept) || is_stacked(task)).collect()
}

/// Renders the button that opens the dialog.
pub(super) fn button() -> Markup {
    html! {
        button.quiet type="button" popovertarget=(DIALOG) {
            (ui::icon(lucide::LuCheck)) (strings::approve_several())
        }
    }
}

/// Renders the dialog. No task is selected at first.
pub(super) fn dialog(candidates: &[&Task]) -> Markup {
    let form = html! {
        form.stack method="post" action="/" {
            p.muted { (strings::approve_several_text()) }
            @for task in candidates {
                @let name = format!("approve-{}-{}", task.id, task.revision);
                label.check id={ (name) "-label" } {
                    input type="checkbox" id=(name) name=(name);
                    span { "#" (task.id) " " (ui::text(&reasons::title(task))) }
                }
                @if let Some(code) = task.code() { (tasks::remarks::warnings(code)) }
            }
            div.actions.end {
                button.primary name="do" value="approve_tasks" { (strings::approve_selected()) }
            }
        }
    };
    ui::dialog(DIALOG, strings::approve_several(), &form)
}

/// Renders links to the tasks that origin has refused, and a button that queues them all again.
pub(super) fn retry_form(refused: &[RefusedTask]) -> Markup {
    html! {
        p { @for task in refused { a href=(link(&["tasks", &task.id])) { "#" (task.id) } " " } }
        form method="post" action="/" {
            @for task in refused {
                input type="hidden" name={ "approve-" (task.id) "-" (task.revision) } value="on";
            }
            button.primary name="do" value="approve_tasks" { (strings::retry_all()) }
        }
    }
}

/// Renders the unconfirmed tasks of one agent, and a button that starts exactly these.
pub(super) fn start_form(visit: &Visit<'_>, ids: &[String], all: &[Task]) -> Markup {
    let shown = all.iter().filter(|task| ids.contains(&task.id));
    let shown: Vec<_> = shown.filter_map(|task| Some((task, task.board.as_ref()?))).collect();
    html! {
        form.stack method="post" action="/" {
            @if let Some((first, _)) = shown.first() {
                p.small { (plans::written_by()) " " (visit.name_of(&first.created_by)) }
            }
            @for (task, work) in &shown {
                div {
                    (ui::hidden(&format!("approve-{}-{}", task.id, task.revision), "on"))
                    div.task-facts {
                        a href=(link(&["tasks", &task.id])) {
                            "#" (task.id) " " (ui::text(&reasons::title(task)))
                        }
                        @if let Some(name) = &work.project {
                            (ui::chip(lucide::LuFolderGit2, name))
                        }
                        @if work.risk == Risk::High {
                            (ui::badge(Tone::Danger, strings::high_risk()))
                        }
                    }
                    p.muted.small { (ui::text(&work.criteria.join("; "))) }
                }
            }
            div.actions {
                button.primary name="do" value="start_tasks" { (plans::start_all(shown.len())) }
            }
        }
    }
}

/// Approves the selected tasks, oldest first. A task that has changed does not stop the others.
pub(super) async fn approve(
    visit: &Visit<'_>,
    form: &Form,
    action: Action,
) -> Result<(), ApiError> {
    let mut selected: Vec<_> = form.names().filter_map(task_and_revision).collect();
    if selected.is_empty() {
        return Err(ApiError::new(ErrorCode::BadRequest, strings::none_selected()));
    }
    selected.sort_unstable();
    let mut refused = Vec::new();
    let mut queued = None;
    for (id, revision) in selected {
        let task_id = Some(id.to_string());
        let revision = Some(revision);
        let input = BoardInput { action, task_id, revision, ..BoardInput::default() };
        let request = form.request_id(&format!("accept-{id}"));
        match visit.call_or_queue::<Board>(request, &input).await {
            Ok(_) => {}
            Err(error) if visit.is_queued.swap(false, Ordering::Relaxed) => queued = Some(error),
            Err(error) if matches!(error.code, ErrorCode::Conflict | ErrorCode::NotFound) => {
                refused.push(format!("#{id} ({})", crate::error::plain(&error, visit.address)));
            }
            Err(error) => return Err(error),
        }
    }
    if refused.is_empty() {
        // The page says "queued" only if that is true of every task that is not approved yet.
        visit.is_queued.store(queued.is_some(), Ordering::Relaxed);
        return queued.map_or(Ok(()), Err);
    }
    Err(ApiError::new(ErrorCode::Conflict, strings::not_approved(refused.join(", "))))
}

fn task_and_revision(name: &str) -> Option<(u64, u64)> {
    let (task, revision) = name.strip_prefix("approve-")?.split_once('-')?;
    task.parse().ok().zip(revision.parse().ok())
}
