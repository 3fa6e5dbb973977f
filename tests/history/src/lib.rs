//! Client histories, and their linearizability check.
//!
//! Clients record the start and the end of each operation in a [`History`]. The check looks for
//! one sequential order that explains every result, and in which an operation that ended before
//! another began comes first.
//!
//! Each key is checked alone, with memory that grows with the square of its operations: move to a
//! new key after a few thousand. Every written value must be unique, and a compare-and-set should
//! expect a value that was read: guessing those of unknown writes makes the search exponential.

mod check;
mod model;
#[cfg(test)]
mod tests;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

pub use check::Violation;

/// An operation on a list or a register. Lists start empty, and registers unset.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Op {
    /// Adds a value to a list. Returns [`Value::Position`], or [`Value::None`] if the client does
    /// not learn the position.
    Append {
        /// The list's name.
        list: String,
        /// The value to add.
        value: u64,
    },
    /// Reads the end of a list. Returns [`Value::Tail`].
    ReadList {
        /// The list's name.
        list: String,
    },
    /// Sets a register. Returns [`Value::None`].
    Write {
        /// The register's name.
        key: String,
        /// The new value.
        value: u64,
    },
    /// Sets a register if it has the expected value. Returns [`Value::Swapped`].
    CompareAndSet {
        /// The register's name.
        key: String,
        /// The required value; `None` requires an unset register.
        expected: Option<u64>,
        /// The new value.
        value: u64,
    },
    /// Reads a register. Returns [`Value::Register`].
    Read {
        /// The register's name.
        key: String,
    },
}

impl Op {
    /// Returns the kind and the name of the object that the operation uses.
    fn object(&self) -> (&'static str, &str) {
        match self {
            Self::Append { list, .. } | Self::ReadList { list } => ("list", list),
            Self::Write { key, .. } | Self::CompareAndSet { key, .. } | Self::Read { key } => {
                ("register", key)
            }
        }
    }

    /// Returns the value that the operation writes.
    fn written(&self) -> Option<u64> {
        match self {
            Self::Append { value, .. }
            | Self::Write { value, .. }
            | Self::CompareAndSet { value, .. } => Some(*value),
            Self::ReadList { .. } | Self::Read { .. } => None,
        }
    }
}

/// The result of an operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Value {
    /// Success without further information.
    None,
    /// The length of the list after an append: the first value has position 1.
    Position(u64),
    /// The end of a list.
    Tail {
        /// The number of values.
        length: u64,
        /// The newest value.
        last: Option<u64>,
    },
    /// True if a compare-and-set found the expected value.
    Swapped(bool),
    /// The value of a register.
    Register(Option<u64>),
}

/// The client's knowledge of an operation's end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    /// The operation took effect once, between its start and its end.
    Done(Value),
    /// The operation never takes effect. Also for a read that the node marked as stale.
    NoEffect,
    /// The operation takes effect at any time after its start, or never.
    Unknown,
}

/// The number of operations with each outcome.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counts {
    /// Operations with a result.
    pub done: usize,
    /// Operations that certainly had no effect.
    pub no_effect: usize,
    /// Operations with an unknown outcome, including those that have not ended.
    pub unknown: usize,
}

/// One recorded operation. Its times are numbers of events, so no clock is involved.
#[derive(Debug, Clone)]
struct Entry {
    client: u32,
    op: Op,
    start: i64,
    /// The time of the end; `i64::MAX` until then.
    end: i64,
    outcome: Outcome,
}

#[derive(Debug, Default)]
struct Record {
    entries: Vec<Entry>,
    events: i64,
}

impl Record {
    fn next_event(&mut self) -> i64 {
        self.events += 1;
        self.events
    }
}

/// The operations of all clients. Clones share one record.
#[derive(Debug, Clone, Default)]
pub struct History {
    record: Arc<Mutex<Record>>,
}

impl History {
    /// Records the start of an operation. Call this before sending the request. Retries with the
    /// same request id belong to the same operation.
    pub fn begin(&self, client: u32, op: Op) -> Pending {
        let mut record = self.lock();
        let start = record.next_event();
        let index = record.entries.len();
        record.entries.push(Entry { client, op, start, end: i64::MAX, outcome: Outcome::Unknown });
        Pending { history: self.clone(), index }
    }

    /// Counts the operations by outcome.
    pub fn counts(&self) -> Counts {
        let mut counts = Counts::default();
        let record = self.lock();
        for entry in &record.entries {
            match entry.outcome {
                Outcome::Done(_) => counts.done += 1,
                Outcome::NoEffect => counts.no_effect += 1,
                Outcome::Unknown => counts.unknown += 1,
            }
        }
        counts
    }

    /// Checks that the history is linearizable, blocking for up to `limit` of real time.
    ///
    /// # Errors
    /// If it is not, if it was recorded incorrectly, or if the search runs out of time.
    pub fn check(&self, limit: Duration) -> Result<(), Violation> {
        let entries = self.lock().entries.clone();
        check::check(entries, limit)
    }

    fn lock(&self) -> MutexGuard<'_, Record> {
        self.record.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// An operation in progress. Unless it is ended, its outcome is unknown.
#[derive(Debug)]
pub struct Pending {
    history: History,
    index: usize,
}

impl Pending {
    /// Records the end of the operation. Call this after receiving the response.
    pub fn end(self, outcome: Outcome) {
        let mut record = self.history.lock();
        let end = record.next_event();
        let entry = record.entries.get_mut(self.index).expect("entries are never removed");
        entry.end = end;
        entry.outcome = outcome;
    }
}
