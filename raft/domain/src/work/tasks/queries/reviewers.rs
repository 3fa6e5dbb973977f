//! The machines that check a submitted result, and that make its first review.

use alloc::vec::Vec;

use nexus_ids::NodeId;

use crate::conversation::conversations::node_state;
use crate::conversation::profiles;
use crate::kernel::store::{Fault, Read};
use crate::protocol::command::board::Placement;
use crate::protocol::command::presence::NodeState;
use crate::work::pauses::Work;
use crate::work::repos::{self, Repository};
use crate::work::tasks::model::Workflow;
use crate::work::tasks::queries::fitness;
use crate::work::tasks::queries::machines::{Machines, Obstacle};
use crate::work::tasks::queries::routing::{self, Candidate, Gate};

/// Returns the machine that has to check a task's result now, if there is one.
///
/// The check runs code that nobody has reviewed. So a worker runs it only for a task that a person
/// has added or confirmed, and otherwise the machine from which the code was pushed.
pub fn checker(state: &dyn Read, work: &Workflow) -> Result<Option<NodeId>, Fault> {
    let Some(code) = work.code.as_ref() else { return Ok(None) };
    if !work.awaits_check() {
        return Ok(None);
    }
    let Some(repo) = repos::repository(state, &code.repo)? else { return Ok(None) };
    if Work::Task(work).is_paused(state)? {
        return Ok(None);
    }
    let all = routing::judge(state, &repo, work, &checkers(state, &repo, work)?)?;
    Ok(all.into_iter().find(Candidate::consents).map(|candidate| candidate.node))
}

/// Returns the machines that could check a task's result now if they consent, the best one first.
pub(super) fn checkers(
    state: &dyn Read,
    repo: &Repository,
    work: &Workflow,
) -> Result<Vec<NodeId>, Fault> {
    if work.awaits_check() { result_runners(state, repo, work) } else { Ok(Vec::new()) }
}

/// Returns the machines that may show a task's result running, by the rules for a check. The
/// task's own machine comes first.
pub fn preview_machines(state: &dyn Read, work: &Workflow) -> Result<Vec<NodeId>, Fault> {
    let repo = work.repo().map(|id| repos::repository(state, id)).transpose()?.flatten();
    let Some(repo) = repo else { return Ok(Vec::new()) };
    let all = routing::judge(state, &repo, work, &result_runners(state, &repo, work)?)?;
    let mut nodes = Vec::from_iter(all.into_iter().filter(Candidate::consents).map(|it| it.node));
    nodes.sort_by_key(|node| work.started.as_ref().is_none_or(|it| it.node != *node));
    Ok(nodes)
}

/// Returns the machines that could run a task's unreviewed code now, the best one first.
fn result_runners(
    state: &dyn Read,
    repo: &Repository,
    work: &Workflow,
) -> Result<Vec<NodeId>, Fault> {
    let mut found = Vec::new();
    let Some(code) = &work.code else { return Ok(found) };
    let workers = repos::workers(state, &repo.id)?;
    let mut nodes = if work.is_confirmed { workers.clone() } else { Vec::new() };
    nodes.extend(code.pushed_from.filter(|node| !nodes.contains(node)));
    let mut nodes = fitness::fitting(state, nodes, work, repo)?;
    nodes.sort_by_key(|node| (!workers.contains(node), code.pushed_from != Some(*node)));
    for node in nodes {
        // A check needs no agent.
        let has_workspaces = repo.holder(node).is_some_and(|holder| {
            holder.is_added && holder.problem.as_ref().is_none_or(|it| it.agent.is_some())
        });
        if has_workspaces && node_state(state, node)? == NodeState::Up {
            found.push(node);
        }
    }
    Ok(found)
}

/// Returns the machine that has to make a task's first review now, if there is one: a worker that
/// has the profile's agent, preferably the task's own.
pub fn first_review_machine(state: &dyn Read, work: &Workflow) -> Result<Option<NodeId>, Fault> {
    if Work::Task(work).is_paused(state)? {
        return Ok(None);
    }
    choose_machine(state, work, work)
}

/// Chooses the machine of a first review among those that consent to `judged`.
pub(crate) fn choose_machine(
    state: &dyn Read,
    work: &Workflow,
    judged: &Workflow,
) -> Result<Option<NodeId>, Fault> {
    let (Some(name), Some(repo)) = (&work.first_reviewer, work.repo()) else { return Ok(None) };
    let Some(profile) = profiles::profile(state, name)? else { return Ok(None) };
    let placement = Placement { agent: Some(profile.settings.agent), ..Placement::default() };
    let wanted = Workflow { placement: Some(placement), ..Workflow::default() };
    let machines = Machines::load(state)?;
    let own = work.started.as_ref().map(|it| it.node);
    let gate = Gate::new(state, &machines.trust, judged)?;
    // A review does not count towards a worker's agents, or it would wait behind every task.
    let able = (machines.all.iter()).filter(|machine| {
        matches!(machine.check(&wanted, Some(repo)), Ok(_) | Err(Obstacle::Busy))
            && gate.worker(machine.node, machines.repository(Some(repo))).consents()
    });
    Ok(able.map(|machine| machine.node).min_by_key(|node| (own != Some(*node), *node)))
}
