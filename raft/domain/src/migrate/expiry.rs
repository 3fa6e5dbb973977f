//! Removes the timers with which versions before 29 deleted tasks, meetings, votes and events.

use super::Pass;
use crate::conversation::decisions::tables::DECISIONS;
use crate::kernel::due::{self, DUE};
use crate::kernel::store::{Fault, Store};
use crate::protocol::command::DueKind;
use crate::protocol::limits::DAY_TICKS;
use crate::work::tasks;

/// The kinds of the timers that deleted an archived meeting, and old events.
const RETIRED_KINDS: [u8; 2] = [6, 15];

/// The time from a decision to its deletion.
const DECISION_KEPT_TICKS: u64 = 90 * DAY_TICKS;

pub(super) fn pass() -> Pass {
    Pass { range: DUE.all(), migrate: remove_expiry }
}

fn remove_expiry(store: &mut dyn Store, key: &[u8], _value: &[u8]) -> Result<(), Fault> {
    let (tick, kind, id, _) = DUE.parse(key)?;
    let damaged = |_words| Fault::at(key, "the timer's name is damaged");
    if kind == due::number(DueKind::Task) {
        let task = tasks::task(store, nexus_ids::TaskId(id.parse().map_err(damaged)?))?;
        if task.as_ref().and_then(tasks::timer).is_some_and(|timer| timer.due == tick) {
            return Ok(());
        }
    } else if kind == due::number(DueKind::Decision) {
        let mut decision = DECISIONS.require(store, id.parse().map_err(damaged)?)?;
        if decision.timer().is_some() {
            return Ok(());
        }
        decision.until_tick = tick.saturating_sub(DECISION_KEPT_TICKS);
        DECISIONS.put(store, decision.id, &decision)?;
    } else if !RETIRED_KINDS.contains(&kind) {
        return Ok(());
    }
    store.delete(key)
}
