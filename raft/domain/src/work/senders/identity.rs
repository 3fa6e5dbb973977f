//! The callers as whom a machine may act: only those of its owner.

use alloc::format;
use alloc::string::String;

use nexus_ids::{CallerId as _, CallerKind, NodeId};

use crate::cluster;
use crate::conversation::ownership::{self, other_owner, short_name};
use crate::conversation::{people, tokens};
use crate::kernel::context::Context;
use crate::kernel::store::{Fault, Read};
use crate::protocol::command::{
    AgentCommand, Command, ConsentCommand, NotificationCommand, TokenCommand,
};
use crate::protocol::entry::Actor;
use crate::protocol::rejection::Rejection;
use crate::work::{agents, tasks, token_access};

/// Returns the refusal of a machine that acts or reads as another owner's caller.
///
/// An agent token has a rule of its own, so do not ask this for a call that has shown one.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn refuse_caller(state: &dyn Read, node: NodeId, id: &str) -> Result<Option<Rejection>, Fault> {
    let Some(owner) = other_owner(state, node, id)? else { return Ok(None) };
    if has_moved_to(state, id, node)? {
        return Ok(None);
    }

    let owner = short_name(&owner);
    let what = match id.caller_kind().person() {
        Some(name) if name.eq_ignore_ascii_case(owner) => format!(
            "{owner} does not own this machine, so it cannot act as {owner}; leave out --as, or \
             if you are {owner}, run `nexus machine owner {owner}`"
        ),
        Some(name) => {
            format!("the name {name} belongs to {owner}; leave out --as, or choose another name")
        }
        None => format!(
            "{id} belongs to {owner}, so this machine cannot act as it; start a new session, or \
             choose another id"
        ),
    };
    Ok(Some(Rejection::forbidden(what)))
}

/// Returns the refusal of a command whose actor, or a person whom it speaks for, is another
/// owner's.
pub(crate) fn refusal(
    context: &Context<'_>,
    command: &Command,
) -> Result<Option<Rejection>, Fault> {
    let state: &dyn Read = &*context.state;
    if let Actor::Caller(id) = context.actor {
        // An agent belongs to the owner of its home, so its messages need no lookup.
        let is_home = context.caller.is_some_and(|caller| caller.home == context.node);
        let is_own_agent = is_home && !people::is_person(id);
        if !is_own_agent
            && tokens::token_of(id).is_none()
            && let Some(refusal) = refuse_caller(state, context.node, id)?
        {
            return Ok(Some(refusal));
        }
    }

    if let Some(refusal) = token_access::refusal(context, command)? {
        return Ok(Some(refusal));
    }

    if let Some(person) = named_person(command) {
        refuse_caller(state, context.node, &person)
    } else if let Command::Agents(AgentCommand::MoveSession { agent, session, from, .. }) = command
    {
        refuse_move(context, (agent, session), *from)
    } else if let Command::Token(TokenCommand::Create(spec)) = command {
        refuse_token_name(context, &spec.name)
    } else {
        Ok(None)
    }
}

/// Returns the id of another owner's caller as whom a command is sent, or for whom it speaks.
pub(crate) fn foreign_caller(
    context: &Context<'_>,
    command: &Command,
) -> Result<Option<String>, Fault> {
    let actor = match context.actor {
        Actor::Caller(id) => Some(id.clone()),
        Actor::Node => None,
    };
    for id in actor.into_iter().chain(named_person(command)) {
        if refuse_caller(&*context.state, context.node, &id)?.is_some() {
            return Ok(Some(id));
        }
    }
    Ok(None)
}

/// Returns the id of the person for whom a node's own command speaks.
fn named_person(command: &Command) -> Option<String> {
    let (Command::Notification(
        NotificationCommand::Seen { person, .. } | NotificationCommand::Visit { person, .. },
    )
    | Command::Consent(
        ConsentCommand::Trust { by: person, .. }
        | ConsentCommand::TrustPerson { by: person, .. }
        | ConsentCommand::Answer { by: person, .. },
    )) = command
    else {
        return None;
    };
    Some(ownership::person_id(short_name(person)))
}

/// Returns whether the log has given an agent's session to a machine: by a move, or with its task.
fn has_moved_to(state: &dyn Read, id: &str, node: NodeId) -> Result<bool, Fault> {
    let CallerKind::Agent { program, session } = id.caller_kind() else { return Ok(false) };
    if agents::session_owner(state, program, session)?.is_some_and(|owner| owner.node == node) {
        return Ok(true);
    }
    let work = tasks::started_for(state, program, session)?.and_then(|task| task.workflow);
    Ok(work.and_then(|work| work.started).is_some_and(|started| started.node == node))
}

/// Refuses to move another owner's session from a machine that does not have it. The move itself
/// checks only the permissions on the machines that it names.
fn refuse_move(
    context: &Context<'_>,
    (agent, session): (&str, &str),
    from: NodeId,
) -> Result<Option<Rejection>, Fault> {
    let state: &dyn Read = &*context.state;
    let id = format!("{agent}:{session}");
    if cluster::member(state, from)?.is_some() && refuse_caller(state, from, &id)?.is_none() {
        return Ok(None);
    }
    refuse_caller(state, context.node, &id)
}

/// Refuses the name of another owner's token, person or agent. A new token would continue the
/// agents of an ended one, and get their messages.
fn refuse_token_name(context: &Context<'_>, name: &str) -> Result<Option<Rejection>, Fault> {
    let state: &dyn Read = &*context.state;
    let owner = match ownership::owner_of_token(state, name)? {
        None => ownership::owner_of_name(state, name)?,
        owner => owner,
    };
    let own = cluster::owner_of(state, context.node)?;
    Ok(owner.filter(|owner| own.as_ref() != Some(owner)).map(|owner| {
        let what = format!("name: {name} belongs to {}; choose another name", short_name(&owner));
        Rejection::conflict(what)
    }))
}
