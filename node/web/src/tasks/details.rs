//! The page of a task: its criteria, its result, its actions and its history.

use maud::{Markup, html};
use nexus_contract::ApiError;
use nexus_contract::board::{Action, Board, BoardInput, Evidence, Risk, Stage, Work};
use nexus_contract::tasks::{Task, TaskStatus};
use nexus_node_format::tasks::{placement_text, step_text, summary_heading};

use super::{cards, code, diff, forms};
use crate::address::link;
use crate::layout::View;
use crate::ui;
use crate::visit::Visit;

/// `/tasks/{id}`
pub(crate) async fn page(visit: &Visit<'_>, id: &str) -> Result<View, ApiError> {
    let input =
        BoardInput { action: Action::Show, task_id: Some(id.to_owned()), ..BoardInput::default() };
    let found = visit.query::<Board>(&input).await?;
    let task = found.task.ok_or_else(|| ApiError::internal("the board shows no task"))?;
    let (work, title) = (task.board.clone().unwrap_or_default(), task.display_title());
    let submitted = match &found.evidence {
        Some(evidence) => submission(visit, &task, &work, evidence).await,
        None => html! {},
    };
    let body = html! {
        h1 { bdi { (title) } }
        p { (cards::summary(&task)) }
        (cards::progress(&task))
        @if let Some(reason) = task.reason() { div.card #reason { (ui::user_text(reason)) } }
        @if let Some(text) = &task.text { (ui::user_text(text)) }
        @if !work.criteria.is_empty() {
            h2 { "Acceptance criteria" }
            ul { @for criterion in &work.criteria { li { bdi { (criterion) } } } }
        }
        @if let Some(result) = &task.result_uri { h2 { "Result" } (ui::user_text(result)) }
        @if let Some(commits) = &work.code { (code::commits(commits)) }
        (code::check(&work))
        (submitted)
        section #act { (actions(visit, &task, &work)) (edit_and_comment(visit, &task)) }
        (facts(&task, &work))
        h2 { "History" }
        ol.steps {
            li { (ui::time(&task.created_at)) " " (visit.name_of(&task.created_by)) " created it" }
            @for step in &found.steps {
                li { (ui::time(&step.at)) " " (ui::actor(&step.by)) " " bdi { (step_text(step)) } }
            }
            @if found.steps.is_empty() && task.updated_at != task.created_at {
                li {
                    (ui::time(&task.updated_at)) " " (visit.name_of(&task.updated_by))
                    " changed it last"
                }
            }
        }
    };
    Ok(View::new(title, body))
}

async fn submission(visit: &Visit<'_>, task: &Task, work: &Work, evidence: &Evidence) -> Markup {
    let diff = diff::render(visit, task, evidence).await;
    html! {
        section #evidence {
            @if !evidence.output.is_empty() {
                h2 { (summary_heading(work)) }
                (ui::user_text(&evidence.output))
            }
            @if !evidence.files.is_empty() || !diff.0.is_empty() {
                h2 { "Changes" }
                p { @for file in &evidence.files { code { (file) } " " } }
                (diff)
            }
        }
    }
}

fn facts(task: &Task, work: &Work) -> Markup {
    html! {
        dl {
            @if let Some(who) = &work.approver { dt { "Approver" } dd { (ui::actor(who)) } }
            @if let Some(project) = &work.project { dt { "Project" } dd { bdi { (project) } } }
            @if let Some(placement) = &work.placement {
                dt { "Requires" } dd { bdi { (placement_text(placement)) } }
            }
            @if work.risk == Risk::High { dt { "Risk" } dd { "high" } }
            @if !work.depends_on.is_empty() {
                dt { "Depends on" }
                dd {
                    @for id in &work.depends_on { a href=(link(&["tasks", id])) { "#" (id) } " " }
                }
            }
            @if let Some(until) = &work.until { dt { "Deadline" } dd { (ui::time(until)) } }
            @if let Some(promise) = &work.promise {
                dt { "Due date" }
                dd {
                    (ui::actor(&promise.by)) ", " (ui::time(&promise.at)) ": "
                    (due_date_label(&promise.state))
                }
            }
            @if work.seconds > 0 { dt { "Time spent" } dd { (work.seconds) " s" } }
            @if let Some(most) = work.max_tokens { dt { "Token limit" } dd { (most) " tokens" } }
            @if let Some(meeting) = &task.source_meeting_id {
                dt { "From" }
                dd { a href=(link(&["meetings", meeting])) { "a meeting or room" } }
            }
            @for (key, value) in task.metadata.iter().flatten() {
                dt { bdi { (key) } }
                dd { bdi { (value.as_str().map_or_else(|| value.to_string(), str::to_owned)) } }
            }
        }
    }
}

