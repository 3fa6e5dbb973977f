//! The history of a task as a timeline.

use maud::{Markup, html};
use nexus_contract::CallerId as _;
use nexus_contract::board::{Happened, Step, StepKind};
use nexus_contract::tasks::Task;
use nexus_node_core::caller::display_name;
use nexus_node_format::tasks::{name_with_machine, started_agent_name, step_author, step_text};
use nexus_node_format::time::local_text;
use nexus_node_tools::work::tasks::overview;

use super::{images, path, review_path};
use crate::strings::tasks as strings;
use crate::visit::Visit;
use crate::{markdown, reasons, ui};

/// The way in which the text of a step is shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Text {
    /// A person or an agent wrote it.
    Written,
    /// The cluster wrote it.
    Generated,
    /// The description of the step includes it.
    Included,
}

/// Renders the history, oldest first.
pub(super) fn render(visit: &Visit<'_>, task: &Task, steps: &[Step]) -> Markup {
    let plain = |by: &str, machine: Option<&str>, did: &str, at: &str| {
        let name = name_with_machine(by, &display_name(&visit.node().context, by), machine);
        html! { li { (heading(by, &name, &html! { (did) }, at)) } }
    };
    let read = |id| visit.node().cluster.read_local(|view| overview::author_machine(view, id)).ok();
    let machine = task.id.parse().ok().and_then(read).flatten();
    let machine = if task.created_by.caller_kind().is_person() { machine.as_deref() } else { None };
    html! {
        section.section #history {
            h2 { (strings::history()) }
            @if is_shortened(task, steps) && visit.address.get("full").is_none() {
                @let link = format!("{}?full=1#history", path(&task.id));
                p { a href=(link) { (strings::show_full_history()) } }
            }
            ol.task-history {
                (plain(&task.created_by, machine, strings::step_created(), &task.created_at))
                @for step in steps { (entry(task, step)) }
                @if steps.is_empty() && was_updated(task) {
                    (plain(&task.updated_by, None, strings::step_changed(), &task.updated_at))
                }
            }
        }
    }
}

/// Returns whether a task's page may lack a part of a text, the answer before a failed check, or a
/// text that an edit has replaced.
fn is_shortened(task: &Task, steps: &[Step]) -> bool {
    let check = task.code().and_then(|code| code.check.as_ref());
    let outputs = check.into_iter().flat_map(|check| check.flake.iter().chain([&check.output]));
    let texts = steps.iter().flat_map(|step| step.quote.iter().chain([&step.text]));
    texts.chain(outputs).any(|text| nexus_text::notes(text).next().is_some())
        || steps.iter().any(|step| matches!(step.did, StepKind::CheckFailed | StepKind::Edited))
}

/// Returns whether `updated_by` changed a task after its creation. The creation can itself advance
/// `updated_at` by milliseconds. Each occurrence of a schedule also updates it.
fn was_updated(task: &Task) -> bool {
    let millis = |at: &str| at.parse().map_or(0, jiff::Timestamp::as_millisecond);
    task.schedule.is_none() && millis(&task.updated_at) - millis(&task.created_at) > 10
}

fn heading(id: &str, name: &str, did: &Markup, at: &str) -> Markup {
    html! {
        (ui::avatar(id, name))
        p.task-step { (ui::name(id, name)) " " span.muted { (did) } " " (ui::time(at)) }
    }
}

fn entry(task: &Task, step: &Step) -> Markup {
    let (description, text) = describe(step);
    let has_worker = task.board.as_ref().is_some_and(|work| work.started_on.is_some());
    let is_started = has_worker && !step.by.id.caller_kind().is_person();
    // A worker writes the text of its agent's submission, and the paths in it are not Markdown.
    let is_of_worker = is_started && step.did == StepKind::Submitted && task.plan.is_none();
    let text = if is_of_worker { Text::Generated } else { text };
    let name = if is_started { started_agent_name(&step.by) } else { step.by.name.as_str() };
    let did = html! {
        (description)
        @if let Some(file) = &step.file {
            @let line = step.line.map(|line| format!(":{line}")).unwrap_or_default();
            " " a href=(review_path(&task.id)) { code { (ui::text(file)) (line) } }
        }
    };
    html! {
        li {
            (heading(&step.by.id, &step_author(name, step), &did, &step.at))
            @if let Some(quote) = &step.quote {
                @if step.did == StepKind::Refused {
                    p.muted.small { (ui::sentence(&translated(step, text))) }
                }
                div.card { (images::with_attachments(quote)) }
            } @else if !step.text.is_empty() {
                @let shown = translated(step, text);
                @if text == Text::Written { div.card { (images::with_attachments(&shown)) } }
                @if text == Text::Generated { p.muted.small { (ui::sentence(&shown)) } }
            }
            @if let Some(evidence) = step.evidence.as_ref().filter(|it| !it.output.is_empty()) {
                @if step.did == StepKind::Edited { p.muted.small { (strings::replaced_text()) } }
                div.card { (markdown::render(&evidence.output)) }
            }
            @if let Some(check) = &step.check {
                div.card {
                    code { (ui::text(&check.command)) }
                    (ui::output(&check.output))
                    @if let Some(output) = &check.flake {
                        details.fold { summary { (strings::check_flaky()) } (ui::output(output)) }
                    }
                }
            }
        }
    }
}

