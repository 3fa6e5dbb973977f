//! The callers who may approve the tasks of a repository.
//!
//! A change that will land needs a person, or an agent that a person chose for that task. By
//! default, the people who have added the repository approve, revert and push. If it lists
//! approvers, only they do, and only their machines change the list.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use nexus_ids::{CallerId as _, NodeId, RepoId, TaskId};

use super::is_restricted;
use crate::cluster::{self, Member};
use crate::conversation::{conversations, people};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Fault, Read};
use crate::protocol::command::agents::Grantee;
use crate::protocol::command::board::Move;
use crate::protocol::command::repos::{AddRepo, Approver, LandMode, RepoSettings};
use crate::protocol::command::{Command, RepoCommand};
use crate::protocol::entry::Actor;
use crate::protocol::limits::repos::APPROVERS_MAX;
use crate::protocol::rejection::Rejection;
use crate::work::consent::{Ledger, Trust};
use crate::work::repos;
use crate::work::tasks::{self, CodeChange, Task, Workflow};

/// Returns the refusal of a command that needs an approver, if its sender is none.
pub(super) fn refusal(
    context: &Context<'_>,
    command: &Command,
) -> Result<Option<Rejection>, Fault> {
    if let Some((task, Move::Accept)) = command.task_move() {
        refuse_approval(context, task, false)
    } else if let Command::Repo(RepoCommand::Revert { task, .. }) = command {
        refuse_approval(context, *task, true)
    } else if let Some((repo, ..)) = command.direct_push() {
        refuse_proposed_push(context, repo)
    } else if let Command::Repo(
        RepoCommand::ChooseOrigin { repo, .. } | RepoCommand::RenameTarget { repo, .. },
    ) = command
    {
        refuse_proposed_push(context, repo)
    } else if let Command::Repo(RepoCommand::Add(add)) = command {
        refuse_new_list(context.state, context.node, add)
    } else {
        Ok(None)
    }
}

/// Returns whether a caller could approve a task, and so may be asked for its review.
pub(crate) fn can_review(
    state: &dyn Read,
    task: &Task,
    work: &Workflow,
    caller: &str,
) -> Result<bool, Fault> {
    let home = match conversations::caller_row(state, caller)? {
        Some(row) => Some(row.home),
        None => people::unregistered_owner(state, caller)?,
    };
    let Some(home) = home else { return Ok(false) };
    if is_restricted(state, home)? {
        return Ok(false);
    }
    let settings = settings_of(state, work.repo())?.unwrap_or_default();
    // A person's home follows their last call, and may not be their listed machine.
    let listed = settings.listed_approvers().iter().find(|it| is_named(it, caller));
    let node = listed.and_then(|it| it.node).unwrap_or(home);
    Ok(refuse_caller(state, task, work, (node, caller), false, false)?.is_none())
}

/// Validates the approvers that a command lists. Those listed already may have left the cluster.
pub(crate) fn check_approvers(state: &dyn Read, add: &AddRepo) -> Result<(), CommandError> {
    let Some(wanted) = add.settings.as_ref().and_then(|it| it.approvers.as_ref()) else {
        return Ok(());
    };
    if wanted.len() > APPROVERS_MAX {
        return Err(Rejection::invalid("approvers", "must be at most 32").into());
    }
    let current = settings_of(state, Some(&add.repo))?.unwrap_or_default();
    for approver in wanted.iter().filter(|it| !current.listed_approvers().contains(it)) {
        conversations::check_id_in("approvers", &approver.person)?;
        let has_machine = cluster::members(state)?.iter().any(|it| is_machine_of(approver, it));
        if !people::is_person(&approver.person) || !has_machine {
            let rule = "must be people on permanent machines, as NAME or NAME@MACHINE";
            return Err(Rejection::invalid("approvers", rule).into());
        }
    }
    Ok(())
}

