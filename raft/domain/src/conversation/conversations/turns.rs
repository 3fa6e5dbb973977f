//! Notifications for the end of a conversation's turn. Each is sent once, at the next end of a turn
//! within a day.
//!
//! One entry may end many turns, and each turn may have many watchers. So the entry only records
//! which turns ended, and timers notify the watchers in bounded batches.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use minicbor::{Decode, Encode};
use nexus_ids::NodeId;

use super::CallerRow;
use super::nodes::Walk;
use crate::cluster::liveness;
use crate::conversation::conversations::tables;
use crate::conversation::notices::{self, Fact, NewNotice};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::due::{self, Due};
use crate::kernel::store::{Direction, Fault, Read, Store};
use crate::protocol::command::presence::NodeState;
use crate::protocol::command::{DueKind, Status};
use crate::protocol::limits;
use crate::protocol::rejection::Rejection;
use crate::protocol::reply::Reply;

/// A request to be notified when a conversation's turn ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Watch {
    /// The index of the entry that created the watch; turns that ended earlier do not count.
    #[n(0)]
    pub(crate) index: u64,
    /// The tick at which it expires.
    #[n(1)]
    pub(crate) due: u64,
}

/// The watched turns that one entry ended.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct EndedTurns {
    /// The time at which the turns ended, in milliseconds since 1970.
    #[n(0)]
    pub(crate) at: u64,
    /// The turns. Each is removed from the end once all its watchers were notified.
    #[n(1)]
    pub(crate) turns: Vec<Turn>,
}

/// The end of a turn.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Turn {
    /// The conversation.
    #[n(0)]
    pub(crate) conversation: String,
    /// The conversation's status after the turn.
    #[n(1)]
    pub(crate) status: Status,
}

/// Returns whether a change of status ends a turn: the conversation stops working, begins to
/// listen, or goes offline.
fn ends_turn(before: Status, after: Status) -> bool {
    match after {
        Status::Working => false,
        Status::Idle => matches!(before, Status::Working | Status::Listening),
        Status::Listening | Status::Offline => before != after,
    }
}

/// Returns whether a conversation's turn has watchers.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn is_awaited(state: &dyn Read, conversation: &str) -> Result<bool, Fault> {
    let range = tables::WATCHES.prefix_range::<String>(conversation);
    Ok(state.scan(range, Direction::Forward).next().transpose()?.is_some())
}

/// Adds the end of a turn to `turns`, if it has watchers.
pub(super) fn collect_end(
    state: &dyn Read,
    before: &CallerRow,
    after: &CallerRow,
    turns: &mut Vec<Turn>,
) -> Result<(), Fault> {
    if ends_turn(before.status, after.status) && is_awaited(state, &after.id)? {
        turns.push(Turn { conversation: after.id.clone(), status: after.status });
    }
    Ok(())
}

/// Stores the turns that an entry ended, and sets the timer that notifies their watchers: two rows.
pub(super) fn announce_ends(context: &mut Context<'_>, turns: Vec<Turn>) -> Result<(), Fault> {
    if turns.is_empty() {
        return Ok(());
    }
    tables::TURNS.put(context.state, context.index, &EndedTurns { at: context.now.at, turns })?;
    let timer = Due {
        due: context.now.tick,
        kind: DueKind::Turns,
        id: context.index.to_string(),
        generation: 1,
    };
    context.arm(&timer)
}

/// Sets the timer that notifies the watchers of conversations on a node that went down, if there
/// are any watchers.
pub(super) fn begin_node_down(context: &mut Context<'_>, node: NodeId) -> Result<(), Fault> {
    if watched(context.state, "")?.is_none() {
        return Ok(());
    }
    let id = Walk::of(node).name();
    context.arm(&Due { due: context.now.tick, kind: DueKind::NodeDown, id, generation: 1 })
}

/// Ends the watched turns on a node that is down. Scans a bounded number of conversations, and
/// schedules another step until all watched ones are done.
pub(crate) fn end_turns_of_node(
    context: &mut Context<'_>,
    due: &Due,
) -> Result<Reply, CommandError> {
    let Some(mut walk) = Walk::parse(&due.id) else {
        return Err(due.misnamed("a node that is down").into());
    };
    // The node is back and its turns continue. Remaining watchers are notified when the turns
    // really end.
    if liveness::row(context.state, walk.node)?.state != NodeState::Down {
        return Ok(Reply::fired(0));
    }

    let mut ended = Vec::new();
    let mut is_done = false;
    for _ in 0..limits::DOWN_SCANNED_MAX {
        let Some(id) = watched(context.state, &walk.after)? else {
            is_done = true;
            break;
        };
        let row = tables::CALLERS.require(context.state, &id)?;
        if row.home == walk.node && row.status != Status::Offline {
            ended.push(Turn { conversation: id.clone(), status: Status::Offline });
        }
        walk.after = id;
    }

    let changed = ended.len();
    announce_ends(context, ended)?;
    if !is_done {
        context.arm(&Due { id: walk.name(), ..due.again() })?;
    }
    Ok(Reply::fired(changed))
}

/// Returns the first watched conversation after `after`.
fn watched(state: &dyn Read, after: &str) -> Result<Option<String>, Fault> {
    let mut range = tables::WATCHES.all();
    if !after.is_empty()
        && let Some(following) = tables::WATCHES.prefix_range::<String>(after).end
    {
        range.start = following;
    }
    let first = tables::WATCHES.keys(state, range, Direction::Forward).next().transpose()?;
    Ok(first.map(|(conversation, _)| conversation))
}

