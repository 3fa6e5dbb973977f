//! The commands of the system itself: boots, clock steps and timers.

use alloc::format;
use alloc::string::ToString;

use super::timers;
use crate::cluster;
use crate::cluster::tables::MEMBERS;
use crate::conversation::conversations;
use crate::kernel::clock::{CLOCK, Clock};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::due::Due;
use crate::kernel::store::{Fault, Read};
pub use crate::kernel::version::state_version;
use crate::kernel::{alarms, requests};
use crate::protocol::command::{Command, SystemCommand};
use crate::protocol::entry::Entry;
use crate::protocol::event::Event;
use crate::protocol::limits;
use crate::protocol::rejection::Rejection;
use crate::protocol::reply::Reply;
use crate::work::agents;

/// The end of the year 9999, in milliseconds since 1970: the latest time in RFC 3339 format.
pub(crate) const TIME_MAX: u64 = 253_402_300_799_999;

pub(crate) fn run(
    context: &mut Context<'_>,
    command: &SystemCommand,
) -> Result<Reply, CommandError> {
    match command {
        SystemCommand::Started { boot, nonce, supports, software } => {
            let start = Start { boot: *boot, nonce: *nonce, supports: *supports, software };
            started(context, &start)
        }
        SystemCommand::ClockStep { at } => clock_step(context, *at),
        SystemCommand::Fire { due, kind, id, generation } => {
            let due = Due { due: *due, kind: *kind, id: id.clone(), generation: *generation };
            timers::fire(context, &due)
        }
    }
}

/// A node's report of its start.
struct Start<'a> {
    boot: u64,
    nonce: u64,
    supports: u32,
    software: &'a str,
}

/// Returns the refusal of a start if the cluster knows a later one, or another one with the same
/// boot number (decision 60).
///
/// This is checked before the request id. An old copy of a folder would reuse request ids, too, and
/// "expired" would not tell its owner what to do.
pub(crate) fn refuse_stale_start(
    state: &dyn Read,
    entry: &Entry,
) -> Result<Option<Rejection>, Fault> {
    let Command::System(SystemCommand::Started { boot, nonce, .. }) = &entry.proposal.command
    else {
        return Ok(None);
    };
    let Some(member) = cluster::member(state, entry.stamp.node)? else { return Ok(None) };
    let known = member.boot;
    let past = *boot < known || (*boot == known && *nonce != member.nonce);
    Ok(past.then(|| {
        Rejection::conflict(format!(
            "boot {boot}: the cluster has already seen boot {known}, so this data folder is an old \
             copy or is in use twice; remove the node and join again"
        ))
    }))
}

/// Handles a start that [`refuse_stale_start`] did not refuse.
fn started(context: &mut Context<'_>, start: &Start<'_>) -> Result<Reply, CommandError> {
    if start.software.len() > limits::SOFTWARE_BYTES_MAX {
        return Err(Rejection::invalid("software", "must have at most 100 bytes").into());
    }
    if start.supports == 0 {
        return Err(Rejection::invalid("supports", "must be a state version, from 1").into());
    }

    let mut member = cluster::existing(context.state, context.node)?;
    let before = member.clone();
    member.boot = start.boot;
    member.nonce = start.nonce;
    member.supports = start.supports;
    member.software = start.software.to_string();
    if member != before {
        MEMBERS.put(context.state, context.node, &member)?;
        requests::start(context.state, context.node, start.boot)?;
        context.events.push(Event::Members { node: context.node });
    }

    if start.boot > before.boot {
        // The agents that waited for these approvals ended with the previous boot.
        agents::close_all(context, context.node)?;
    }
    conversations::nodes::mark_up(context, context.node)?;
    Ok(Reply::Done)
}

fn clock_step(context: &mut Context<'_>, at: u64) -> Result<Reply, CommandError> {
    if at > TIME_MAX {
        return Err(Rejection::invalid("at", "must be before the year 10000").into());
    }
    if at <= context.now.at {
        let what = "clock: already shows that time; a step can only go forward";
        return Err(Rejection::conflict(what).into());
    }

    context.now = Clock { tick: context.now.tick, at };
    CLOCK.put(context.state, (), &context.now)?;
    alarms::arm_timer(context)?;
    Ok(Reply::Done)
}