/// Like [`refuse_push`], but an old entry has no default approvers.
fn refuse_proposed_push(context: &Context<'_>, repo: &RepoId) -> Result<Option<Rejection>, Fault> {
    if context.shares_names
        && settings_of(context.state, Some(repo))?.is_none_or(|it| it.listed_approvers().is_empty())
    {
        return Ok(None);
    }
    refuse_push(context.state, context.node, repo)
}

pub(super) fn refuse_push(
    state: &dyn Read,
    node: NodeId,
    repo: &RepoId,
) -> Result<Option<Rejection>, Fault> {
    let settings = settings_of(state, Some(repo))?.unwrap_or_default();
    let listed = settings.listed_approvers();
    let action = "push to its target branches";
    if listed.is_empty() {
        return refuse_stranger(&Trust::load(state)?, state, repo, node, action);
    }
    if includes_machine(state, listed, node)? {
        return Ok(None);
    }
    only_approvers(state, listed, action).map(Some)
}

fn refuse_approval(
    context: &Context<'_>,
    id: TaskId,
    is_revert: bool,
) -> Result<Option<Rejection>, Fault> {
    let (Actor::Caller(caller), Some(task)) = (context.actor, tasks::task(context.state, id)?)
    else {
        return Ok(None);
    };
    let Some(work) = &task.workflow else { return Ok(None) };
    refuse_caller(
        context.state,
        &task,
        work,
        (context.node, caller.as_str()),
        is_revert,
        context.shares_names,
    )
}

fn refuse_caller(
    state: &dyn Read,
    task: &Task,
    work: &Workflow,
    (node, caller): (NodeId, &str),
    is_revert: bool,
    shares_names: bool,
) -> Result<Option<Rejection>, Fault> {
    let Some((repo, settings)) = work.repo().zip(settings_of(state, work.repo())?) else {
        return Ok(None);
    };
    let action = "approve or revert its tasks";
    let listed = settings.listed_approvers();
    if !listed.is_empty() {
        let member = cluster::member(state, node)?;
        let is_listed = member.is_some_and(|member| {
            listed.iter().any(|it| is_named(it, caller) && is_machine_of(it, &member))
        });
        return if is_listed { Ok(None) } else { only_approvers(state, listed, action).map(Some) };
    }

    let has_changes = work.code.as_ref().is_some_and(CodeChange::has_changes);
    let will_land = has_changes && settings.land != LandMode::Branch;
    if !will_land && !is_revert {
        return Ok(None);
    }
    // Only a task's author can name an agent as its approver.
    let is_chosen = people::is_person(&task.created_by) && work.approver.as_deref() == Some(caller);
    if will_land && !people::is_person(caller) && !is_chosen {
        return Ok(Some(Rejection::forbidden(
            "caller: only a person, or an agent that a person chose as the approver, can approve \
             a change to a repository; ask a person",
        )));
    }
    if shares_names {
        return Ok(None);
    }

    let trust = Trust::load(state)?;
    let refusal = refuse_stranger(&trust, state, repo, node, action)?;
    // In the other modes, a task lands with the credentials of a machine that has consented.
    if refusal.is_some() || is_revert || settings.land != LandMode::Merge {
        return Ok(refusal);
    }
    refuse_own_work(&trust, state, repo, work, node)
}

/// Returns the permanent machines that have added a repository, in that order.
fn adders(trust: &Trust, state: &dyn Read, repo: &RepoId) -> Result<Vec<NodeId>, Fault> {
    let mut holders = repos::repository(state, repo)?.unwrap_or_default().holders;
    holders.retain(|it| it.is_added && trust.is_permanent(it.node));
    holders.sort_by_key(|it| it.added_index);
    Ok(holders.iter().map(|it| it.node).collect())
}

/// Refuses a machine whose owner has not added a repository, while another person has.
fn refuse_stranger(
    trust: &Trust,
    state: &dyn Read,
    repo: &RepoId,
    node: NodeId,
    action: &str,
) -> Result<Option<Rejection>, Fault> {
    let adders = adders(trust, state, repo)?;
    if adders.is_empty() || adders.iter().any(|it| trust.is_same_person(*it, node)) {
        return Ok(None);
    }
    let mut names = Vec::new();
    for adder in adders {
        let name = owner_name(trust, state, adder)?;
        if !names.contains(&name) {
            names.push(name);
        }
    }
    let names = names.join(" or ");
    let what = format!("only the repository's approvers can {action}; ask {names}");
    Ok(Some(Rejection::forbidden(what)))
}

