//! Invariants of repositories, their workers and their merge queues.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::{rows, timers};
use crate::cluster::tables::MEMBERS;
use crate::kernel::store::{Direction, Fault, Read};
use crate::protocol::command::DueKind;
use crate::protocol::command::repos::LandMode;
use crate::protocol::limits::repos::{PUSHES_MAX, QUEUE_MAX, REPOS_MAX, RESCUED_MAX};
use crate::work::repos::tables::REPOS;
use crate::work::repos::{self, Repository};
use crate::work::tasks::tables::TASKS;
use crate::work::tasks::{self, Hold, Stage, Workflow};

pub(super) fn check(state: &dyn Read, found: &mut Vec<String>) -> Result<(), Fault> {
    let mut all = BTreeMap::new();
    let mut names = BTreeSet::new();
    for row in rows!(REPOS, state) {
        let (id, repo) = row?;
        if repo.id != id || (repo.target.is_some() && !names.insert(repo.name.clone())) {
            found.push(format!("repository {id}: has another id, or its name is given twice"));
        }
        holders(state, &repo, found)?;
        queue(state, &repo, found)?;
        all.insert(id, repo);
    }
    if all.len() > REPOS_MAX {
        found.push(format!("repositories: there are {}", all.len()));
    }
    for (node, config) in tasks::worker_configs(state)? {
        for offer in &config.offers {
            let id = &offer.repo;
            let repo = all.get(id).filter(|repo| repo.name == offer.project);
            if !repo.and_then(|repo| repo.holder(node)).is_some_and(|holder| holder.is_added) {
                found.push(format!("node {node}: works in {id}, and has not added it"));
            }
        }
    }
    for row in rows!(TASKS, state) {
        let (id, task) = row?;
        let Some(work) = task.workflow else { continue };
        let broken = broken_rules(&work, work.repo().and_then(|repo| all.get(repo)));
        found.extend(broken.into_iter().map(|rule| format!("task {id}: {rule}: {work:?}")));
    }
    if timers(state, DueKind::Failover)?.is_empty() {
        let stranded = tasks::stranded(state)?;
        found.extend(stranded.iter().map(|id| format!("task {id}: nothing makes it fail over")));
        for task in tasks::held(state) {
            let task = task?;
            if tasks::release_of(state, &task.workflow.unwrap_or_default())?.is_some() {
                found.push(format!("task {}: nothing releases its hold", task.id));
            }
        }
    }
    Ok(())
}

fn holders(state: &dyn Read, repo: &Repository, found: &mut Vec<String>) -> Result<(), Fault> {
    let is_added = repo.holders.iter().any(|holder| holder.is_added);
    let has_copy = repo.holders.iter().any(|holder| holder.is_copy);
    let needs_target = is_added || has_copy || !repo.branches.is_empty() || repo.holders.is_empty();
    let is_ordered = repo.holders.is_sorted_by(|one, other| one.node < other.node);
    if !is_ordered || (needs_target && repo.target.is_none()) {
        found.push(format!("repository {}: should not have {:?}", repo.id, repo.holders));
    }
    for holder in &repo.holders {
        if !MEMBERS.has(state, holder.node)? {
            found.push(format!("repository {}: holder {} is no member", repo.id, holder.node));
        }
    }
    Ok(())
}

fn queue(state: &dyn Read, repo: &Repository, found: &mut Vec<String>) -> Result<(), Fault> {
    let Some(own) = &repo.target else { return Ok(()) };
    for target in repo.stored_targets() {
        let first = tasks::first_in_queue(state, target)?;
        let mut merging = Vec::new();
        for task in repos::tasks_of(state, &repo.id) {
            let task = task?;
            let Some(work) = task.workflow else { continue };
            if work.branch().unwrap_or(&own.branch) != target.branch {
                continue;
            }
            merging.extend((work.stage == Stage::Merging).then_some(task.id));
            if work.code.is_some_and(|code| code.merger.is_some()) && first != Some(task.id) {
                found.push(format!("task {}: only the first of a queue has a merger", task.id));
            }
        }
        let mut queued = target.queue.clone();
        queued.sort_unstable();
        if queued != merging || queued.len() > QUEUE_MAX {
            found
                .push(format!("repository {}: queues {queued:?}, and merges {merging:?}", repo.id));
        }
        let pushes_max = if own.settings.land == LandMode::Push { PUSHES_MAX } else { 0 };
        if target.pushes.len() > pushes_max {
            found.push(format!("repository {}: should not have {:?}", repo.id, target.pushes));
        }
    }
    Ok(())
}

/// Checks a task against its added repository, if that exists.
fn broken_rules(work: &Workflow, repo: Option<&Repository>) -> Vec<&'static str> {
    let is_merging = work.stage == Stage::Merging;
    let Some(code) = &work.code else {
        return Vec::from_iter(is_merging.then_some("it is merged without commits"));
    };
    let target = repo.and_then(|repo| repo.target.as_ref());
    let needs_target = !code.is_offered && !work.stage.status().is_finished();
    let has_queue = repo.is_some_and(|repo| repo.target_for(work.branch()).is_some());
    let may_be_held = is_merging
        || (work.stage == Stage::Waiting
            && matches!(code.hold, Some(Hold::RedBase(_) | Hold::Answer)));
    let is_erased = work.stage == Stage::Cancelled
        && work.branch_tip().is_none()
        && code.base.is_none()
        && code.rescued.is_empty();
    let rules = [
        (target.is_some() || !needs_target, "its repository is gone"),
        (!is_merging || (has_queue && code.has_changes()), "it has nothing to merge"),
        (is_merging == code.approval_reason.is_some(), "only a queued one keeps its approval"),
        (code.merger.is_none() || is_merging, "only a queued one has a merger"),
        (code.hold.is_none() || may_be_held, "its hold does not fit its stage"),
        (code.purged_at.is_none() || is_erased, "it is purged and has work"),
        (code.landed.is_none() || code.approved.is_none(), "its approval outlives its landing"),
        (code.landed.is_none() || work.stage == Stage::Done, "it has landed and is not done"),
        (code.result.is_none() || code.base.is_some(), "its result has no base"),
        (code.rescued.len() <= RESCUED_MAX, "it is out of bounds"),
    ];
    rules.into_iter().filter(|(holds, _)| !holds).map(|(_, rule)| rule).collect()
}
