//! Lists of tasks.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;

use nexus_ids::{RepoId, TaskId};

use crate::kernel::store::{Direction, Fault, KeyRange, Read};
use crate::protocol::command::tasks::TaskStatus;
use crate::protocol::limits::{self, team};
use crate::work::endings::{self, Ending, Since};
use crate::work::repos;
use crate::work::tasks::model::{self, Stage, Task, Workflow};
use crate::work::tasks::queries::indexes::Group;
use crate::work::tasks::queries::priorities;
use crate::work::tasks::tables::{self, FINISHED_TASKS, PROFILE_TASKS};

/// A page of the list of tasks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Page {
    /// The tasks.
    pub tasks: Vec<Task>,
    /// True if there are more tasks. [`list`] continues with the last task's number as `before`.
    pub more: bool,
}

/// Returns tasks, newest first: all, or those with a status; with `before`, only those older than
/// that task.
///
/// Returns at most `limit` and 500, with at most 1 MiB of text (but always the first task).
pub fn list(
    state: &dyn Read,
    status: Option<TaskStatus>,
    before: Option<TaskId>,
    limit: usize,
) -> Result<Page, Fault> {
    let mut page = Page::default();
    let mut bytes: usize = 0;
    let limit = limit.min(limits::TASKS_LIST_MAX);
    for task in newest(state, status, before) {
        let task = task?;
        bytes = bytes.saturating_add(task.text_bytes());
        let long = !page.tasks.is_empty() && bytes > limits::TASKS_LIST_BYTES_MAX;
        if long || page.tasks.len() >= limit {
            page.more = true;
            break;
        }
        page.tasks.push(task);
    }
    Ok(page)
}

/// Returns the tasks with criteria in a stage, in scheduling order; finished ones newest first.
pub fn in_stage(state: &dyn Read, stage: Stage) -> impl Iterator<Item = Result<Task, Fault>> {
    let direction =
        if stage.status().is_finished() { Direction::Reverse } else { Direction::Forward };
    priorities::stage_numbers(stage)
        .into_iter()
        .map(|number| tables::STAGES.prefix_range::<u8>(number))
        .flat_map(move |range| tables::STAGES.keys(state, range, direction))
        .map(move |key| tables::TASKS.require(state, key?.1))
}

/// Returns the tasks of a stage for display: by priority and age, but finished ones newest first.
///
/// Returns the first `limit` tasks with criteria and the newest `limit` without, so that neither
/// kind hides the other. Those without criteria are not in the index of stages, and are looked for
/// among the newest 500 tasks with the stage's status.
pub fn list_stage(state: &dyn Read, stage: Stage, limit: usize) -> Result<Page, Fault> {
    let mut indexed = in_stage(state, stage);
    let mut tasks = indexed.by_ref().take(limit).collect::<Result<Vec<_>, _>>()?;
    let mut more = indexed.next().is_some();
    if Stage::from_status(stage.status()) == stage {
        let mut rows = newest(state, Some(stage.status()), None);
        let scanned = rows.by_ref().take(limits::TASKS_LIST_MAX);
        let mut unindexed =
            scanned.filter(|row| !row.as_ref().is_ok_and(|task| task.workflow.is_some()));
        for task in unindexed.by_ref().take(limit) {
            tasks.push(task?);
        }
        more |= unindexed.next().is_some();
        more |= rows.next().is_some();
    }
    tasks.sort_by_key(|task| task.id);
    if stage.status().is_finished() {
        tasks.reverse();
    } else {
        tasks.sort_by_key(Task::priority);
    }
    Ok(Page { tasks, more })
}

fn newest<'a>(
    state: &'a dyn Read,
    status: Option<TaskStatus>,
    before: Option<TaskId>,
) -> impl Iterator<Item = Result<Task, Fault>> + 'a {
    let (all, of_status) = match status {
        None => (Some(until(tables::TASKS.all(), before.map(|id| tables::TASKS.key(id)))), None),
        Some(status) => {
            let table = &tables::TASKS_BY_STATUS;
            let end = before.map(|id| table.key((model::number(status), id)));
            (None, Some(until(table.prefix_range::<u8>(model::number(status)), end)))
        }
    };
    let all = all.map(|range| tables::TASKS.rows(state, range, Direction::Reverse));
    let of_status =
        of_status.map(|range| tables::TASKS_BY_STATUS.keys(state, range, Direction::Reverse));
    let all = all.into_iter().flatten().map(|row| Ok(row?.1));
    let of_status = of_status.into_iter().flatten().map(|key| {
        let (_, id) = key?;
        tables::TASKS.require(state, id)
    });
    all.chain(of_status)
}

/// Ends a range at a key, if one is given.
fn until(mut range: KeyRange, end: Option<Vec<u8>>) -> KeyRange {
    if end.is_some() {
        range.end = end;
    }
    range
}

/// The numbers of tasks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Counts {
    /// The tasks that the cluster has.
    pub kept: u64,
    /// The tasks that were deleted.
    pub deleted: u64,
}

/// Returns the numbers of kept and of deleted tasks.
pub fn counts(state: &dyn Read) -> Result<Counts, Fault> {
    let totals = tables::TASK_TOTALS.get(state, ())?.unwrap_or_default();
    Ok(Counts { kept: totals.count, deleted: totals.last.saturating_sub(totals.count) })
}

