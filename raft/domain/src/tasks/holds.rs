//! Holds: a task waits for a failing branch, a conflict, a dependency or consent, and resumes by
//! itself.
//!
//! A hold needs no command to end. Any change of a repository or a task's stage sets a timer, whose
//! entry compares the holds with the state, a few at a time. A second timer does the same for the
//! dependents of one task, because those of a whole batch would not fit an entry.

use alloc::string::String;
use alloc::vec::Vec;

use super::card::Card;
use super::change::Group;
use super::{
    Hold, Stage, StepKind, Task, Work, code, dependents, queue, review, routing, scheduler, stacks,
};
use crate::compat::Timer;
use crate::context::{CommandError, Context};
use crate::due::Due;
use crate::limits::repos::RELEASED_MAX;
use crate::limits::team::SCAN_MAX;
use crate::reply::Reply;
use crate::store::{Fault, Read};
use crate::wording::ChangeText;
use crate::{CommitId, Rule, TaskId, repos};

/// The next step of a task whose hold is over.
pub(crate) enum Release {
    /// The task continues where it was held.
    Resume,
    /// The task resolves its conflicts, on the result of this task if there is one.
    Resolve(Option<TaskId>),
    /// This dependency is cancelled, so a person is asked.
    Escalate(TaskId),
}

/// Returns the tasks that have a hold, oldest first.
pub fn held(state: &dyn Read) -> impl Iterator<Item = Result<Task, Fault>> {
    Group::Held.tasks(state, TaskId(0))
}

/// Schedules a look at all holds, if there are any.
pub(crate) fn schedule_release(context: &mut Context<'_>) -> Result<(), Fault> {
    if !context.has(Rule::TasksLandAsChanges) || held(context.state).next().transpose()?.is_none() {
        return Ok(());
    }
    context.arm(&Timer::Holds(TaskId(0)).due())
}

/// Sets the timers for the tasks that may wait for a task which has just been written.
pub(super) fn on_saved(context: &mut Context<'_>, card: &Card) -> Result<(), Fault> {
    if !context.has(Rule::TasksLandAsChanges)
        || (card.work.code.is_none() && card.work.parent.is_none())
    {
        return Ok(());
    }
    let progress = |work: &Work| {
        let ending = work.code.as_ref().map(|it| (it.landed.is_some(), it.has_open_pull_request()));
        (work.stage, work.awaits_check(), work.started.is_some(), work.hold().cloned(), ending)
    };
    if card.task.work.as_ref().map(progress) == Some(progress(&card.work)) {
        return Ok(());
    }
    let is_decided = card.task.stage().is_submitted() || card.work.stage.status().is_finished();
    if is_decided && card.work.consent.is_some() {
        // The tasks that build on this one may no longer need consent for its sources.
        scheduler::schedule_assignment(context)?;
    }
    if !outdated_dependents(context.state, card.task.id)?.is_empty() {
        context.arm(&Timer::Dependents(card.task.id).due())?;
    }
    schedule_release(context)
}

/// Returns the first dependents of a task whose stage no longer fits their dependencies.
fn outdated_dependents(state: &dyn Read, task: TaskId) -> Result<Vec<TaskId>, Fault> {
    let mut found = Vec::new();
    for id in dependents(state, task)? {
        let Some(work) = stacks::work_of(state, id)? else { continue };
        let is_waiting = work.stage == Stage::Waiting && work.hold().is_none();
        let is_unstarted = work.stage == Stage::Ready && work.started.is_none();
        if (is_waiting || is_unstarted) && found.len() < RELEASED_MAX {
            let unmet = stacks::unmet_needs(state, &work)?;
            let is_orphaned = unmet.iter().any(|(_, stage)| *stage == Stage::Cancelled);
            found.extend((is_orphaned || is_waiting == unmet.is_empty()).then_some(id));
        }
    }
    Ok(found)
}

/// Corrects the first outdated dependents of a task, and sets `due` again if there may be more.
pub(super) fn update_dependents(
    context: &mut Context<'_>,
    task: TaskId,
    due: &Due,
) -> Result<Reply, CommandError> {
    let outdated = outdated_dependents(context.state, task)?;
    for id in &outdated {
        let mut card = Card::load(context, *id)?;
        card.enqueue(context)?;
        if let Some(why) = &card.work.attention_reason {
            super::notifications::notify_escalated(context, &card, why)?;
        }
        card.save(context)?;
    }
    if outdated.len() >= RELEASED_MAX {
        context.arm(&due.again())?;
    }
    Ok(Reply::fired(outdated.len()))
}

/// Ends the first holds that are over, from the task `first` on.
pub(super) fn release_some(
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
        let mut card = Card::load(context, task.id)?;
        match release_of(context.state, &card.work)? {
            None => continue,
            Some(Release::Resume) => resume(context, &mut card)?,
            Some(Release::Escalate(needed)) => escalate_orphan(context, &mut card, needed)?,
            Some(Release::Resolve(below)) => {
                let code = code::of(&mut card)?;
                (code.stacked_on, code.is_recheck) = (below, Some(true));
                queue::send_back(context, &mut card)?;
            }
        }
        card.save(context)?;
        released = released.saturating_add(1);
    }
    Ok(Reply::fired(released))
}

