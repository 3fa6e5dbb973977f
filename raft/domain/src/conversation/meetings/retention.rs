//! The deletion of ended meetings: they disappear for all readers at once, and their rows are
//! deleted in bounded steps.

use alloc::string::String;
use alloc::vec::Vec;

use super::{Meeting, members};
use crate::cluster::events;
use crate::conversation::chat::tables::{CURSORS, MESSAGES, ROOMS, RoomKey};
use crate::conversation::meetings::tables;
use crate::conversation::rooms::tables::{ROUNDS, SPEAKER_STATES};
use crate::conversation::{chat, rooms};
use crate::kernel::capacity::{self, StoreKind};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::due::Due;
use crate::kernel::store::{Direction, Fault, Read};
use crate::protocol::command::{DueKind, Room};
use crate::protocol::event::Event;
use crate::protocol::limits;
use crate::protocol::rejection::Rejection;
use crate::protocol::reply::Reply;

/// Checks that the cluster has room for another meeting.
pub(super) fn check_capacity(state: &dyn Read) -> Result<(), CommandError> {
    if tables::MEETING_TOTALS.get(state, ())?.unwrap_or_default().kept < limits::MEETINGS_MAX {
        return Ok(());
    }
    let what = "meetings: the cluster has 10,000, which is the limit; a person can delete ended \
        ones with `nexus retention --meeting-days DAYS`";
    Err(Rejection::full(what).into())
}

/// Removes an ended meeting from all queries, and schedules the deletion of its rows.
pub(crate) fn remove(context: &mut Context<'_>, meeting: Meeting) -> Result<(), CommandError> {
    if let Some(draft) = &meeting.draft {
        members::release_non_member(context.state, &meeting.id, &draft.author)?;
    }

    tables::MEETINGS.delete(context.state, &meeting.id)?;
    tables::MEETINGS_STARTED.delete(context.state, meeting.started)?;
    tables::MEETINGS_IN_PHASE.delete(context.state, (meeting.phase.number(), meeting.started))?;
    ROOMS.delete(context.state, chat::room_key(&meeting.room()))?;
    ROUNDS.delete_if_present(context.state, chat::room_key(&meeting.room()))?;
    capacity::track(context.state, StoreKind::Posts, &meeting.id, 0, limits::MEETING_MESSAGES_MAX)?;
    tables::MEETING_READERS.delete(context.state, &meeting.id)?;
    let mut totals = tables::MEETING_TOTALS.get(context.state, ())?.unwrap_or_default();
    totals.kept = totals.kept.saturating_sub(1);
    tables::MEETING_TOTALS.put(context.state, (), &totals)?;
    if rooms::is_named(&meeting.id) {
        capacity::subtract(context.state, StoreKind::Rooms)?;
    }

    let due = context.now.tick;
    let id = meeting.id.clone();
    context.arm(&Due { due, kind: DueKind::MeetingCleanup, id, generation: 1 })?;
    let target = Some(meeting.id.clone());
    events::record(context, "meeting.remove", target, Some(meeting.topic))?;
    context.events.push(Event::Meeting { id: meeting.id });
    Ok(())
}

/// Deletes a batch of a deleted meeting's rows, and schedules another step if any are left.
pub(crate) fn sweep(context: &mut Context<'_>, due: &Due) -> Result<Reply, CommandError> {
    // If the deleted room had no rows left, a new room may have taken its name. Keep that one's
    // rows.
    if super::exists(context.state, &due.id)? {
        return Ok(Reply::fired(0));
    }
    let rows_max = limits::FIRE_ROWS_MAX.saturating_sub(8);
    let (keys, all) = leftover_keys(context.state, &due.id, rows_max)?;
    for key in &keys {
        context.state.delete(key)?;
    }
    if !all {
        context.arm(&due.again())?;
    }
    Ok(Reply::fired(keys.len()))
}

/// Returns whether rows of a deleted meeting are left.
pub(super) fn has_leftover_rows(state: &dyn Read, id: &str) -> Result<bool, Fault> {
    Ok(!leftover_keys(state, id, 1)?.0.is_empty())
}

/// Returns keys of a deleted meeting's rows, as many as one step may delete, and whether those are
/// all. The rows in `NEWS_INDEX` come before the members that lead to them, and messages from the
/// newest to the oldest.
fn leftover_keys(
    state: &dyn Read,
    id: &str,
    rows_max: usize,
) -> Result<(Vec<Vec<u8>>, bool), Fault> {
    let mut keys = Vec::new();
    let range = tables::MEETING_MEMBERS.prefix_range::<String>(id);
    for key in tables::MEETING_MEMBERS.keys(state, range, Direction::Forward) {
        let (_, member) = key?;
        if tables::NEWS_INDEX.has(state, (&member, id))? {
            keys.push(tables::NEWS_INDEX.key((&member, id)));
        }
        keys.push(tables::MEETING_MEMBERS.key((id, &member)));
        if keys.len() >= rows_max {
            keys.truncate(rows_max);
            return Ok((keys, false));
        }
    }

    let room = Room::Meeting(id.into());
    let room = chat::room_key(&room);
    let ranges = [
        tables::MEETING_SPEAKERS.prefix_range::<String>(id),
        tables::STANCES.prefix_range::<String>(id),
        SPEAKER_STATES.prefix_range::<RoomKey>(room),
        CURSORS.prefix_range::<RoomKey>(room),
        MESSAGES.prefix_range::<RoomKey>(room),
    ];
    let mut bytes: usize = 0;
    for range in ranges {
        for row in state.scan(range, Direction::Reverse) {
            let (key, value) = row?;
            bytes = bytes.saturating_add(value.len());
            if keys.len() >= rows_max || bytes > limits::SWEPT_BYTES_MAX {
                return Ok((keys, false));
            }
            keys.push(key);
        }
    }
    Ok((keys, true))
}
