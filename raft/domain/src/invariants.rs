//! The invariants that hold between the rows of all families after every entry.
//!
//! Tests check them after each entry. On a running node the check helps to diagnose a damaged
//! state. It scans everything, so it is never part of `apply`; the digests detect differences
//! between nodes.

mod agents;
mod board;
mod capacity;
mod consent;
mod inboxes;
mod keys;
mod meetings;
mod notifications;
mod plans;
mod profiles;
mod projects;
mod questions;
mod repos;
mod schedules;
mod tasks;
mod team;
mod tokens;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use nexus_ids::NodeId;

use crate::apply::membership;
use crate::cluster::events::tables::{EVENT_ACTIONS, EVENT_WINDOW, EVENTS};
use crate::cluster::tables::MEMBERS;
use crate::cluster::{self, InviteState};
use crate::conversation::chat::tables::{CURSORS, MESSAGES, ROOMS};
use crate::conversation::conversations;
use crate::conversation::conversations::tables::{
    ACTIVITY, CALLERS, INSTANCE_ACTIVITY, NAMES, TOTALS,
};
use crate::kernel::digest;
use crate::kernel::due::{self, DUE, Due};
use crate::kernel::requests::{
    CLIENT_COUNTS, CLIENT_HOURS, CLIENT_RECORDS, NODE_RECORDS, WATERMARKS,
};
use crate::kernel::store::{Direction, Fault, KeyRange, Read};
use crate::kernel::tables::{self, Table};
use crate::protocol::command::presence::NodeState;
use crate::protocol::command::{DueKind, Role};
use crate::storage::retention::RETENTION;

/// Returns the violated invariants, one sentence each.
///
/// # Errors
/// A fault if the state cannot be read, or a row does not decode.
pub fn check(state: &dyn Read) -> Result<Vec<String>, Fault> {
    let mut found = Vec::new();
    digests(state, &mut found)?;
    conversations(state, &mut found)?;
    chat(state, &mut found)?;
    members(state, &mut found)?;
    invites(state, &mut found)?;
    keys::check(state, &mut found)?;
    node_records(state, &mut found)?;
    client_records(state, &mut found)?;
    events(state, &mut found)?;
    retention(state, &mut found)?;
    projects::check(state, &mut found)?;
    meetings::check(state, &mut found)?;
    tasks::check(state, &mut found)?;
    schedules::check(state, &mut found)?;
    board::check(state, &mut found)?;
    plans::check(state, &mut found)?;
    repos::check(state, &mut found)?;
    consent::check(state, &mut found)?;
    team::check(state, &mut found)?;
    inboxes::check(state, &mut found)?;
    agents::check(state, &mut found)?;
    notifications::check(state, &mut found)?;
    profiles::check(state, &mut found)?;
    questions::check(state, &mut found)?;
    tokens::check(state, &mut found)?;
    capacity::check(state, &mut found)?;
    Ok(found)
}

/// Scans a table forward.
macro_rules! rows {
    ($table:expr, $state:expr) => {
        $table.rows($state, $table.all(), Direction::Forward)
    };
}
use rows;

/// Returns the number of rows of a table.
fn count<K: crate::kernel::keys::Key, V>(
    state: &dyn Read,
    table: &Table<K, V>,
) -> Result<u64, Fault> {
    let mut count: u64 = 0;
    for row in state.scan(table.all(), Direction::Forward) {
        row?;
        count = count.saturating_add(1);
    }
    Ok(count)
}

fn digests(state: &dyn Read, found: &mut Vec<String>) -> Result<(), Fault> {
    // The stored sums are only valid right after a seal; a state that was never sealed has none.
    if state.get(&[tables::DIGESTS])?.is_some() && digest::read(state)? != digest::recompute(state)?
    {
        found.push("digest: the stored sums are not those of the rows".into());
    }
    let marks = state.scan(KeyRange::prefix(&[tables::DIGEST_MARKS]), Direction::Forward).count();
    if u64::try_from(marks).unwrap_or(u64::MAX) > crate::protocol::limits::DIGEST_MARKS_MAX {
        found.push(format!("digest: {marks} marks are kept"));
    }
    Ok(())
}

