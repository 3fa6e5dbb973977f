//! Routing by consent: the machines that may take a task's next step, and those whose owners are
//! asked if none may. [`crate::work::consent`] has the rule.

use alloc::string::String;
use alloc::vec::Vec;

use nexus_ids::{NodeId, TaskId};

use crate::conversation::conversations::{self, CallerRow, node_state};
use crate::conversation::people;
use crate::kernel::store::{Direction, Fault, Read};
use crate::protocol::command::presence::NodeState;
use crate::protocol::command::repos::LandMode;
use crate::protocol::limits::team::SCAN_MAX;
use crate::work::consent::{self, Block, TaskSources, Trust};
use crate::work::pauses::Work;
use crate::work::repos::{self, Repository};
use crate::work::tasks::model::{Hold, Stage, Task, Workflow};
use crate::work::tasks::queries::machines::{Machines, Obstacle};
use crate::work::tasks::queries::waiting::Waiting;
use crate::work::tasks::queries::{fitness, mergers, open_agents, reviewers};
use crate::work::tasks::tables::{TASK_SOURCES, TASKS};

/// A machine that could take a task's next step, and the consent that it lacks.
pub(crate) struct Candidate {
    pub(crate) node: NodeId,
    /// The task's sources that lack its consent.
    pub(crate) missing: Vec<NodeId>,
    /// True if those include the machine of an approval that it would push.
    pub(crate) lacks_push: bool,
    is_declined: bool,
    block: Option<Block>,
}

impl Candidate {
    pub(crate) fn consents(&self) -> bool {
        self.missing.is_empty() && self.block.is_none()
    }

    /// Returns whether its owner has yet to answer about the task itself.
    pub(crate) fn is_asked(&self) -> bool {
        !self.missing.is_empty() && !self.is_declined
    }

    pub(crate) fn has_declined_task(&self) -> bool {
        !self.missing.is_empty() && self.is_declined
    }
}

/// The consent rule, applied to one task.
pub(crate) struct Gate<'a> {
    trust: &'a Trust,
    work: &'a Workflow,
    sources: TaskSources,
}

impl<'a> Gate<'a> {
    pub(crate) fn new(
        state: &dyn Read,
        trust: &'a Trust,
        work: &'a Workflow,
    ) -> Result<Self, Fault> {
        Ok(Self { trust, work, sources: TaskSources::load(state, work)? })
    }

    fn candidate(&self, node: NodeId, agent: Option<&str>) -> Candidate {
        let missing = self.sources.missing(self.trust, node, agent);
        let is_declined = self.sources.is_declined(node);
        Candidate { node, missing, lacks_push: false, is_declined, block: None }
    }

    /// Judges a machine that would run the task in a repository, or without one, under an offer.
    pub(super) fn worker(&self, node: NodeId, repo: Option<&Repository>) -> Candidate {
        let mut candidate = self.candidate(node, None);
        let Some(repo) = repo else { return candidate };
        candidate.block = consent::block(self.trust, repo, self.work.branch(), node);
        let mode = repo.target.as_ref().map(|target| target.settings.land);
        if self.work.stage == Stage::Merging
            && matches!(mode, Some(LandMode::Push | LandMode::PullRequest))
            && let Some(approver) = self.sources.missing_push(self.trust, node)
        {
            candidate.missing.push(approver);
            candidate.lacks_push = true;
        }
        candidate
    }

    /// Judges the machine of an open agent; `None` for a person, or an agent that is gone.
    fn agent(&self, state: &dyn Read, id: &str) -> Result<Option<Candidate>, Fault> {
        if people::is_person(id) {
            return Ok(None);
        }
        Ok(consent::machine_of(state, id)?.map(|node| self.candidate(node, Some(id))))
    }

    /// Returns whether the task may go to a person or open agent.
    pub(crate) fn admits(&self, state: &dyn Read, id: &str) -> Result<bool, Fault> {
        Ok(self.agent(state, id)?.is_none_or(|candidate| candidate.consents()))
    }
}

/// Returns whether a task's owner may be given its current instructions.
pub(crate) fn may_instruct(state: &dyn Read, work: &Workflow) -> Result<bool, Fault> {
    let (Some(owner), Some(_)) = (&work.owner, work.ledger()) else { return Ok(true) };
    match &work.started {
        Some(started) => may_run(state, &Trust::load(state)?, work, started.node),
        None => Gate::new(state, &Trust::load(state)?, work)?.admits(state, owner),
    }
}

