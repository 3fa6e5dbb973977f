//! The machines that hold a repository, and its name.
//!
//! An added repository has one name on all machines, and no other repository has that name.

use alloc::format;
use alloc::vec::Vec;

use nexus_ids::{CommitId, NodeId, RepoId};

use super::{
    Holder, Repository, Target, active_tasks, all, check_commit, check_holder, check_target_branch,
    containers, existing, repository, save, tasks_of,
};
use crate::cluster::events;
use crate::conversation::people;
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Fault, Read};
use crate::protocol::command::repos::{AddRepo, LandMode, RepoSettings, Stored, WorkerProblem};
use crate::protocol::command::workers::ProjectFacts;
use crate::protocol::limits::repos::{
    CACHE_CHARS_MAX, CACHES_MAX, CHECK_SECONDS_MAX, COMMAND_CHARS_MAX, REPOS_MAX,
};
use crate::protocol::limits::{AGENT_NAME_CHARS_MAX, CWD_BYTES_MAX};
use crate::protocol::rejection::Rejection;
use crate::protocol::reply::Reply;
use crate::protocol::{labels, texts};
use crate::work::repos::tables;
use crate::work::tasks::Offer;
use crate::work::{consent, tasks};

pub(super) fn add(context: &mut Context<'_>, add: &AddRepo) -> Result<Reply, CommandError> {
    let by = people::check_person(context)?;
    let name = tasks::project_name("name", &add.name)?;
    // The name becomes a workspace's folder, beside the hidden ones of the node.
    if name.starts_with('.') {
        let rule = "must not start with a dot; choose another name";
        return Err(Rejection::invalid("name", rule).into());
    }
    texts::check_line("folder", &add.folder, CWD_BYTES_MAX)?;
    check_target_branch(&add.branch)?;
    add.settings.as_ref().map_or(Ok(()), check_settings)?;
    crate::work::senders::check_approvers(context.state, add)?;
    add.container.as_ref().map_or(Ok(()), containers::check)?;
    let mut repo = load_or_create(context.state, &add.repo, &name)?;
    check_name_is_free(context.state, &add.repo, &name)?;
    let before = repo.clone();
    set_target(&mut repo, &name, add, context.node)?;
    repo.name.clone_from(&name);
    update_holder(&mut repo, context.node, |holder| {
        holder.folder.clone_from(&add.folder);
        if !holder.is_added {
            holder.added_index = Some(context.index);
        }
        // The machine reports a problem again if the new clone or agent has it too.
        holder.is_added = true;
        holder.problem = None;
        holder.is_copy = false;
    });
    if let Some(choice) = &add.container {
        containers::apply(&mut repo, context.node, choice);
    }
    consent::on_add(context, &mut repo, &before, add)?;
    follow_settings(&mut repo, &before, context.index);
    save(context, &repo)?;
    let detail = format!("on {}, at most {} at a time", add.branch, add.max_agents);
    events::record(context, "repo.add", Some(name.clone()), Some(detail))?;
    let offer = Offer {
        project: name,
        folder: add.folder.clone(),
        agent: add.agent.clone(),
        max_agents: add.max_agents,
        skips_approvals: add.skips_approvals,
        repo: repo.id,
        other_agents: add.other_agents.clone(),
    };
    let reply = tasks::replace_offer(context, by, offer)?;
    // A machine that has just become a worker can put its own settings in force.
    consent::schedule_settling(context, &existing(context.state, &add.repo)?)?;
    Ok(reply)
}

/// Ends the holds and problems that arose under settings which have changed.
pub(crate) fn follow_settings(repo: &mut Repository, before: &Repository, index: u64) {
    let (Some(old), Some(new)) = (&before.target, &repo.target) else { return };
    if old.settings != new.settings || before.container != repo.container {
        repo.settings_revision = Some(index);
    }
    if old.settings.land != new.settings.land {
        repo.forge_problem = None;
        for target in repo.targets_mut() {
            target.problem = None;
            target.pushes.clear();
        }
    }
}