/// Notifies the watchers of the turns that an entry ended, and schedules another step if any are
/// left.
pub(crate) fn notify_watchers(context: &mut Context<'_>, due: &Due) -> Result<Reply, CommandError> {
    let Ok(index) = due.id.parse() else {
        return Err(due.misnamed("turns").into());
    };
    let Some(mut ended) = tables::TURNS.get(context.state, index)? else {
        return Ok(Reply::fired(0));
    };

    let mut left = limits::WATCHERS_NOTIFIED_MAX;
    while let Some(turn) = ended.turns.last() {
        let waiting = waiting(context.state, &turn.conversation, index, left)?;
        for (subscriber, watch) in &waiting {
            unwatch(context.state, &turn.conversation, subscriber, watch)?;
            let fact = Fact::Turn { conversation: turn.conversation.clone(), status: turn.status };
            notices::notify(context, subscriber, NewNotice { at: ended.at, fact, wake: true })?;
        }
        left = left.saturating_sub(waiting.len());
        if left == 0 {
            break;
        }
        ended.turns.pop();
    }

    if ended.turns.is_empty() {
        tables::TURNS.delete(context.state, index)?;
    } else {
        tables::TURNS.put(context.state, index, &ended)?;
        context.arm(&due.again())?;
    }
    Ok(Reply::fired(limits::WATCHERS_NOTIFIED_MAX.saturating_sub(left)))
}

/// Returns the watchers that a conversation already had before an entry.
fn waiting(
    state: &dyn Read,
    conversation: &str,
    index: u64,
    most: usize,
) -> Result<Vec<(String, Watch)>, Fault> {
    let range = tables::WATCHES.prefix_range::<String>(conversation);
    let rows = tables::WATCHES.rows(state, range, Direction::Forward);
    let earlier = rows.filter(|row| row.as_ref().map_or(true, |(_, watch)| watch.index < index));
    earlier.take(most).map(|row| row.map(|((_, subscriber), watch)| (subscriber, watch))).collect()
}

/// Returns the timer at which a watch expires; ids of conversations contain no `/`.
pub(crate) fn expiry(conversation: &str, subscriber: &str, watch: &Watch) -> Due {
    let id = format!("{conversation}/{subscriber}");
    Due { due: watch.due, kind: DueKind::Watch, id, generation: watch.index }
}

fn unwatch(
    state: &mut dyn Store,
    conversation: &str,
    subscriber: &str,
    watch: &Watch,
) -> Result<(), Fault> {
    due::disarm(state, &expiry(conversation, subscriber, watch))?;
    tables::WATCHES.delete(state, (conversation, subscriber))
}

/// Returns the refusal of another watch if a conversation already has the maximum number.
pub(crate) fn check_capacity(
    state: &dyn Read,
    conversation: &str,
    subscriber: &str,
) -> Result<Option<Rejection>, Fault> {
    if tables::WATCHES.has(state, (conversation, subscriber))? {
        return Ok(None);
    }
    let range = tables::WATCHES.prefix_range::<String>(conversation);
    let count = tables::WATCHES.count(state, range, limits::WATCHES_MAX)?;
    Ok((count >= limits::WATCHES_MAX).then(|| {
        let what = "notifyWhenIdle: 64 agents are already waiting for this one; send without it";
        Rejection::full(what)
    }))
}

/// Subscribes a watcher to the next end of a conversation's turn, replacing an earlier
/// subscription.
pub(crate) fn watch(
    context: &mut Context<'_>,
    conversation: &str,
    subscriber: &str,
) -> Result<(), Fault> {
    if let Some(old) = tables::WATCHES.get(context.state, (conversation, subscriber))? {
        unwatch(context.state, conversation, subscriber, &old)?;
    }
    let due = context.now.tick.saturating_add(limits::WATCH_TICKS);
    let watch = Watch { index: context.index, due };
    tables::WATCHES.put(context.state, (conversation, subscriber), &watch)?;
    context.arm(&expiry(conversation, subscriber, &watch))
}

/// Deletes a watch for which no turn ended within a day.
pub(crate) fn expire_watch(state: &mut dyn Store, due: &Due) -> Result<Reply, CommandError> {
    let Some((conversation, subscriber)) = due.id.split_once('/') else {
        return Err(due.misnamed("a watch").into());
    };
    let stands = tables::WATCHES.get(state, (conversation, subscriber))?;
    let ends = stands.is_some_and(|watch| watch.index == due.generation);
    if ends {
        tables::WATCHES.delete(state, (conversation, subscriber))?;
    }
    Ok(Reply::fired(usize::from(ends)))
}

/// Deletes all watches for a conversation that is removed; returns how many rows were deleted.
pub(crate) fn forget(state: &mut dyn Store, conversation: &str) -> Result<usize, Fault> {
    let range = tables::WATCHES.prefix_range::<String>(conversation);
    let rows: Vec<_> = tables::WATCHES
        .rows(state, range, Direction::Forward)
        .take(limits::WATCHES_MAX)
        .collect::<Result<_, Fault>>()?;
    for ((conversation, subscriber), watch) in &rows {
        unwatch(state, conversation, subscriber, watch)?;
    }
    Ok(rows.len().saturating_mul(2))
}
