//! The instructions and comments that a task's owner gets.

use alloc::string::String;
use alloc::vec::Vec;

use nexus_ids::TaskId;

use crate::conversation::people;
use crate::kernel::store::{Fault, Read};
use crate::kernel::wording::Text as _;
use crate::protocol::limits::team;
use crate::protocol::texts;
use crate::work::tasks::model::{Stage, Step, StepDetail, StepKind, Task, Workflow};
use crate::work::tasks::queries::long_texts::history_source;
use crate::work::tasks::queries::lookup;
use crate::work::wording::{self, Brief};

/// Returns people's comments and notes on a subtask's parent up to the plan's confirmation, oldest
/// first. The subtask has inherited their sources. Later comments are copied to it instead.
pub fn plan_notes(state: &dyn Read, subtask: &Workflow) -> Result<Vec<Step>, Fault> {
    let Some(id) = subtask.parent else { return Ok(Vec::new()) };
    let parent = lookup::work_of(state, id)?.unwrap_or_default();
    let confirmed = parent.breakdown.as_ref().and_then(|plan| plan.confirmed_step).unwrap_or(0);
    let later = usize::try_from(parent.steps.saturating_sub(confirmed)).unwrap_or(usize::MAX);
    let mut notes = lookup::steps(state, id).skip(later).collect::<Result<Vec<_>, _>>()?;
    notes.retain(|step| {
        matches!(step.kind, StepKind::Commented | StepKind::Confirmed)
            && people::is_person(&step.by)
            && !step.text.is_empty()
    });
    notes.reverse();
    Ok(notes)
}

/// Returns a paragraph with [`plan_notes`] and the comments of [`comments_for_prompt`].
pub(crate) fn comments_with_notes(
    state: &dyn Read,
    task: TaskId,
    work: &Workflow,
) -> Result<Option<String>, Fault> {
    list_comments(state, task, plan_notes(state, work)?)
}

/// Returns how many more comments a task takes before its next submission.
pub(crate) fn comments_left(state: &dyn Read, task: TaskId) -> Result<usize, Fault> {
    Ok(team::COMMENTS_MAX.saturating_sub(recent_comments(state, task)?.steps.len()))
}

/// Returns the comments that wait for the verdict on a task in review, oldest first, each with the
/// number of its step.
pub fn pending_comments(
    state: &dyn Read,
    task: TaskId,
    work: &Workflow,
) -> Result<Vec<(u64, Step)>, Fault> {
    let mut pending = Vec::new();
    for (number, step) in (0..=work.steps).rev().zip(lookup::steps(state, task)) {
        let step = step?;
        if work.stage != Stage::Review || step.kind == StepKind::Submitted {
            break;
        }
        if step.detail == Some(StepDetail::Pending) {
            pending.push((number, step));
        }
    }
    pending.reverse();
    Ok(pending)
}

/// The comments since a task's latest submission, or all if it has none.
struct RecentComments {
    /// The comments, oldest first.
    steps: Vec<Step>,
    follow_submission: bool,
}

fn recent_comments(state: &dyn Read, task: TaskId) -> Result<RecentComments, Fault> {
    let mut comments = RecentComments { steps: Vec::new(), follow_submission: false };
    for step in lookup::steps(state, task) {
        let step = step?;
        if step.kind == StepKind::Submitted {
            comments.follow_submission = true;
            break;
        }
        if step.kind == StepKind::Commented {
            comments.steps.push(step);
        }
    }
    comments.steps.reverse();
    Ok(comments)
}

/// Returns a paragraph with the comments since a task's latest submission, for its owner.
///
/// Before the first submission only those of people count. Otherwise an agent could add to the
/// prompt that a person has confirmed.
pub fn comments_for_owner(state: &dyn Read, task: TaskId) -> Result<Option<String>, Fault> {
    let shorten = |it: String| texts::shorten(&it, team::COMMENTS_CHARS_MAX, &history_source(task));
    Ok(comments_for_prompt(state, task)?.map(shorten))
}

/// Like [`comments_for_owner`], without the size limit of a message.
pub fn comments_for_prompt(state: &dyn Read, task: TaskId) -> Result<Option<String>, Fault> {
    list_comments(state, task, Vec::new())
}

fn list_comments(
    state: &dyn Read,
    task: TaskId,
    first: Vec<Step>,
) -> Result<Option<String>, Fault> {
    let comments = recent_comments(state, task)?;
    let mut named = Vec::new();
    for step in first.into_iter().chain(comments.steps) {
        if comments.follow_submission || people::is_person(&step.by) {
            named.push((people::name_of(state, &step.by)?, step));
        }
    }
    Ok((!named.is_empty()).then(|| wording::comment_list(&named)))
}

/// Returns the brief for a task's owner: the latest feedback and comments, the text and the
/// criteria.
pub fn brief(state: &dyn Read, task: &Task, work: &Workflow) -> Result<String, Fault> {
    let comments = comments_with_notes(state, task.id, work)?;
    brief_with(state, task, work, lookup::text(state, task.id)?, comments.as_deref())
}

pub(crate) fn brief_with(
    state: &dyn Read,
    task: &Task,
    work: &Workflow,
    description: Option<String>,
    comments: Option<&str>,
) -> Result<String, Fault> {
    // The changes that were requested of a plan are settled once it is confirmed.
    let rejection = if work.subtask_ids().is_empty() {
        lookup::steps(state, task.id)
            .find(|step| !step.as_ref().is_ok_and(|step| !step.kind.is_rejection()))
            .transpose()?
    } else {
        None
    };
    let brief = Brief {
        rejection: rejection.as_ref(),
        comments,
        description: description.as_deref(),
        criteria: &work.criteria,
    };
    Ok(brief.render())
}
