//! The meeting that a caller means when it names none, and the index that finds it.
//!
//! The index has the members of the active meetings that were started or reopened from state
//! version 12 on. Older meetings are searched one by one until they end, so the upgrade does not
//! have to write a row for each of their members.

use alloc::string::String;

use super::Meeting;
use crate::conversation::meetings::tables::{
    JOINED_MEETINGS, MEETING_MEMBERS, MEETING_TOTALS, MEETINGS_ACTIVE,
};
use crate::conversation::rooms;
use crate::kernel::store::{Direction, Fault, KeyRange, Read, Store};
use crate::protocol::limits;

/// Returns the meeting for a message that names none: the most recently started or reopened active
/// meeting that the caller has joined. Of the meetings that are not indexed, only the newest 1,024
/// count.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn own_meeting(state: &dyn Read, caller: &str) -> Result<Option<String>, Fault> {
    let totals = MEETING_TOTALS.get(state, ())?.unwrap_or_default();
    // This runs for every message that names no room, so skip the scan if there are no meetings.
    if totals.kept == 0 {
        return Ok(None);
    }
    let mut unindexed = MEETINGS_ACTIVE.all();
    if let Some(last) = totals.indexed_after {
        let range = JOINED_MEETINGS.prefix_range::<String>(caller);
        let newest = JOINED_MEETINGS.rows(state, range, Direction::Reverse).next().transpose()?;
        if newest.is_some() || last == 0 {
            return Ok(newest.map(|(_, id)| id));
        }
        unindexed.end = Some(MEETINGS_ACTIVE.key(last.saturating_add(1)));
    }
    search(state, unindexed, caller)
}

/// Returns the newest meeting in a range of the active ones that a caller has joined.
fn search(state: &dyn Read, range: KeyRange, caller: &str) -> Result<Option<String>, Fault> {
    let rows = MEETINGS_ACTIVE.rows(state, range, Direction::Reverse);
    for row in rows.take(limits::OWN_MEETING_ROWS_MAX) {
        let (_, id) = row?;
        if MEETING_MEMBERS.has(state, (&id, caller))? {
            return Ok(Some(id));
        }
    }
    Ok(None)
}

/// Indexes the meetings that are started or reopened from now on.
pub(crate) fn begin_index(state: &mut dyn Store) -> Result<(), Fault> {
    let mut totals = MEETING_TOTALS.get(state, ())?.unwrap_or_default();
    totals.indexed_after = Some(totals.turns);
    MEETING_TOTALS.put(state, (), &totals)
}

/// Records that all meetings are indexed.
pub(crate) fn index_all(state: &mut dyn Store) -> Result<(), Fault> {
    let mut totals = MEETING_TOTALS.get(state, ())?.unwrap_or_default();
    totals.indexed_after = Some(0);
    MEETING_TOTALS.put(state, (), &totals)
}

/// Returns whether a meeting's members are in the index.
pub(crate) fn is_indexed(state: &dyn Read, meeting: &Meeting) -> Result<bool, Fault> {
    if !meeting.may_be_default() {
        return Ok(false);
    }
    let totals = MEETING_TOTALS.get(state, ())?.unwrap_or_default();
    Ok(totals.indexed_after.is_some_and(|last| meeting.activated > last))
}

/// Records that a caller has joined a meeting.
pub(super) fn add(state: &mut dyn Store, meeting: &Meeting, member: &str) -> Result<(), Fault> {
    if is_indexed(state, meeting)? {
        JOINED_MEETINGS.put(state, (member, meeting.activated), &meeting.id)?;
    }
    Ok(())
}

/// Records that a caller has left a meeting.
pub(super) fn remove(state: &mut dyn Store, meeting: &Meeting, member: &str) -> Result<(), Fault> {
    if is_indexed(state, meeting)? {
        JOINED_MEETINGS.delete(state, (member, meeting.activated))?;
    }
    Ok(())
}

/// Updates the rows of all members for a meeting whose phase changes.
pub(super) fn update(
    state: &mut dyn Store,
    before: &Meeting,
    after: &Meeting,
) -> Result<(), Fault> {
    if !is_indexed(state, before)? && !is_indexed(state, after)? {
        return Ok(());
    }
    for member in rooms::members(state, &after.id)? {
        remove(state, before, &member)?;
        add(state, after, &member)?;
    }
    Ok(())
}
