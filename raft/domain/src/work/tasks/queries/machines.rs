//! The choice of the machine that starts an agent for a task. The scheduler and the explanation of
//! why a task waits share these rules.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;

use nexus_ids::{CallerId as _, NodeId, RepoId};

use crate::cluster;
use crate::conversation::conversations::{self, node_state};
use crate::conversation::{assignments, people};
use crate::kernel::store::{Direction, Fault, Read};
use crate::protocol::command::presence::NodeState;
use crate::protocol::command::repos::WorkerProblem;
use crate::work::consent::Trust;
use crate::work::repos::{self, Repository};
use crate::work::tasks::model::Offer;
use crate::work::tasks::model::{self, WorkerConfig, Workflow};
use crate::work::tasks::queries::plan_steps;
use crate::work::tasks::queries::routing::Gate;
use crate::work::tasks::tables::WORKER_CONFIGS;

/// The reason why a machine cannot take a task, from the most lasting to the briefest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Obstacle {
    /// The machine is no worker for the task's project.
    OtherProject,
    /// The task names another machine.
    OtherMachine,
    /// The machine does not have the agent that the task names.
    NoSuchAgent,
    /// The machine lacks a label that the task or its repository needs.
    NoSuchLabel,
    Offline,
    /// The machine has reported that it cannot prepare a workspace, or start the agent.
    Broken,
    Paused,
    OverBudget,
    Busy,
}

impl Obstacle {
    /// Returns whether the machine can take the task later, without any change of its setup.
    pub(crate) fn is_temporary(self) -> bool {
        matches!(self, Self::Offline | Self::Paused | Self::OverBudget | Self::Busy)
    }
}

/// A worker machine.
pub(crate) struct Machine {
    pub(crate) node: NodeId,
    pub(crate) name: String,
    /// Its names before it was renamed, which tasks and schedules may still have.
    earlier_names: Vec<String>,
    pub(crate) config: WorkerConfig,
    pub(crate) is_up: bool,
    /// Its problems, by the repository's id.
    problems: BTreeMap<RepoId, WorkerProblem>,
    /// The repositories that need a label which it lacks.
    unfit_for: Vec<RepoId>,
    /// The number of its tasks in progress.
    load: usize,
}

impl Machine {
    /// Returns the offer for a repository, or else for the task's project.
    pub(crate) fn offer(&self, work: &Workflow, repo: Option<&RepoId>) -> Option<&Offer> {
        match repo {
            Some(repo) => self.config.offer_in(repo),
            None => self.config.offer_for(&work.project),
        }
    }

    /// Returns the offer under which the machine can take a task now.
    pub(crate) fn check(&self, work: &Workflow, repo: Option<&RepoId>) -> Result<&Offer, Obstacle> {
        let offer = self.offer(work, repo).ok_or(Obstacle::OtherProject)?;
        let mut names = self.earlier_names.iter().chain([&self.name]);
        if work.placed_on().is_some_and(|wanted| !names.any(|it| it.eq_ignore_ascii_case(wanted))) {
            return Err(Obstacle::OtherMachine);
        }
        let agent = work.agent_under(offer);
        if !offer.agents().any(|known| known.eq_ignore_ascii_case(agent)) {
            return Err(Obstacle::NoSuchAgent);
        }
        if !self.config.has_labels(work.needed_labels())
            || repo.is_some_and(|repo| self.unfit_for.contains(repo))
        {
            return Err(Obstacle::NoSuchLabel);
        }
        if !self.is_up {
            return Err(Obstacle::Offline);
        }
        if self.problem(work, offer).is_some() {
            return Err(Obstacle::Broken);
        }
        self.check_capacity(work, offer).map(|()| offer)
    }

    /// Returns the problem that keeps the machine from starting a task under an offer.
    pub(crate) fn problem(&self, work: &Workflow, offer: &Offer) -> Option<&str> {
        let WorkerProblem { why, agent } = self.problems.get(&offer.repo)?;
        let applies =
            agent.as_ref().is_none_or(|agent| agent.eq_ignore_ascii_case(work.agent_under(offer)));
        applies.then_some(why.as_str())
    }

    /// Checks that the machine may start one more agent for a task under an offer.
    pub(crate) fn check_capacity(&self, work: &Workflow, offer: &Offer) -> Result<(), Obstacle> {
        if self.config.pause_of(work.agent_under(offer)).is_some() {
            Err(Obstacle::Paused)
        } else if self.config.is_over_budget {
            Err(Obstacle::OverBudget)
        } else if self.has_room(offer) {
            Ok(())
        } else {
            Err(Obstacle::Busy)
        }
    }

    fn has_room(&self, offer: &Offer) -> bool {
        u32::try_from(self.load).is_ok_and(|load| load < offer.max_agents)
    }
}

/// The worker machines, and the repositories by which tasks are routed to them.
pub(crate) struct Machines {
    pub(crate) all: Vec<Machine>,
    /// The id of each added repository, by its name.
    pub(crate) repos: BTreeMap<String, RepoId>,
    added: Vec<Repository>,
    pub(crate) trust: Trust,
}