fn conversations(state: &dyn Read, found: &mut Vec<String>) -> Result<(), Fault> {
    let mut all: u64 = 0;
    let mut named: u64 = 0;
    for row in rows!(CALLERS, state) {
        let (id, conversation) = row?;
        all = all.saturating_add(1);
        if conversation.id != id {
            found.push(format!("conversation {id}: its row says {}", conversation.id));
        }
        let key = (conversation.last_active_tick, id.as_str());
        let index = if conversation.is_peer() { ACTIVITY } else { INSTANCE_ACTIVITY };
        if !index.has(state, key)? {
            found.push(format!("conversation {id}: is not in the index of activity"));
        }
        if let Some(name) = conversation.held_name() {
            named = named.saturating_add(1);
            let holder = NAMES.get(state, name)?;
            if holder.as_ref() != Some(&id) {
                found.push(format!("conversation {id}: its name {name} is {holder:?}'s"));
            }
        }
    }
    let totals = TOTALS.get(state, ())?.unwrap_or_default();
    let apart = count(state, &INSTANCE_ACTIVITY)?;
    for (what, number, expected) in [
        ("total", totals.count, all),
        ("names", count(state, &NAMES)?, named),
        ("activity", count(state, &ACTIVITY)?.saturating_add(apart), all),
    ] {
        if number != expected {
            found.push(format!("conversations: {what} is {number} and should be {expected}"));
        }
    }
    Ok(())
}

fn chat(state: &dyn Read, found: &mut Vec<String>) -> Result<(), Fault> {
    let mut last = BTreeMap::new();
    let mut next: BTreeMap<_, u64> = BTreeMap::new();
    for row in rows!(ROOMS, state) {
        let (room, counter) = row?;
        let pruned = counter.pruned.unwrap_or_default();
        let swept = counter.swept.unwrap_or_default();
        if ![swept, pruned, counter.last].is_sorted() {
            found.push(format!("room {room:?}: {counter:?} is out of order"));
        }
        if swept < pruned && !is_due(state, DueKind::Chat, "global")? {
            found.push(format!("room {room:?}: nothing sweeps what was pruned"));
        }
        next.insert(room.clone(), swept.saturating_add(1));
        last.insert(room, counter.last);
    }
    for row in rows!(MESSAGES, state) {
        let ((room, id), message) = row?;
        let expected = next.get(&room).copied().unwrap_or(1);
        if id != expected || message.id != id {
            found.push(format!("message {id}: {expected} was expected, it says {}", message.id));
        }
        next.insert(room, id.saturating_add(1));
    }
    for room in next.keys() {
        if !last.contains_key(room) && !is_being_deleted(state, &room.1)? {
            found.push(format!("room {room:?}: has messages and no counter"));
        }
    }
    for (room, last) in &last {
        if next.get(room).copied() != last.checked_add(1) {
            found.push(format!("room {room:?}: its counter {last} is not its last message"));
        }
    }
    for row in rows!(CURSORS, state) {
        let ((room, reader), cursor) = row?;
        if !last.contains_key(&room) && is_being_deleted(state, &room.1)? {
            continue;
        }
        let last = last.get(&room).copied().unwrap_or_default();
        let ordered = [cursor.seen, cursor.taken, cursor.offered, last].is_sorted();
        if !ordered {
            found.push(format!("cursor of {reader}: {cursor:?} with {last} messages"));
        }
        // A conversation's rows in a meeting belong to the meeting, and are deleted with it.
        let global = room == (0, String::new());
        if global && !CALLERS.has(state, &reader)? {
            found.push(format!("cursor of {reader}: there is no such conversation"));
        }
    }
    Ok(())
}