fn check_settings(settings: &RepoSettings) -> Result<(), Rejection> {
    let caches = settings.caches.as_deref().unwrap_or_default();
    if caches.len() > CACHES_MAX {
        return Err(Rejection::invalid("caches", "must be at most 100 patterns"));
    }
    caches.iter().try_for_each(|pattern| texts::check_line("caches", pattern, CACHE_CHARS_MAX))?;
    for (field, command) in [("setup", &settings.setup), ("check", &settings.check)] {
        let Some(command) = command else { continue };
        texts::check_length(field, command, COMMAND_CHARS_MAX)?;
        if command.contains('\0') {
            return Err(Rejection::invalid(field, "must not contain a zero byte"));
        }
    }
    if settings.check_timeout_seconds.is_some_and(|it| !(1..=CHECK_SECONDS_MAX).contains(&it)) {
        return Err(Rejection::invalid("check_timeout", "must be between 1 second and 1 day"));
    }
    Ok(())
}

/// Gives a repository its target, or checks that the request agrees with the existing one.
fn set_target(
    repo: &mut Repository,
    name: &str,
    add: &AddRepo,
    node: NodeId,
) -> Result<(), Rejection> {
    let known = &repo.name;
    let queued = repo.stored_targets().find_map(|target| target.queue.first().copied());
    let Some(target) = &mut repo.target else {
        check_commit("head", &add.head)?;
        repo.target = Some(Target {
            branch: add.branch.clone(),
            head: Stored { commit: add.head.clone(), copies: Vec::from([node]) },
            settings: add.settings.clone().unwrap_or_default(),
            ..Target::default()
        });
        return Ok(());
    };
    if known != name {
        return Err(Rejection::conflict(format!(
            "name: this repository is already added as {known}; use that name"
        )));
    }
    if target.branch != add.branch {
        return Err(Rejection::conflict(format!(
            "branch: the target branch of {known} is {}; use that, or first remove the repository \
             on every machine",
            target.branch
        )));
    }
    let Some(settings) = &add.settings else { return Ok(()) };
    // Queued tasks were approved under the current mode.
    if settings.land != target.settings.land
        && let Some(task) = queued
    {
        return Err(Rejection::conflict(format!(
            "land: cannot change while task {task} is in the merge queue; wait until the queue is \
             empty, or cancel its tasks"
        )));
    }
    if settings.land == LandMode::Branch && !target.queue.is_empty() {
        return Err(Rejection::conflict(
            "land: cannot become branch while tasks are in the merge queue; wait until they have \
             landed, or cancel them",
        ));
    }
    target.settings = settings.clone();
    Ok(())
}

pub(super) fn remove(context: &mut Context<'_>, id: &RepoId) -> Result<Reply, CommandError> {
    let by = people::check_person(context)?;
    let mut repo = existing(context.state, id)?;
    let node = context.node;
    let is_last = !repo.holders.iter().any(|holder| holder.is_added && holder.node != node);
    if !is_last {
        check_holder(&repo, node)?;
    } else if let Some(task) = active_tasks(context.state, id).next().transpose()? {
        return Err(Rejection::conflict(format!(
            "repo: task {task} is unfinished, and no other machine has {}; finish or cancel its \
             tasks first",
            repo.name
        ))
        .into());
    }
    repo.holders.retain(|holder| holder.node != node);
    if is_last {
        repo.target = None;
        repo.container = None;
        repo.origin = None;
        repo.branches.clear();
        repo.forge_problem = None;
        repo.proposed = None;
        repo.holders.retain(|it| !it.is_copy);
    }
    save(context, &repo)?;
    events::record(context, "repo.remove", Some(repo.name), None)?;
    tasks::withdraw_offer_in(context, by, id)
}

/// Makes this machine a holder without a clone, unless it has added the repository.
pub(super) fn keep_copy(context: &mut Context<'_>, id: &RepoId) -> Result<Reply, CommandError> {
    let mut repo = existing(context.state, id)?;
    if repo.target.is_none() {
        return Err(repo.no_target(None).into());
    }
    update_holder(&mut repo, context.node, |it| it.is_copy = !it.is_added);
    save(context, &repo)?;
    Ok(Reply::Done)
}

