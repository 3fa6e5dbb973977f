//! Alarms, which are due at a wall-clock time. Ticks stop while all machines are off, so a plain
//! timer would be late by that downtime. One timer tracks the earliest alarm, and is reset when the
//! clock steps.

use crate::kernel::clock::Clock;
use crate::kernel::context::Context;
use crate::kernel::due::{self, Due};
use crate::kernel::store::{Direction, Fault, Read};
use crate::kernel::tables::{Table, TableId};
use crate::protocol::command::DueKind;
use crate::protocol::command::board::TimeSpec;
use crate::protocol::limits::team;
use crate::protocol::rejection::Rejection;

/// Alarms: wall-clock time, kind, number.
pub(crate) const ALARMS: Table<(u64, u8, u64), ()> = Table::new(TableId::Alarms);
/// The tick of the timer for the earliest alarm, one row.
pub(crate) const ALARM_TICK: Table<(), u64> = Table::new(TableId::AlarmTick);

/// The kind of an alarm.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Alarm {
    /// A reminder, by its number.
    Reminder,
    /// A task's promise, by the task's number.
    Promise,
    /// The earliest expiry among a machine's temporary grants, by its node id.
    Grant,
    /// The end of an agent token, by its number.
    Token,
}

impl Alarm {
    /// Returns the kind's number in keys. These numbers never change.
    pub(crate) fn number(self) -> u8 {
        match self {
            Self::Reminder => 0,
            Self::Promise => 1,
            Self::Grant => 2,
            Self::Token => 30,
        }
    }
}

/// Resolves a time to milliseconds since 1970. Refuses a time that is too far ahead.
pub(crate) fn resolve_time(now: Clock, when: TimeSpec) -> Result<u64, Rejection> {
    let at = if when.is_from_now { now.at.saturating_add(when.millis) } else { when.millis };
    if at.saturating_sub(now.at) > team::AHEAD_MILLIS_MAX {
        return Err(Rejection::invalid("at", "must be within ten years"));
    }
    Ok(at)
}

/// Sets, moves or clears an alarm.
pub(crate) fn set(
    context: &mut Context<'_>,
    alarm: Alarm,
    id: u64,
    before: Option<u64>,
    after: Option<u64>,
) -> Result<(), Fault> {
    if before == after {
        return Ok(());
    }
    if let Some(at) = before {
        ALARMS.delete(context.state, (at, alarm.number(), id))?;
    }
    if let Some(at) = after {
        ALARMS.put(context.state, (at, alarm.number(), id), &())?;
    }
    arm_timer(context)
}

/// Sets the timer for the first alarm, based on the current clock.
pub(crate) fn arm_timer(context: &mut Context<'_>) -> Result<(), Fault> {
    if let Some(tick) = ALARM_TICK.get(context.state, ())? {
        due::disarm(context.state, &timer(tick))?;
        ALARM_TICK.delete(context.state, ())?;
    }
    let Some((at, ..)) = first(context.state)? else { return Ok(()) };
    let tick = context.now.tick.saturating_add(at.saturating_sub(context.now.at));
    ALARM_TICK.put(context.state, (), &tick)?;
    context.arm(&timer(tick))
}

pub(crate) fn timer(due: u64) -> Due {
    Due { due, kind: DueKind::Alarm, id: "first".into(), generation: 1 }
}

/// Returns the key of the earliest alarm.
pub(crate) fn first(state: &dyn Read) -> Result<Option<(u64, u8, u64)>, Fault> {
    ALARMS.keys(state, ALARMS.all(), Direction::Forward).next().transpose()
}
