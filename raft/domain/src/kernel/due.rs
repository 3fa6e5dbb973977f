//! Timers: an index ordered by tick, with a generation that invalidates old timers (decision 104).
//!
//! The leader waits for the [`first`] timer and proposes a `Fire` with exactly its values. `apply`
//! refuses it if the timer was deleted, has another generation, or is not due yet.

use alloc::format;
use alloc::string::String;

use crate::kernel::clock::Clock;
use crate::kernel::context::CommandError;
use crate::kernel::store::{Direction, Fault, Read, Store};
use crate::kernel::tables::{Table, TableId};
use crate::protocol::command::DueKind;
use crate::protocol::event::Event;
use crate::protocol::rejection::Rejection;

/// Timers: tick, kind, id, generation.
pub(crate) const DUE: Table<(u64, u8, String, u64), ()> = Table::new(TableId::Due);

/// A timer.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Due {
    /// The tick at which it is due.
    pub due: u64,
    /// Its kind.
    pub kind: DueKind,
    /// The timer's id.
    pub id: String,
    /// The generation that the timer was set for.
    pub generation: u64,
}

impl Due {
    /// Returns the timer for the next step: due at once, with the next generation.
    pub(crate) fn again(&self) -> Self {
        Self { generation: self.generation.saturating_add(1), ..self.clone() }
    }

    /// Returns the refusal of a timer whose name cannot be parsed.
    pub(crate) fn misnamed(&self, of: &str) -> Rejection {
        Rejection::Impossible { what: format!("a timer of {of} named {}", self.id) }
    }
}

/// Returns the timer that is due first, if there is one.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn first(state: &dyn Read) -> Result<Option<Due>, Fault> {
    let range = DUE.all();
    let Some(row) = state.scan(range, Direction::Forward).next() else { return Ok(None) };
    let (key, _) = row?;
    let (due, kind, id, generation) = DUE.parse(&key)?;
    let kind = kind_of(kind).ok_or_else(|| Fault::at(&key, "the kind of timer is unknown"))?;
    Ok(Some(Due { due, kind, id, generation }))
}

/// Sets a timer, and wakes the leader for it.
pub(crate) fn arm(
    state: &mut dyn Store,
    due: &Due,
    events: &mut alloc::vec::Vec<Event>,
) -> Result<(), Fault> {
    events.push(Event::Due);
    DUE.put(state, (due.due, number(due.kind), &due.id, due.generation), &())
}

/// Sets a distant timer without waking the leader, which polls periodically anyway.
pub(crate) fn arm_quietly(state: &mut dyn Store, due: &Due) -> Result<(), Fault> {
    DUE.put(state, (due.due, number(due.kind), &due.id, due.generation), &())
}

/// Deletes a timer.
pub(crate) fn disarm(state: &mut dyn Store, due: &Due) -> Result<(), Fault> {
    DUE.delete(state, (due.due, number(due.kind), &due.id, due.generation))
}

/// Returns whether exactly this timer is set.
pub(crate) fn is_armed(state: &dyn Read, due: &Due) -> Result<bool, Fault> {
    DUE.has(state, (due.due, number(due.kind), &due.id, due.generation))
}

/// Deletes a timer that fires, or returns its refusal.
pub(crate) fn take(state: &mut dyn Store, now: Clock, due: &Due) -> Result<(), CommandError> {
    if due.due > now.tick {
        return Err(Rejection::conflict("timer: is not due yet; wait for its tick").into());
    }
    if !is_armed(state, due)? {
        return Err(Rejection::conflict("timer: fired or was set anew; look what is due").into());
    }
    Ok(disarm(state, due)?)
}

/// Returns the kind's number in the index. These numbers never change.
pub(crate) fn number(kind: DueKind) -> u8 {
    match kind {
        DueKind::Invite => 0,
        DueKind::Requests => 1,
        DueKind::Removal => 2,
        DueKind::Upload => 3,
        DueKind::Sweep => 4,
        DueKind::Reminder => 5,
        DueKind::MeetingCleanup => 7,
        DueKind::Task => 8,
        DueKind::Unread => 9,
        DueKind::Mail => 10,
        DueKind::Watch => 11,
        DueKind::Turns => 12,
        DueKind::Chat => 13,
        DueKind::Closed => 14,
        DueKind::NodeDown => 16,
        DueKind::Approval => 17,
        DueKind::AssignTasks => 18,
        DueKind::Decision => 19,
        DueKind::Alarm => 20,
        DueKind::Failover => 21,
        DueKind::Retention => 50,
        DueKind::Mention => 45,
        DueKind::Agenda => 51,
        DueKind::Question => 52,
        DueKind::Pause => 53,
    }
}

/// Returns the kind with a number in the index.
pub(crate) fn kind_of(number: u8) -> Option<DueKind> {
    match number {
        0 => Some(DueKind::Invite),
        1 => Some(DueKind::Requests),
        2 => Some(DueKind::Removal),
        3 => Some(DueKind::Upload),
        4 => Some(DueKind::Sweep),
        5 => Some(DueKind::Reminder),
        7 => Some(DueKind::MeetingCleanup),
        8 => Some(DueKind::Task),
        9 => Some(DueKind::Unread),
        10 => Some(DueKind::Mail),
        11 => Some(DueKind::Watch),
        12 => Some(DueKind::Turns),
        13 => Some(DueKind::Chat),
        14 => Some(DueKind::Closed),
        16 => Some(DueKind::NodeDown),
        17 => Some(DueKind::Approval),
        18 => Some(DueKind::AssignTasks),
        19 => Some(DueKind::Decision),
        20 => Some(DueKind::Alarm),
        21 => Some(DueKind::Failover),
        50 => Some(DueKind::Retention),
        45 => Some(DueKind::Mention),
        51 => Some(DueKind::Agenda),
        52 => Some(DueKind::Question),
        53 => Some(DueKind::Pause),
        _ => None,
    }
}
