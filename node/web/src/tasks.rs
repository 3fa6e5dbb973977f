//! The pages of tasks: the board and the list, `/tasks`, and one task, `/tasks/{id}`.
//!
//! `board` and `filters` make the first page from `cards`, and `details` and `history` the second.
//! `moves` lists the actions on a task, `dialogs` has their forms, and `forms` handles them. `code`
//! renders commits, checks and reports, also for the review. `conversation` has the transcript and
//! the message box, and `images` its attachments.
//! `new_task` creates tasks, with a `preview`. `plan`, `plan_editor` and `schedule` are sections of
//! a task's page, as is `failovers`, which the Inbox also shows. `undo` stops and reverts tasks.

mod board;
mod cards;
pub(crate) mod code;
mod conversation;
mod details;
mod dialogs;
pub(crate) mod failovers;
mod filters;
mod forms;
mod history;
pub(crate) mod images;
mod moves;
mod new_task;
mod plan;
mod plan_editor;
mod preview;
pub(crate) mod remarks;
mod schedule;
mod undo;

pub(crate) use board::{WaitingCards, rows_in_project};
pub(crate) use cards::{detail, inbox_actions, inbox_check, stage_badge};
pub(crate) use moves::{approve_label, revision};
use nexus_contract::ApiError;
use nexus_node_format::time;
use nexus_raft::Fresh;

use crate::address::{Form, link};
use crate::pages::{self, Outcome};
use crate::strings::tasks as strings;
use crate::view::View;
use crate::visit::Visit;

/// Renders a page below `/tasks`.
pub(crate) async fn view(visit: &Visit<'_>, rest: &[&str]) -> Result<View, ApiError> {
    match rest {
        [] if visit.address.get("preview").is_some() => preview::view(visit).await,
        [] => Box::pin(board::view(visit)).await,
        [id] => Box::pin(details::view(visit, id)).await,
        [id, "transcript"] => Box::pin(conversation::view(visit, id)).await,
        _ => Err(pages::not_found()),
    }
}

/// Performs the action of a form.
pub(crate) async fn submit(
    visit: &Visit<'_>,
    form: &Form,
    rest: &[&str],
) -> Result<Outcome, ApiError> {
    match rest {
        [] => return Box::pin(new_task::create(visit, form)).await,
        [id] if form.get("do") == "confirm_plan" => {
            Box::pin(plan_editor::confirm(visit, form, id)).await?;
        }
        [id] if form.get("do") == conversation::SAY => {
            Box::pin(conversation::say(visit, form, id)).await?;
        }
        [id] if form.get("do") == "stop" => Box::pin(undo::stop(visit, form, id)).await?,
        [id] if form.get("do") == "revert" => {
            return Box::pin(undo::revert(visit, id)).await.map(Outcome::Redirect);
        }
        [id] => Box::pin(forms::submit(visit, form, id)).await?,
        _ => return Err(pages::not_found()),
    }
    Ok(Outcome::Redirect(visit.address.path()))
}

/// Returns the label of the form control from which a tool's argument comes.
pub(crate) fn field_label(rest: &[&str], field: &str) -> Option<&'static str> {
    Some(match field {
        "title" => strings::title_field(),
        "text" if rest.is_empty() => strings::description(),
        "text" => strings::comment(),
        "details" => strings::description(),
        "criteria" => strings::criteria(),
        "priority" => strings::plans::priority(),
        "every" => strings::plans::repeat(),
        "time_zone" => strings::plans::time_zone(),
        "plan" | "subtasks" => strings::plans::plan(),
        "owner" => strings::assignee(),
        "approver" => strings::approver(),
        "project" => strings::project(),
        "branch" => strings::target_branch(),
        "issue" => strings::issue(),
        "agent" => strings::agent(),
        "model" => strings::model(),
        "machine" => strings::machine(),
        "source_meeting_id" | "room" => strings::room(),
        "depends_on" => strings::depends_on(),
        "max_tokens" | "tokens" => strings::token_limit(),
        "output" | "result_uri" | "error_message" => strings::result(),
        _ => return None,
    })
}

/// Returns the value of a read, and marks the page if that value is stale.
pub(crate) fn fresh_value<T>(visit: &Visit<'_>, fresh: Fresh<T>) -> T {
    visit.note_stale(fresh.stale.map(|stale| time::as_of(stale.as_of, None)));
    fresh.value
}

/// Returns the path of a task's page.
fn path(id: &str) -> String {
    link(&["tasks", id])
}

/// Returns the path of a task's review.
fn review_path(id: &str) -> String {
    link(&["tasks", id, "review"])
}
