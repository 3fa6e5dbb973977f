//! Converts the commits of a task from the state's types to the contract's.

use nexus_contract::board::{Check, Code, Overlap};
use nexus_domain::command::repos::Stored;
use nexus_domain::tasks::{self, Task, Work};
use nexus_domain::{Fault, Read, repos};
use nexus_node_format::{time, to_u64};

/// Returns a task's commits, without its check.
pub(super) fn code(state: &impl Read, task: &Task, work: &Work) -> Result<Option<Code>, Fault> {
    let Some(row) = &work.code else { return Ok(None) };
    let repo = repos::repository(state, &row.repo)?.unwrap_or_default();
    // The task of an offer does not land, even if its history is that of an added repository.
    let target = repo.target.filter(|_| work.repo().is_some());
    let position = target.iter().flat_map(|target| &target.queue).position(|id| *id == task.id);
    let id_of = |stored: &Option<Stored>| stored.as_ref().map(|stored| stored.commit.clone());
    let overlaps = tasks::overlaps(state, task)?.into_iter();
    Ok(Some(Code {
        repository: if work.project.is_empty() { repo.name } else { work.project.clone() },
        branch: target.is_some().then(|| format!("task/{}", task.id)),
        target: target.map(|target| target.branch),
        base: id_of(&row.base),
        commit: id_of(&row.result),
        checkpoint_at: row.checkpoint_at.map(time::text),
        check: None,
        queue_position: position.map(|index| to_u64(index).saturating_add(1)),
        landed: row.landed.clone(),
        pull_request: row.pull_request.clone(),
        rescued: row.rescued.iter().map(|(branch, _)| branch.clone()).collect(),
        overlaps: overlaps.map(|(id, files)| Overlap { task: id.to_string(), files }).collect(),
    }))
}

/// Returns a task's latest check. Finding it reads the task's history, so lists leave it out.
pub(super) fn last_check(state: &impl Read, task: u64) -> Result<Option<Check>, Fault> {
    Ok(tasks::last_check(state, task)?.map(check))
}

/// Converts a check.
pub(super) fn check(check: nexus_domain::command::repos::Check) -> Check {
    Check {
        passed: check.passed(),
        command: check.command,
        commit: check.commit,
        exit_code: check.exit_code,
        timed_out: check.timed_out,
        output: check.output,
        duration_ms: check.millis,
    }
}