/// Records the facts that a holder has read from the project file of the head.
pub(super) fn report_project(
    context: &mut Context<'_>,
    id: &RepoId,
    head: &CommitId,
    facts: &ProjectFacts,
) -> Result<Reply, CommandError> {
    let facts = ProjectFacts { needs: labels::normalized("needs", &facts.needs)?, ..*facts };
    let mut repo = existing(context.state, id)?;
    check_holder(&repo, context.node)?;
    if repo.target.as_ref().is_none_or(|target| target.head.commit != *head) {
        return Err(Rejection::conflict("head: the target branch has moved").into());
    }
    repo.project = Some(facts).filter(|facts| *facts != ProjectFacts::default());
    save(context, &repo)?;
    tasks::schedule_assignment(context)?;
    tasks::schedule_failover(context)?;
    Ok(Reply::Done)
}

/// Records this machine's problem. Tasks in progress are not affected.
pub(super) fn set_problem(
    context: &mut Context<'_>,
    id: &RepoId,
    problem: Option<WorkerProblem>,
) -> Result<Reply, CommandError> {
    if let Some(agent) = problem.as_ref().and_then(|problem| problem.agent.as_ref()) {
        texts::check_line("agent", agent, AGENT_NAME_CHARS_MAX)?;
    }
    let mut repo = existing(context.state, id)?;
    check_holder(&repo, context.node)?;
    update_holder(&mut repo, context.node, |holder| holder.problem = problem);
    save(context, &repo)?;
    tasks::schedule_assignment(context)?;
    tasks::schedule_failover(context)?;
    Ok(Reply::Done)
}

fn load_or_create(state: &dyn Read, id: &RepoId, name: &str) -> Result<Repository, CommandError> {
    check_commit("repo", id)?;
    if let Some(repo) = repository(state, id)? {
        return Ok(repo);
    }
    if tables::REPOS.count(state, tables::REPOS.all(), REPOS_MAX)? >= REPOS_MAX {
        let what = "repositories: the cluster has 200, which is the limit; remove one first";
        return Err(Rejection::full(what).into());
    }
    Ok(Repository { id: id.clone(), name: name.into(), ..Repository::default() })
}

/// Checks that no added repository with another history has a name.
fn check_name_is_free(state: &dyn Read, id: &RepoId, name: &str) -> Result<(), CommandError> {
    if super::by_name(state, name)?.is_none_or(|repo| repo.id == *id) {
        return Ok(());
    }
    let what = format!("name: another repository is already added as {name}; choose another name");
    Err(Rejection::conflict(what).into())
}

/// Changes a machine's entry among the holders, which is added if it is missing.
fn update_holder(repo: &mut Repository, node: NodeId, update: impl FnOnce(&mut Holder)) {
    let mut holder = repo.holder(node).cloned().unwrap_or_default();
    holder.node = node;
    update(&mut holder);
    repo.holders.retain(|other| other.node != node);
    repo.holders.push(holder);
    repo.holders.sort_by_key(|holder| holder.node);
}

/// Removes the holders that only `task offer` has made, once no kept task needs their commits.
pub(crate) fn release_unused(context: &mut Context<'_>, id: &RepoId) -> Result<(), Fault> {
    let has_tasks = tasks_of(context.state, id).next().transpose()?.is_some();
    let Some(mut repo) = repository(context.state, id)? else {
        return Ok(());
    };
    if has_tasks {
        return Ok(());
    }
    repo.holders.retain(|it| it.is_added || it.is_copy);
    save(context, &repo)
}

/// Removes a former member from the holders. Heads and queues stay, even without any holder,
/// because the commits may come back from a clone or a backup.
pub(crate) fn forget_member(context: &mut Context<'_>, node: NodeId) -> Result<(), Fault> {
    for mut repo in all(context.state)? {
        repo.holders.retain(|holder| holder.node != node);
        save(context, &repo)?;
    }
    Ok(())
}