/// Refuses a person's approval of their own work, unless the person who first added the repository
/// trusts them. Otherwise, adding the repository would be enough to land anything in it.
fn refuse_own_work(
    trust: &Trust,
    state: &dyn Read,
    repo: &RepoId,
    work: &Workflow,
    node: NodeId,
) -> Result<Option<Rejection>, Fault> {
    let Some(&first) = adders(trust, state, repo)?.first() else { return Ok(None) };
    let has_part = |ledger: &Ledger| ledger.sources().any(|it| trust.is_same_person(it, node));
    if trust.trusts(first, node) || !work.ledger().is_some_and(has_part) {
        return Ok(None);
    }
    let name = owner_name(trust, state, first)?;
    Ok(Some(Rejection::forbidden(format!(
        "you took part in this task, so another person has to approve it; ask {name}"
    ))))
}

fn owner_name(trust: &Trust, state: &dyn Read, node: NodeId) -> Result<String, Fault> {
    match trust.person_name(node) {
        Some(name) => Ok(name),
        None => cluster::display_name(state, node),
    }
}

fn refuse_new_list(
    state: &dyn Read,
    node: NodeId,
    add: &AddRepo,
) -> Result<Option<Rejection>, Fault> {
    let current = settings_of(state, Some(&add.repo))?.unwrap_or_default();
    let listed = current.listed_approvers();
    if add.settings.as_ref().is_none_or(|new| new.listed_approvers() == listed)
        || includes_machine(state, listed, node)?
    {
        return Ok(None);
    }
    let members = cluster::members(state)?;
    if listed.iter().any(|approver| members.iter().any(|it| is_machine_of(approver, it))) {
        return only_approvers(state, listed, "change its approvers").map(Some);
    }
    Ok(None)
}

/// Returns whether one of the listed approvers may act from a machine.
pub(crate) fn includes_machine(
    state: &dyn Read,
    listed: &[Approver],
    node: NodeId,
) -> Result<bool, Fault> {
    let member = cluster::member(state, node)?;
    Ok(member.is_some_and(|member| listed.iter().any(|it| is_machine_of(it, &member))))
}

pub(super) fn is_machine_of(approver: &Approver, member: &Member) -> bool {
    let is_owned = member.owner.as_ref() == Some(&approver.person);
    member.temporary.is_none() && approver.node.map_or(is_owned, |node| node == member.id)
}

fn is_named(approver: &Approver, caller: &str) -> bool {
    match approver.node {
        Some(node) => Grantee::PersonAt(approver.person.clone(), node).includes(node, Some(caller)),
        None => approver.person == caller,
    }
}

pub(super) fn settings_of(
    state: &dyn Read,
    repo: Option<&RepoId>,
) -> Result<Option<RepoSettings>, Fault> {
    let Some(repo) = repo else { return Ok(None) };
    Ok(repos::repository(state, repo)?.and_then(|repo| repo.target).map(|target| target.settings))
}

fn only_approvers(state: &dyn Read, listed: &[Approver], action: &str) -> Result<Rejection, Fault> {
    let mut names = Vec::new();
    let members = cluster::members(state)?;
    for approver in listed {
        let Some(member) = members.iter().find(|it| is_machine_of(approver, it)) else { continue };
        let name = approver.person.caller_kind().person().unwrap_or(&approver.person);
        let machine = approver.node.map(|_| format!("@{}", member.name)).unwrap_or_default();
        names.push(format!("{name}{machine}"));
    }
    let fix = if names.is_empty() {
        "their machines have left, so name new ones with `nexus repo add --approver`".into()
    } else {
        format!("ask {}", names.join(" or "))
    };
    Ok(Rejection::forbidden(format!("only the repository's approvers can {action}; {fix}")))
}
