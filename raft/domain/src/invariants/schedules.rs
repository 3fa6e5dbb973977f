//! Invariants between schedules, their index and their occurrences.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::rows;
use crate::kernel::store::{Direction, Fault, Read};
use crate::work::tasks::tables::{SCHEDULES, TASKS};
use crate::work::tasks::{Stage, Workflow};

pub(super) fn check(state: &dyn Read, found: &mut Vec<String>) -> Result<(), Fault> {
    let mut keys = BTreeSet::new();
    let mut listed = BTreeSet::new();
    let mut open = BTreeSet::new();
    for row in rows!(TASKS, state) {
        let (id, task) = row?;
        keys.extend(task.schedule_key());
        if let Some(schedule) = task.live_schedule() {
            listed.extend(schedule.open.iter().map(|occurrence| (id, *occurrence)));
            if task.draft.is_none() || task.stage() != Stage::Ready {
                found.push(format!("schedule {id}: was started or claimed"));
            }
        }
        if let Some(by) = task.scheduled_by
            && task.workflow.as_ref().is_some_and(Workflow::blocks_schedule)
            && TASKS.get(state, by)?.is_some_and(|it| it.live_schedule().is_some())
        {
            open.insert((by, id));
        }
    }
    let indexed = SCHEDULES.keys(state, SCHEDULES.all(), Direction::Forward);
    if indexed.collect::<Result<BTreeSet<_>, _>>()? != keys {
        found.push(format!("schedules: the index should be {keys:?}"));
    }
    if listed != open {
        found.push(format!("schedules: wait for {listed:?}, but {open:?} are unfinished"));
    }
    Ok(())
}
