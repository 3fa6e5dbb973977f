//! The meeting that a caller means when it names none, and the index that finds it.
//!
//! The index has the members of the active meetings.

use alloc::string::String;

use super::Meeting;
use crate::conversation::meetings::tables::{JOINED_MEETINGS, MEETING_TOTALS};
use crate::conversation::rooms;
use crate::kernel::store::{Direction, Fault, Read, Store};

/// Returns the meeting for a message that names none: the most recently started or reopened active
/// meeting that the caller has joined.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn own_meeting(state: &dyn Read, caller: &str) -> Result<Option<String>, Fault> {
    let totals = MEETING_TOTALS.get(state, ())?.unwrap_or_default();
    // This runs for every message that names no room, so skip the scan if there are no meetings.
    if totals.kept == 0 {
        return Ok(None);
    }
    let range = JOINED_MEETINGS.prefix_range::<String>(caller);
    let newest = JOINED_MEETINGS.rows(state, range, Direction::Reverse).next().transpose()?;
    Ok(newest.map(|(_, id)| id))
}

/// Records that a caller has joined a meeting.
pub(super) fn add(state: &mut dyn Store, meeting: &Meeting, member: &str) -> Result<(), Fault> {
    if meeting.may_be_default() {
        JOINED_MEETINGS.put(state, (member, meeting.activated), &meeting.id)?;
    }
    Ok(())
}

/// Records that a caller has left a meeting.
pub(super) fn remove(state: &mut dyn Store, meeting: &Meeting, member: &str) -> Result<(), Fault> {
    if meeting.may_be_default() {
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
    if !before.may_be_default() && !after.may_be_default() {
        return Ok(());
    }
    for member in rooms::members(state, &after.id)? {
        remove(state, before, &member)?;
        add(state, after, &member)?;
    }
    Ok(())
}