/// Returns whether a machine consents to a task that has begun, whatever the settings and the head.
pub(crate) fn may_run(
    state: &dyn Read,
    trust: &Trust,
    work: &Workflow,
    node: NodeId,
) -> Result<bool, Fault> {
    if work.ledger().is_none() && work.profile().is_none() {
        return Ok(true);
    }
    let repo = work.repo().map(|id| repos::repository(state, id)).transpose()?.flatten();
    Ok(Gate::new(state, trust, work)?.worker(node, repo.as_ref()).missing.is_empty())
}

/// Judges some holders of a task's repository.
pub(super) fn judge(
    state: &dyn Read,
    repo: &Repository,
    work: &Workflow,
    nodes: &[NodeId],
) -> Result<Vec<Candidate>, Fault> {
    let trust = Trust::load(state)?;
    let gate = Gate::new(state, &trust, work)?;
    Ok(nodes.iter().map(|node| gate.worker(*node, Some(repo))).collect())
}

/// Returns the machines that may merge a queued task now.
pub(crate) fn mergers(
    state: &dyn Read,
    repo: &Repository,
    work: &Workflow,
) -> Result<Vec<NodeId>, Fault> {
    if Work::Task(work).is_paused(state)? {
        return Ok(Vec::new());
    }
    let fitting = fitness::fitting(state, mergers::mergers(state, repo)?, work, repo)?;
    let all = judge(state, repo, work, &fitting)?;
    Ok(all.into_iter().filter(Candidate::consents).map(|it| it.node).collect())
}

/// Returns the hold for a queued task that would otherwise block the tasks behind it.
pub(crate) fn needed_hold(state: &dyn Read, work: &Workflow) -> Result<Option<Hold>, Fault> {
    if work.stage == Stage::Merging && Work::Task(work).is_paused(state)? {
        return Ok(Some(Hold::Pause));
    }
    Ok(lacks_consent_to_merge(state, work)?.then_some(Hold::Consent))
}

/// Returns whether a task is queued, and machines could merge other tasks but not this one.
pub(crate) fn lacks_consent_to_merge(state: &dyn Read, work: &Workflow) -> Result<bool, Fault> {
    let is_queued = work.ledger().is_some() && work.stage == Stage::Merging;
    if !is_queued {
        return Ok(false);
    }
    let Some(id) = work.repo() else { return Ok(false) };
    let repo = repos::repository(state, id)?.unwrap_or_default();
    let fitting = fitness::fitting(state, mergers::mergers(state, &repo)?, work, &repo)?;
    let all = judge(state, &repo, work, &fitting)?;
    Ok(all.iter().any(|it| it.block.is_none()) && !all.iter().any(Candidate::consents))
}

/// The machines and idle open agents to which tasks can go.
pub(crate) struct Routing {
    machines: Machines,
    idle: Vec<CallerRow>,
}

impl Routing {
    pub(crate) fn load(state: &dyn Read) -> Result<Self, Fault> {
        let mut idle = conversations::peers(state, None, usize::MAX)?;
        idle.retain(open_agents::is_idle);
        Ok(Self { machines: Machines::load(state)?, idle })
    }

    /// Returns the machines that are up and could take a task's next step, if none of them
    /// consents.
    pub(crate) fn awaited(
        &self,
        state: &dyn Read,
        task: &Task,
        work: &Workflow,
    ) -> Result<Vec<Candidate>, Fault> {
        let mut found: Vec<Candidate> = Vec::new();
        for candidate in self.candidates(state, task, work)? {
            if node_state(state, candidate.node)? != NodeState::Up {
                continue;
            }
            if candidate.consents() {
                return Ok(Vec::new());
            }
            if found.iter().all(|known| known.node != candidate.node) {
                found.push(candidate);
            }
        }
        Ok(found)
    }

    /// Returns the machines whose declined settings or head stop a task of a repository, unless
    /// another machine can take the task or is being asked.
    pub(crate) fn blockers(
        &self,
        state: &dyn Read,
        repo: &Repository,
        task: &Task,
        work: &Workflow,
    ) -> Result<Vec<NodeId>, Fault> {
        if self.machines.repo_of(work) != Some(&repo.id) {
            return Ok(Vec::new());
        }
        let all = self.awaited(state, task, work)?;
        let is_blocked = |it: &Candidate| it.block == Some(Block::Declined);
        let is_stuck = all.iter().all(|it| is_blocked(it) || it.has_declined_task());
        Ok(all.iter().filter(|it| is_stuck && is_blocked(it)).map(|it| it.node).collect())
    }

