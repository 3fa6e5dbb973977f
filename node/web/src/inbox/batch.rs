//! The dialog that approves several tasks at once.
//!
//! Each checkbox is named `approve-TASK-EPOCH`. A newer submission has another epoch, so a live
//! update clears its checkbox, and the log refuses an approval of the older one.

use maud::{Markup, html};
use nexus_contract::board::{Action, Board, BoardInput, Stage};
use nexus_contract::inbox::RefusedTask;
use nexus_contract::tasks::Task;
use nexus_contract::{ApiError, ErrorCode};

use crate::address::{Form, link};
use crate::strings::inbox as strings;
use crate::tasks;
use crate::ui::{self, lucide};
use crate::visit::Visit;

/// The id of the dialog.
const DIALOG: &str = "approve-several";

/// Returns the tasks whose result the person may approve.
pub(super) fn candidates<'a>(all: &'a [Task], person: &str) -> Vec<&'a Task> {
    let has_result = |task: &&Task| task.stage() == Stage::Review && task.outcome().is_none();
    let submitted = all.iter().filter(has_result);
    submitted.filter(|task| tasks::is_allowed(task, person, Action::Accept)).collect()
}

/// Renders the button that opens the dialog.
pub(super) fn button() -> Markup {
    html! {
        button.quiet type="button" popovertarget=(DIALOG) {
            (ui::icon(lucide::LuGitMerge)) (strings::approve_several())
        }
    }
}

/// Renders the dialog. No task is selected at first.
pub(super) fn dialog(candidates: &[&Task]) -> Markup {
    let form = html! {
        form.stack method="post" action="/" {
            p.muted { (strings::approve_several_text()) }
            @for task in candidates {
                @let epoch = task.board.as_ref().map_or(0, |work| work.epoch);
                @let name = format!("approve-{}-{epoch}", task.id);
                label.check id={ (name) "-label" } {
                    input type="checkbox" id=(name) name=(name);
                    span { "#" (task.id) " " (ui::text(&task.display_title())) }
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
                input type="hidden" name={ "approve-" (task.id) "-" (task.epoch) } value="on";
            }
            button.primary name="do" value="approve_tasks" { (strings::retry_all()) }
        }
    }
}

/// Approves the selected tasks, oldest first. A task that has changed does not stop the others.
pub(super) async fn approve(visit: &Visit<'_>, form: &Form) -> Result<(), ApiError> {
    let mut selected: Vec<_> = form.names().filter_map(task_and_epoch).collect();
    if selected.is_empty() {
        return Err(ApiError::new(ErrorCode::BadRequest, strings::none_selected()));
    }
    selected.sort_unstable();
    let mut refused = Vec::new();
    for (id, epoch) in selected {
        let (action, task_id, epoch) = (Action::Accept, Some(id.to_string()), Some(epoch));
        let input = BoardInput { action, task_id, epoch, ..BoardInput::default() };
        match visit.call::<Board>(form.request_id(&format!("accept-{id}")), &input).await {
            Ok(_) => {}
            Err(error) if matches!(error.code, ErrorCode::Conflict | ErrorCode::NotFound) => {
                refused.push(format!("#{id} ({error})"));
            }
            Err(error) => return Err(error),
        }
    }
    if refused.is_empty() {
        return Ok(());
    }
    Err(ApiError::new(ErrorCode::Conflict, strings::not_approved(refused.join(", "))))
}

fn task_and_epoch(name: &str) -> Option<(u64, u64)> {
    let (task, epoch) = name.strip_prefix("approve-")?.split_once('-')?;
    task.parse().ok().zip(epoch.parse().ok())
}