fn due_date_label(state: &str) -> &str {
    match state {
        "asked" => "requested",
        "kept" => "met",
        "broken" => "missed",
        "void" => "no longer applies",
        other => other,
    }
}

/// Renders a form with a button for each pair of action and label.
fn action_form(task: &Task, fields: &Markup, buttons: &[(&str, &str)]) -> Markup {
    let to = link(&["tasks", &task.id]);
    html! {
        form.say method="post" action=(to) id=[buttons.first().map(|(action, _)| action)] {
            (cards::epoch(task))
            (fields)
            div.row {
                @for (action, label) in buttons { button name="do" value=(action) { (label) } }
            }
        }
    }
}

fn edit_and_comment(visit: &Visit<'_>, task: &Task) -> Markup {
    let file = visit.address.get("file");
    html! {
        @if task.board.is_some() {
            details #commenting open[file.is_some()] {
                summary { "Add a comment" }
                (action_form(task, &forms::comment_fields(file), &[("comment", "Comment")]))
            }
        }
        @if matches!(task.status, TaskStatus::Pending | TaskStatus::Running) {
            details #editing {
                summary { "Edit" }
                (action_form(task, &forms::edit_fields(task), &[("edit", "Save")]))
            }
        }
    }
}

fn actions(visit: &Visit<'_>, task: &Task, work: &Work) -> Markup {
    let form = |fields: Markup, buttons: &[(&str, &str)]| action_form(task, &fields, buttons);
    let can = |action| cards::is_allowed(task, visit.person, action);
    let (stage, has_criteria) = (task.stage(), task.board.is_some());
    let is_asked = work.promise.as_ref().is_some_and(|promise| promise.by.id == visit.person);
    let result = ui::lines_field("output", "The result: a link, files, or test output");
    let mut endings = vec![("hand_in", if has_criteria { "Submit" } else { "Done" })];
    if can(Action::Release) {
        endings.extend((!has_criteria).then_some(("fail", "Mark as failed")));
        endings.push(("release", "Release"));
    }
    let comment = ui::lines_field("text", "Comment, or what is missing");
    let findings = html! { @if has_criteria { (ui::lines_field("text", "What is wrong")) } };
    let assignment = html! {
        (ui::line_field("owner", "Assignee (empty: anyone)", false))
        @if work.max_tokens.is_some() { (ui::line_field("tokens", "New token limit", false)) }
    };
    let reason = ui::line_field("text", "Reason", false);
    html! {
        @if stage == Stage::PendingApproval {
            (form(html! {}, &[("confirm", "Approve start")]))
        } @else if can(Action::Confirm) && task.status == TaskStatus::Pending {
            (form(html! {}, &[("confirm", "Let a machine start an agent for it")]))
        }
        @if can(Action::Claim) { (form(html! {}, &[("claim", "Claim")])) }
        @if can(Action::Decline) && is_asked {
            (form(html! {}, &[("promise", "Commit to the due date"), ("decline", "Decline")]))
        }
        @if can(Action::HandIn) { (form(result, &endings)) }
        @if can(Action::Accept) {
            @let approve = ("accept", cards::approve_label(task));
            (form(comment, &[approve, ("return", "Request changes")]))
        }
        @if can(Action::Reopen) { (form(findings, &[("reopen", "Reopen")])) }
        @if can(Action::Cancel) {
            @let is_of_another = stage == Stage::InProgress && !can(Action::Release);
            details open[stage == Stage::Escalated || is_of_another] {
                summary { "Assign or cancel" }
                @if can(Action::Assign) { (form(assignment, &[("assign", "Assign")])) }
                (form(reason, &[("cancel", "Cancel the task")]))
            }
        }
    }
}
