//! Pruning of the global chat (n2n-nexus `host_maintenance`). Messages disappear for all readers at
//! once, and their rows are deleted in bounded steps.

use alloc::format;
use alloc::vec::Vec;

use super::{Pruning, RoomState, ids, room_key, room_state};
use crate::cluster::events;
use crate::conversation::chat::tables;
use crate::conversation::conversations;
use crate::kernel::context::{CommandError, Context};
use crate::kernel::due::Due;
use crate::kernel::store::Direction;
use crate::protocol::command::{DueKind, Room};
use crate::protocol::event::Event;
use crate::protocol::limits;
use crate::protocol::rejection::Rejection;
use crate::protocol::reply::Reply;

/// The only room that can be pruned.
const ROOM: Room = Room::Global;

/// The room's id in timers.
const TIMER_ID: &str = "global";

pub(super) fn prune(context: &mut Context<'_>, count: u64) -> Result<Reply, CommandError> {
    if count == 0 {
        return Err(Rejection::invalid("count", "must be at least 1").into());
    }
    remove(context, "maintenance.prune", count)
}

pub(super) fn clear(context: &mut Context<'_>) -> Result<Reply, CommandError> {
    remove(context, "maintenance.clear", u64::MAX)
}

fn remove(context: &mut Context<'_>, action: &str, count: u64) -> Result<Reply, CommandError> {
    let before = room_state(context.state, &ROOM)?;
    let pruned = before.pruned.unwrap_or_default();
    let by = conversations::mark_active(context)?.id.clone();
    let upto = pruned.saturating_add(count).min(before.last);
    let removed = upto.saturating_sub(pruned);
    let remaining = before.last.saturating_sub(upto);

    if removed > 0 {
        let after = RoomState { pruned: Some(upto), ..before };
        tables::ROOMS.put(context.state, room_key(&ROOM), &after)?;
        tables::PRUNING.put(context.state, (), &Pruning { by, at: context.now.at })?;
        // If an earlier pruning is still being swept, its timer takes care of this one, too.
        if before.swept.unwrap_or_default() >= pruned {
            let due = context.now.tick;
            let id = TIMER_ID.into();
            context.arm(&Due { due, kind: DueKind::Chat, id, generation: 1 })?;
        }
        context.events.push(Event::Posted { room: ROOM, id: before.last });
    }

    let detail = format!("{removed} removed, {remaining} left");
    events::record(context, action, Some("global".into()), Some(detail))?;
    Ok(Reply::Pruned { removed, remaining })
}

/// Deletes rows of pruned messages, and schedules another step if any are left.
pub(crate) fn sweep(context: &mut Context<'_>, due: &Due) -> Result<Reply, CommandError> {
    if due.id != TIMER_ID {
        return Err(due.misnamed("the chat").into());
    }

    let before = room_state(context.state, &ROOM)?;
    let pruned = before.pruned.unwrap_or_default();
    let range = ids(&ROOM, before.swept.unwrap_or_default(), Some(pruned));
    let mut keys = Vec::new();
    let mut bytes: usize = 0;
    let mut swept = pruned;
    for row in context.state.scan(range, Direction::Forward) {
        let (key, message) = row?;
        bytes = bytes.saturating_add(message.len());
        if keys.len() >= limits::CHAT_SWEPT_MAX || bytes > limits::SWEPT_BYTES_MAX {
            break;
        }
        let (_, id) = tables::MESSAGES.parse(&key)?;
        keys.push(key);
        swept = id;
    }

    for key in &keys {
        context.state.delete(key)?;
    }
    tables::ROOMS.put(
        context.state,
        room_key(&ROOM),
        &RoomState { swept: Some(swept), ..before },
    )?;
    if swept < pruned {
        context.arm(&due.again())?;
    }
    Ok(Reply::fired(keys.len()))
}
