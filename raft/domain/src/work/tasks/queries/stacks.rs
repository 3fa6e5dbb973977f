//! Tasks that build on work which has not landed: their bases, and the order in which they land.
//!
//! A task builds on its dependencies, and on the task after which it resolves its conflicts. These
//! links never form a cycle.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use nexus_ids::TaskId;

use crate::kernel::store::{Fault, Read};
use crate::protocol::command::repos::Stored;
use crate::protocol::limits::team::SCAN_MAX;
use crate::work::repos;
use crate::work::tasks::model::{Hold, Stage, Task, Workflow};
use crate::work::tasks::queries::lookup;

/// Returns whether a task, which may not have begun, lands on the same branch as another.
pub(crate) fn has_same_target(
    state: &dyn Read,
    work: &Workflow,
    other: &Workflow,
) -> Result<bool, Fault> {
    let Some(repo) = other.repo() else { return Ok(false) };
    let has_project = work.project.is_empty() || work.project == other.project;
    let is_same_repo = work.repo().map_or(has_project, |own| own == repo);
    if !is_same_repo || work.branch() == other.branch() {
        return Ok(is_same_repo);
    }
    let target = repos::repository(state, repo)?.and_then(|repo| repo.target);
    let own = target.as_ref().map(|target| target.branch.as_str());
    Ok(work.branch().or(own) == other.branch().or(own))
}

/// Returns the dependencies that keep a task from starting, each with its stage.
pub(crate) fn unmet_needs(
    state: &dyn Read,
    work: &Workflow,
) -> Result<Vec<(TaskId, Stage)>, Fault> {
    let mut unmet = Vec::new();
    for id in &work.needs {
        let Some(needed) = lookup::task(state, *id)? else { continue };
        let stage = needed.stage_as_dependency();
        let other = needed.workflow.unwrap_or_default();
        let can_stack = work.is_stacked()
            && other.has_checked_result()
            && has_same_target(state, work, &other)?;
        if stage != Stage::Done && !can_stack {
            unmet.push((*id, stage));
        }
    }
    Ok(unmet)
}

/// Returns the dependencies that a subtask has from its parent. A person cannot remove them, so the
/// cancelled ones do not count.
fn needs_of_parent(state: &dyn Read, work: &Workflow) -> Result<Vec<TaskId>, Fault> {
    let parent = work.parent.map(|id| lookup::work_of(state, id)).transpose()?.flatten();
    let mut found = Vec::new();
    for id in parent.and_then(|it| it.breakdown?.needs).unwrap_or_default() {
        let stage = lookup::task(state, id)?.as_ref().map(Task::stage_as_dependency);
        let counts = stage.is_some_and(|it| it != Stage::Cancelled) && !work.needs.contains(&id);
        found.extend(counts.then_some(id));
    }
    Ok(found)
}

/// Returns a task's dependencies, after those of its parent. A done parent among them has no
/// changes of its own, so its subtasks follow it, except for the cancelled ones.
pub fn needs_with_subtasks(state: &dyn Read, work: &Workflow) -> Result<Vec<TaskId>, Fault> {
    let mut found = Vec::new();
    for id in needs_of_parent(state, work)?.iter().chain(&work.needs) {
        found.push(*id);
        if let Some(needed) = lookup::work_of(state, *id)?.filter(|it| it.stage == Stage::Done) {
            let mut subtasks = lookup::subtasks(state, &needed)?;
            subtasks.retain(|it| it.stage() != Stage::Cancelled && !work.needs.contains(&it.id));
            found.extend(subtasks.iter().map(|it| it.id));
        }
    }
    Ok(found)
}

/// Returns the unlanded tasks of the same target on which a task builds directly.
fn directly_below(state: &dyn Read, work: &Workflow) -> Result<Vec<Task>, Fault> {
    let needs = needs_with_subtasks(state, work)?;
    let mut found = Vec::new();
    for id in needs.iter().copied().chain(work.stacked_on()) {
        let Some(below) = lookup::task(state, id)? else { continue };
        let Some(other) = &below.workflow else { continue };
        let has_landed = other.code.as_ref().is_some_and(|code| code.landed.is_some());
        let is_dropped =
            !needs.contains(&id) && matches!(other.stage, Stage::Cancelled | Stage::Escalated);
        if !has_landed && !is_dropped && has_same_target(state, work, other)? {
            found.push(below);
        }
    }
    Ok(found)
}

