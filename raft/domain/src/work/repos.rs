//! Replicated git repositories. The log holds their refs, and their holders keep the objects.
//!
//! A repository that a person has added has a target branch and a merge queue. One that remains
//! from `task offer` of release 0.28 has neither, and merely keeps its tasks' results.
//!
//! `holders` adds and removes repositories, `containers` sets their containers, `refs` moves the
//! head and checks commits and branch names, and `truncation` makes every command fit an entry. The
//! refs of a task are part of the task, so [`crate::work::tasks`] applies the commands that change
//! them, and runs the merge queue. `targets` makes branches follow origin, `origin` records which
//! one that is, `renaming` renames a target, and `alerts` lists problems.

mod alerts;
mod containers;
mod holders;
mod origin;
mod refs;
mod renaming;
pub(crate) mod tables;
mod targets;
mod truncation;

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};
use nexus_ids::{CommitId, NodeId, RepoId, TaskId};

use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Direction, Fault, Read};
use crate::protocol::command::RepoCommand;
use crate::protocol::command::landing::Batch;
use crate::protocol::command::repos::{LandMode, RepoSettings, Stored, WorkerProblem};
use crate::protocol::command::workers::ProjectFacts;
use crate::protocol::event::Event;
use crate::protocol::problem::Problem;
use crate::protocol::rejection::{EntityKind, Rejection};
use crate::protocol::reply::Reply;
use crate::work::consent::{self, Backlog, Mover, ProposedSettings, SharedSettings};
use crate::work::repos::tables::REPOS;
use crate::work::tasks::tables::{REPO_TASKS, TASKS};
use crate::work::tasks::{self, Task};

pub use crate::protocol::command::repos::{Container, NetworkAccess};
pub use crate::work::repos::alerts::{Alert, alerts, permanent_merger_advice};
pub use crate::work::repos::containers::is_image_name;
pub(crate) use crate::work::repos::holders::{follow_settings, forget_member, release_unused};
pub use crate::work::repos::origin::other_origin;
pub(crate) use crate::work::repos::refs::{
    check_branch, check_commit, check_holder, check_stored, move_head,
};
pub(crate) use crate::work::repos::targets::check_target_branch;

/// The group in the index of a repository's tasks for the unfinished ones that need its target.
pub(crate) const ACTIVE_TASKS: u8 = 0;
/// The group for its finished tasks, and for those of offers.
pub(crate) const OTHER_TASKS: u8 = 1;

/// A repository.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Repository {
    /// The root commit on the first-parent line of its target branch.
    #[n(0)]
    pub id: RepoId,
    /// The name by which tasks refer to it; without a target, the project of its first offer.
    #[n(1)]
    pub name: String,
    /// The target branch, if a person has added the repository.
    #[n(2)]
    pub target: Option<Target>,
    /// The machines that keep a replica. After they have all left the cluster, as in a restore, a
    /// repository with a target has none until it is added again.
    #[n(3)]
    pub holders: Vec<Holder>,
    /// The container of its agents and commands.
    #[n(4)]
    pub container: Option<Container>,
    /// The other target branches, without settings or a reviewer.
    #[cbor(n(5), with = "crate::protocol::omitted", has_nil)]
    pub branches: Vec<Target>,
    /// The reason why pull requests cannot be followed.
    #[n(6)]
    pub forge_problem: Option<Problem>,
    /// The log index of the last change of its settings or container.
    #[n(7)]
    pub settings_revision: Option<u64>,
    /// The log index at which the forge's latest problem began.
    #[n(8)]
    pub forge_problem_index: Option<u64>,
    /// The settings that wait for consent.
    #[n(9)]
    pub proposed: Option<Box<ProposedSettings>>,
    /// The addresses of its one origin.
    #[n(10)]
    pub origin: Option<Vec<String>>,
    /// The facts of its project file, unless they are the default.
    #[n(11)]
    pub project: Option<ProjectFacts>,
}

