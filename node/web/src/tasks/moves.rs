//! The actions that a person can take on a task, as buttons and links.
//!
//! Dragging a card to a column, or pressing Shift and an arrow key, clicks the control whose
//! `data-to` names that column.

use maud::{Markup, html};
use nexus_contract::CallerId as _;
use nexus_contract::board::{Action, NextStep, PullRequestState, Situation};
use nexus_contract::repos::LandMode;
use nexus_contract::tasks::{Task, TaskStatus};
use nexus_node_format::tasks::is_out_of_tokens;

use super::{path, undo};
use crate::strings::tasks as strings;
use crate::ui;

/// An action on a task.
#[derive(Debug, Clone, Copy)]
pub(super) struct Move {
    label: &'static str,
    pub(super) control: Control,
    /// The column to which it leads.
    pub(super) column: Option<&'static str>,
    /// The key that triggers it as the main action.
    key: Option<&'static str>,
}

/// The effect of a click.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Control {
    /// Posts this value of `do`.
    Post(&'static str),
    /// Opens the dialog with this id on the task's page.
    Dialog(&'static str),
    /// Opens the review on the task's page, with this query and fragment.
    Review(&'static str),
    /// Opens the agent's question on the task's page.
    Reply,
}

/// Returns the label of the button that approves a task, which says what happens to its commit.
pub(crate) fn approve_label(task: &Task) -> &'static str {
    let Some(code) = task.code().filter(|code| code.has_changes()) else {
        return strings::approve();
    };
    match code.land {
        Some(LandMode::Merge) => strings::approve_and_merge(),
        Some(LandMode::Push) => strings::approve_and_push(),
        Some(LandMode::Pr) if code.pull_request_state == Some(PullRequestState::Open) => {
            strings::approve_and_update()
        }
        Some(LandMode::Pr) => strings::approve_and_propose(),
        Some(LandMode::Branch) | None => strings::approve(),
    }
}

/// Renders the field that ties a form to the revision that the page shows.
pub(crate) fn revision(task: &Task) -> Markup {
    ui::hidden("revision", &task.revision.to_string())
}

/// Returns the label of a button that drops the task's cancelled dependencies, if it has any.
pub(super) fn start_without(task: &Task) -> Option<String> {
    let dropped = task.cancelled_dependencies();
    (!dropped.is_empty()).then(|| strings::start_without(dropped.join(", ")))
}

/// Returns the action that a task needs next from a person, if any, and all other actions.
pub(super) fn of(task: &Task) -> (Option<Move>, Vec<Move>) {
    use Control::{Dialog, Post, Review};
    let can = |action| task.allows(action);
    let needs = |step| task.next_step() == Some(step);
    let has_criteria = task.board.is_some();
    let plain = |label, control| Move { label, control, column: None, key: None };
    let to = |column, label, control| Move { column: Some(column), ..plain(label, control) };
    let confirm =
        Move { key: Some("a"), ..to("running", strings::approve_start(), Post("confirm")) };
    let changes = if task.has_resolution() { "?since=review#changes" } else { "#changes" };
    let review = Move { key: Some("r"), ..plain(strings::review(), Review(changes)) };
    let (submit, reopen) = if has_criteria {
        (
            to("review", strings::submit(), Dialog("submit")),
            to("running", strings::reopen(), Dialog("reopen")),
        )
    } else {
        (
            to("completed", strings::done(), Post("hand_in")),
            to("pending", strings::reopen(), Post("reopen")),
        )
    };
    let needs_reply = task.outcome().is_some();
    let may_retry = needs(NextStep::Retry)
        || needs(NextStep::RaiseBudget)
        || (needs(NextStep::Requeue) && can(Action::Assign));
    // The dialog asks for the higher limit, without which a retry is refused.
    let needs_limit = is_out_of_tokens(task) || needs(NextStep::RaiseBudget);
    let retry = if needs_limit { Dialog("assign") } else { Post("assign") };
    let may_approve = !needs(NextStep::Requeue) && !task.has_proposal() && can(Action::Accept);
    let has_project = task.settings().is_some_and(|work| work.project.is_some());
    let start = if has_project { Post("start") } else { Dialog("start") };
    let start = to("running", strings::page::start(), start);
    let may_start = can(Action::Start) && task.schedule.is_none();
    let edit = plain(strings::edit(), Dialog("edit"));
    let main = [
        (needs(NextStep::FixSettings), edit),
        (needs(NextStep::ApproveStart), confirm),
        (needs(NextStep::FixSettings) && can(Action::Confirm), confirm),
        (needs(NextStep::Requeue), to("completed", strings::approve_again(), Post("accept"))),
        (may_retry, to("running", strings::retry(), retry)),
        (needs(NextStep::Reply), to("running", strings::reply(), Control::Reply)),
        (needs(NextStep::Review), review),
        (may_start && has_project, start),
        (can(Action::Claim), to("running", strings::claim(), Post("claim"))),
        (may_start && !has_project, Move { column: None, ..start }),
        (can(Action::HandIn), submit),
        (can(Action::Reopen), reopen),
    ];
    let is_worked_on = matches!(
        task.situation(),
        Situation::InProgress | Situation::Planning | Situation::Summarizing
    );
    let assign = Move {
        column: (is_worked_on && !can(Action::Release)).then_some("pending"),
        ..plain(strings::assign(), Dialog("assign"))
    };
    let is_open = matches!(task.status, TaskStatus::Pending | TaskStatus::Running);
    let request_changes = strings::review::request_changes();
    let others = [
        (
            !needs_reply && !task.has_proposal() && can(Action::Return),
            to("running", request_changes, Review("#message")),
        ),
        (may_approve, to("completed", approve_label(task), Post("accept"))),
        (is_open && !needs(NextStep::FixSettings), edit),
        (can(Action::HandIn) && !has_criteria, plain(strings::add_result(), Dialog("submit"))),
        (can(Action::Release), to("pending", strings::release(), Post("release"))),
        (can(Action::Assign) && !(may_retry && needs_limit), assign),
        (undo::running_agent(task).is_some(), plain(strings::page::stop(), Dialog("stop-agent"))),
        (undo::is_merged(task), plain(strings::page::revert(), Dialog("revert"))),
        (can(Action::Depend), plain(strings::set_dependencies(), Dialog("depend"))),
        (can(Action::Cancel), plain(cancel_label(task), Dialog("cancel"))),
    ];
    let possible = |(is_possible, one): (bool, Move)| is_possible.then_some(one);
    let mut main = main.into_iter().filter_map(possible);
    let first = main.next();
    (first, main.chain(others.into_iter().filter_map(possible)).collect())
}

/// Returns the label for cancelling a task, or for removing a schedule.
pub(super) fn cancel_label(task: &Task) -> &'static str {
    if task.schedule.is_some() { strings::plans::remove_schedule() } else { strings::cancel_task() }
}

