//! Removal of conversations that were unused for 30 days. Their direct messages are kept, and a
//! person who has received any is not removed. Their data in meetings (membership, cursor,
//! stances) belongs to the meetings and is kept with them. So inactivity never changes a list of
//! approvers, and a conversation that returns under the same id resumes where it was.
//!
//! When a conversation goes offline, it sets a timer one month ahead, which all conversations of
//! that day share. The timer scans the activity index from its oldest entry, in bounded steps.

use alloc::format;
use alloc::string::{String, ToString};

use super::{CallerRow, activity, turns};
use crate::conversation::assignments::HISTORIES;
use crate::conversation::bus::tables::BUS_AGENTS;
use crate::conversation::conversations::tables;
use crate::conversation::notices::{self, NOTICES};
use crate::conversation::rooms::tables::SPEAKER_STATES;
use crate::conversation::{chat, mail, people, reminders, tokens};
use crate::kernel::clock;
use crate::kernel::context::{CommandError, Context};
use crate::kernel::due::{self, Due};
use crate::kernel::store::{Fault, Read, Store};
use crate::protocol::command::{DueKind, Room};
use crate::protocol::event::Event;
use crate::protocol::limits;
use crate::protocol::reply::Reply;

/// Schedules a check for when today's conversations have been inactive for 30 days.
pub(super) fn check_in_a_month(state: &mut dyn Store) -> Result<(), Fault> {
    let now = clock::clock(state)?;
    let month = limits::CLOSED_TICKS.saturating_add(limits::DAY_TICKS);
    check_on(state, now.tick.saturating_add(month))
}

/// Sets the timer for the beginning of the day of a tick, unless it is already set.
fn check_on(state: &mut dyn Store, tick: u64) -> Result<(), Fault> {
    let day = tick.checked_div(limits::DAY_TICKS).unwrap_or_default();
    let due = day.saturating_mul(limits::DAY_TICKS);
    let due = Due { due, kind: DueKind::Closed, id: day.to_string(), generation: 1 };
    if due::is_armed(state, &due)? { Ok(()) } else { due::arm_quietly(state, &due) }
}

/// The progress of a walk: the day of its timer, and the last row that it looked at.
struct Walk {
    day: u64,
    last: Option<activity::Position>,
}

impl Walk {
    /// Parses a timer's name; ids of conversations contain no `/`.
    fn parse(name: &str) -> Option<Self> {
        let mut parts = name.split('/');
        let day = parts.next()?.parse().ok()?;
        let last = match (parts.next(), parts.next()) {
            (Some(tick), Some(id)) => Some((tick.parse().ok()?, id.to_string())),
            (Some(_), None) => return None,
            (None, _) => None,
        };
        Some(Self { day, last })
    }

    fn name(&self) -> String {
        match &self.last {
            Some((tick, id)) => format!("{}/{tick}/{id}", self.day),
            None => self.day.to_string(),
        }
    }
}

/// Takes the next step of a walk: removes the expired conversations, and schedules another step
/// until all inactive conversations were looked at.
pub(crate) fn remove_inactive(context: &mut Context<'_>, due: &Due) -> Result<Reply, CommandError> {
    let Some(mut walk) = Walk::parse(&due.id) else {
        return Err(due.misnamed("closed conversations").into());
    };
    let tick = context.now.tick;
    let found = activity::inactive(context.state, walk.last.as_ref(), tick)?;
    let more = found.len() >= limits::CLOSED_SCANNED_MAX;

    let mut changed: usize = 0;
    let mut rows: usize = 0;
    let mut done: bool = !more;
    let reminders = reminders::list(context.state)?;
    for (active, id) in found {
        let row = tables::CALLERS.require(context.state, &id)?;
        let has_mail = people::is_person(&id) && !mail::is_empty(context.state, &id)?;
        if !has_mail && !reminders::are_for(&reminders, &id) {
            // A step has room for the largest single removal, so every step makes progress.
            if rows > 0
                && rows.saturating_add(rows_of(context.state, &id)?) > limits::CLOSED_ROWS_MAX
            {
                done = false;
                break;
            }
            rows = rows.saturating_add(forget(context.state, &row)?);
            changed = changed.saturating_add(1);
            context.events.push(Event::Conversation { id: id.clone() });
        }
        walk.last = Some((active, id));
    }

    if !done {
        context.arm(&Due { id: walk.name(), ..due.again() })?;
    }
    Ok(Reply::fired(changed))
}

/// Returns an upper bound for the number of rows that a removal changes.
fn rows_of(state: &dyn Read, id: &str) -> Result<usize, Fault> {
    let range = NOTICES.prefix_range::<String>(id);
    let notices = NOTICES.count(state, range, limits::NOTICES_MAX.saturating_add(1))?;
    let range = tables::WATCHES.prefix_range::<String>(id);
    let watches = tables::WATCHES.count(state, range, limits::WATCHES_MAX)?;
    Ok(watches
        .saturating_mul(2)
        .saturating_add(notices)
        .saturating_add(8)
        .saturating_add(team_rows(state, id)?))
}

/// Returns the number of a conversation's rows in the tables of gates, the board, the bus and
/// tokens.
fn team_rows(state: &dyn Read, id: &str) -> Result<usize, Fault> {
    let has_speaker_state = SPEAKER_STATES.has(state, (chat::room_key(&Room::Global), id))?;
    let rows = [
        has_speaker_state,
        HISTORIES.has(state, id)?,
        BUS_AGENTS.has(state, id)?,
        tokens::is_counted(state, id)?,
    ];
    Ok(rows.into_iter().filter(|is_there| *is_there).count())
}

/// Removes a conversation with everything that belongs to it; returns how many rows were deleted.
fn forget(state: &mut dyn Store, row: &CallerRow) -> Result<usize, Fault> {
    let id = &row.id;
    if let Some(name) = row.held_name() {
        tables::NAMES.delete(state, name)?;
    }
    activity::remove(state, row)?;
    tables::CALLERS.delete(state, id)?;
    let mut totals = tables::TOTALS.get(state, ())?.unwrap_or_default();
    totals.count = totals.count.saturating_sub(1);
    tables::TOTALS.put(state, (), &totals)?;
    let of_team = team_rows(state, id)?;
    chat::forget_reader(state, id)?;
    mail::forget(state, id)?;
    HISTORIES.delete_if_present(state, id)?;
    BUS_AGENTS.delete_if_present(state, id)?;
    tokens::forget_caller(state, id)?;
    let notices = notices::forget(state, id)?;
    let watches = turns::forget(state, id)?;
    Ok(notices.saturating_add(watches).saturating_add(7).saturating_add(of_team))
}