impl Machines {
    pub(crate) fn load(state: &dyn Read) -> Result<Self, Fault> {
        let repos = repos::all(state)?;
        let mut all = Vec::new();
        for (node, config) in worker_configs(state)? {
            let problems = repos
                .iter()
                .filter_map(|repo| Some((repo.id.clone(), repo.holder(node)?.problem.clone()?)));
            let unfit = repos.iter().filter(|repo| !config.has_labels(repo.needed_labels()));
            let member = cluster::member(state, node)?;
            all.push(Machine {
                unfit_for: unfit.map(|repo| repo.id.clone()).collect(),
                node,
                name: cluster::display_name(state, node)?,
                earlier_names: member.map(|it| it.earlier_names).unwrap_or_default(),
                config,
                is_up: node_state(state, node)? == NodeState::Up,
                problems: problems.collect(),
                load: assignments::load(state, &model::machine(node))?,
            });
        }
        let added: Vec<_> = repos.into_iter().filter(|repo| repo.target.is_some()).collect();
        let repos = added.iter().map(|repo| (repo.name.clone(), repo.id.clone())).collect();
        Ok(Self { all, repos, added, trust: Trust::load(state)? })
    }

    /// Returns an added repository.
    pub(crate) fn repository(&self, id: Option<&RepoId>) -> Option<&Repository> {
        self.added.iter().find(|repo| Some(&repo.id) == id)
    }

    pub(crate) fn get(&self, node: NodeId) -> Option<&Machine> {
        self.all.iter().find(|machine| machine.node == node)
    }

    /// Returns whether any machine may have room for a task.
    pub(crate) fn is_any_free(&self) -> bool {
        let mut open = self.all.iter().filter(|it| it.is_up && !it.config.is_over_budget);
        open.any(|machine| machine.config.offers.iter().any(|offer| machine.has_room(offer)))
    }

    /// Returns the added repository in which a task was assigned, or which its project names.
    pub(super) fn repo_of<'a>(&'a self, work: &'a Workflow) -> Option<&'a RepoId> {
        work.repo().or_else(|| self.repos.get(&work.project))
    }

    /// Returns whether only a started agent fits a task, unless it is claimed or has an owner.
    pub(crate) fn needs_worker(&self, work: &Workflow) -> bool {
        work.placement.is_some() || work.breakdown.is_some() || self.repo_of(work).is_some()
    }

    /// Returns the machines that can start a task now and consent to it, each with its offer.
    pub(crate) fn able(
        &self,
        state: &dyn Read,
        work: &Workflow,
    ) -> Result<Vec<(&Machine, &Offer)>, Fault> {
        let repo = self.repo_of(work);
        // A plan needs a repository by name, not a machine's only one.
        if (work.breakdown.is_some() && repo.is_none())
            || plan_steps::stopped_by(state, work)?.is_some()
        {
            return Ok(Vec::new());
        }
        let gate = Gate::new(state, &self.trust, work)?;
        let fitting = self.all.iter().filter_map(|it| Some((it, it.check(work, repo).ok()?)));
        let consenting = fitting.filter(|(it, offer)| {
            gate.worker(it.node, self.repository(Some(&offer.repo))).consents()
        });
        Ok(consenting.collect())
    }

    /// Chooses a machine that consents to a task. In this order, it prefers one that has not failed
    /// at the task, the `previous` one, one with the same agent, one with the checkpoint, a
    /// stationary one, one that is plugged in, and a low load.
    pub(crate) fn choose(
        &self,
        state: &dyn Read,
        work: &Workflow,
        previous: Option<NodeId>,
    ) -> Result<Option<(NodeId, &Offer)>, Fault> {
        let code = work.code.as_ref();
        let is_handed_over = code.is_some_and(|code| code.is_handed_over);
        let checkpoint = code.and_then(|code| code.checkpoint.as_ref());
        let session_agent = work.owner.as_deref().and_then(|owner| owner.caller_kind().program());
        let best = self.able(state, work)?.into_iter().min_by_key(|(it, offer)| {
            let is_previous = previous == Some(it.node);
            (
                work.former.contains(&model::machine(it.node)),
                if is_handed_over { is_previous } else { !is_previous },
                session_agent.is_some_and(|agent| agent != work.agent_under(offer)),
                checkpoint.is_some_and(|checkpoint| !checkpoint.files.copies.contains(&it.node)),
                it.config.power(),
                it.load,
                it.node,
            )
        });
        Ok(best.map(|(it, offer)| (it.node, offer)))
    }
}

/// Returns the configurations of all worker machines.
pub fn worker_configs(state: &dyn Read) -> Result<BTreeMap<NodeId, WorkerConfig>, Fault> {
    WORKER_CONFIGS.rows(state, WORKER_CONFIGS.all(), Direction::Forward).collect()
}

/// Returns whether the id belongs to a conversation whose machine has used up its daily tokens.
pub(crate) fn is_machine_over_budget(state: &dyn Read, id: &str) -> Result<bool, Fault> {
    if people::is_person(id) {
        return Ok(false);
    }
    let row = conversations::caller_row(state, id)?;
    let config = row.map(|row| WORKER_CONFIGS.get(state, row.home)).transpose()?.flatten();
    Ok(config.is_some_and(|config| config.is_over_budget))
}