impl Repository {
    /// Returns the labels that its workers must have.
    #[must_use]
    pub fn needed_labels(&self) -> &[String] {
        self.project.as_ref().map_or(&[], |facts| &facts.needs)
    }

    /// Returns a machine's entry among the holders.
    #[must_use]
    pub fn holder(&self, node: NodeId) -> Option<&Holder> {
        self.holders.iter().find(|holder| holder.node == node)
    }

    /// Returns the reason why a machine can neither prepare workspaces nor run checks.
    pub(crate) fn workspace_problem(&self, node: NodeId) -> Option<&str> {
        let problem = self.holder(node)?.problem.as_ref()?;
        problem.agent.is_none().then_some(problem.why.as_str())
    }
}

/// The branch on which accepted work lands.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Target {
    /// The branch's name.
    #[n(0)]
    pub branch: String,
    /// The branch's newest commit.
    #[n(1)]
    pub head: Stored,
    /// The settings.
    #[n(2)]
    pub settings: RepoSettings,
    /// The tip of this branch on origin, as last seen.
    #[n(3)]
    pub origin_tip: Option<CommitId>,
    /// The reason why origin cannot be followed or pushed to.
    #[n(4)]
    pub problem: Option<Problem>,
    /// The merge queue: accepted tasks, in the order in which they land.
    #[n(5)]
    pub queue: Vec<TaskId>,
    /// The profile that reviews each submission before its approver.
    #[n(6)]
    pub reviewer: Option<String>,
    /// The batches whose push has begun, and has no known outcome.
    #[cbor(n(7), with = "crate::protocol::omitted", has_nil)]
    pub pushes: Vec<Batch>,
    /// The earlier heads with work that this branch lacks.
    #[cbor(n(8), with = "crate::protocol::omitted", has_nil)]
    pub rescued: Vec<RescuedHead>,
    /// The log index at which its latest problem began.
    #[n(9)]
    pub problem_index: Option<u64>,
    /// The time at which the branch last dropped a landed task.
    #[n(10)]
    pub dropped_at: Option<u64>,
    /// The machines that have chosen `reviewer`; empty if an older release recorded it.
    #[cbor(n(11), with = "crate::protocol::omitted", has_nil)]
    pub reviewer_chosen_on: Vec<NodeId>,
}

/// An earlier head, which is kept until a person deletes its branch.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct RescuedHead {
    /// The branch, such as `rescued/head-1a2b3c4`.
    #[n(0)]
    pub branch: String,
    /// The commit.
    #[n(1)]
    pub head: Stored,
    /// The reason why the target branch has left it.
    #[n(2)]
    pub why: Problem,
}

/// A machine that keeps a replica of a repository. The number 7 is retired.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Holder {
    /// The machine.
    #[n(0)]
    pub node: NodeId,
    /// The owner's clone on that machine.
    #[n(1)]
    pub folder: String,
    /// True if a person added the repository there. Otherwise it only keeps commits.
    #[n(2)]
    pub is_added: bool,
    /// The reason why the machine cannot start tasks, as it last reported.
    #[n(4)]
    pub problem: Option<WorkerProblem>,
    /// True if the machine's owner has agreed only to containers; `None` means false. No other
    /// machine can change this.
    #[cbor(n(5), with = "crate::protocol::omitted", has_nil)]
    pub needs_container: bool,
    /// True if the machine only keeps a copy, without a clone.
    #[cbor(n(6), with = "crate::protocol::omitted", has_nil)]
    pub is_copy: bool,
    /// The changes of settings that are in force without the machine's consent.
    #[n(8)]
    pub unaccepted_settings: Option<Box<Backlog<SharedSettings>>>,
    /// The moves of each target branch that lack the machine's consent.
    #[cbor(n(9), with = "crate::protocol::omitted", has_nil)]
    pub unaccepted_heads: BTreeMap<String, Backlog<CommitId>>,
    /// The address of its clone's origin, as the machine last reported; empty if the clone has
    /// none.
    #[n(10)]
    pub origin: Option<String>,
    /// The log index at which a person added the repository there, unless a release has not
    /// recorded that.
    #[n(11)]
    pub added_index: Option<u64>,
}