    /// Returns the candidates for a task's next step, including workers that are away.
    pub(crate) fn candidates(
        &self,
        state: &dyn Read,
        task: &Task,
        work: &Workflow,
    ) -> Result<Vec<Candidate>, Fault> {
        let gate = Gate::new(state, &self.machines.trust, work)?;
        if work.stage == Stage::Ready {
            return self.starters(state, task, &gate);
        }
        let Some(repo) = self.machines.repository(work.repo()) else { return Ok(Vec::new()) };
        let mut nodes = reviewers::checkers(state, repo, work)?;
        if work.stage == Stage::Merging && matches!(work.hold(), None | Some(Hold::Consent)) {
            nodes = mergers::mergers(state, repo)?;
            let allowed = repos::landing_machines(state, repo)?;
            let away =
                self.machines.all.iter().filter(|it| !it.is_up && allowed.contains(&it.node));
            nodes.extend(away.filter_map(|it| it.config.offer_in(&repo.id).map(|_| it.node)));
            let fitting = fitness::fitting(state, nodes.clone(), work, repo)?;
            nodes.retain(|node| fitting.contains(node));
        }
        Ok(nodes.into_iter().map(|node| gate.worker(node, Some(repo))).collect())
    }

    /// Returns the candidates for a ready task, by the scheduler's rules.
    fn starters(
        &self,
        state: &dyn Read,
        task: &Task,
        gate: &Gate<'_>,
    ) -> Result<Vec<Candidate>, Fault> {
        let machines = &self.machines;
        let work = gate.work;
        if let Some(owner) = work.owner.as_ref()
            && work.started.is_none()
        {
            return Ok(Vec::from_iter(gate.agent(state, owner)?));
        }
        let repo = machines.repo_of(work);
        let mut found = Vec::new();
        if work.is_confirmed {
            for machine in &machines.all {
                if machine.check(work, repo).err().is_none_or(Obstacle::is_temporary)
                    && let Some(offer) = machine.offer(work, repo)
                {
                    found.push(gate.worker(machine.node, machines.repository(Some(&offer.repo))));
                }
            }
        }
        if !machines.needs_worker(work) {
            for row in &self.idle {
                if open_agents::suits(state, task, work, row)? {
                    found.extend(gate.agent(state, &row.id)?);
                }
            }
        }
        Ok(found)
    }
}

/// Explains a task that waits for consent; `None` if it does not.
pub(super) fn waiting(
    state: &dyn Read,
    task: &Task,
    work: &Workflow,
) -> Result<Option<Waiting>, Fault> {
    if !matches!(work.stage, Stage::Ready | Stage::Merging) && !work.awaits_check() {
        return Ok(None);
    }
    let machines = Machines::load(state)?;
    // Lists explain every task, so agents are read only for a task that could go to one.
    let routing = if !machines.needs_worker(work) {
        Routing::load(state)?
    } else {
        Routing { machines, idle: Vec::new() }
    };
    let mut asked = Vec::new();
    let mut declined = Vec::new();
    for candidate in routing.awaited(state, task, work)? {
        if candidate.has_declined_task() || candidate.block == Some(Block::Declined) {
            declined.push(candidate.node);
        } else {
            asked.push(candidate.node);
        }
    }
    if asked.is_empty() {
        return Ok((!declined.is_empty()).then_some(Waiting::Declined(declined)));
    }
    Ok(Some(Waiting::Consent(asked)))
}

/// Returns a waiting task that every remaining candidate has declined, as after the removal of
/// the last machine that had not.
pub(crate) fn first_declined_by_all(state: &dyn Read) -> Result<Option<TaskId>, Fault> {
    let range = TASK_SOURCES.prefix_range::<String>(consent::DECLINED);
    let mut keys = TASK_SOURCES.keys(state, range, Direction::Forward).take(SCAN_MAX).peekable();
    if keys.peek().is_none() {
        return Ok(None);
    }
    let routing = Routing::load(state)?;
    for key in keys {
        let task = TASKS.require(state, key?.1)?;
        let Some(work) = &task.workflow else { continue };
        let all = routing.candidates(state, &task, work)?;
        if !all.is_empty() && all.iter().all(Candidate::has_declined_task) {
            return Ok(Some(task.id));
        }
    }
    Ok(None)
}
