//! The audit log for people, as `list_events` shows it: actor, action and target.
//!
//! Not to be confused with [`crate::protocol::event`], which only wakes waiters. Events here are
//! part of the state: they stay until a person's retention period is over, or their table is full.

pub(crate) mod tables;

use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};
use nexus_ids::NodeId;

use crate::cluster;
use crate::kernel::context::Context;
use crate::kernel::store::{Direction, Fault, KeyRange, Read, Store};
use crate::protocol::entry::Actor;
use crate::protocol::limits;
use crate::protocol::texts;

/// One event.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct EventRow {
    /// The time of the event, in milliseconds since 1970.
    #[n(0)]
    pub at: u64,
    /// The same time, as a tick.
    #[n(1)]
    pub tick: u64,
    /// The id of the acting conversation or instance, or a node's name.
    #[n(2)]
    pub actor: String,
    /// The action, such as `node.join`.
    #[n(3)]
    pub action: String,
    /// The target of the action.
    #[n(4)]
    pub target: Option<String>,
    /// Details, in a terse form that `list_for_display` rewords.
    #[n(5)]
    pub detail: Option<String>,
    /// The node that proposed the action.
    #[n(6)]
    pub node: NodeId,
}

/// The range of kept event numbers: after `before`, up to and including `last`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Window {
    /// The newest number that was deleted.
    #[n(0)]
    pub(crate) before: u64,
    /// The newest number.
    #[n(1)]
    pub(crate) last: u64,
}

/// Returns events, newest first: all, or only those of an action (`node.join`) or a family of
/// actions (`node`).
///
/// Returns at most `limit` and 500. For a family, it merges its first 64 actions, and reads only
/// the events that it returns and one more of each action.
///
/// # Errors
/// A fault if the state cannot be read, or an index refers to a missing row.
pub fn list(state: &dyn Read, action: Option<&str>, limit: usize) -> Result<Vec<EventRow>, Fault> {
    let limit = limit.min(limits::EVENTS_LIST_MAX);
    let Some(wanted) = action else {
        let rows = tables::EVENTS.rows(state, tables::EVENTS.all(), Direction::Reverse);
        return rows.take(limit).map(|row| Ok(row?.1)).collect();
    };
    merge(state, actions(state, wanted)?, u64::MAX)?.take(limit).map(|row| Ok(row?.1)).collect()
}

/// Returns the events of the wanted actions with their numbers, newest first, from the one below
/// the number `before`. The events of other actions are not read.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn of_actions<'a>(
    state: &'a dyn Read,
    is_wanted: &dyn Fn(&str) -> bool,
    before: u64,
) -> Result<impl Iterator<Item = Result<(u64, EventRow), Fault>> + use<'a>, Fault> {
    let mut wanted = actions_in(state, tables::EVENT_ACTIONS.all(), usize::MAX)?;
    wanted.retain(|action| is_wanted(action));
    merge(state, wanted, before)
}

/// Merges the events of some actions that have a number below `before`, newest first.
fn merge(
    state: &dyn Read,
    actions: Vec<String>,
    before: u64,
) -> Result<impl Iterator<Item = Result<(u64, EventRow), Fault>>, Fault> {
    let mut newest = Vec::new();
    for action in actions {
        let mut range = tables::EVENT_ACTIONS.prefix_range::<String>(&action);
        range.end = Some(tables::EVENT_ACTIONS.key((action.as_str(), before)));
        let mut numbers = tables::EVENT_ACTIONS.keys(state, range, Direction::Reverse);
        if let Some(first) = numbers.next().transpose()? {
            newest.push((first.1, numbers));
        }
    }

    Ok(core::iter::from_fn(move || {
        let (number, numbers) = newest.iter_mut().max_by_key(|(number, _)| *number)?;
        let taken = *number;
        match numbers.next() {
            Some(Ok((_, next))) => *number = next,
            Some(Err(fault)) => return Some(Err(fault)),
            None => newest.retain(|(number, _)| *number != taken),
        }
        Some(tables::EVENTS.require(state, taken).map(|event| (taken, event)))
    }))
}

/// Returns all events that are kept, oldest first.
pub fn all(state: &dyn Read) -> impl Iterator<Item = Result<EventRow, Fault>> {
    let rows = tables::EVENTS.rows(state, tables::EVENTS.all(), Direction::Forward);
    rows.map(|row| Ok(row?.1))
}

