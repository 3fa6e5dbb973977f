//! Invariants of the board's tasks, their indexes, and the worker machines.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use nexus_ids::{Epoch, TaskId};

use super::{rows, timers};
use crate::cluster::tables::MEMBERS;
use crate::conversation::assignments::{HISTORIES, IN_PROGRESS};
use crate::conversation::conversations::tables::CALLERS;
use crate::conversation::people;
use crate::kernel::store::{Direction, Fault, KeyRange, Read};
use crate::protocol::command::DueKind;
use crate::protocol::limits::team;
use crate::work::tasks::tables::{
    DEPENDENTS, FINISHED_TASKS, PAUSE_CHANGES, PROFILE_TASKS, REPO_TASKS, STAGES, STEPS,
    TASK_SOURCES, TASKS,
};
use crate::work::tasks::{self, PromiseStatus, Stage, Workflow};

pub(super) fn check(state: &dyn Read, found: &mut Vec<String>) -> Result<(), Fault> {
    let mut all = BTreeMap::new();
    let mut wanted = BTreeSet::new();
    for row in rows!(TASKS, state) {
        let (id, task) = row?;
        wanted.extend(tasks::index_keys(&task));
        wanted.extend(tasks::assigned_key(&task).map(|key| STAGES.key(key)));
        let steps = task.settings().map_or(0, |work| work.steps);
        // Releases up to 0.28 kept only the last 40 steps.
        let first = STEPS.keys(state, STEPS.prefix_range::<TaskId>(id), Direction::Forward).next();
        let first = first.transpose()?.map_or(1, |(_, number)| number);
        let first = first.min(steps.saturating_sub(39).max(1));
        wanted.extend((first..=steps).map(|step| STEPS.key((id, step))));
        wanted.extend(task.finished_key().map(|key| FINISHED_TASKS.key(key)));
        if task.schedule.is_some() {
            wanted.extend(keys_in(state, PAUSE_CHANGES.prefix_range::<TaskId>(id))?);
        }
        let Some(work) = task.workflow else { continue };
        if task.ttl.is_some() || task.draft.is_some() {
            found.push(format!("task {id}: was started, and has a time to live or a draft"));
        }
        all.insert(id, work);
    }
    for due in timers(state, DueKind::Failover)?.iter().filter(|due| due.id == "history") {
        let deleted = TaskId(due.generation);
        wanted.extend(keys_in(state, STEPS.prefix_range::<TaskId>(deleted))?);
        wanted.extend(keys_in(state, PAUSE_CHANGES.prefix_range::<TaskId>(deleted))?);
    }
    for range in [
        FINISHED_TASKS.all(),
        PAUSE_CHANGES.all(),
        STAGES.all(),
        IN_PROGRESS.all(),
        DEPENDENTS.all(),
        STEPS.all(),
        REPO_TASKS.all(),
        PROFILE_TASKS.all(),
        TASK_SOURCES.all(),
    ] {
        for row in state.scan(range, Direction::Forward) {
            let (key, _) = row?;
            if !wanted.remove(&key) {
                found.push(format!("board: the row {key:02x?} belongs to no task"));
            }
        }
    }
    found.extend(wanted.iter().map(|key| format!("board: the row {key:02x?} is missing")));
    for (id, work) in &all {
        found.extend(broken_rules(work).map(|rule| format!("task {id}: {rule}: {work:?}")));
    }
    readiness(state, &all, found)?;
    dependencies(&all, found);
    assignments(state, found)
}

fn keys_in(state: &dyn Read, range: KeyRange) -> Result<Vec<Vec<u8>>, Fault> {
    state.scan(range, Direction::Forward).map(|row| Ok(row?.0)).collect()
}