impl Move {
    /// Returns the label, which names the dependencies that the action drops.
    fn label(self, task: &Task) -> String {
        let dropped = task.cancelled_dependencies().join(", ");
        let is_requeue = task.next_step() == Some(NextStep::Requeue);
        match self.control {
            _ if dropped.is_empty() => self.label.to_owned(),
            Control::Post("assign") => strings::start_without(dropped),
            Control::Post("accept") if is_requeue => strings::approve_without(dropped),
            Control::Post(_) | Control::Dialog(_) | Control::Review(_) | Control::Reply => {
                self.label.to_owned()
            }
        }
    }

    /// Renders the control with a class, or without one for a menu. `back` is the page that it is
    /// on, unless that is the task's own.
    pub(super) fn render(self, task: &Task, class: Option<&str>, back: Option<&str>) -> Markup {
        let page = path(&task.id);
        let key = if class.is_some() { self.key } else { None };
        let label = html! { (self.label(task)) @if let Some(key) = key { (ui::key(key)) } };
        let link = |url: String| {
            html! { a class=[class] href=(url) data-to=[self.column] data-key=[key] { (label) } }
        };
        let question = (self.control == Control::Post("confirm")).then(|| {
            let author = task.created_by.caller_kind().person().unwrap_or(&task.created_by);
            strings::confirm_start(task.display_title(), author)
        });
        match self.control {
            Control::Post(action) => html! {
                form method="post" action=(page) {
                    @if let Some(back) = back { (ui::hidden("back", back)) }
                    (revision(task))
                    button class=[class] name="do" value=(action) data-to=[self.column]
                        data-key=[key] data-confirm=[question] { (label) }
                }
            },
            Control::Dialog(id) if back.is_none() => html! {
                button class=[class] type="button" popovertarget=(id) { (label) }
            },
            Control::Dialog(id) => link(format!("{page}#{id}")),
            Control::Reply => link(format!("{page}#reply-{}", task.id)),
            Control::Review(fragment) => link(format!("{page}{fragment}")),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn approve_button_says_what_happens_to_the_commit() {
        for (land, pull_request, expected) in [
            ("merge", None, "Approve and merge"),
            ("push", None, "Approve and push"),
            ("pr", None, "Approve and open PR"),
            ("pr", Some("open"), "Approve and update PR"),
            ("branch", None, "Approve"),
        ] {
            let code = json!({
                "repository": "shop", "commit": "bb", "land": land,
                "pull_request_state": pull_request,
            });
            let board = json!({
                "criteria": [], "risk": "low", "epoch": 1, "seconds": 0,
                "code": code,
            });
            let task = json!({
                "id": "7", "status": "running", "progress": 0, "created_at": "", "created_by": "",
                "updated_at": "", "updated_by": "", "board": board, "stage": "review",
            });
            assert_eq!(approve_label(&serde_json::from_value(task).unwrap()), expected);
        }
    }
}