/// Returns the actions that occur in the list and are the wanted one or belong to the wanted
/// family.
fn actions(state: &dyn Read, wanted: &str) -> Result<Vec<String>, Fault> {
    let mut found = Vec::new();
    let mut family = String::from(wanted);
    if !wanted.ends_with('.') {
        family.push('.');
        let exact = tables::EVENT_ACTIONS.prefix_range::<String>(wanted);
        if tables::EVENT_ACTIONS.keys(state, exact, Direction::Forward).next().is_some() {
            found.push(wanted.into());
        }
    }
    let range = tables::EVENT_ACTIONS.text_prefix_range(&family);
    let most = limits::EVENT_ACTIONS_MAX.saturating_sub(found.len());
    found.extend(actions_in(state, range, most)?);
    Ok(found)
}

/// Returns the first `most` actions in a range of their index.
fn actions_in(state: &dyn Read, mut range: KeyRange, most: usize) -> Result<Vec<String>, Fault> {
    let mut found = Vec::new();
    while found.len() < most {
        // One step for each action, however many events it has.
        let next = tables::EVENT_ACTIONS.keys(state, range.clone(), Direction::Forward).next();
        let Some((action, _)) = next.transpose()? else { break };
        let following = tables::EVENT_ACTIONS.prefix_range::<String>(&action).end;
        found.push(action);
        let Some(following) = following else { break };
        range.start = following;
    }
    Ok(found)
}

/// Records an event. In a full table, the oldest one makes room.
pub(crate) fn record(
    context: &mut Context<'_>,
    action: &str,
    target: Option<String>,
    detail: Option<String>,
) -> Result<(), Fault> {
    let actor = match context.actor {
        Actor::Node => cluster::display_name(context.state, context.node)?,
        Actor::Caller(id) => id.clone(),
    };
    let event = EventRow {
        at: context.now.at,
        tick: context.now.tick,
        actor,
        action: action.into(),
        target: target.map(truncate),
        detail: detail.map(truncate),
        node: context.node,
    };
    let mut window = tables::EVENT_WINDOW.get(context.state, ())?.unwrap_or_default();
    window.last = window.last.saturating_add(1);
    tables::EVENTS.put(context.state, window.last, &event)?;
    tables::EVENT_ACTIONS.put(context.state, (action, window.last), &())?;
    if window.last.saturating_sub(window.before) > limits::EVENTS_MAX {
        forget_oldest(context.state, &mut window)?;
    }
    tables::EVENT_WINDOW.put(context.state, (), &window)
}

fn forget_oldest(state: &mut dyn Store, window: &mut Window) -> Result<(), Fault> {
    let oldest = window.before.saturating_add(1);
    let event = tables::EVENTS.require(state, oldest)?;
    tables::EVENTS.delete(state, oldest)?;
    tables::EVENT_ACTIONS.delete(state, (&event.action, oldest))?;
    window.before = oldest;
    Ok(())
}

/// Returns the number of events up to a tick, at most `most`, and the time of the last of them.
pub(crate) fn count_until(state: &dyn Read, tick: u64, most: usize) -> Result<(usize, u64), Fault> {
    let mut count: usize = 0;
    let mut last_at = 0;
    for event in all(state).take(most) {
        let event = event?;
        if event.tick > tick {
            break;
        }
        count = count.saturating_add(1);
        last_at = event.at;
    }
    Ok((count, last_at))
}

/// Deletes a batch of the events up to a tick; returns their number.
pub(crate) fn remove_until(state: &mut dyn Store, tick: u64) -> Result<usize, Fault> {
    let (count, _) = count_until(state, tick, limits::EVENTS_SWEPT_MAX)?;
    if count > 0 {
        let mut window = tables::EVENT_WINDOW.require(state, ())?;
        for _ in 0..count {
            forget_oldest(state, &mut window)?;
        }
        tables::EVENT_WINDOW.put(state, (), &window)?;
    }
    Ok(count)
}

fn truncate(text: String) -> String {
    if texts::has_at_most(&text, limits::EVENT_TEXT_CHARS_MAX) {
        return text;
    }
    texts::truncate(&text, limits::EVENT_TEXT_CHARS_MAX.saturating_sub(1))
}
