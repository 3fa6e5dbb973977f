//! The history of a task as a timeline.

use maud::{Markup, html};
use nexus_contract::board::{Step, StepDetail};
use nexus_contract::browsers::PERSON;
use nexus_contract::tasks::Task;
use nexus_node_core::caller::display_name;
use nexus_node_format::tasks::{name_with_machine, started_agent_name, step_author, step_text};
use nexus_node_format::time::local_text;
use nexus_node_tools::work::tasks::overview;

use super::{cards, images, review_path};
use crate::strings::tasks as strings;
use crate::visit::Visit;
use crate::{reasons, ui};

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
    let machine = machine.as_deref().filter(|_| task.created_by.starts_with(PERSON));
    let of_plan = plan_steps(task, steps);
    html! {
        section.section #history {
            h2 { (strings::history()) }
            ol.task-history {
                (plain(&task.created_by, machine, strings::step_created(), &task.created_at))
                @for (at, step) in steps.iter().enumerate() {
                    @let is_of_plan = step.detail == Some(StepDetail::Plan);
                    (entry(task, step, is_of_plan || of_plan.contains(&Some(at))))
                }
                @if steps.is_empty() && was_updated(task) {
                    (plain(&task.updated_by, None, strings::step_changed(), &task.updated_at))
                }
            }
        }
    }
}

/// Returns whether `updated_by` changed a task after its creation. The creation can itself advance
/// `updated_at` by milliseconds. Each occurrence of a schedule also updates it.
fn was_updated(task: &Task) -> bool {
    let millis = |at: &str| at.parse().map_or(0, jiff::Timestamp::as_millisecond);
    task.schedule.is_none() && millis(&task.updated_at) - millis(&task.created_at) > 10
}

/// Returns the positions of the steps that proposed and confirmed a task's current plan. Steps from
/// before state version 18 do not say so themselves.
fn plan_steps(task: &Task, steps: &[Step]) -> [Option<usize>; 2] {
    let mut proposed = None;
    for (at, step) in steps.iter().enumerate() {
        if step.did == "handed in" {
            proposed = Some(at);
        } else if step.did == "confirmed" && proposed.is_some() && cards::has_subtasks(task) {
            return [proposed, Some(at)];
        }
    }
    [proposed.filter(|_| task.has_proposal()), None]
}

fn heading(id: &str, name: &str, did: &Markup, at: &str) -> Markup {
    html! {
        (ui::avatar(id, name))
        p.task-step { (ui::name(id, name)) " " span.muted { (did) } " " (ui::time(at)) }
    }
}

fn entry(task: &Task, step: &Step, is_of_plan: bool) -> Markup {
    let (description, text) = describe(step, is_of_plan);
    let has_worker = task.board.as_ref().is_some_and(|work| work.started_on.is_some());
    let is_started = has_worker && !step.by.id.starts_with(PERSON);
    // A worker writes the text of its agent's submission, and the paths in it are not Markdown.
    let is_of_worker = is_started && step.did == "handed in" && task.plan.is_none();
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
                div.card { (images::with_attachments(quote)) }
            } @else if !step.text.is_empty() {
                @let shown = translated(step, text);
                @if text == Text::Written { div.card { (images::with_attachments(&shown)) } }
                @if text == Text::Generated { p.muted.small { (ui::sentence(&shown)) } }
            }
        }
    }
}

/// Translates the text of a step, if nexus wrote it.
fn translated(step: &Step, text: Text) -> String {
    match step.did.as_str() {
        "prepared" => step.text.lines().map(reasons::plain).collect::<Vec<_>>().join("\n"),
        // A comment on a file may begin with the number of a removed line.
        "commented" if step.by.id.starts_with(PERSON) && step.file.is_none() => step.text.clone(),
        _ if text == Text::Written => reasons::if_generated(&step.text),
        _ => reasons::plain(&step.text),
    }
}

/// Describes a step, without its actor.
fn describe(step: &Step, is_of_plan: bool) -> (String, Text) {
    let included = |description: String| (description, Text::Included);
    let (description, text) = match step.did.as_str() {
        "assigned" if step.text.starts_with("to ") => {
            return included(ui::isolated(&reasons::plain(&step_text(step))));
        }
        "assigned" => (strings::step_assigned(), Text::Generated),
        "promise" => match step.text.strip_prefix("for ") {
            Some(at) => return included(strings::step_promised(ui::isolated(&local_text(at)))),
            None if step.text == "declined" => (strings::step_declined(), Text::Included),
            None => (strings::step_missed(), Text::Included),
        },
        "handed in" if is_of_plan => (strings::plans::step_proposed(), Text::Written),
        _ if step.detail == Some(StepDetail::Answer) => (strings::step_answered(), Text::Written),
        _ if step.detail == Some(StepDetail::Question) => (strings::step_asked(), Text::Written),
        _ if step.detail == Some(StepDetail::GaveUp) => (strings::step_gave_up(), Text::Written),
        _ if step.detail == Some(StepDetail::Reply) => (strings::step_replied(), Text::Written),
        _ if step.detail == Some(StepDetail::FollowUp) => {
            (strings::step_followed_up(), Text::Written)
        }
        _ if step.detail == Some(StepDetail::CombinedAnswer) => {
            (strings::plans::step_combined(), Text::Written)
        }
        "paused" => (strings::plans::step_paused(), Text::Generated),
        "resumed" => (strings::plans::step_resumed(), Text::Included),
        "confirmed" if is_of_plan => (strings::plans::step_confirmed(), Text::Written),
        "confirmed" => (strings::step_confirmed(), Text::Written),
        "released" => (strings::step_released(), Text::Written),
        "handed in" => (strings::step_submitted(), Text::Written),
        "returned" => (strings::step_returned(), Text::Written),
        "accepted" => (strings::step_approved(), Text::Written),
        "cancelled" => (strings::step_cancelled(), Text::Written),
        "reopened" => (strings::step_reopened(), Text::Written),
        "commented" => (strings::step_commented(), Text::Written),
        "reviewed" => (strings::step_reviewed(), Text::Written),
        "was refused" => (strings::step_refused(), Text::Generated),
        "escalated" => (strings::step_escalated(), Text::Generated),
        "edited" => (strings::step_edited(), Text::Generated),
        // The first line names only the base commit. Any further lines are notes.
        "prepared" if !step.text.contains('\n') => (strings::step_prepared(), Text::Included),
        "prepared" => (strings::step_prepared(), Text::Generated),
        "check failed" => (strings::step_check_failed(), Text::Generated),
        "interrupted" => (strings::step_interrupted(), Text::Generated),
        "queued" => (strings::step_queued(), Text::Included),
        "conflicted" => (strings::step_conflicted(), Text::Generated),
        "landed" if step.text.starts_with("on ") => (strings::step_landed(), Text::Generated),
        "landed" => (strings::step_published(), Text::Generated),
        "rescued" => (strings::step_rescued(), Text::Generated),
        _ => return included(ui::isolated(&step_text(step))),
    };
    (description.to_owned(), text)
}