/// Returns the tasks that may have changed since the cluster's clock showed `at`: all unfinished
/// ones, and the finished ones that have. With 0, it returns all tasks.
pub fn changed_since(state: &dyn Read, at: u64) -> Result<Vec<TaskId>, Fault> {
    let mut found = Vec::new();
    let open = [TaskStatus::Pending, TaskStatus::Running].map(model::number);
    for number in open.into_iter().chain([model::SCHEDULED]) {
        let range = tables::TASKS_BY_STATUS.prefix_range::<u8>(number);
        for key in tables::TASKS_BY_STATUS.keys(state, range, Direction::Forward) {
            found.push(key?.1);
        }
    }
    let range = KeyRange { start: FINISHED_TASKS.key((at, TaskId(0))), ..FINISHED_TASKS.all() };
    for key in FINISHED_TASKS.keys(state, range, Direction::Forward) {
        found.push(key?.1);
    }
    Ok(found)
}

/// Returns the tasks that were purged, oldest first.
pub fn purged(state: &dyn Read) -> impl Iterator<Item = Result<Task, Fault>> {
    Group::Purged.tasks(state, TaskId(0))
}

/// Returns the open to-dos that may have an assignee, oldest first.
pub fn assigned_to_dos(state: &dyn Read) -> impl Iterator<Item = Result<Task, Fault>> {
    Group::Assigned.tasks(state, TaskId(0))
}

/// Returns the tasks that have a hold, oldest first.
pub fn held(state: &dyn Read) -> impl Iterator<Item = Result<Task, Fault>> {
    Group::Held.tasks(state, TaskId(0))
}

/// Returns the tasks with an ended attempt whose final totals are missing, oldest first.
pub fn uncounted(state: &dyn Read) -> impl Iterator<Item = Result<Task, Fault>> {
    Group::Uncounted.tasks(state, TaskId(0))
}

/// Returns the started tasks that have changed or ended since a time, in milliseconds since 1970.
/// Those that ended earlier are not read.
pub fn worked_on_since(state: &dyn Read, since: u64) -> Result<Vec<Task>, Fault> {
    const OPEN: [Stage; 7] = [
        Stage::Escalated,
        Stage::Unconfirmed,
        Stage::Review,
        Stage::Merging,
        Stage::InProgress,
        Stage::Ready,
        Stage::Waiting,
    ];
    let mut found = BTreeMap::new();
    let open = OPEN.into_iter().flat_map(|stage| in_stage(state, stage));
    for task in open.chain(Group::Followed.tasks(state, TaskId(0))) {
        let task = task?;
        if task.updated_at >= since {
            found.insert(task.id, task);
        }
    }
    for ending in [Ending::Done, Ending::Cancelled] {
        for id in endings::since(state, ending, Since::time(since)) {
            let task = tables::TASKS.require(state, id?)?;
            found.insert(task.id, task);
        }
    }
    Ok(found.into_values().filter(|task| task.workflow.is_some()).collect())
}

/// Returns the oldest unfinished tasks that name a profile, at most `limit`.
pub fn with_profile(state: &dyn Read, name: &str, limit: usize) -> Result<Vec<TaskId>, Fault> {
    let range = PROFILE_TASKS.prefix_range::<String>(name);
    PROFILE_TASKS.keys(state, range, Direction::Forward).take(limit).map(|key| Ok(key?.1)).collect()
}

/// Returns the tasks of a repository whose pull request is open, and the unfinished ones whose pull
/// request is closed.
pub fn followed_pull_requests(state: &dyn Read, repo: &RepoId) -> Result<Vec<Task>, Fault> {
    let is_foreign = |task: &Task| task.workflow.as_ref().and_then(Workflow::repo) != Some(repo);
    let tasks = Group::Followed.tasks(state, TaskId(0));
    tasks.filter(|task| !task.as_ref().is_ok_and(is_foreign)).collect()
}

/// Returns the other unfinished tasks of a repository whose checkpoints change the same files as
/// this task's, each with those files.
pub fn overlaps(state: &dyn Read, task: &Task) -> Result<Vec<(TaskId, Vec<String>)>, Fault> {
    let mut found = Vec::new();
    let own = changed_files(task);
    let repo = task.workflow.as_ref().and_then(Workflow::repo);
    let Some(repo) = repo else {
        return Ok(found);
    };
    if own.is_empty() || task.status.is_finished() {
        return Ok(found);
    }
    for id in repos::active_tasks(state, repo).take(team::SCAN_MAX) {
        let other = tables::TASKS.require(state, id?)?;
        let shared: Vec<String> =
            changed_files(&other).iter().filter(|file| own.contains(file)).cloned().collect();
        if other.id != task.id && !shared.is_empty() {
            found.push((other.id, shared));
        }
    }
    Ok(found)
}

fn changed_files(task: &Task) -> &[String] {
    let checkpoint =
        task.workflow.as_ref().and_then(|work| work.code.as_ref()?.checkpoint.as_ref());
    checkpoint.map(|checkpoint| checkpoint.changed.as_slice()).unwrap_or_default()
}
