//! Holds: a task waits for a failing branch, a conflict, a dependency, consent, an answer or the
//! end of a pause, and resumes by itself.
//!
//! A hold needs no command to end. Any change of a repository or a task's stage sets a timer, whose
//! entry compares the holds with the state, a few at a time. A second timer does the same for the
//! dependents of one task, because those of a whole batch would not fit an entry.

use alloc::string::String;

use nexus_ids::{CommitId, TaskId};

use crate::kernel::context::{CommandError, Context};
use crate::kernel::due::Due;
use crate::kernel::store::{Fault, Read};
use crate::kernel::wording::Text as _;
use crate::protocol::limits::repos::RELEASED_MAX;
use crate::protocol::limits::team::SCAN_MAX;
use crate::protocol::reply::Reply;
use crate::work::pauses::Work;
use crate::work::repos;
use crate::work::tasks::landing::queue;
use crate::work::tasks::model::{Hold, Stage, StepKind, Workflow};
use crate::work::tasks::queries::indexes::Group;
use crate::work::tasks::queries::{lookup, routing, stacks};
use crate::work::tasks::scheduling::{peer_waits, scheduler};
use crate::work::tasks::updates::lifecycle::cancelled_dependency;
use crate::work::tasks::updates::task_update::{TaskUpdate, code_of};
use crate::work::tasks::updates::{notifications, queue_order, saving};
use crate::work::timers::Timer;
use crate::work::wording::ChangeText;

/// The next step of a task whose hold is over.
pub(crate) enum Release {
    /// The task continues where it was held.
    Resume,
    /// The task resolves its conflicts, on the result of this task if there is one.
    Resolve(Option<TaskId>),
    /// This dependency is cancelled, so a person is asked.
    Escalate(TaskId),
}

/// Corrects the first outdated dependents of a task, and sets `due` again if there may be more.
pub(crate) fn update_dependents(
    context: &mut Context<'_>,
    task: TaskId,
    due: &Due,
) -> Result<Reply, CommandError> {
    let outdated = saving::outdated_dependents(context.state, task)?;
    for id in &outdated {
        let mut update = TaskUpdate::load(context, *id)?;
        update.enqueue(context)?;
        if let Some(why) = &update.workflow.attention_reason {
            notifications::notify_escalated(context, &update, why)?;
        }
        update.save(context)?;
    }
    if outdated.len() >= RELEASED_MAX {
        context.arm(&due.again())?;
    }
    Ok(Reply::fired(outdated.len()))
}

/// Ends the first holds that are over, from the task `first` on.
pub(crate) fn release_some(
    context: &mut Context<'_>,
    mut first: TaskId,
) -> Result<Reply, CommandError> {
    let mut released = 0_usize;
    for scanned in 0..=SCAN_MAX {
        let Some(task) = Group::Held.tasks(context.state, first).next().transpose()? else { break };
        if scanned >= SCAN_MAX || released >= RELEASED_MAX {
            context.arm(&Timer::Holds(task.id).due())?;
            break;
        }
        first = TaskId(task.id.0.saturating_add(1));
        let mut update = TaskUpdate::load(context, task.id)?;
        match release_of(context.state, &update.workflow)? {
            None => continue,
            Some(Release::Resume) => resume(context, &mut update)?,
            Some(Release::Escalate(needed)) => {
                update.escalate_for(context, &cancelled_dependency(needed))?;
            }
            Some(Release::Resolve(below)) => {
                let code = code_of(&mut update)?;
                code.stacked_on = below;
                code.is_recheck = true;
                queue::send_back(context, &mut update)?;
            }
        }
        update.save(context)?;
        released = released.saturating_add(1);
    }
    Ok(Reply::fired(released))
}

/// Returns a held task's next step; `None` while its hold lasts.
pub(crate) fn release_of(state: &dyn Read, work: &Workflow) -> Result<Option<Release>, Fault> {
    let (Some(code), Some(hold)) = (&work.code, work.hold()) else { return Ok(None) };
    let blocker = stacks::blocker(state, work)?;
    if let Some((needed, Stage::Cancelled)) = blocker {
        return Ok(Some(Release::Escalate(needed)));
    }
    let lasts = match hold {
        Hold::Conflict(first) => return release_after(state, *first),
        Hold::Dependency(needed) => blocker.is_some_and(|(id, _)| id == *needed),
        Hold::Answer => peer_waits::lasts(state, work)?,
        Hold::Consent => routing::lacks_consent_to_merge(state, work)?,
        Hold::Pause => Work::Task(work).is_paused(state)?,
        Hold::RedBase(commit) => repos::repository(state, &code.repo)?.is_some_and(|repo| {
            repo.settings_revision
                == code.landing_notes.as_ref().and_then(|it| it.settings_revision)
                && repo.target_for(work.branch()).is_some_and(|it| it.head.commit == *commit)
        }),
    };
    Ok((!lasts).then_some(Release::Resume))
}

