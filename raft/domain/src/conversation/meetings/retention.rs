//! Expiry of archived meetings: after a year they disappear for all readers at once, and their rows
//! are deleted in bounded steps.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::{Meeting, Phase, members};
use crate::cluster::events;
use crate::conversation::chat;
use crate::conversation::chat::tables::{CURSORS, MESSAGES, ROOMS, RoomKey};
use crate::conversation::meetings::tables;
use crate::conversation::rooms::tables::{ROUNDS, SPEAKER_STATES};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::due::{self, Due};
use crate::kernel::store::{Direction, Fault, Read, Store};
use crate::protocol::command::{DueKind, Room};
use crate::protocol::event::Event;
use crate::protocol::limits;
use crate::protocol::rejection::Rejection;
use crate::protocol::reply::Reply;

fn expiry(meeting: &Meeting) -> Due {
    let due = meeting.kept_until;
    let id = meeting.id.clone();
    Due { due, kind: DueKind::Meeting, id, generation: 1 }
}

/// Sets the timer at which an archived meeting expires.
pub(super) fn arm_expiry(context: &mut Context<'_>, meeting: &Meeting) -> Result<(), Fault> {
    context.arm(&expiry(meeting))
}

/// Cancels the expiry timer, if the meeting is archived.
pub(super) fn disarm_expiry(state: &mut dyn Store, meeting: &Meeting) -> Result<(), Fault> {
    if meeting.phase == Phase::Archived { due::disarm(state, &expiry(meeting)) } else { Ok(()) }
}

/// Returns the meeting that has to be removed for a new one, if any.
pub(super) fn oldest_to_remove(state: &dyn Read) -> Result<Option<Meeting>, CommandError> {
    let totals = tables::MEETING_TOTALS.get(state, ())?.unwrap_or_default();
    if totals.kept < limits::MEETINGS_MAX {
        return Ok(None);
    }
    let range = tables::MEETINGS_IN_PHASE.prefix_range::<u8>(Phase::Archived.number());
    let first = tables::MEETINGS_IN_PHASE.rows(state, range, Direction::Forward).next();
    let Some(oldest) = first.transpose()? else {
        let what = "meetings: the cluster has 10,000, which is the limit; archive old ones \
            (archive_meeting) first";
        return Err(Rejection::full(what).into());
    };
    let (_, id) = oldest;
    Ok(super::meeting(state, &id)?)
}

/// Removes an ended meeting from all queries, and schedules the deletion of its rows.
pub(crate) fn remove(context: &mut Context<'_>, meeting: Meeting) -> Result<(), CommandError> {
    disarm_expiry(context.state, &meeting)?;
    if let Some(draft) = &meeting.draft {
        members::release_non_member(context.state, &meeting.id, &draft.author)?;
    }

    tables::MEETINGS.delete(context.state, &meeting.id)?;
    tables::MEETINGS_STARTED.delete(context.state, meeting.started)?;
    tables::MEETINGS_IN_PHASE.delete(context.state, (meeting.phase.number(), meeting.started))?;
    ROOMS.delete(context.state, chat::room_key(&meeting.room()))?;
    ROUNDS.delete_if_present(context.state, chat::room_key(&meeting.room()))?;
    tables::MEETING_READERS.delete(context.state, &meeting.id)?;
    let mut totals = tables::MEETING_TOTALS.get(context.state, ())?.unwrap_or_default();
    totals.kept = totals.kept.saturating_sub(1);
    tables::MEETING_TOTALS.put(context.state, (), &totals)?;

    let due = context.now.tick;
    let id = meeting.id.clone();
    context.arm(&Due { due, kind: DueKind::MeetingCleanup, id, generation: 1 })?;
    let target = Some(meeting.id.clone());
    events::record(context, "meeting.remove", target, Some(meeting.topic))?;
    context.events.push(Event::Meeting { id: meeting.id });
    Ok(())
}

/// Handles the timer of an archived meeting that was kept for long enough: removes it.
pub(crate) fn expire(context: &mut Context<'_>, due: &Due) -> Result<Reply, CommandError> {
    let meeting = super::meeting(context.state, &due.id)?;
    let Some(meeting) = meeting.filter(|meeting| meeting.kept_until == due.due) else {
        let what = format!("a timer of meeting {}", due.id);
        return Err(Rejection::Impossible { what }.into());
    };
    remove(context, meeting)?;
    Ok(Reply::fired(1))
}

/// Deletes a batch of an expired meeting's rows, and schedules another step if any are left.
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

/// Returns whether rows of an expired meeting are left.
pub(super) fn has_leftover_rows(state: &dyn Read, id: &str) -> Result<bool, Fault> {
    Ok(!leftover_keys(state, id, 1)?.0.is_empty())
}

/// Returns keys of an expired meeting's rows, as many as one step may delete, and whether those are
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
