//! The pages of tasks: the board and the list, `/tasks`, and one task, `/tasks/{id}`.
//!
//! `board` and `filters` make the first page from `cards`, and `details` and `history` the second.
//! `moves` lists the actions on a task, `dialogs` has their forms, and `forms` handles them. `code`
//! renders commits, checks and reports, also for the review.

mod board;
mod cards;
pub(crate) mod code;
mod details;
mod dialogs;
mod filters;
mod forms;
mod history;
mod moves;
pub(crate) mod remarks;

pub(crate) use board::rows_in_project;
pub(crate) use cards::{inbox_actions, stage_badge};
pub(crate) use moves::{approve_label, epoch, is_allowed};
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
        [] => Box::pin(board::view(visit)).await,
        [id] => Box::pin(details::view(visit, id)).await,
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
        [] => Box::pin(forms::create(visit, form)).await?,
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