fn broken_rules(work: &Workflow) -> impl Iterator<Item = &'static str> {
    let is_finished = work.stage.status().is_finished();
    let judges = [&work.approver, &work.reviewer];
    let is_timed = work.until_tick.is_some();
    let fits_stage = match work.stage {
        Stage::Unconfirmed => {
            // Only a follow-up task has a repository before it begins.
            let has_reason = work.is_risky || work.repo().is_some();
            has_reason && work.epoch == Epoch(0) && !is_timed
        }
        Stage::Ready => work.started.is_some() || is_timed != work.former.is_empty(),
        Stage::InProgress => {
            let is_of_person = work.owner.as_deref().is_some_and(people::is_person);
            work.epoch > Epoch(0) && !work.workers().is_empty() && (is_timed || is_of_person)
        }
        Stage::Review if work.first_reviewer.is_some() => is_timed && work.reviewer.is_none(),
        Stage::Review => {
            is_timed == work.reviewer.as_ref().is_some_and(|id| !people::is_person(id))
        }
        Stage::Merging => is_timed == work.code.as_ref().is_some_and(|code| code.merger.is_some()),
        Stage::Escalated => work.attention_reason.is_some() && !is_timed,
        Stage::Waiting | Stage::Done | Stage::Cancelled => !is_timed,
        Stage::Failed => false,
    };
    let promise_ends = work.promise.as_ref().is_none_or(|promise| match promise.status {
        PromiseStatus::Asked | PromiseStatus::Confirmed => {
            !is_finished && (promise.alarm_at.is_some() || work.stage.is_submitted())
        }
        PromiseStatus::Broken => promise.reminders_sent <= team::PROMISE_REMINDERS_MAX,
        PromiseStatus::Kept | PromiseStatus::Void => promise.alarm_at.is_none(),
    });
    let needs_person = work.started.is_some() || (work.is_risky && work.epoch > Epoch(0));
    let is_bounded = (1..=team::CRITERIA_MAX).contains(&work.criteria.len())
        && work.needs.len() <= team::DEPENDENCIES_MAX
        && work.refusals <= team::STRIKES_MAX;
    let rules = [
        (work.owner.is_none() || !judges.contains(&&work.owner), "its owner judges it"),
        (fits_stage, "its timer or owner does not fit its stage"),
        (is_finished == work.reason.is_some(), "only a finished one has a reason"),
        (promise_ends, "its promise does not end"),
        (work.is_confirmed || !needs_person, "it began without a person"),
        (work.first_reviewer.is_none() || work.stage == Stage::Review, "it has no review"),
        (is_bounded, "it is out of bounds"),
    ];
    rules.into_iter().filter(|(holds, _)| !holds).map(|(_, rule)| rule)
}

/// Checks that a task waits exactly while a dependency is unmet, or that a timer will correct it.
fn readiness(
    state: &dyn Read,
    all: &BTreeMap<TaskId, Workflow>,
    found: &mut Vec<String>,
) -> Result<(), Fault> {
    let timers = timers(state, DueKind::Failover)?;
    let pending: Vec<TaskId> = timers.iter().filter_map(|due| due.id.parse().ok()).collect();
    for (id, work) in all {
        if work.hold().is_some() || work.needs.iter().any(|needed| pending.contains(needed)) {
            continue;
        }
        if work.phase() == Some(tasks::Phase::Running) {
            continue;
        }
        let waits = !tasks::unmet_needs(state, work)?.is_empty();
        let is_early = work.stage == Stage::Ready && work.started.is_none() && waits;
        if is_early || (work.stage == Stage::Waiting && !waits) {
            found.push(format!("task {id}: {:?} with {:?} before it", work.stage, work.needs));
        }
    }
    Ok(())
}

fn dependencies(all: &BTreeMap<TaskId, Workflow>, found: &mut Vec<String>) {
    let mut dependents: BTreeMap<TaskId, usize> = BTreeMap::new();
    for work in all.values() {
        for needed in &work.needs {
            let count = dependents.entry(*needed).or_default();
            *count = count.saturating_add(1);
        }
    }
    if dependents.values().any(|count| *count > team::DEPENDENTS_MAX) {
        found.push("board: too many depend on one task".into());
    }
    // Repeatedly removing the tasks without dependents leaves only cycles.
    let mut free: Vec<_> = all.keys().filter(|id| !dependents.contains_key(id)).collect();
    while let Some(id) = free.pop() {
        for needed in all.get(id).into_iter().flat_map(|work| &work.needs) {
            let count = dependents.entry(*needed).or_default();
            *count = count.saturating_sub(1);
            free.extend((*count == 0).then_some(needed));
        }
    }
    if let Some((id, _)) = dependents.iter().find(|(_, count)| **count > 0) {
        found.push(format!("task {id}: a cycle depends on it"));
    }
}

fn assignments(state: &dyn Read, found: &mut Vec<String>) -> Result<(), Fault> {
    if timers(state, DueKind::AssignTasks)?.len() > 1 {
        found.push("board: several timers assign tasks".into());
    }
    for row in rows!(HISTORIES, state) {
        let (id, _) = row?;
        if !CALLERS.has(state, &id)? {
            found.push(format!("history of {id}: there is no such conversation"));
        }
    }
    for (node, config) in tasks::worker_configs(state)? {
        let is_empty = config.offers.is_empty() && config.added_labels.is_empty();
        let has_cause = config.tokens_a_day.is_some() || !(config.is_over_budget || is_empty);
        let is_bounded = config.offers.len() <= team::OFFERS_MAX;
        if !has_cause || !is_bounded || !MEMBERS.has(state, node)? {
            found.push(format!("node {node}: should not have {config:?}"));
        }
    }
    Ok(())
}
