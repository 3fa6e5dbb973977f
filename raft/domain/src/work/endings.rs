//! The tasks that are done, failed or cancelled, in the order in which they ended.
//!
//! Every count of finished tasks comes from here. A task is in the index once, under its latest
//! ending, and leaves it when it is reopened or deleted.
#![expect(clippy::missing_errors_doc, reason = "a query fails only if the state cannot be read")]

use minicbor::{Decode, Encode};
use nexus_ids::TaskId;

use crate::kernel::store::{Direction, Fault, Read, Store};
use crate::kernel::tables::{Table, TableId};
use crate::work::tasks::{Stage, Task};

/// The ended tasks: the ending's number, its time, the task.
pub(crate) const ENDINGS: Table<(u8, u64, TaskId), Serial> = Table::new(TableId::Endings);
/// The place of each ended task in [`ENDINGS`].
pub(crate) const ENDING_KEYS: Table<TaskId, Place> = Table::new(TableId::EndingKeys);
/// The number of tasks with each ending.
pub(crate) const ENDING_COUNTS: Table<u8, u64> = Table::new(TableId::EndingCounts);

/// The way in which a task has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ending {
    /// The task is finished: it is done, and has no open pull request.
    Done,
    /// A to-do has failed or timed out.
    Failed,
    /// The task was cancelled.
    Cancelled,
}

impl Ending {
    /// Returns a task's ending; `None` if it has not ended.
    #[must_use]
    pub fn of(task: &Task) -> Option<Self> {
        match task.stage() {
            Stage::Done if !task.has_open_pull_request() => Some(Self::Done),
            Stage::Failed => Some(Self::Failed),
            Stage::Cancelled => Some(Self::Cancelled),
            Stage::Done
            | Stage::Unconfirmed
            | Stage::Waiting
            | Stage::Ready
            | Stage::InProgress
            | Stage::Review
            | Stage::Merging
            | Stage::Escalated => None,
        }
    }

    /// Returns its number in keys. These numbers never change.
    pub(crate) fn number(self) -> u8 {
        match self {
            Self::Done => 0,
            Self::Failed => 1,
            Self::Cancelled => 2,
        }
    }
}

/// The number of such endings before this one, if that was counted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Serial(#[n(0)] Option<u64>);

/// The first two parts of a task's key in [`ENDINGS`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Place {
    #[n(0)]
    pub(crate) ending: u8,
    #[n(1)]
    pub(crate) at: u64,
}

/// The start of a period.
#[derive(Clone, Copy, Debug)]
pub struct Since {
    at: u64,
    seen: Option<u64>,
}

impl Since {
    /// Starts at a time, in milliseconds since 1970.
    #[must_use]
    pub fn time(at: u64) -> Self {
        Self { at, seen: None }
    }

    /// Starts after the `seen` endings that a person saw at a visit. The time alone would miss a
    /// task that ended between the look and its log entry.
    pub(crate) fn visit(at: u64, seen: u64) -> Self {
        Self { at, seen: Some(seen) }
    }

    fn includes(self, at: u64, serial: Serial) -> bool {
        serial.0.zip(self.seen).map_or(at >= self.at, |(before, seen)| before >= seen)
    }
}

/// Returns the tasks that have ended in a period, latest first.
pub fn since(
    state: &dyn Read,
    ending: Ending,
    start: Since,
) -> impl Iterator<Item = Result<TaskId, Fault>> {
    let rows = ENDINGS.rows(state, ENDINGS.prefix_range::<u8>(ending.number()), Direction::Reverse);
    rows.map_while(move |row| match row {
        Ok(((_, at, id), serial)) => start.includes(at, serial).then_some(Ok(id)),
        Err(fault) => Some(Err(fault)),
    })
}

/// Counts the tasks that have ended in a period. One that covers them all takes no scan.
pub fn count(state: &dyn Read, ending: Ending, start: Since) -> Result<u64, Fault> {
    let range = ENDINGS.prefix_range::<u8>(ending.number());
    let oldest = ENDINGS.rows(state, range, Direction::Forward).next().transpose()?;
    if oldest.is_none_or(|((_, at, _), serial)| start.includes(at, serial)) {
        return Ok(ENDING_COUNTS.get(state, ending.number())?.unwrap_or_default());
    }
    since(state, ending, start).try_fold(0_u64, |count, id| id.map(|_| count.saturating_add(1)))
}

/// Adds a task that has just ended. `serial` is the number of such endings before it.
pub(crate) fn append(
    state: &mut dyn Store,
    task: &Task,
    now: u64,
    serial: Option<u64>,
) -> Result<(), Fault> {
    let Some(ending) = Ending::of(task) else { return Ok(()) };
    let range = ENDINGS.prefix_range::<u8>(ending.number());
    let latest = ENDINGS.keys(&*state, range, Direction::Reverse).next().transpose()?;
    // Distinct times keep the tasks of one millisecond in the order of their serials.
    let at = latest.map_or(now, |(_, at, _)| now.max(at.saturating_add(1)));
    insert(state, task, at, serial)
}

/// Adds a task that has ended at a time, unless it is in the index.
pub(crate) fn insert(
    state: &mut dyn Store,
    task: &Task,
    at: u64,
    serial: Option<u64>,
) -> Result<(), Fault> {
    let Some(ending) = Ending::of(task).map(Ending::number) else { return Ok(()) };
    if ENDING_KEYS.has(state, task.id)? {
        return Ok(());
    }
    ENDINGS.put(state, (ending, at, task.id), &Serial(serial))?;
    ENDING_KEYS.put(state, task.id, &Place { ending, at })?;
    let count = ENDING_COUNTS.get(state, ending)?.unwrap_or_default();
    ENDING_COUNTS.put(state, ending, &count.saturating_add(1))
}

/// Removes a task, if it is in the index.
pub(crate) fn remove(state: &mut dyn Store, task: TaskId) -> Result<(), Fault> {
    let Some(Place { ending, at }) = ENDING_KEYS.get(state, task)? else { return Ok(()) };
    ENDINGS.delete(state, (ending, at, task))?;
    ENDING_KEYS.delete(state, task)?;
    let count = ENDING_COUNTS.get(state, ending)?.unwrap_or_default();
    ENDING_COUNTS.put(state, ending, &count.saturating_sub(1))
}
