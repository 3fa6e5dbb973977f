//! The work that was done since a person last looked at their Inbox.
//!
//! One row counts the work of all tasks, and each visit stores the counters that the person saw. A
//! summary's tokens and time are their difference, and its tasks are the later ones of `endings`.

use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};

use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Direction, Fault, Read};
use crate::kernel::tables::{Table, TableId};
use crate::protocol::command::notifications::WorkTotals;
use crate::protocol::limits::notifications::{FINISHED_LISTED_MAX, PEOPLE_MAX, VISIT_MILLIS};
use crate::protocol::limits::team::SCAN_MAX;
use crate::protocol::rejection::Rejection;
use crate::work::endings::{self, Ending, Since};
use crate::work::tasks::tables::TASKS;
use crate::work::tasks::{self, Task, Workflow};

/// The work of all tasks; one row.
pub(crate) const WORK_DONE: Table<(), WorkDone> = Table::new(TableId::WorkDone);
/// Each person's last visits to their Inbox.
pub(crate) const VISITS: Table<String, Visits> = Table::new(TableId::Visits);

/// The work of all tasks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct WorkDone {
    #[n(0)]
    pub(crate) totals: WorkTotals,
}

/// A person's last two visits. The earlier one keeps the summary in place during the later one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Visits {
    #[n(0)]
    previous: Visit,
    #[n(1)]
    pub(crate) last: Visit,
}

/// The start of a visit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Visit {
    /// The time, in milliseconds since 1970; `None` if there was no visit.
    #[n(0)]
    at: Option<u64>,
    #[n(1)]
    pub(crate) seen: WorkTotals,
}

impl Visit {
    fn is_ongoing(&self, now: u64) -> bool {
        self.at.is_some_and(|at| now < at.saturating_add(VISIT_MILLIS))
    }
}

/// The work since a person's previous visit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Summary {
    /// The time of that visit, if there was one.
    pub since: Option<u64>,
    /// The amount of work. It counts each task once, unless that was reopened or deleted since.
    pub work: WorkTotals,
    /// True if agents may have used more tokens than `work` has.
    pub is_cost_incomplete: bool,
    /// The tasks that were done last, newest first.
    pub tasks: Vec<Task>,
}

/// Returns a person's summary at a time in milliseconds since 1970.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn summary(state: &dyn Read, person: &str, now: u64) -> Result<Summary, Fault> {
    let totals = work_done(state)?.totals;
    let Visits { previous, last } = VISITS.get(state, person)?.unwrap_or_default();
    let Visit { at, seen } = if last.is_ongoing(now) { previous } else { last };
    let start = at.unwrap_or_default();
    let done = Since::visit(start, seen.done);
    let work = WorkTotals {
        done: endings::count(state, Ending::Done, done)?,
        failed: endings::count(state, Ending::Failed, Since::visit(start, seen.failed))?,
        ..totals.minus(seen)
    };
    let latest = endings::since(state, Ending::Done, done).take(FINISHED_LISTED_MAX);
    let latest = latest.map(|id| TASKS.require(state, id?)).collect::<Result<_, _>>()?;

    let mut is_cost_incomplete = work.with_unknown_tokens > 0;
    for task in tasks::uncounted(state).take(SCAN_MAX) {
        is_cost_incomplete |= task?.updated_at >= start;
    }
    Ok(Summary { since: at, work, is_cost_incomplete, tasks: latest })
}

/// Returns the counters to record for a person who looks now. Returns `None` during a visit, and if
/// no work was done since the last one.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn to_record(state: &dyn Read, person: &str, now: u64) -> Result<Option<WorkTotals>, Fault> {
    let totals = work_done(state)?.totals;
    let last = VISITS.get(state, person)?.unwrap_or_default().last;
    Ok((!last.is_ongoing(now) && totals != last.seen).then_some(totals))
}

pub(crate) fn work_done(state: &dyn Read) -> Result<WorkDone, Fault> {
    Ok(WORK_DONE.get(state, ())?.unwrap_or_default())
}

/// Starts a visit, unless one is ongoing.
pub(crate) fn record(
    context: &mut Context<'_>,
    person: &str,
    seen: WorkTotals,
) -> Result<(), CommandError> {
    if seen.exceeds(work_done(context.state)?.totals) {
        return Err(Rejection::invalid("seen", "must not exceed the work that was done").into());
    }
    let previous = VISITS.get(context.state, person)?.unwrap_or_default().last;
    // Two machines may report one visit, and either may be behind.
    if previous.is_ongoing(context.now.at) || previous.seen.exceeds(seen) {
        return Ok(());
    }
    if previous.at.is_none() {
        make_room(context)?;
    }
    let last = Visit { at: Some(context.now.at), seen };
    Ok(VISITS.put(context.state, person, &Visits { previous, last })?)
}

/// Deletes the visits of the person who has been away the longest, if the table is full.
fn make_room(context: &mut Context<'_>) -> Result<(), Fault> {
    let rows = VISITS.rows(context.state, VISITS.all(), Direction::Forward);
    let rows = rows.collect::<Result<Vec<_>, _>>()?;
    if rows.len() < PEOPLE_MAX {
        return Ok(());
    }
    let oldest = rows.iter().min_by_key(|row| row.1.last.at);
    oldest.map_or(Ok(()), |(person, _)| VISITS.delete(context.state, person))
}

/// Counts the work in a change of a task; `before` is absent for a new task.
pub(crate) fn count(
    context: &mut Context<'_>,
    before: Option<&Task>,
    after: &Task,
) -> Result<(), Fault> {
    let added = totals_of(after).minus(before.map(totals_of).unwrap_or_default());
    let ending = Ending::of(after);
    let has_changed = ending != before.and_then(Ending::of);
    if added == WorkTotals::default() && !has_changed {
        return Ok(());
    }

    let totals = work_done(context.state)?.totals;
    if has_changed {
        let serial = match ending {
            Some(Ending::Done) => Some(totals.done),
            Some(Ending::Failed) => Some(totals.failed),
            Some(Ending::Cancelled) | None => None,
        };
        endings::remove(context.state, after.id)?;
        endings::append(context.state, after, context.now.at, serial)?;
    }
    WORK_DONE.put(
        context.state,
        (),
        &WorkDone { totals: totals.combine(added, u64::saturating_add) },
    )
}

fn totals_of(task: &Task) -> WorkTotals {
    let work = task.workflow.as_ref();
    WorkTotals {
        done: u64::from(Ending::of(task) == Some(Ending::Done)),
        failed: u64::from(Ending::of(task) == Some(Ending::Failed)),
        tokens: work.and_then(Workflow::tokens).unwrap_or(0),
        worked_millis: work.map_or(0, Workflow::worked_millis),
        with_unknown_tokens: u64::from(
            work.is_some_and(|work| work.has_unknown_tokens || work.has_uncounted_review()),
        ),
    }
}

impl WorkTotals {
    /// Returns whether any counter is above that of `other`.
    pub(crate) fn exceeds(self, other: Self) -> bool {
        self.minus(other) != Self::default()
    }

    fn minus(self, other: Self) -> Self {
        self.combine(other, u64::saturating_sub)
    }

    fn combine(self, other: Self, operation: fn(u64, u64) -> u64) -> Self {
        Self {
            done: operation(self.done, other.done),
            failed: operation(self.failed, other.failed),
            tokens: operation(self.tokens, other.tokens),
            worked_millis: operation(self.worked_millis, other.worked_millis),
            with_unknown_tokens: operation(self.with_unknown_tokens, other.with_unknown_tokens),
        }
    }
}