/// Returns the tasks whose changes belong between the head and a task's own, each after those on
/// which it builds. A task that is being reworked comes with the commits that it submitted last.
pub fn unlanded_below(state: &dyn Read, work: &Workflow) -> Result<Vec<Task>, Fault> {
    let unvisited = |work: &Workflow| {
        directly_below(state, work).map(|tasks| tasks.into_iter().rev().map(|task| (task, false)))
    };
    let mut found = Vec::new();
    let mut seen = BTreeSet::new();
    let mut stack: Vec<(Task, bool)> = unvisited(work)?.collect();
    while let Some((below, is_visited)) = stack.pop() {
        if is_visited {
            found.extend(with_change(state, below)?);
        } else if below.stage() != Stage::Cancelled && seen.insert(below.id) {
            let Some(work) = &below.workflow else { continue };
            let next = unvisited(work)?;
            stack.push((below, true));
            stack.extend(next);
        }
    }
    Ok(found)
}

/// Returns a task with its latest submitted change; `None` if it has none.
fn with_change(state: &dyn Read, mut task: Task) -> Result<Option<Task>, Fault> {
    let Some(Workflow { stage, code: Some(code), .. }) = &mut task.workflow else {
        return Ok(None);
    };
    let was_published = code.pull.is_some() || (code.change.is_none() && code.result.is_none());
    if !matches!(stage, Stage::Review | Stage::Merging | Stage::Done)
        && !was_published
        && let Some(commits) =
            lookup::last_submission(state, task.id)?.and_then(|step| step.commits)
    {
        let copies = code.base.as_ref().map(|base| base.copies.clone()).unwrap_or_default();
        code.set_result(&commits.base, &Stored { commit: commits.result, copies });
    }
    let has_change = code.has_changes() || code.has_open_pull_request();
    Ok(has_change.then_some(task))
}

/// Returns a task that has to land before this one, and its stage. A cancelled one comes first.
///
/// A done task without an open pull request will never land, so only the tasks below it count.
pub(crate) fn blocker(state: &dyn Read, work: &Workflow) -> Result<Option<(TaskId, Stage)>, Fault> {
    let mut next = directly_below(state, work)?;
    let mut seen = BTreeSet::new();
    next.sort_by_key(|task| task.stage() == Stage::Cancelled);
    while let Some(below) = next.pop()
        && seen.len() < SCAN_MAX
    {
        let Some(other) = &below.workflow else { continue };
        if other.stage != Stage::Done || below.has_open_pull_request() {
            return Ok(Some((below.id, other.stage)));
        }
        if seen.insert(below.id) {
            let further = directly_below(state, other)?.into_iter();
            next.extend(further.filter(|task| task.stage() != Stage::Cancelled));
        }
    }
    Ok(None)
}

/// Returns whether one of the given tasks builds on `wanted`, directly or through others.
pub(crate) fn builds_on(state: &dyn Read, given: &[TaskId], wanted: TaskId) -> Result<bool, Fault> {
    let mut next = given.to_vec();
    let mut seen = BTreeSet::new();
    while let Some(id) = next.pop()
        && seen.len() < SCAN_MAX
    {
        if id == wanted {
            return Ok(true);
        }
        if seen.insert(id)
            && let Some(work) = lookup::task(state, id)?.as_ref().and_then(Task::settings)
        {
            next.extend_from_slice(work.subtask_ids());
            next.extend(needs_of_parent(state, work)?);
            next.extend(work.needs.iter().copied().chain(work.stacked_on()));
            if let Some(Hold::Conflict(first)) = work.hold() {
                next.push(*first);
            }
        }
    }
    Ok(false)
}
