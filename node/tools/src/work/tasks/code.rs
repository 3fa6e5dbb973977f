//! Converts the commits of a task from the state's types to the contract's.

use nexus_contract::board::{
    Check, Code, Hold, HoldKind, Outcome, Overlap, PullRequestState, PullRequestStatus,
    PullRequestStep,
};
use nexus_domain::command::repos::{Approver, Stored};
use nexus_domain::tasks::{self, Task, Workflow};
use nexus_domain::{Fault, Read, TaskId, repos};
use nexus_node_format::tasks::{check_view, land_view, with_abandoned_branch};
use nexus_node_format::{time, to_u64};

use super::bases;

/// The warning about a result that nobody can approve.
const NO_APPROVER: &str = "Nobody can approve it, because the repository's only approver did the \
                           work. List another one with `nexus repo add --approver`.";

/// Returns whether a result in review is that of the only person who may approve it.
fn is_by_only_approver(repo: &repos::Repository, work: &Workflow) -> bool {
    let listed = repo.target.as_ref().and_then(|target| target.settings.approvers.as_deref());
    let is_owner = |approver: &Approver| Some(&approver.person) == work.owner.as_ref();
    work.stage == tasks::Stage::Review
        && work.repo().is_some()
        && listed.is_some_and(|listed| !listed.is_empty() && listed.iter().all(is_owner))
}

/// Returns whether the approvers of a task's repository leave nobody to approve it.
pub(super) fn lacks_approver(state: &dyn Read, task: &Task) -> Result<bool, Fault> {
    let work = task.workflow.as_ref();
    let Some((work, repo)) = work.zip(work.and_then(Workflow::repo)) else { return Ok(false) };
    Ok(repos::repository(state, repo)?.is_some_and(|repo| is_by_only_approver(&repo, work)))
}

/// Returns a task's commits, without its check.
pub(super) fn code(state: &dyn Read, task: &Task, work: &Workflow) -> Result<Option<Code>, Fault> {
    let Some(row) = &work.code else { return Ok(None) };
    let repo = repos::repository(state, &row.repo)?.unwrap_or_default();
    // The task of an offer does not land, even if its history is that of an added repository.
    let own = if work.repo().is_some() { repo.target.as_ref() } else { None };
    let target = own.map(|own| work.branch().unwrap_or(&own.branch).to_owned());
    let queue = repo.target_for(work.branch()).map(|target| target.queue).unwrap_or_default();
    let position = if row.hold.is_some() { None } else { tasks_ahead(state, &queue, task.id)? };
    let id_of = |stored: &Option<Stored>| stored.as_ref().map(|stored| stored.commit.clone());
    let overlaps = tasks::overlaps(state, task)?.into_iter();
    let mut remarks = row.remarks.clone().unwrap_or_default();
    let land = own.map(|own| own.settings.land);
    let below = bases::review(state, work, land)?;
    remarks.warnings.extend(below.warnings);
    if is_by_only_approver(&repo, work) {
        remarks.warnings.push(NO_APPROVER.to_owned());
    }
    let outcome = match remarks.outcome {
        _ if work.stage != tasks::Stage::Review => None,
        tasks::Outcome::Result => None,
        tasks::Outcome::Answer => Some(Outcome::Answer),
        tasks::Outcome::Question => Some(Outcome::Question),
        tasks::Outcome::GaveUp => Some(Outcome::GaveUp),
    };
    let submission = outcome.map_or(Ok(None), |_| tasks::last_submission(state, task.id))?;
    Ok(Some(Code {
        outcome,
        answer: submission.and_then(|step| step.evidence).map(|evidence| evidence.output),
        partial: remarks.shortfall == Some(tasks::Shortfall::Partial),
        warnings: remarks.warnings,
        approve_after: below.unapproved,
        refused_hosts: remarks.refused_hosts,
        repository: if work.project.is_empty() { repo.name } else { work.project.clone() },
        branch: target.is_some().then(|| format!("task/{}", task.id)),
        target,
        land: land.map(land_view),
        base: id_of(&row.base).map(String::from),
        commit: id_of(&row.result).map(String::from),
        checkpoint_at: row.checkpoint_at.map(time::text),
        check: None,
        queue_position: position.map(|index| to_u64(index).saturating_add(1)),
        landed: if row.is_dropped() { None } else { row.landed.clone().map(String::from) },
        dropped: if row.is_dropped() { row.landed.clone().map(String::from) } else { None },
        reverted_by: tasks::revert_of(state, work)?.map(|revert| revert.id.to_string()),
        pull_request: row.pull_request.clone(),
        pull_request_state: row.pull.as_ref().map(|pull| match pull.state {
            tasks::PullRequestState::Open => PullRequestState::Open,
            tasks::PullRequestState::Merged => PullRequestState::Merged,
            tasks::PullRequestState::Closed => PullRequestState::Closed,
        }),
        pull_request_status: row.pull.as_ref().and_then(|pull| pull.status.clone()).map(status),
        pull_request_problem: row
            .pull
            .as_ref()
            .and_then(|pull| Some(pull.problem.as_ref()?.text.clone())),
        message: row.change.as_ref().map(|change| change.message.clone()),
        approved_commit: row.approved.as_ref().map(|approved| approved.commits.result.0.clone()),
        hold: row.hold.as_ref().and_then(hold),
        stacked_on: row.stacked_on.map(|id| id.to_string()),
        purged_at: row.purged_at.map(time::text),
        rescued: row.rescued.iter().map(|(branch, _)| with_abandoned_branch(branch)).collect(),
        overlaps: overlaps.map(|(id, files)| Overlap { task: id.to_string(), files }).collect(),
    }))
}