/// Returns a repository.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn repository(state: &dyn Read, id: &RepoId) -> Result<Option<Repository>, Fault> {
    REPOS.get(state, id)
}

/// Returns all repositories, by id.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn all(state: &dyn Read) -> Result<Vec<Repository>, Fault> {
    REPOS.rows(state, REPOS.all(), Direction::Forward).map(|row| Ok(row?.1)).collect()
}

/// Returns the added repository with a name, in any case. Such names are unique.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn by_name(state: &dyn Read, name: &str) -> Result<Option<Repository>, Fault> {
    let is_named = |repo: &Repository| repo.name.eq_ignore_ascii_case(name.trim());
    Ok(all(state)?.into_iter().find(|repo| repo.target.is_some() && is_named(repo)))
}

/// Returns the kept tasks that were ever assigned in a repository, unfinished ones first.
pub fn tasks_of<'a>(
    state: &'a dyn Read,
    repo: &RepoId,
) -> impl Iterator<Item = Result<Task, Fault>> + use<'a> {
    let range = REPO_TASKS.prefix_range::<String>(repo);
    REPO_TASKS.keys(state, range, Direction::Forward).map(move |key| TASKS.require(state, key?.2))
}

/// Returns the unfinished tasks that were assigned in an added repository. Unlike [`tasks_of`],
/// this does not get slower as finished tasks pile up.
pub fn unfinished_tasks_of<'a>(
    state: &'a dyn Read,
    repo: &RepoId,
) -> impl Iterator<Item = Result<Task, Fault>> + use<'a> {
    active_tasks(state, repo).map(move |id| TASKS.require(state, id?))
}

/// Returns the numbers of the unfinished tasks that were assigned in an added repository.
pub(crate) fn active_tasks<'a>(
    state: &'a dyn Read,
    repo: &RepoId,
) -> impl Iterator<Item = Result<TaskId, Fault>> + use<'a> {
    let range = REPO_TASKS.prefix_range::<(String, u8)>((repo, ACTIVE_TASKS));
    REPO_TASKS.keys(state, range, Direction::Forward).map(|key| Ok(key?.2))
}

/// Returns the machines that run the tasks of an added repository, whether they are up or not.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn workers(state: &dyn Read, repo: &RepoId) -> Result<Vec<NodeId>, Fault> {
    let configs = tasks::worker_configs(state)?.into_iter();
    let workers = configs.filter(|(_, config)| config.offer_in(repo).is_some());
    Ok(workers.map(|(node, _)| node).collect())
}

/// Returns the machines that follow origin, whether they are up or not: the workers, or else the
/// machines that have added the repository. Machines with another origin are left out, and so
/// are temporary ones.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn origin_followers(state: &dyn Read, id: &RepoId) -> Result<Vec<NodeId>, Fault> {
    let repo = repository(state, id)?.unwrap_or_default();
    let mut added = Vec::new();
    for holder in permanent_holders(state, &repo)? {
        if other_origin(state, &repo, holder.node, holder.origin.as_deref())?.is_none() {
            added.push(holder.node);
        }
    }
    let mut workers = workers(state, id)?;
    workers.retain(|worker| added.contains(worker));
    Ok(if workers.is_empty() { added } else { workers })
}

/// Returns the permanent machines that have added a repository.
fn permanent_holders<'a>(state: &dyn Read, repo: &'a Repository) -> Result<Vec<&'a Holder>, Fault> {
    let mut found = Vec::new();
    for holder in &repo.holders {
        if holder.is_added && !crate::work::senders::is_restricted(state, holder.node)? {
            found.push(holder);
        }
    }
    Ok(found)
}

/// Returns the machines that may merge, whether they are up or not. A temporary machine is among
/// them only if it is a worker, and landing does not involve origin.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn landing_machines(state: &dyn Read, repo: &Repository) -> Result<Vec<NodeId>, Fault> {
    let land = repo.target.as_ref().map(|target| target.settings.land);
    if matches!(land, Some(LandMode::Push | LandMode::PullRequest)) {
        return origin_followers(state, &repo.id);
    }
    let workers = workers(state, &repo.id)?;
    if workers.is_empty() {
        return Ok(permanent_holders(state, repo)?.iter().map(|holder| holder.node).collect());
    }
    Ok(workers)
}