fn members(state: &dyn Read, found: &mut Vec<String>) -> Result<(), Fault> {
    let mut names = BTreeSet::new();
    let mut keys = BTreeSet::new();
    for row in rows!(MEMBERS, state) {
        let (id, member) = row?;
        if member.id != id {
            found.push(format!("node {id}: its row says {}", member.id));
        }
        if !names.insert(member.name.clone()) {
            found.push(format!("node {id}: its name {} is given twice", member.name));
        }
        if member.temporary.is_some() && member.role != Role::Learner {
            found.push(format!("node {id}: is temporary and may vote"));
        }
        if !keys.insert(member.public_key) {
            found.push(format!("node {id}: its key is another member's too"));
        }
        if WATERMARKS.get(state, id)?.is_none_or(|watermark| watermark.retired) {
            found.push(format!("node {id}: has no place for request records"));
        }
    }
    for node in cluster::voters(state)? {
        if !MEMBERS.has(state, node)? {
            found.push(format!("voter {node}: is no member"));
        }
    }
    let signers = cluster::signers(state)?;
    for node in &signers.appointed {
        if !MEMBERS.has(state, *node)? {
            found.push(format!("signer {node}: is no member"));
        }
    }
    for node in signers.holders.iter().filter(|node| !signers.appointed.contains(node)) {
        found.push(format!("node {node}: holds the key and is no signer"));
    }
    for record in conversations::nodes(state)? {
        if record.state != NodeState::Up && !MEMBERS.has(state, record.node)? {
            found.push(format!("node {}: is away and no member", record.node));
        }
    }
    if names.is_empty() == cluster::info(state)?.is_some() {
        found.push(format!("cluster: has {} members", names.len()));
    }
    for row in rows!(WATERMARKS, state) {
        let (node, watermark) = row?;
        if !watermark.retired && !MEMBERS.has(state, node)? {
            found.push(format!("records of node {node}: it is no member"));
        }
        if watermark.retired && !is_being_removed(state, node)? {
            found.push(format!("records of node {node}: nothing removes them"));
        }
    }
    Ok(())
}

/// Returns the timers of a kind, in the order in which they are due.
fn timers(state: &dyn Read, kind: DueKind) -> Result<Vec<Due>, Fault> {
    let mut found = Vec::new();
    for key in DUE.keys(state, DUE.all(), Direction::Forward) {
        let (due, number, id, generation) = key?;
        if number == due::number(kind) {
            found.push(Due { due, kind, id, generation });
        }
    }
    Ok(found)
}

/// Returns whether a timer with this kind and id exists, with any tick and generation.
fn is_due(state: &dyn Read, kind: DueKind, id: &str) -> Result<bool, Fault> {
    Ok(timers(state, kind)?.iter().any(|timer| timer.id == id))
}

/// Returns whether a timer continues a node's removal.
fn is_being_removed(state: &dyn Read, node: NodeId) -> Result<bool, Fault> {
    let steps = timers(state, DueKind::Removal)?;
    Ok(steps.iter().any(|step| membership::removed_node(&step.id) == Some(node)))
}

/// Returns whether a meeting has expired, and its rows are still being deleted.
fn is_being_deleted(state: &dyn Read, meeting: &str) -> Result<bool, Fault> {
    is_due(state, DueKind::MeetingCleanup, meeting)
}

fn invites(state: &dyn Read, found: &mut Vec<String>) -> Result<(), Fault> {
    for invite in cluster::invites(state)? {
        let id = &invite.id;
        if (invite.state == InviteState::Used) != invite.used_by.is_some() {
            found.push(format!("invite {id}: {:?} by {:?}", invite.state, invite.used_by));
        }
        if let Some(reusable) = invite.reusable
            && (reusable.limits.uses_max == Some(reusable.uses)) != invite.used_by.is_some()
        {
            found.push(format!("invite {id}: is {:?} with {reusable:?}", invite.state));
        }
        let mut armed = 0_usize;
        for timer in cluster::timers(&invite) {
            armed = armed.saturating_add(usize::from(due::is_armed(state, &timer)?));
        }
        if armed != 1 {
            found.push(format!("invite {id}: {armed} timers end it"));
        }
    }
    for timer in timers(state, DueKind::Invite)? {
        let invite = cluster::invite(state, &timer.id)?;
        if invite.is_none_or(|invite| !cluster::timers(&invite).contains(&timer)) {
            found.push(format!("timer of invite {}: there is no such invite", timer.id));
        }
    }
    Ok(())
}

