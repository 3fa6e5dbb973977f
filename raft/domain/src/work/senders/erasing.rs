//! The machines that may erase a person's work, or remove their machine.
//!
//! These rules follow the trust in a machine. "Always" for a person does not count.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use nexus_ids::{NodeId, TaskId};

use super::action_of;
use super::approvers::{is_machine_of, settings_of};
use crate::cluster;
use crate::conversation::{mail, people, tokens};
use crate::kernel::context::Context;
use crate::kernel::store::{Fault, Read};
use crate::protocol::command::agents::Right;
use crate::protocol::command::{ClusterCommand, Command, MailCommand, RepoCommand};
use crate::protocol::limits::consent::INFORMED_MAX;
use crate::protocol::rejection::Rejection;
use crate::work::agents;
use crate::work::consent::{self, Trust};
use crate::work::tasks::{self, Task};

/// The command kinds that delete or redirect everybody's data, which a denied machine may not send.
#[rustfmt::skip]
const SHARED: &[&str] = &[
    "set_quota", "retention_set", "retention_clean_up", "chat_prune", "chat_clear",
    "repo_drop_rescued", "repo_choose_origin", "mail_delete",
];

/// Returns the refusal of a command that erases or removes what is not its sender's.
pub(super) fn refusal(
    context: &Context<'_>,
    command: &Command,
) -> Result<Option<Rejection>, Fault> {
    let state: &dyn Read = &*context.state;
    let sender = context.node;
    let why = if let Command::Cluster(ClusterCommand::Remove { node }) = command {
        refuse_removal(context, *node)?
    } else if let Command::Repo(RepoCommand::Purge { task }) = command {
        refuse_purge(state, *task, sender)?
    } else if let Command::Mail(MailCommand::Delete { is_abandoned, .. }) = command
        && *is_abandoned != Some(true)
    {
        // These are the caller's own messages.
        None
    } else if SHARED.contains(&command.kind()) {
        denier_of(state, sender)?.map(|name| {
            let action = action_of(command);
            format!("{name} has denied this machine, so it cannot {action}; do that on {name}")
        })
    } else {
        None
    };
    Ok(why.map(Rejection::forbidden))
}

/// Returns whether more than half of the permanent machines have denied a machine. It can then be
/// removed while it is online, so that a stolen machine cannot stay by trusting nobody.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn is_denied_by_most(state: &dyn Read, node: NodeId) -> Result<bool, Fault> {
    let trust = Trust::load(state)?;
    let mut permanent = cluster::members(state)?;
    permanent.retain(|member| member.temporary.is_none());
    let deniers = permanent.iter().filter(|member| trust.has_denied(member.id, node)).count();
    Ok(deniers > permanent.len() / 2)
}

/// Returns the name of a member, unless it trusts the sender.
fn untrusting_member(
    state: &dyn Read,
    node: NodeId,
    sender: NodeId,
) -> Result<Option<String>, Fault> {
    let Some(member) = cluster::member(state, node)? else { return Ok(None) };
    Ok((!consent::may_administer(state, node, sender)?).then_some(member.name))
}

/// Returns whether a machine may remove a member that is not lost, at this time.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn may_remove(state: &dyn Read, node: NodeId, sender: NodeId, at: u64) -> Result<bool, Fault> {
    let trust = Trust::load(state)?;
    // A temporary machine whose inviter has left belongs to nobody.
    let is_abandoned = trust.principal(node).is_none() && trust.is_permanent(sender);
    if is_abandoned || consent::may_administer(state, node, sender)? {
        return Ok(true);
    }
    Ok(agents::grants(state, node, at)?.iter().any(|(who, grant)| {
        who.member() == Some(sender) && grant.terms.rights.contains(&Right::Approve)
    }))
}