/// Returns a held task's next step; `None` while its hold lasts.
pub(crate) fn release_of(state: &dyn Read, work: &Work) -> Result<Option<Release>, Fault> {
    let (Some(code), Some(hold)) = (&work.code, work.hold()) else { return Ok(None) };
    let blocker = stacks::blocker(state, work)?;
    if let Some((needed, Stage::Cancelled)) = blocker {
        return Ok(Some(Release::Escalate(needed)));
    }
    let lasts = match hold {
        Hold::Conflict(first) => return release_after(state, *first),
        Hold::Dependency(needed) => blocker.is_some_and(|(id, _)| id == *needed),
        Hold::Consent => routing::needs_hold(state, work)?,
        Hold::RedBase(commit) => repos::repository(state, &code.repo)?.is_some_and(|repo| {
            repo.settings_revision == code.tracking.as_ref().and_then(|it| it.settings_revision)
                && repo.target_for(work.branch()).is_some_and(|it| it.head.commit == *commit)
        }),
    };
    Ok((!lasts).then_some(Release::Resume))
}

/// Returns the next step of a task that waits until `first` has resolved its conflicts.
fn release_after(state: &dyn Read, first: TaskId) -> Result<Option<Release>, Fault> {
    let alone = Some(Release::Resolve(None));
    let Some(work) = stacks::work_of(state, first)? else { return Ok(alone) };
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
pub(super) fn resume(context: &mut Context<'_>, card: &mut Card) -> Result<(), CommandError> {
    if card.work.stage == Stage::Merging {
        return hold_for_dependency(context, card);
    }
    let code = code::of(card)?;
    (code.must_merge_head, code.is_recheck) = (true, Some(true));
    Ok(review::give_back(context, card)?)
}

/// Holds a queued task if another has to land first or consent is missing, and otherwise leaves it
/// without a hold.
pub(super) fn hold_for_dependency(
    context: &mut Context<'_>,
    card: &mut Card,
) -> Result<(), CommandError> {
    match stacks::blocker(context.state, &card.work)? {
        Some((needed, Stage::Cancelled)) => escalate_orphan(context, card, needed)?,
        blocker => code::of(card)?.hold = blocker.map(|(needed, _)| Hold::Dependency(needed)),
    }
    hold_for_consent(context.state, card)
}

/// Holds a queued task that no machine may merge, so that it does not block the tasks behind it.
pub(super) fn hold_for_consent(state: &dyn Read, card: &mut Card) -> Result<(), CommandError> {
    if card.work.hold().is_none() && routing::needs_hold(state, &card.work)? {
        code::of(card)?.hold = Some(Hold::Consent);
    }
    Ok(())
}

fn escalate_orphan(context: &mut Context<'_>, card: &mut Card, task: TaskId) -> Result<(), Fault> {
    let why = context.render(&ChangeText::DependencyCancelled(task));
    card.escalate(context, &why)
}

/// Holds a task whose check also fails on the commit `base`.
pub(super) fn hold_on_red_base(
    context: &mut Context<'_>,
    card: &mut Card,
    base: &CommitId,
) -> Result<(), CommandError> {
    let repo = repos::existing(context.state, &code::of(card)?.repo)?;
    let branch = card.work.branch();
    let head = repo.target_for(branch).ok_or_else(|| repo.no_target(branch))?.head.commit;
    if card.work.stage != Stage::Merging {
        card.enter(Stage::Waiting, context.now.tick);
    }
    let code = code::of(card)?;
    let tracking = code.tracking.get_or_insert_default();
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
    card: &mut Card,
    files: &[String],
) -> Result<(), CommandError> {
    let first = last_resolver(context.state, card, files)?;
    let code = code::of(card)?;
    code.tracking.get_or_insert_default().conflict = Some((context.index, files.to_vec()));
    let Some(first) = first else { return queue::send_back(context, card) };
    code.hold = Some(Hold::Conflict(first));
    let text = context.render(&ChangeText::BehindConflict(first));
    Ok(card.add_step(context, StepKind::Queued, &text, None)?)
}

/// Returns the task behind which a conflict waits. Both need started agents: only a worker builds
/// on another task's result, and a person's work has no deadline.
fn last_resolver(state: &dyn Read, card: &Card, files: &[String]) -> Result<Option<TaskId>, Fault> {
    if card.work.started.is_none() {
        return Ok(None);
    }
    let mut last = None;
    for task in Group::Conflicted.tasks(state, TaskId(0)).take(SCAN_MAX) {
        let task = task?;
        let Some(work) = task.work.as_ref().filter(|work| work.started.is_some()) else { continue };
        let code = work.code.as_ref().filter(|code| code.approved.is_some());
        if let Some((index, theirs)) = code.and_then(|code| code.conflict())
            && theirs.iter().any(|file| files.contains(file))
            && stacks::has_same_target(state, &card.work, work)?
        {
            last = last.max(Some((*index, task.id)));
        }
    }
    let Some((_, last)) = last else { return Ok(None) };
    Ok((!stacks::builds_on(state, &[last], card.task.id)?).then_some(last))
}
