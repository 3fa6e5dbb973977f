//! The page of a board task: its criteria, its submission, and its actions.

use maud::{Markup, html};
use nexus_contract::ApiError;
use nexus_contract::board::{Action, Board, BoardInput, Evidence, Risk, Stage, Work};

use crate::address::link;
use crate::frame::View;
use crate::visit::Visit;
use crate::{parts, tasks};

/// `/tasks/{id}`
pub(crate) async fn one(visit: &Visit<'_>, id: &str) -> Result<View, ApiError> {
    let input =
        BoardInput { action: Action::Show, task_id: Some(id.to_owned()), ..BoardInput::default() };
    let found = visit.ask::<Board>(&input).await?;
    let task = found.task.ok_or_else(|| ApiError::internal("the board shows no task"))?;
    let (work, title) = (task.board.clone().unwrap_or_default(), tasks::title(&task));
    let body = html! {
        h1 { bdi { (title) } }
        p { "#" (id) " " (super::standing(&work)) }
        @if let Some(reason) = &work.reason { div.card #reason { (parts::said(reason)) } }
        @if let Some(text) = &task.text { (parts::said(text)) }
        h2 { "Accepted when" }
        ul { @for criterion in &work.criteria { li { bdi { (criterion) } } } }
        @if let Some(evidence) = &found.evidence { (handed_in(evidence)) }
        section #act { (actions(visit, &work, &link(&["tasks", id]))) }
        (facts(&work))
        h2 { "What was done" }
        ol.steps {
            li { (parts::moment(&task.created_at)) " " (visit.who(&task.created_by)) " wrote it" }
            @for step in &found.steps {
                li {
                    (parts::moment(&step.at)) " " (parts::somebody(&step.by)) " " (step.did)
                    @if !step.text.is_empty() { ": " bdi { (step.text) } }
                }
            }
        }
    };
    Ok(View::new(title, body))
}

fn handed_in(evidence: &Evidence) -> Markup {
    html! {
        section #evidence {
            h2 { "Handed in" }
            @if !evidence.output.is_empty() { (parts::said(&evidence.output)) }
            p { @for file in &evidence.files { code { (file) } " " } }
            @if !evidence.diff.is_empty() {
                pre.wish tabindex="0" {
                    @for line in evidence.diff.split_inclusive('\n') {
                        @if line.starts_with('+') { ins { (line) } }
                        @else if line.starts_with('-') { del { (line) } }
                        @else { (line) }
                    }
                }
            }
        }
    }
}

fn facts(work: &Work) -> Markup {
    html! {
        dl {
            @if let Some(who) = &work.approver { dt { "Approver" } dd { (parts::somebody(who)) } }
            @if let Some(project) = &work.project { dt { "Project" } dd { bdi { (project) } } }
            @if work.risk == Risk::High { dt { "Risk" } dd { "high" } }
            @if !work.depends_on.is_empty() {
                dt { "After" }
                dd {
                    @for id in &work.depends_on { a href=(link(&["tasks", id])) { "#" (id) } " " }
                }
            }
            @if let Some(until) = &work.until { dt { "Has until" } dd { (parts::moment(until)) } }
            @if let Some(promise) = &work.promise {
                dt { "Promise" }
                dd {
                    (parts::somebody(&promise.by)) ", " (parts::moment(&promise.at)) ": "
                    (promise.state)
                }
            }
            @if work.seconds > 0 { dt { "Worked on" } dd { (work.seconds) " s" } }
            @if let Some(most) = work.max_tokens { dt { "Limit" } dd { (most) " tokens" } }
        }
    }
}

fn actions(visit: &Visit<'_>, work: &Work, to: &str) -> Markup {
    let form = |fields: Markup, buttons: &[(&str, &str)]| {
        html! {
            form.say method="post" action=(to) id=[buttons.first().map(|(what, _)| what)] {
                input type="hidden" name="epoch" value=(work.epoch);
                (fields)
                div.row {
                    @for (what, label) in buttons { button name="do" value=(what) { (label) } }
                }
            }
        }
    };
    let (stage, why) = (work.stage, |label| parts::lines_field("text", label));
    let is_own = work.owner.as_ref().is_some_and(|owner| owner.id == visit.person);
    let is_open = !matches!(stage, Stage::Done | Stage::Cancelled);
    let is_asked =
        work.promise.as_ref().is_some_and(|it| it.state == "asked" && it.by.id == visit.person);
    let assignment = html! {
        (parts::line_field("owner", "To whom (empty: to whoever fits)", false))
        @if work.max_tokens.is_some() { (parts::line_field("tokens", "New limit", false)) }
    };
    let result = parts::lines_field("output", "The result: a link, files, or what tests print");
    html! {
        @if stage == Stage::PendingApproval {
            (form(html! {}, &[("confirm", "Let it begin")]))
        } @else if !work.confirmed && matches!(stage, Stage::Waiting | Stage::Ready) {
            (form(html! {}, &[("confirm", "Let a machine start an agent for it")]))
        }
        @if stage == Stage::Ready { (form(html! {}, &[("claim", "Take it on")])) }
        @if is_asked { (form(html! {}, &[("promise", "I promise that"), ("decline", "I do not")])) }
        @if stage == Stage::InProgress && is_own {
            (form(result, &[("hand_in", "Hand in"), ("release", "Give back")]))
        }
        @if stage == Stage::Review && !is_own {
            (form(why("Why, or what is missing"), &[("accept", "Accept"), ("return", "Return")]))
        }
        @if stage == Stage::Done {
            (form(why("What has come out since"), &[("reopen", "Reopen")]))
        }
        @if is_open {
            details open[stage == Stage::Escalated || (stage == Stage::InProgress && !is_own)] {
                summary { "Assign or cancel" }
                @if stage != Stage::PendingApproval { (form(assignment, &[("assign", "Assign")])) }
                (form(parts::line_field("text", "Why not", true), &[("cancel", "Cancel the task")]))
            }
        }
    }
}
