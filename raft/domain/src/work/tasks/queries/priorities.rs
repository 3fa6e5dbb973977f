//! The order of ready tasks: higher priority first, then older.
//!
//! The index of stages lists each priority under its own number, so the scheduler never reads past
//! tasks of another priority.

use alloc::vec::Vec;

use nexus_ids::TaskId;

use crate::kernel::store::{Direction, Fault, KeyRange, Read};
use crate::protocol::command::board::Priority;
use crate::work::tasks::model::{Stage, Workflow};
use crate::work::tasks::queries::lookup;
use crate::work::tasks::tables::STAGES;

const ALL: [Priority; 4] = [Priority::Urgent, Priority::High, Priority::Normal, Priority::Low];

/// The bits of a timer's generation that hold a task's number. The others hold its priority.
const ID_MASK: u64 = u64::MAX >> 2;

/// Returns a priority as it is stored.
pub(crate) fn stored(priority: Priority) -> Option<Priority> {
    (priority != Priority::Normal).then_some(priority)
}

/// A list of ready tasks.
#[derive(Clone, Copy)]
pub(crate) enum List {
    /// All of them.
    Ready,
    /// Those that have an owner or a started agent, or were given up. While all candidates are
    /// busy, only these tasks are scanned, however many are ready.
    Placed,
}

impl List {
    /// Returns its number in the index of stages. These numbers never change.
    fn number(self, priority: Priority) -> u8 {
        match (self, priority) {
            (Self::Ready, Priority::Normal) => Stage::Ready.number(),
            (Self::Ready, Priority::Urgent) => 230,
            (Self::Ready, Priority::High) => 231,
            (Self::Ready, Priority::Low) => 232,
            (Self::Placed, Priority::Urgent) => 233,
            (Self::Placed, Priority::High) => 234,
            (Self::Placed, Priority::Low) => 235,
            (Self::Placed, Priority::Normal) => u8::MAX,
        }
    }

    /// Returns its first task at or after a position.
    pub(crate) fn first(self, state: &dyn Read, from: Position) -> Result<Option<Position>, Fault> {
        for priority in ALL.into_iter().filter(|priority| *priority >= from.priority) {
            let number = self.number(priority);
            let first = if priority == from.priority { from.id } else { TaskId(0) };
            let start = STAGES.key((number, first));
            let range = KeyRange { start, ..STAGES.prefix_range::<u8>(number) };
            if let Some(key) = STAGES.keys(state, range, Direction::Forward).next() {
                return Ok(Some(Position { priority, id: key?.1 }));
            }
        }
        Ok(None)
    }
}

/// Returns the numbers under which the index lists the tasks of a stage, in order.
pub(super) fn stage_numbers(stage: Stage) -> Vec<u8> {
    if stage == Stage::Ready {
        return ALL.map(|priority| List::Ready.number(priority)).into();
    }
    Vec::from([stage.number()])
}

/// Returns the index rows for a task's stage.
pub(super) fn stage_keys(id: TaskId, work: &Workflow) -> Vec<Vec<u8>> {
    if work.stage != Stage::Ready {
        return Vec::from([STAGES.key((work.stage.number(), id))]);
    }
    let is_placed = work.owner.is_some() || work.started.is_some() || !work.former.is_empty();
    let lists = [List::Ready].into_iter().chain(is_placed.then_some(List::Placed));
    lists.map(|list| STAGES.key((list.number(work.priority.unwrap_or_default()), id))).collect()
}

/// A place in the order of ready tasks.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Position {
    priority: Priority,
    pub(crate) id: TaskId,
}

impl Position {
    /// The position before all tasks.
    pub(crate) const START: Self = Self { priority: Priority::Urgent, id: TaskId(0) };

    /// Returns the position of a task, as it is stored.
    pub(crate) fn of(state: &dyn Read, id: TaskId) -> Result<Self, Fault> {
        let priority = lookup::task(state, id)?.map(|task| task.priority()).unwrap_or_default();
        Ok(Self { priority, id })
    }

    /// Returns the position just after this one.
    pub(crate) fn after(self) -> Self {
        Self { id: TaskId(self.id.0.saturating_add(1)), ..self }
    }

    /// Encodes the position as the generation of the scheduler's timer.
    pub(crate) fn generation(self) -> u64 {
        if self == Self::START { 0 } else { tag(self.priority) | self.id.0 }
    }

    pub(crate) fn from_generation(generation: u64) -> Self {
        if generation == 0 {
            return Self::START;
        }
        let priority = ALL.into_iter().find(|priority| tag(*priority) == generation & !ID_MASK);
        Self { priority: priority.unwrap_or_default(), id: TaskId(generation & ID_MASK) }
    }
}

fn tag(priority: Priority) -> u64 {
    match priority {
        Priority::Normal => 0,
        Priority::Urgent => 1 << 62,
        Priority::High => 2 << 62,
        Priority::Low => 3 << 62,
    }
}