fn node_records(state: &dyn Read, found: &mut Vec<String>) -> Result<(), Fault> {
    let mut kept: BTreeMap<NodeId, u32> = BTreeMap::new();
    for row in rows!(NODE_RECORDS, state) {
        let ((node, boot, counter), _) = row?;
        let number = kept.entry(node).or_default();
        *number = number.saturating_add(1);
        let watermark = WATERMARKS.get(state, node)?.unwrap_or_default();
        if (boot, counter) < (watermark.swept_boot, watermark.swept_counter) {
            found.push(format!("record {node}.{boot}.{counter}: lies below what was swept"));
        }
    }
    for row in rows!(WATERMARKS, state) {
        let (node, watermark) = row?;
        let number = kept.remove(&node).unwrap_or_default();
        if !watermark.retired && watermark.kept != number {
            found.push(format!("records of node {node}: {number}, counted {}", watermark.kept));
        }
        if (watermark.swept_boot, watermark.swept_counter) > (watermark.boot, watermark.below) {
            found.push(format!("records of node {node}: swept beyond the answered ones"));
        }
    }
    for node in kept.keys() {
        found.push(format!("records of node {node}: nothing knows of them"));
    }
    Ok(())
}

fn client_records(state: &dyn Read, found: &mut Vec<String>) -> Result<(), Fault> {
    let mut kept: BTreeMap<String, u32> = BTreeMap::new();
    let mut all: u64 = 0;
    for row in rows!(CLIENT_RECORDS, state) {
        let ((actor, _), _) = row?;
        let number = kept.entry(actor).or_default();
        *number = number.saturating_add(1);
        all = all.saturating_add(1);
    }
    for row in rows!(CLIENT_COUNTS, state) {
        let (actor, number) = row?;
        let expected = kept.remove(&actor).unwrap_or_default();
        if number != expected {
            found.push(format!("client ids of {actor}: {expected}, counted {number}"));
        }
    }
    for actor in kept.keys() {
        found.push(format!("client ids of {actor}: are not counted"));
    }
    let mut hours = BTreeSet::new();
    let mut grouped: u64 = 0;
    for row in rows!(CLIENT_HOURS, state) {
        let ((hour, actor, id), ()) = row?;
        grouped = grouped.saturating_add(1);
        if hours.insert(hour) && !is_due(state, DueKind::Requests, &hour.to_string())? {
            found.push(format!("client ids of hour {hour}: nothing ends them"));
        }
        if !CLIENT_RECORDS.has(state, (&actor, &id))? {
            found.push(format!("client id {id} of {actor}: has no record"));
        }
    }
    if grouped != all {
        found.push(format!("client ids: {all} records, {grouped} in groups"));
    }
    Ok(())
}

fn retention(state: &dyn Read, found: &mut Vec<String>) -> Result<(), Fault> {
    let wanted = RETENTION.get(state, ())?.map(|schedule| schedule.timer());
    let armed = timers(state, DueKind::Retention)?;
    if armed != wanted.as_slice() {
        found.push(format!("retention: wants the timer {wanted:?}, has {armed:?}"));
    }
    Ok(())
}

fn events(state: &dyn Read, found: &mut Vec<String>) -> Result<(), Fault> {
    let window = EVENT_WINDOW.get(state, ())?.unwrap_or_default();
    let mut expected = window.before;
    for row in rows!(EVENTS, state) {
        let (id, event) = row?;
        expected = expected.saturating_add(1);
        if id != expected {
            found.push(format!("event {id}: {expected} was expected"));
        }
        if !EVENT_ACTIONS.has(state, (&event.action, id))? {
            found.push(format!("event {id}: is not in the index of actions"));
        }
    }
    let kept = count(state, &EVENTS)?;
    let indexed = count(state, &EVENT_ACTIONS)?;
    if kept != indexed {
        found.push(format!("events: {kept} are kept, {indexed} in the index of actions"));
    }
    if expected != window.last {
        found.push(format!("events: the last is {expected}, the window says {}", window.last));
    }
    Ok(())
}
