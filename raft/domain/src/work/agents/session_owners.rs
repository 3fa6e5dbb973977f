//! The owner of each session that was moved to another machine.
//!
//! After a move, both machines have the session's files. The log records which of them may write,
//! so that the session never continues in two places. A session that was never moved has no record.

use alloc::format;
use alloc::string::String;

use minicbor::{Decode, Encode};
use nexus_ids::NodeId;

use super::{check_name, check_person, permissions};
use crate::cluster::tables::MEMBERS;
use crate::cluster::{self, events};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Direction, Fault, Read, Store};
use crate::protocol::command::agents::Level;
use crate::protocol::event::Event;
use crate::protocol::limits;
use crate::protocol::rejection::Rejection;
use crate::protocol::reply::Reply;
use crate::work::agents::tables;
use crate::work::tasks;

/// The machine that owns a moved session.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SessionOwner {
    /// The machine.
    #[n(0)]
    pub node: NodeId,
    /// The id of the person who moved the session.
    #[n(1)]
    pub by: String,
    /// The time of the move, in milliseconds since 1970.
    #[n(2)]
    pub at: u64,
}

/// Returns the owner of a session; `None` if it was never moved, or if that machine has left.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn session_owner(
    state: &dyn Read,
    agent: &str,
    session: &str,
) -> Result<Option<SessionOwner>, Fault> {
    let Some(owner) = tables::SESSION_OWNERS.get(state, (agent, session))? else { return Ok(None) };
    Ok(MEMBERS.has(state, owner.node)?.then_some(owner))
}

pub(super) fn move_session(
    context: &mut Context<'_>,
    (agent, session): (&str, &str),
    from: NodeId,
    to: NodeId,
    is_undo: bool,
) -> Result<Reply, CommandError> {
    let by = check_person(context)?;
    check_name("agent", agent)?;
    check_name("session", session)?;
    if from == to {
        return Err(Rejection::invalid(
            "to",
            "must not be the machine that the session is moved from",
        )
        .into());
    }
    let target = cluster::existing(context.state, to)?.name;
    let known = session_owner(context.state, agent, session)?;
    if let Some(owner) = &known
        && owner.node != from
    {
        let machine = cluster::display_name(context.state, owner.node)?;
        let what = format!("from: the session has moved to {machine}; move it from there");
        return Err(Rejection::conflict(what).into());
    }
    for machine in [from, to] {
        // A machine that has left the cluster no longer owns anything.
        if MEMBERS.has(context.state, machine)?
            && permissions::level(context.state, machine, context.node, Some(by))?
                < Some(Level::Steer)
        {
            let name = cluster::display_name(context.state, machine)?;
            let what = format!(
                "node: you may not steer the agents of {name}; ask a person on that machine for \
                 permission"
            );
            return Err(Rejection::forbidden(what).into());
        }
    }
    if known.is_none() {
        make_room(context.state)?;
    }
    let owner = SessionOwner { node: to, by: by.into(), at: context.now.at };
    tables::SESSION_OWNERS.put(context.state, (agent, session), &owner)?;
    tasks::follow_session(context, agent, session, to)?;
    let detail = format!("{agent}, to {target}");
    let action = if is_undo { "session.stay" } else { "session.move" };
    events::record(context, action, Some(session.into()), Some(detail))?;
    for node in [from, to] {
        context.events.push(Event::Agents { node });
    }
    Ok(Reply::Done)
}

/// Gives a moved session to the machine that resumes its task, which would otherwise refuse it.
pub(crate) fn follow_task(
    context: &mut Context<'_>,
    (agent, session): (&str, &str),
    to: NodeId,
) -> Result<(), Fault> {
    let known = tables::SESSION_OWNERS.get(context.state, (agent, session))?;
    let Some(known) = known.filter(|known| known.node != to) else { return Ok(()) };
    context.events.extend([known.node, to].map(|node| Event::Agents { node }));
    let owner = SessionOwner { node: to, at: context.now.at, ..known };
    tables::SESSION_OWNERS.put(context.state, (agent, session), &owner)
}

/// Evicts the session that was moved longest ago, if there are too many.
fn make_room(state: &mut dyn Store) -> Result<(), Fault> {
    let all = tables::SESSION_OWNERS.all();
    if tables::SESSION_OWNERS.count(state, all.clone(), limits::SESSION_OWNERS_MAX)?
        < limits::SESSION_OWNERS_MAX
    {
        return Ok(());
    }
    let mut oldest: Option<(u64, (String, String))> = None;
    for row in tables::SESSION_OWNERS.rows(state, all, Direction::Forward) {
        let (key, owner) = row?;
        if oldest.as_ref().is_none_or(|(at, _)| owner.at < *at) {
            oldest = Some((owner.at, key));
        }
    }
    match oldest {
        Some((_, (agent, session))) => tables::SESSION_OWNERS.delete(state, (&agent, &session)),
        None => Ok(()),
    }
}
