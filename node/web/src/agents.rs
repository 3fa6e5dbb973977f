//! The Agents section: one list of all agents, and one page for each.
//!
//! An agent is known from up to three sources: its registration in the log, its session on a
//! machine, and a run that nexus has started. `nexus_node_tools::directory` merges them.

mod actions;
pub(crate) mod badges;
mod changes;
mod controls;
mod embedded;
mod list;
mod notices;
mod runs;
mod session;
mod source;
mod start;
mod target;
mod tools;
mod transcript;

pub(crate) use embedded::{activity, stop_turn, task_link};
pub(crate) use list::rows_in_project;
use nexus_contract::ApiError;
use target::Target;

use crate::address::Form;
use crate::pages::{self, Outcome};
use crate::view::View;
use crate::visit::Visit;

/// Renders a page below `/agents`.
pub(crate) async fn view(visit: &Visit<'_>, rest: &[&str]) -> Result<View, ApiError> {
    match rest {
        [] => Box::pin(list::view(visit)).await,
        [target] => Box::pin(session::view(visit, &Target::parse(target))).await,
        [target, "changes"] => Box::pin(changes::view(visit, &Target::parse(target))).await,
        _ => Err(pages::not_found()),
    }
}

/// Performs the action of a form below `/agents`.
pub(crate) async fn submit(
    visit: &Visit<'_>,
    form: &Form,
    rest: &[&str],
) -> Result<Outcome, ApiError> {
    match (rest, form.get("do")) {
        ([], "start") => Box::pin(actions::start(visit, form)).await,
        ([], action) => Err(pages::unknown_action(action)),
        ([target], _) => Box::pin(actions::submit(visit, form, &Target::parse(target))).await,
        _ => Err(pages::not_found()),
    }
}