/// Returns a repository, or a `NotFound` refusal.
pub(crate) fn existing(state: &dyn Read, id: &RepoId) -> Result<Repository, CommandError> {
    Ok(repository(state, id)?.ok_or_else(|| Rejection::not_found(EntityKind::Repository, id))?)
}

/// Writes a repository if it has changed. One without a target and without holders is deleted.
pub(crate) fn save(context: &mut Context<'_>, repo: &Repository) -> Result<(), Fault> {
    let after = (repo.target.is_some() || !repo.holders.is_empty()).then_some(repo);
    if repository(context.state, &repo.id)?.as_ref() == after {
        return Ok(());
    }
    match after {
        Some(repo) => REPOS.put(context.state, &repo.id, repo)?,
        None => REPOS.delete(context.state, &repo.id)?,
    }
    context.events.push(Event::Repo { id: repo.id.clone() });
    consent::schedule_settling(context, repo)?;
    tasks::schedule_release(context)
}

pub(crate) fn run(context: &mut Context<'_>, command: &RepoCommand) -> Result<Reply, CommandError> {
    match command.clone().truncated() {
        RepoCommand::Add(add) => holders::add(context, &add),
        RepoCommand::Remove { repo } => holders::remove(context, &repo),
        RepoCommand::SetAgents { repo, other_agents } => {
            tasks::set_other_agents(context, &repo, other_agents)
        }
        RepoCommand::MoveHead { repo, from, to } => {
            let movers = [Mover::Machine(context.node)];
            move_head(context, &repo, None, &from, &to, &movers)
        }
        RepoCommand::PushResult { task, from, base, result, token } => {
            tasks::push_result(context, task, from.as_ref(), &base, &result, token.as_deref())
        }
        RepoCommand::SetOrigin { repo, tip, problem } => {
            refs::set_origin(context, &repo, tip, problem)
        }
        RepoCommand::Report { task, epoch, tokens, millis, report } => {
            tasks::report(context, task, epoch, tasks::Used { tokens, millis }, &report)
        }
        RepoCommand::Rescued { task, branch, commit } => {
            tasks::keep_rescued(context, task, branch, commit)
        }
        RepoCommand::Pause(pause) => tasks::pause(context, pause),
        RepoCommand::Unpause { agent } => tasks::unpause(context, &agent),
        RepoCommand::SetProblem { repo, problem } => holders::set_problem(context, &repo, problem),
        RepoCommand::Follow(follow) => targets::follow(context, &follow),
        RepoCommand::SetStuck { repo, branch, problem } => {
            targets::set_stuck(context, &repo, branch.as_deref(), problem)
        }
        RepoCommand::DropRescued { repo, branch } => targets::drop_rescued(context, &repo, &branch),
        RepoCommand::PullRequest { task, number, news } => {
            tasks::observe_pull_request(context, task, number, &news)
        }
        RepoCommand::Revert { task, base, result, change } => {
            tasks::revert(context, task, &base, &result, change)
        }
        RepoCommand::Purge { task } => tasks::purge(context, task),
        RepoCommand::ReportProject { repo, head, facts } => {
            holders::report_project(context, &repo, &head, &facts)
        }
        RepoCommand::KeepCopy { repo } => holders::keep_copy(context, &repo),
        RepoCommand::KeepText(part) => tasks::keep_text_part(context, &part),
        RepoCommand::ReportOrigin { repo, address } => origin::report(context, &repo, address),
        RepoCommand::ChooseOrigin { repo, address, is_alias } => {
            origin::choose(context, &repo, address, is_alias)
        }
        RepoCommand::RenameTarget { repo, branch, tasks } => {
            renaming::rename_target(context, &repo, branch, &tasks)
        }
    }
}