fn status(
    tasks::PullStatus { step, open_threads, withheld, awaited }: tasks::PullStatus,
) -> PullRequestStatus {
    let step = match step {
        tasks::PullStep::AwaitsMerge => PullRequestStep::AwaitsMerge,
        tasks::PullStep::Checking => PullRequestStep::Checking,
        tasks::PullStep::Draft => PullRequestStep::Draft,
        tasks::PullStep::AwaitsReview => PullRequestStep::AwaitsReview,
        tasks::PullStep::Queued => PullRequestStep::Queued,
        tasks::PullStep::Blocked => PullRequestStep::Blocked,
    };
    PullRequestStatus { step, open_threads, withheld, awaited: awaited.unwrap_or_default() }
}

/// Counts the tasks before a queued task. The queue skips held tasks, so they do not count.
fn tasks_ahead(state: &dyn Read, queue: &[TaskId], task: TaskId) -> Result<Option<usize>, Fault> {
    let Some(index) = queue.iter().position(|id| *id == task) else { return Ok(None) };
    let mut ahead = index;
    for id in queue.iter().take(index) {
        let work = tasks::task(state, *id)?.and_then(|other| other.workflow);
        if work.is_some_and(|work| work.hold().is_some()) {
            ahead = ahead.saturating_sub(1);
        }
    }
    Ok(Some(ahead))
}

/// Converts a hold on the change. An answer or a pause is shown as the reason for waiting.
fn hold(row: &tasks::Hold) -> Option<Hold> {
    let (kind, commit, task) = match row {
        tasks::Hold::RedBase(commit) => (HoldKind::RedBase, Some(commit.0.clone()), None),
        tasks::Hold::Conflict(task) => (HoldKind::Conflict, None, Some(task.to_string())),
        tasks::Hold::Answer | tasks::Hold::Pause => return None,
        tasks::Hold::Consent => (HoldKind::Consent, None, None),
        tasks::Hold::Dependency(task) => (HoldKind::Dependency, None, Some(task.to_string())),
    };
    Some(Hold { kind, commit, task })
}

/// Returns a task's latest check. Finding it reads the task's history, so lists leave it out.
pub(super) fn last_check(state: &dyn Read, task: TaskId) -> Result<Option<Check>, Fault> {
    // The check of an earlier result says nothing about a question or partial work.
    let work = tasks::task(state, task)?.and_then(|task| task.workflow).unwrap_or_default();
    if work.outcome() != tasks::Outcome::Result {
        return Ok(None);
    }
    let is_partial =
        work.stage == tasks::Stage::Review && work.shortfall() == Some(tasks::Shortfall::Partial);
    let result = work.code.and_then(|code| code.result).map(|result| result.commit);
    let applies = |check: &nexus_domain::command::repos::Check| {
        !is_partial || (!check.passed() && Some(&check.commit) == result.as_ref())
    };
    Ok(tasks::last_check(state, task)?.filter(applies).map(check_view))
}
