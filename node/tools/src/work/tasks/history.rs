//! Converts a task's history from the state's types to the contract's.

use nexus_contract::board::{Evidence, Happened, Step, StepDetail, StepKind};
use nexus_domain::tasks::{self, PauseCause, PauseChange};
use nexus_domain::{Fault, Read, TaskId};
use nexus_node_core::caller::participant;
use nexus_node_format::tasks::with_abandoned_branch;
use nexus_node_format::time;

use super::view::full_text;

/// The maximum length of the agent's words in a step.
const QUOTE_CHARS_MAX: usize = 500;

/// Returns a task's history, oldest first, and its latest submission.
///
/// # Errors
/// If the local state cannot be read.
pub fn history(state: &dyn Read, task: TaskId) -> Result<(Vec<Step>, Option<Evidence>), Fault> {
    let mut steps = Vec::new();
    let mut last = None;
    for step in tasks::steps(state, task) {
        let step = step?;
        if step.kind == tasks::StepKind::Deleted {
            continue;
        }
        let mut text = full_text(&step);
        if step.kind == tasks::StepKind::Rescued {
            text = with_abandoned_branch(&text);
        }
        let quote = quote(&step);
        let tasks::Step { at, by, kind, evidence, file, line, machine, detail, .. } = step;
        last = last.or(evidence);
        steps.push(Step {
            at: time::text(at),
            by: participant(state, &by)?,
            machine,
            did: step_kind(kind),
            detail: detail.and_then(step_detail),
            text,
            quote,
            file,
            line,
        });
    }
    steps.reverse();
    if let Some(row) = tasks::task(state, task)? {
        mark_forge_merges(&row, &mut steps);
        add_pauses(state, row, &mut steps)?;
    }
    Ok((
        steps,
        last.map(|last| Evidence {
            files: last.files,
            output: last.output,
            diff: last.diff,
            diff_incomplete: false,
        }),
    ))
}

/// Returns the agent's words in a submission that has nothing else. A long question is cut at its
/// start, because it is asked at the end.
fn quote(step: &tasks::Step) -> Option<String> {
    use tasks::StepDetail::{Answer, GaveUp, Question};
    let words = step.evidence.as_ref()?.output.trim();
    if words.is_empty() || !matches!(step.detail, Some(Answer | GaveUp | Question)) {
        return None;
    }
    Some(match words.chars().count().saturating_sub(QUOTE_CHARS_MAX) {
        0 => words.to_owned(),
        cut if step.detail == Some(Question) => {
            "…".chars().chain(words.chars().skip(cut)).collect()
        }
        _ => words.chars().take(QUOTE_CHARS_MAX).chain(['…']).collect(),
    })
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
fn add_pauses(state: &dyn Read, task: tasks::Task, steps: &mut Vec<Step>) -> Result<(), Fault> {
    let changes = task.schedule.map(|schedule| schedule.pause_changes);
    for PauseChange { at, by, cause, machine } in changes.unwrap_or_default() {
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
    }
}
