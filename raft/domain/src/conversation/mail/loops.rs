//! Loop protection for direct messages.
//!
//! As in rooms, agents can wake each other twelve times in a row. An inbox records how many
//! messages between agents have led to its newest one, and its reader's next message counts one
//! more. So two agents are stopped, and so is a ring of them, but not an agent to which many
//! others report. The count starts again when a person writes or prompts, or after ten minutes.

use alloc::format;

use minicbor::{Decode, Encode};
use nexus_ids::CallerId as _;

use super::commands::tell;
use super::inbox::save;
use crate::cluster::{self, liveness};
use crate::conversation::conversations::{self, CallerRow};
use crate::conversation::mail::tables;
use crate::conversation::people;
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Fault, Read};
use crate::protocol::command::Client;
use crate::protocol::limits::team;
use crate::protocol::reply::Reply;

/// The messages between agents that have led to the newest one in an inbox.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Streak {
    /// Their number, including the newest.
    #[n(0)]
    count: u32,
    /// The tick of the newest.
    #[n(1)]
    tick: u64,
    /// True if loop protection has stopped them, and has told a person.
    #[n(2)]
    is_stopped: bool,
}

/// The facts about a waking message that loop protection needs.
pub(super) struct Wake<'a> {
    pub(super) sender: &'a CallerRow,
    pub(super) recipient: &'a CallerRow,
    /// True if it asks a question.
    pub(super) asks: bool,
    /// True if it answers an open question, whose asker has been promised a wake-up.
    pub(super) answers: bool,
}

/// The decision about a waking message.
#[derive(Clone, Copy)]
pub(super) struct Verdict {
    /// True if it may wake its recipient.
    pub(super) wakes: bool,
    /// True if it may open a question, whose answer would wake its sender.
    pub(super) may_ask: bool,
    /// True if it is the first one that is stopped.
    is_first_stop: bool,
    streak: Option<Streak>,
}

impl Verdict {
    /// The verdict for a message that is no part of a loop.
    const FREE: Self = Self { wakes: true, may_ask: true, is_first_stop: false, streak: None };
}

/// Decides whether a message may wake its recipient.
pub(super) fn judge(context: &Context<'_>, wake: &Wake<'_>) -> Result<Verdict, Fault> {
    let Wake { sender, recipient, asks, answers } = *wake;
    let has_person = people::is_person(&sender.id) || people::is_person(&recipient.id);
    if has_person {
        return Ok(Verdict::FREE);
    }

    // A program's question starts a new count, like a person's message: no agent has caused it.
    let tick = context.now.tick;
    let is_program =
        |row: &CallerRow| row.client == Client::Instance || row.id.caller_kind().is_bus();
    let cause = if asks && is_program(sender) {
        Streak::default()
    } else {
        current(context.state, &sender.id, tick)?
    };
    let count = cause.count.saturating_add(1);

    // The limit does not apply to a program, which nexus never wakes, or on a machine that has its
    // own limit of automatic turns.
    let is_limited = count > team::ROUND_MAX
        && !is_program(recipient)
        && !liveness::row(context.state, recipient.home)?.has_turn_limit;
    let wakes = !is_limited || answers;
    let was_stopped = cause.is_stopped || current(context.state, &recipient.id, tick)?.is_stopped;
    let is_stopped = is_limited && (was_stopped || !wakes);
    Ok(Verdict {
        wakes,
        may_ask: !is_limited,
        is_first_stop: is_stopped && !was_stopped,
        streak: Some(Streak { count, tick, is_stopped }),
    })
}

/// Records the verdict on a message that was delivered, and reports the first stop to the owner of
/// the recipient's machine.
pub(super) fn record(
    context: &mut Context<'_>,
    wake: &Wake<'_>,
    verdict: Verdict,
) -> Result<(), Fault> {
    set(context, wake.recipient, verdict.streak)?;
    if !verdict.is_first_stop {
        return Ok(());
    }

    let Some(owner) = cluster::owner_of(context.state, wake.recipient.home)? else { return Ok(()) };
    let sender = people::address_of(context.state, &wake.sender.id)?;
    let recipient = people::address_of(context.state, &wake.recipient.id)?;
    let text = format!(
        "Loop protection: {sender} no longer wakes {recipient}, after 12 messages between agents. \
         Its messages are still delivered. To let them continue, prompt or message {recipient}."
    );
    tell(context, &owner, &text, true)
}

/// Applies a node's report that a person has prompted one of its agents.
pub(super) fn note_prompt(context: &mut Context<'_>, agent: &str) -> Result<Reply, CommandError> {
    conversations::check_id_in("agent", agent)?;
    let row = conversations::caller_row(context.state, agent)?;
    if let Some(row) = row.filter(|row| row.home == context.node) {
        set(context, &row, None)?;
    }
    Ok(Reply::Done)
}

/// Returns whether other agents' messages count against an agent's next one.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn is_in_streak(state: &dyn Read, agent: &str) -> Result<bool, Fault> {
    let tick = crate::kernel::clock::clock(state)?.tick;
    Ok(current(state, agent, tick)?.count > 0)
}

/// Returns the streak of an inbox; an empty one if it has ended.
fn current(state: &dyn Read, reader: &str, tick: u64) -> Result<Streak, Fault> {
    let streak = tables::INBOXES.get(state, reader)?.and_then(|inbox| inbox.streak);
    let is_recent = |streak: &Streak| tick.saturating_sub(streak.tick) < team::PRESENT_TICKS;
    Ok(streak.filter(is_recent).unwrap_or_default())
}

fn set(context: &mut Context<'_>, reader: &CallerRow, streak: Option<Streak>) -> Result<(), Fault> {
    match tables::INBOXES.get(context.state, &reader.id)? {
        Some(before) if before.streak != streak => {
            save(context, reader.into(), Some(&before), super::Inbox { streak, ..before })
        }
        Some(_) | None => Ok(()),
    }
}
