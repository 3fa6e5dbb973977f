//! The callers who may approve the tasks of a repository.
//!
//! A change that will land needs a person, or an agent that a person chose for that task. If the
//! repository lists approvers, only they approve and revert, and only their machines push to a
//! target branch or change the list. Any machine can claim any person's name, so the machine is the
//! part of an approver that the cluster verifies.

use alloc::format;
use alloc::vec::Vec;

use nexus_ids::{CallerId as _, NodeId, RepoId, TaskId};

use super::is_restricted;
use crate::cluster;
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
use crate::work::repos;
use crate::work::tasks::{self, CodeChange, Task, Workflow};

/// Returns the refusal of a command that needs an approver, if its sender is none.
pub(super) fn refusal(
    context: &Context<'_>,
    command: &Command,
) -> Result<Option<Rejection>, Fault> {
    if let Some((task, Move::Accept)) = command.task_move() {
        refuse_approval(context, task)
    } else if let Command::Repo(RepoCommand::Revert { task, .. }) = command {
        refuse_approval(context, *task)
    } else if let Some((repo, ..)) = command.direct_push() {
        refuse_push(context.state, context.node, repo)
    } else if let Command::Repo(
        RepoCommand::ChooseOrigin { repo, .. } | RepoCommand::RenameTarget { repo, .. },
    ) = command
    {
        refuse_push(context.state, context.node, repo)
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
    if let Some(row) = conversations::caller_row(state, caller)?
        && is_restricted(state, row.home)?
    {
        return Ok(false);
    }
    let Some(settings) = settings_of(state, work.repo())? else { return Ok(true) };
    Ok(match settings.listed_approvers() {
        [] => !needs_person(&settings, task, work, caller),
        listed => listed.iter().any(|it| is_approver(it, it.node, caller)),
    })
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
        let member = cluster::member(state, approver.node)?;
        if !people::is_person(&approver.person) || member.is_none_or(|it| it.temporary.is_some()) {
            let rule = "must be people on permanent machines, as NAME@MACHINE";
            return Err(Rejection::invalid("approvers", rule).into());
        }
    }
    Ok(())
}

pub(super) fn refuse_push(
    state: &dyn Read,
    node: NodeId,
    repo: &RepoId,
) -> Result<Option<Rejection>, Fault> {
    let settings = settings_of(state, Some(repo))?.unwrap_or_default();
    let listed = settings.listed_approvers();
    if listed.is_empty() || listed.iter().any(|it| it.node == node) {
        return Ok(None);
    }
    only_approvers(state, listed, "push to its target branches").map(Some)
}

fn refuse_approval(context: &Context<'_>, id: TaskId) -> Result<Option<Rejection>, Fault> {
    let (Actor::Caller(caller), Some(task)) = (context.actor, tasks::task(context.state, id)?)
    else {
        return Ok(None);
    };
    let Some(work) = &task.workflow else { return Ok(None) };
    let Some(settings) = settings_of(context.state, work.repo())? else { return Ok(None) };
    match settings.listed_approvers() {
        [] => Ok(needs_person(&settings, &task, work, caller).then(|| {
            Rejection::forbidden(
                "caller: only a person, or an agent that a person chose as the approver, can \
                 approve a change to a repository; ask a person",
            )
        })),
        listed if listed.iter().any(|it| is_approver(it, context.node, caller)) => Ok(None),
        listed => only_approvers(context.state, listed, "approve or revert its tasks").map(Some),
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
        || listed.iter().any(|it| it.node == node)
    {
        return Ok(None);
    }
    for approver in listed {
        if cluster::member(state, approver.node)?.is_some() {
            return only_approvers(state, listed, "change its approvers").map(Some);
        }
    }
    Ok(None)
}

/// Returns whether an approval would land a change although no person chose this caller.
fn needs_person(settings: &RepoSettings, task: &Task, work: &Workflow, caller: &str) -> bool {
    let has_changes = work.code.as_ref().is_some_and(CodeChange::has_changes);
    // Only a task's author can name an agent as its approver.
    let is_chosen = people::is_person(&task.created_by) && work.approver.as_deref() == Some(caller);
    has_changes && settings.land != LandMode::Branch && !people::is_person(caller) && !is_chosen
}

fn is_approver(approver: &Approver, node: NodeId, caller: &str) -> bool {
    Grantee::PersonAt(approver.person.clone(), approver.node).includes(node, Some(caller))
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
    for Approver { person, node } in listed {
        if let Some(member) = cluster::member(state, *node)? {
            let name = person.caller_kind().person().unwrap_or(person);
            names.push(format!("{name}@{}", member.name));
        }
    }
    let fix = if names.is_empty() {
        "their machines have left, so name new ones with `nexus repo add --approver`".into()
    } else {
        format!("ask {}", names.join(" or "))
    };
    Ok(Rejection::forbidden(format!("only the repository's approvers can {action}; {fix}")))
}
