//! Converts a task's history from the state's types to the contract's.

use nexus_contract::CallerId as _;
use nexus_contract::board::{BoardOutput, Evidence, Happened, Step, StepDetail, StepKind};
use nexus_domain::tasks::{self, PauseCause, PauseChange};
use nexus_domain::{Fault, Read, TaskId};
use nexus_node_core::caller::participant;
use nexus_node_format::tasks::{check_view, with_abandoned_branch};
use nexus_node_format::time;
use nexus_text::shorten;

use super::view::full_text;

/// The maximum length of the agent's words in a step.
const QUOTE_CHARS_MAX: usize = 500;

/// Returns a task's history, oldest first, and its latest submission.
///
/// # Errors
/// If the local state cannot be read.
pub fn history(state: &dyn Read, task: TaskId) -> Result<(Vec<Step>, Option<Evidence>), Fault> {
    convert(state, task, false)
}

/// Returns a task's history, oldest first. Each step has its whole texts, submission and check.
///
/// # Errors
/// If the local state cannot be read.
pub fn full_history(state: &dyn Read, task: TaskId) -> Result<Vec<Step>, Fault> {
    let (mut steps, _last) = convert(state, task, true)?;
    for step in &mut steps {
        let answer = step.evidence.as_mut().map(|evidence| &mut evidence.output);
        restore(state, answer.into_iter().chain([&mut step.text]))?;
        if let Some(check) = step.check.as_deref_mut() {
            restore(state, check.flake.iter_mut().chain([&mut check.output]))?;
        }
    }
    Ok(steps)
}

/// Gives a task's latest answer its middle back, wherever the task's details have that answer.
pub(super) fn restore_answer(state: &dyn Read, details: &mut BoardOutput) -> Result<(), Fault> {
    restore(state, details.evidence.iter_mut().map(|evidence| &mut evidence.output))?;
    let Some(task) = &mut details.task else { return Ok(()) };
    restore(state, task.plan.as_mut().and_then(|plan| plan.answer.as_mut()))?;
    restore(state, task.board.as_mut().and_then(|work| work.code.as_mut()?.answer.as_mut()))
}

fn restore<'a>(
    state: &dyn Read,
    texts: impl IntoIterator<Item = &'a mut String>,
) -> Result<(), Fault> {
    for text in texts {
        *text = tasks::whole_text(state, text)?;
    }
    Ok(())
}

fn convert(
    state: &dyn Read,
    task: TaskId,
    is_full: bool,
) -> Result<(Vec<Step>, Option<Evidence>), Fault> {
    let mut steps = Vec::new();
    let mut last = None;
    let row = tasks::task(state, task)?;
    let workflow = row.as_ref().and_then(|row| row.workflow.as_ref());
    let has_worker = workflow.is_some_and(|work| work.started.is_some());
    for step in tasks::steps(state, task) {
        let step = step?;
        if step.kind == tasks::StepKind::Deleted {
            continue;
        }
        let mut text = full_text(&step);
        if step.kind == tasks::StepKind::Rescued {
            text = with_abandoned_branch(&text);
        }
        let quote = if is_full { None } else { quote(task, &step) };
        let tasks::Step { at, by, kind, evidence, check, file, line, machine, detail, .. } = step;
        let by = participant(state, &by)?;
        let detail = detail.and_then(step_detail);
        let mut evidence = evidence.map(|given| Evidence {
            summary: String::new(),
            files: given.files,
            output: given.output,
            diff: given.diff,
            diff_incomplete: false,
        });
        if !is_full {
            let taken = evidence.take();
            if kind == tasks::StepKind::Submitted {
                // nexus writes the text of a worker's submission, and that of a plan.
                let is_generated = (has_worker && !by.id.caller_kind().is_person())
                    || matches!(detail, Some(StepDetail::Plan | StepDetail::CombinedAnswer));
                let summary = if is_generated { String::new() } else { text.trim().to_owned() };
                last = last.or(taken.map(|taken| Evidence { summary, ..taken }));
            }
        }
        steps.push(Step {
            at: time::text(at),
            by,
            machine,
            did: step_kind(kind),
            detail,
            text,
            quote,
            file,
            line,
            evidence: evidence.map(Box::new),
            check: if is_full { check.map(check_view).map(Box::new) } else { None },
        });
    }
    steps.reverse();
    if let Some(row) = row {
        mark_forge_merges(&row, &mut steps);
        add_pauses(state, task, &mut steps)?;
    }
    Ok((steps, last))
}