/// Translates the text of a step, if nexus wrote it.
fn translated(step: &Step, text: Text) -> String {
    let is_comment_of_person =
        step.did == StepKind::Commented && step.by.id.caller_kind().is_person();
    if step.did == StepKind::Prepared {
        step.text.lines().map(reasons::plain).collect::<Vec<_>>().join("\n")
    } else if is_comment_of_person && step.file.is_none() {
        // A comment on a file may begin with the number of a removed line.
        step.text.clone()
    } else if text == Text::Written {
        reasons::if_generated(&step.text)
    } else {
        reasons::plain(&step.text)
    }
}

/// Describes a step, without its actor.
fn describe(step: &Step) -> (String, Text) {
    use Text::{Generated, Included, Written};
    let (description, text) = match step.happened() {
        Happened::Assigned(Some(_)) => {
            return (ui::isolated(&reasons::plain(&step_text(step))), Included);
        }
        Happened::Promised(at) => {
            return (strings::step_promised(ui::isolated(&local_text(at))), Included);
        }
        Happened::Other(_) => return (ui::isolated(&step_text(step)), Included),
        Happened::Assigned(None) => (strings::step_assigned(), Generated),
        Happened::DeclinedDueDate => (strings::step_declined(), Included),
        Happened::RecordedMissedDueDate => (strings::step_missed(), Included),
        Happened::UpdatedDueDate => (strings::step_due_date(), Included),
        Happened::ProposedPlan => (strings::plans::step_proposed(), Written),
        Happened::ConfirmedPlan => (strings::plans::step_confirmed(), Written),
        Happened::CombinedAnswers => (strings::plans::step_combined(), Written),
        Happened::Answered => (strings::step_answered(), Written),
        Happened::Asked => (strings::step_asked(), Written),
        Happened::GaveUp => (strings::step_gave_up(), Written),
        Happened::Replied => (strings::step_replied(), Written),
        Happened::ResumedWork => (strings::step_followed_up(), Written),
        Happened::PausedSchedule => (strings::plans::step_paused(), Generated),
        Happened::ResumedSchedule => (strings::plans::step_resumed(), Included),
        Happened::ApprovedStart => (strings::step_confirmed(), Written),
        Happened::Released => (strings::step_released(), Written),
        Happened::Submitted => (strings::step_submitted(), Written),
        Happened::RequestedChanges => (strings::step_returned(), Written),
        Happened::Approved => (strings::step_approved(), Written),
        Happened::FinishedWithoutReview => (strings::step_finished(), Included),
        Happened::Cancelled => (strings::step_cancelled(), Written),
        Happened::Reopened => (strings::step_reopened(), Written),
        Happened::Commented => (strings::step_commented(), Written),
        Happened::ReviewedFirst => (strings::step_reviewed(), Written),
        Happened::RefusedWork | Happened::SubmittedWithoutEvidence => {
            (strings::step_refused(), Generated)
        }
        Happened::Escalated => (strings::step_escalated(), Generated),
        Happened::Edited => (strings::step_edited(), Generated),
        // The first line names only the base commit. Any further lines are notes.
        Happened::PreparedWorkspace if !step.text.contains('\n') => {
            (strings::step_prepared(), Included)
        }
        Happened::PreparedWorkspace => (strings::step_prepared(), Generated),
        Happened::FoundFailingCheck => (strings::step_check_failed(), Generated),
        Happened::Interrupted => (strings::step_interrupted(), Generated),
        Happened::Queued => (strings::step_queued(), Included),
        Happened::CouldNotMerge => (strings::step_conflicted(), Generated),
        Happened::Merged(_) => (strings::step_landed(), Generated),
        Happened::SawMerge(_) => (strings::step_saw_merge(), Generated),
        Happened::Published => (strings::step_published(), Generated),
        Happened::WaitedForAnswer => (strings::step_waited(), Written),
        Happened::MessagedAgent => (strings::step_messaged_agent(), Written),
        Happened::AnsweredBeforeComment => (strings::step_superseded(), Written),
        Happened::RescuedWork => (strings::step_rescued(), Generated),
    };
    (description.to_owned(), text)
}
