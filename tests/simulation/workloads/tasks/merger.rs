//! One attempt to land the first tasks of the queue, with the reports of `node/repos/src/queue`.

use nexus_domain::command::landing::{Batch, Candidate, Follow, Verdict};
use nexus_domain::command::repos::{LandMode, Report, Stored};
use nexus_domain::{CommitId, TaskId};

use super::follower::{follow, sync};
use super::invariants::Ended;
use super::machine::{Assignment, Board, Machine};
use super::origin::Proposal;
use super::replica::{fetch, publish};

/// Applies the queued changes to the head that this node knows, checks them, and reports the
/// outcome. No quorum confirms the assignment first: the log must refuse a replaced merger.
pub(super) async fn attempt(machine: &Machine, assignment: Assignment) -> Result<(), String> {
    sync(machine).await?;
    let board = machine.board().filter(|board| board.work_of(assignment).is_some());
    let Some((board, head)) = board.as_ref().and_then(|it| Some((it, it.head()?))) else {
        return Ok(());
    };
    if !board.mergeable.contains(&assignment.task) {
        // A removal has ended this machine's consent, and the log is about to replace the merger.
        return Ok(());
    }
    fetch(machine, head).await?;
    let mode = machine.world().mode;
    let proposed = machine.fetch_proposal(assignment.task);
    let code = board.tasks[&assignment.task].code.as_ref().unwrap();
    if proposed.is_none() && code.has_open_pull_request() {
        return Err("the log does not know yet that the pull request has ended".to_owned());
    }
    let onto = proposed.unwrap_or_else(|| head.commit.clone());
    let count = if mode == LandMode::PullRequest { 1 } else { board.mergeable.len() };
    let mut tip = onto.clone();
    let mut candidates = Vec::new();
    for task in board.mergeable.iter().take(count) {
        let work = &board.tasks[task];
        let result = work.code.as_ref().unwrap().result.as_ref().unwrap();
        fetch(machine, result).await?;
        let change = machine.world().commits.change_of(work);
        tip = machine.apply(&tip, &change);
        candidates.push(Candidate {
            task: *task,
            result: result.commit.clone(),
            commit: tip.clone(),
        });
    }
    let Candidate { task, result, .. } = candidates.last().unwrap().clone();
    let check = machine.check(&head.commit, &tip).await;
    let verdict = if machine.has_setback(15) {
        Verdict::Conflict(vec!["shared.txt".to_owned()])
    } else if !check.passed() {
        Verdict::Failed(check)
    } else {
        let tip = publish(machine, &tip).await?;
        let batch = Batch { onto: onto.clone(), candidates, tip, check: Some(check) };
        let Some(verdict) = Box::pin(land(machine, assignment, head, batch)).await? else {
            return Ok(());
        };
        verdict
    };
    let verdict = Box::new(verdict);
    machine.report(assignment, Report::Decided { task, result, onto, verdict }).await
}

/// Lands a checked batch, or returns the verdict on its last task.
async fn land(
    machine: &Machine,
    assignment: Assignment,
    head: &Stored,
    batch: Batch,
) -> Result<Option<Verdict>, String> {
    let Batch { onto, tip, check, .. } = batch.clone();
    let mode = machine.world().mode;
    let is_new = tip.commit != head.commit;
    let ended = machine.world().invariants.ended.clone();
    if mode == LandMode::PullRequest && is_new {
        let Candidate { task, result, .. } = batch.candidates[0].clone();
        let branch = format!("nexus/task-{task}");
        let intent = Report::Publishing { task, result, branch: Some(branch.clone()) };
        machine.report(assignment, intent).await?;
        confirm(machine, assignment).await?;
        let number = propose(machine, assignment.task, &onto, &tip.commit, &ended)?;
        machine.host.pause(10..1_500).await;
        let url = format!("https://forge.test/pulls/{number}");
        return Ok(Some(Verdict::Proposed { url, number, branch, tip, check }));
    }
    let counter = if batch.candidates.len() > 1 { "batch passed" } else { "single task passed" };
    machine.report(assignment, Report::Passed(Box::new(batch))).await?;
    machine.host.node.trace.count(counter);
    if mode == LandMode::Merge || !is_new {
        return Ok(None);
    }
    machine.host.pause(10..500).await;
    confirm(machine, assignment).await?;
    let from = Some(onto.clone());
    let settled = vec![tip.commit.clone()];
    if machine.has_setback(8) {
        let refused = Follow { from, to: head.clone(), lost: settled, ..Follow::default() };
        follow(machine, refused).await?;
        return Ok(Some(Verdict::Refused("pre-receive hook declined".into())));
    }
    if machine.world().origin.tip != onto {
        return Err("origin has moved".to_owned());
    }
    machine.world().publish(&onto, &tip.commit, &ended);
    machine.world().origin.move_to(&tip.commit);
    // A crash in this pause leaves a push that the log does not know to be accepted.
    machine.host.pause(10..1_500).await;
    let origin_tip = Some(tip.commit.clone());
    let accepted = Follow { from, to: tip, origin_tip, accepted: settled, ..Follow::default() };
    follow(machine, accepted).await.map(|()| None)
}

/// Pushes a task's branch, and returns the number of its pull request.
fn propose(
    machine: &Machine,
    task: TaskId,
    onto: &CommitId,
    tip: &CommitId,
    ended: &Ended,
) -> Result<u64, String> {
    let mut world = machine.world();
    let (number, proposal) = match world.origin.open_proposal(task) {
        Some(open) if open.1.tip == *onto => open,
        None if world.commits.is_ancestor(onto, &world.origin.tip) => {
            let number = world.origin.proposals.keys().last().map_or(1, |last| last + 1);
            (number, Proposal { task, base: onto.clone(), tip: tip.clone(), end: None, reviews: 0 })
        }
        _ => return Err("origin has moved".to_owned()),
    };
    world.publish(onto, tip, ended);
    world.origin.proposals.insert(number, Proposal { tip: tip.clone(), ..proposal });
    Ok(number)
}

/// Fails unless a quorum confirms the assignment. The log cannot refuse an action on origin.
async fn confirm(machine: &Machine, assignment: Assignment) -> Result<(), String> {
    let fresh = Box::pin(machine.host.node.cluster.read(|view| Board::read(view))).await;
    if fresh.is_ok_and(|it| it.stale.is_none() && it.value.work_of(assignment).is_some()) {
        return Ok(());
    }
    Err("the merge is not confirmed".to_owned())
}