fn refuse_removal(context: &Context<'_>, node: NodeId) -> Result<Option<String>, Fault> {
    let Some(name) = untrusting_member(context.state, node, context.node)? else { return Ok(None) };
    let is_allowed = may_remove(context.state, node, context.node, context.now.at)?;
    Ok((!is_allowed).then(|| {
        format!(
            "{name} does not trust this machine; ask its owner to remove it, or if it is gone for \
             good, run `nexus machine remove {name} --lost`"
        )
    }))
}

fn denier_of(state: &dyn Read, sender: NodeId) -> Result<Option<String>, Fault> {
    let trust = Trust::load(state)?;
    let mut members = cluster::members(state)?.into_iter();
    let denier = members.find(|it| it.temporary.is_none() && trust.has_denied(it.id, sender));
    Ok(denier.map(|member| member.name))
}

/// Refuses a purge, unless the machine of the task's author or of an approver trusts the sender. If
/// all of those have left, there is nobody to ask.
fn refuse_purge(state: &dyn Read, id: TaskId, sender: NodeId) -> Result<Option<String>, Fault> {
    let Some(task) = tasks::task(state, id)? else { return Ok(None) };
    let mut names = Vec::new();
    for node in responsible_machines(state, &task)? {
        if cluster::member(state, node)?.is_some() {
            let Some(name) = untrusting_member(state, node, sender)? else { return Ok(None) };
            names.push(name);
        }
    }
    Ok((!names.is_empty()).then(|| {
        format!(
            "only the author or an approver of task {id} can purge it; ask a person on {}",
            names.join(" or ")
        )
    }))
}

/// Returns the machines of a task's author and approvers.
fn responsible_machines(state: &dyn Read, task: &Task) -> Result<BTreeSet<NodeId>, Fault> {
    let mut found = BTreeSet::from_iter(author_machine(state, task)?);
    let Some(work) = &task.workflow else { return Ok(found) };
    for person in work.approver.iter().filter(|id| people::is_person(id)) {
        found.extend(people::own_machine(state, person)?);
    }
    let settings = settings_of(state, work.repo())?.unwrap_or_default();
    for approver in settings.listed_approvers() {
        let members = cluster::members(state)?.into_iter();
        found.extend(members.filter(|it| is_machine_of(approver, it)).map(|it| it.id));
    }
    Ok(found)
}

fn author_machine(state: &dyn Read, task: &Task) -> Result<Option<NodeId>, Fault> {
    let author = &task.created_by;
    let recorded = task.workflow.as_ref().and_then(|work| work.consent.as_ref()?.created_on);
    match recorded {
        Some(node) if tokens::token_of(author).is_none() => Ok(Some(node)),
        _ if people::is_person(author) => people::own_machine(state, author),
        _ => consent::machine_of(state, author),
    }
}

/// Tells a task's author and approvers that another person has purged it. For an agent's task, the
/// owner of its machine is told.
pub(crate) fn tell_of_purge(context: &mut Context<'_>, task: &Task) -> Result<(), Fault> {
    let Some(caller) = context.caller else {
        return Ok(());
    };
    let mut told = Vec::from([task.created_by.clone()]);
    if let Some(node) = author_machine(context.state, task)? {
        told.extend(cluster::owner_of(context.state, node)?);
    }
    if let Some(work) = &task.workflow {
        told.extend(work.approver.clone());
        let settings = settings_of(context.state, work.repo())?.unwrap_or_default();
        told.extend(settings.listed_approvers().iter().map(|approver| approver.person.clone()));
    }
    let mut seen = BTreeSet::from([caller.id.clone()]);
    told.retain(|id| people::is_person(id) && seen.insert(id.clone()));
    let by = people::name_of(context.state, &caller.id)?;
    let machine = cluster::display_name(context.state, context.node)?;
    let text =
        format!("{by} on {machine} purged task {}. Its work is erased on all machines.", task.id);
    told.iter().take(INFORMED_MAX).try_for_each(|person| mail::inform(context, person, &text))
}
