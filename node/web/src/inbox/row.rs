//! A row of the Inbox. Tasks, votes and drafts lead with their title, and others with their kind.

use maud::{Markup, html};
use nexus_contract::approvals::ApprovalView;
use nexus_contract::inbox::{Headline, Item, ItemKind, PlanOfItem};
use nexus_contract::tasks::Task;
use nexus_domain::TaskId;
use nexus_node_format::inbox::Subject;

use super::{Content, approval, headline, title};
use crate::address::link;
use crate::strings::inbox as strings;
use crate::ui::{self, Tone, lucide};
use crate::visit::Visit;
use crate::{markdown, review, tasks};

/// The length of a row's preview.
const PREVIEW_CHARS: usize = 160;

/// Renders the heading above the rows of a plan's subtasks.
pub(super) fn plan_heading(PlanOfItem { parent, title, .. }: &PlanOfItem) -> Markup {
    html! {
        li.inbox-plan id={ "plan-of-" (parent) } {
            (ui::icon(lucide::LuListTree))
            a.truncate href=(link(&["tasks", parent])) { (ui::text(title)) }
            span.task-number { "#" (parent) }
        }
    }
}

fn style(headline: Headline) -> (icondata_core::Icon, Tone) {
    match headline {
        Headline::NeedsApproval | Headline::ChangeNeedsConsent => {
            (lucide::LuShieldAlert, Tone::Attention)
        }
        Headline::HasQuestion | Headline::GaveUp | Headline::TaskMayBeUnfinished => {
            (lucide::LuCircleHelp, Tone::Attention)
        }
        Headline::MachinesDiffer
        | Headline::ActionWasRefused
        | Headline::ChangeWasSaved
        | Headline::WorkerCannotStartTasks
        | Headline::RepositoryNeedsAttention
        | Headline::StorageIsNearlyFull
        | Headline::ScheduleIsPaused
        | Headline::ScheduleMissedTime
        | Headline::TaskNeedsPerson => (lucide::LuTriangleAlert, Tone::Attention),
        Headline::PlanNeedsConfirmation
        | Headline::TasksNeedApproval(_)
        | Headline::TaskNeedsApproval => (lucide::LuCirclePause, Tone::Attention),
        Headline::RequestsAccess => (lucide::LuKeyRound, Tone::Attention),
        Headline::HasAnswered => (lucide::LuMessageSquare, Tone::Attention),
        Headline::TaskIsInReview => (lucide::LuGitPullRequest, Tone::Attention),
        Headline::VoteIsOpen => (lucide::LuVote, Tone::Neutral),
        Headline::DraftNeedsOpinion => (lucide::LuFilePen, Tone::Neutral),
        Headline::Message => (lucide::LuMessageSquare, Tone::Neutral),
        Headline::TaskIsAssigned => (lucide::LuCircleDot, Tone::Neutral),
    }
}

pub(super) fn render(
    visit: &Visit<'_>,
    item: &Item,
    content: &Content<'_>,
    body: &Markup,
    is_open: bool,
) -> Markup {
    let (symbol, tone) = style(item.headline());
    let tone = if item.is_risky { Tone::Danger } else { tone };
    let preview = match content {
        Content::Pending(Subject::Approval(request)) if item.kind == ItemKind::Approval => {
            approval_preview(request).unwrap_or_else(|| title(item, content))
        }
        Content::Message(message) => {
            let text = crate::chat::shown_text(visit, message).unwrap_or_default();
            markdown::plain(&text, PREVIEW_CHARS)
        }
        Content::Pending(_) => title(item, content),
    };
    let body_repeats_preview = match content {
        Content::Pending(Subject::Approval(request)) => !request.input.is_null(),
        Content::Pending(
            Subject::AccessRequest(_)
            | Subject::Vote(_)
            | Subject::Cluster(_)
            | Subject::Saved(_)
            | Subject::Storage(_)
            | Subject::Worker(_)
            | Subject::Repository(_),
        )
        | Content::Message(..) => true,
        Content::Pending(
            Subject::Action(_) | Subject::Consent(_) | Subject::Draft(_) | Subject::Task(_),
        ) => false,
    };
    let task = if let Content::Pending(Subject::Task(task)) = content { Some(*task) } else { None };
    let reason = task.and_then(|task| reason(item, task));
    let task = if item.tasks.is_empty() { task } else { None };
    let leads_with_title = task.is_some() || matches!(item.kind, ItemKind::Vote | ItemKind::Draft);
    html! {
        li.inbox-item.in-plan[item.plan.is_some()] id=(item.key) data-row data-opens {
            details open[is_open] {
                summary.row {
                    span.toned.(tone.class()) { (ui::icon(symbol)) }
                    span.row-title {
                        @if leads_with_title { (ui::text(&preview)) } @else { (headline(item)) }
                    }
                    span.row-detail.inbox-preview[body_repeats_preview && !leads_with_title] {
                        @if let Some(task) = task { "#" (task.id) " · " }
                        @if leads_with_title { (headline(item)) } @else { (ui::text(&preview)) }
                        @if let Some(check) = task.and_then(|it| tasks::inbox_check(visit, it)) {
                            " " span.inbox-check { (check) }
                        }
                        @if let Some(reason) = reason { span.inbox-reason { (reason) } }
                    }
                    span.row-meta {
                        @if let Some((added, removed)) = task.and_then(|it| diff_size(visit, it)) {
                            span.inbox-size { ins { "+" (added) } " " del { "−" (removed) } }
                        }
                        @if item.is_risky { (ui::badge(Tone::Danger, strings::high_risk())) }
                        @if !item.from_id.is_empty() { (ui::avatar(&item.from_id, &item.from)) }
                        span.inbox-time { (ui::time(&item.at)) }
                    }
                }
                div.inbox-body { (body) }
            }
        }
    }
}

/// Renders why a task is stuck, or the beginning of its agent's question or answer.
fn reason(item: &Item, task: &Task) -> Option<Markup> {
    if item.kind == ItemKind::Escalation {
        return tasks::detail(task);
    }
    let answer = task.code()?.answer.as_ref()?;
    item.outcome.is_some().then(|| ui::text(&markdown::plain(answer, PREVIEW_CHARS)))
}

/// Returns the command of an approval, or its file relative to the agent's folder.
fn approval_preview(request: &ApprovalView) -> Option<String> {
    let subject = nexus_node_format::approval::subject(request)?;
    let subject = &approval::translated_command(request, subject);
    let is_file = request.input.get("command").is_none() && !request.workspace.is_empty();
    let relative =
        subject.strip_prefix(request.workspace.as_str()).and_then(|it| it.strip_prefix('/'));
    let shown = if is_file { relative.unwrap_or(subject) } else { subject };
    Some(nexus_text::truncate(shown, PREVIEW_CHARS))
}

/// Returns the numbers of added and removed lines of a result, if the log has its whole diff.
fn diff_size(visit: &Visit<'_>, task: &Task) -> Option<(usize, usize)> {
    let id = task.id.parse::<TaskId>().ok()?;
    if !task.has_result_in_review() {
        return None;
    }
    let read = visit.node().cluster.read_local(|it| nexus_domain::tasks::last_submission(it, id));
    // Only a worker takes the diff from the commit.
    task.board.as_ref()?.started_on.as_ref()?;
    Some(review::changed_lines(&read.ok()??.evidence?.diff)).filter(|size| *size != (0, 0))
}
