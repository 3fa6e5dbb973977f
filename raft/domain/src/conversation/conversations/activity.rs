//! The index of callers by the tick of their last activity.
//!
//! Instances that are no peers have a table of their own, so that a list of peers does not pass
//! over them.

use alloc::string::String;
use alloc::vec::Vec;

use super::CallerRow;
use crate::conversation::conversations::tables::{self, ACTIVITY, INSTANCE_ACTIVITY};
use crate::kernel::store::{Direction, Fault, KeyRange, Read, Store};
use crate::kernel::tables::Table;
use crate::protocol::limits;

/// The tick of a caller's last activity, and its id.
pub(super) type Position = (u64, String);

fn table_of(row: &CallerRow) -> Table<Position, ()> {
    if row.is_peer() { ACTIVITY } else { INSTANCE_ACTIVITY }
}

/// Adds a caller to the index.
pub(super) fn add(state: &mut dyn Store, row: &CallerRow) -> Result<(), Fault> {
    table_of(row).put(state, (row.last_active_tick, &row.id), &())
}

/// Removes a caller from the index; `row` is the one that it was added with.
pub(super) fn remove(state: &mut dyn Store, row: &CallerRow) -> Result<(), Fault> {
    table_of(row).delete(state, (row.last_active_tick, &row.id))
}

/// Returns at most `limit` callers, most recently active first.
pub(super) fn newest(state: &dyn Read, limit: usize) -> Result<Vec<Position>, Fault> {
    let mut found = Vec::new();
    for table in [ACTIVITY, INSTANCE_ACTIVITY] {
        for key in table.keys(state, table.all(), Direction::Reverse).take(limit) {
            found.push(key?);
        }
    }
    found.sort_unstable_by(|one, other| other.cmp(one));
    found.truncate(limit);
    Ok(found)
}

/// Returns the next callers after `last` that were inactive for 30 days at `tick`, oldest first.
pub(super) fn inactive(
    state: &dyn Read,
    last: Option<&Position>,
    tick: u64,
) -> Result<Vec<Position>, Fault> {
    let mut found = Vec::new();
    for table in [ACTIVITY, INSTANCE_ACTIVITY] {
        let KeyRange { start, end } = table.all();
        let start = last.map_or(start, |(tick, id)| table.key((*tick, id)));
        let keys = table.keys(state, KeyRange { start, end }, Direction::Forward);
        let following = keys.filter(|key| !key.as_ref().is_ok_and(|key| last == Some(key)));
        for key in following.take(limits::CLOSED_SCANNED_MAX) {
            let key = key?;
            if tick.saturating_sub(key.0) < limits::CLOSED_TICKS {
                break;
            }
            found.push(key);
        }
    }
    found.sort_unstable();
    found.truncate(limits::CLOSED_SCANNED_MAX);
    Ok(found)
}

/// Returns at most `limit` conversations that match `wanted` and were active since a time, most
/// recently active first.
pub(super) fn recent_conversations(
    state: &dyn Read,
    since: u64,
    limit: usize,
    wanted: impl Fn(&CallerRow) -> bool,
) -> Result<Vec<CallerRow>, Fault> {
    let keys = ACTIVITY.keys(state, ACTIVITY.all(), Direction::Reverse);
    let mut found = Vec::new();
    let mut oldest = 0;
    for key in keys.take(limits::PEERS_SCAN_MAX) {
        let (tick, id) = key?;
        // Both clocks only rise, so the order by tick is also the order by time.
        if tick < oldest || found.len() >= limit {
            break;
        }
        let row = tables::CALLERS.require(state, &id)?;
        if row.last_active_at < since {
            oldest = tick;
        } else if wanted(&row) {
            found.push(row);
        }
    }
    Ok(found)
}