/// Returns the agent's words in a step that has nothing else.
fn quote(task: TaskId, step: &tasks::Step) -> Option<String> {
    use tasks::StepDetail::{Answer, GaveUp, Question};
    let words = step.evidence.as_ref()?.output.trim();
    let has_only_words =
        matches!(step.kind, tasks::StepKind::Superseded | tasks::StepKind::Refused)
            || matches!(step.detail, Some(Answer | GaveUp | Question));
    if words.is_empty() || !has_only_words {
        return None;
    }
    Some(shorten(words, QUOTE_CHARS_MAX, &tasks::history_source(task)))
}

/// Marks the merges of a task with a pull request, which nexus only observes.
fn mark_forge_merges(task: &tasks::Task, steps: &mut [Step]) {
    let code = task.workflow.as_ref().and_then(|work| work.code.as_ref());
    if code.is_none_or(|code| code.pull_request.is_none()) {
        return;
    }

    for step in steps.iter_mut().filter(|step| matches!(step.happened(), Happened::Merged(_))) {
        step.detail = Some(StepDetail::OnForge);
    }
}

/// Adds the starts and ends of a schedule's pauses to its steps, in the order of their times.
fn add_pauses(state: &dyn Read, task: TaskId, steps: &mut Vec<Step>) -> Result<(), Fault> {
    for PauseChange { at, by, cause, machine } in tasks::pause_changes(state, task)? {
        let did = if cause.is_some() { StepKind::Paused } else { StepKind::Resumed };
        let text = match cause {
            Some(PauseCause::Failures) => "three of its tasks failed in a row".to_owned(),
            Some(PauseCause::Error(why)) => why,
            Some(PauseCause::Person) | None => String::new(),
        };
        let position = steps.partition_point(|step| time::millis(&step.at) <= Some(at));
        let at = time::text(at);
        let by = participant(state, &by)?;
        steps.insert(position, Step { at, by, machine, did, text, ..Step::default() });
    }
    Ok(())
}

fn step_detail(detail: tasks::StepDetail) -> Option<StepDetail> {
    Some(match detail {
        tasks::StepDetail::Answer => StepDetail::Answer,
        tasks::StepDetail::Question => StepDetail::Question,
        tasks::StepDetail::GaveUp => StepDetail::GaveUp,
        tasks::StepDetail::Reply => StepDetail::Reply,
        tasks::StepDetail::FollowUp => StepDetail::FollowUp,
        tasks::StepDetail::HookRefusal => StepDetail::HookRefusal,
        tasks::StepDetail::Plan => StepDetail::Plan,
        tasks::StepDetail::CombinedAnswer => StepDetail::CombinedAnswer,
        tasks::StepDetail::Pending => return None,
    })
}

fn step_kind(kind: tasks::StepKind) -> StepKind {
    match kind {
        tasks::StepKind::Confirmed => StepKind::Confirmed,
        tasks::StepKind::Assigned => StepKind::Assigned,
        tasks::StepKind::Released => StepKind::Released,
        tasks::StepKind::Refused => StepKind::Refused,
        tasks::StepKind::Submitted => StepKind::Submitted,
        tasks::StepKind::Returned => StepKind::Returned,
        tasks::StepKind::Accepted => StepKind::Accepted,
        tasks::StepKind::Escalated => StepKind::Escalated,
        tasks::StepKind::Cancelled => StepKind::Cancelled,
        tasks::StepKind::Reopened => StepKind::Reopened,
        tasks::StepKind::Promised => StepKind::Promised,
        tasks::StepKind::Edited => StepKind::Edited,
        tasks::StepKind::Commented | tasks::StepKind::Deleted => StepKind::Commented,
        tasks::StepKind::Prepared => StepKind::Prepared,
        tasks::StepKind::CheckFailed => StepKind::CheckFailed,
        tasks::StepKind::Interrupted => StepKind::Interrupted,
        tasks::StepKind::Queued => StepKind::Queued,
        tasks::StepKind::Conflicted => StepKind::Conflicted,
        tasks::StepKind::Landed => StepKind::Landed,
        tasks::StepKind::Rescued => StepKind::Rescued,
        tasks::StepKind::Reviewed => StepKind::Reviewed,
        tasks::StepKind::Waited => StepKind::Waited,
        tasks::StepKind::Heard => StepKind::Heard,
        tasks::StepKind::Finished => StepKind::Finished,
        tasks::StepKind::Superseded => StepKind::Superseded,
    }
}