/// Returns the next step of a task that waits until `first` has resolved its conflicts.
fn release_after(state: &dyn Read, first: TaskId) -> Result<Option<Release>, Fault> {
    let alone = Some(Release::Resolve(None));
    let Some(work) = lookup::work_of(state, first)? else { return Ok(alone) };
    let is_proposed = work.code.as_ref().is_some_and(|code| code.has_open_pull_request());
    let is_resolving = matches!(work.stage, Stage::Waiting | Stage::Ready | Stage::InProgress)
        || matches!(work.hold(), Some(Hold::Conflict(_)));
    Ok(if is_resolving && work.started.is_some() {
        None
    } else if work.has_checked_result() || (work.stage == Stage::Done && is_proposed) {
        Some(Release::Resolve(Some(first)))
    } else {
        alone
    })
}

/// Ends a hold. A queued task is merged again, and any other is checked again by its worker.
pub(crate) fn resume(
    context: &mut Context<'_>,
    update: &mut TaskUpdate,
) -> Result<(), CommandError> {
    if update.workflow.stage == Stage::Merging {
        return hold_for_dependency(context, update);
    }
    if update.workflow.hold() == Some(&Hold::Answer) {
        return Ok(peer_waits::end(context, update)?);
    }
    let code = code_of(update)?;
    code.must_merge_head = true;
    code.is_recheck = true;
    Ok(scheduler::give_back(context, update)?)
}

/// Holds a queued task if another has to land first or no machine may merge it, and otherwise
/// leaves it without a hold.
pub(super) fn hold_for_dependency(
    context: &mut Context<'_>,
    update: &mut TaskUpdate,
) -> Result<(), CommandError> {
    match stacks::blocker(context.state, &update.workflow)? {
        Some((needed, Stage::Cancelled)) => {
            update.escalate_for(context, &cancelled_dependency(needed))?;
        }
        blocker => code_of(update)?.hold = blocker.map(|(needed, _)| Hold::Dependency(needed)),
    }
    queue_order::hold_if_needed(context.state, update)
}

/// Holds a task whose check also fails on the commit `base`.
pub(super) fn hold_on_red_base(
    context: &mut Context<'_>,
    update: &mut TaskUpdate,
    base: &CommitId,
) -> Result<(), CommandError> {
    let repo = repos::existing(context.state, &code_of(update)?.repo)?;
    let branch = update.workflow.branch();
    let head = repo.target_for(branch).ok_or_else(|| repo.no_target(branch))?.head.commit;
    if update.workflow.stage != Stage::Merging {
        update.enter(Stage::Waiting);
    }
    let code = code_of(update)?;
    let tracking = code.landing_notes.get_or_insert_default();
    // A base other than the head is outdated, or has other tasks' changes. A hold on such a base
    // ends at once, so the task is tried again, but only once for each head.
    let was_tried = tracking.tried_head.replace(head.clone()).is_some_and(|tried| tried == head);
    tracking.settings_revision = repo.settings_revision;
    code.hold = Some(Hold::RedBase(if was_tried { head } else { base.clone() }));
    Ok(())
}

/// Returns a conflicting task to its owner, or holds it behind the last task that resolves a
/// conflict in the same files.
pub(super) fn order_conflict(
    context: &mut Context<'_>,
    update: &mut TaskUpdate,
    files: &[String],
) -> Result<(), CommandError> {
    let first = last_resolver(context.state, update, files)?;
    let code = code_of(update)?;
    code.landing_notes.get_or_insert_default().conflict = Some((context.index, files.to_vec()));
    let Some(first) = first else { return queue::send_back(context, update) };
    code.hold = Some(Hold::Conflict(first));
    let text = ChangeText::BehindConflict(first).render();
    Ok(update.add_step(context, StepKind::Queued, &text, None)?)
}

/// Returns the task behind which a conflict waits. Both need started agents: only a worker builds
/// on another task's result, and a person's work has no deadline.
fn last_resolver(
    state: &dyn Read,
    update: &TaskUpdate,
    files: &[String],
) -> Result<Option<TaskId>, Fault> {
    if update.workflow.started.is_none() {
        return Ok(None);
    }
    let mut last = None;
    for task in Group::Conflicted.tasks(state, TaskId(0)).take(SCAN_MAX) {
        let task = task?;
        let Some(work) = task.workflow.as_ref().filter(|work| work.started.is_some()) else {
            continue;
        };
        let code = work.code.as_ref().filter(|code| code.approved.is_some());
        if let Some((index, theirs)) = code.and_then(|code| code.conflict())
            && theirs.iter().any(|file| files.contains(file))
            && stacks::has_same_target(state, &update.workflow, work)?
        {
            last = last.max(Some((*index, task.id)));
        }
    }
    let Some((_, last)) = last else { return Ok(None) };
    Ok((!stacks::builds_on(state, &[last], update.task.id)?).then_some(last))
}
