//! The sequential specification of lists and registers, in the form that the checker searches.
//!
//! A write with an unknown outcome is concurrent with everything after it, so each one would double
//! the search. Unique values avoid that without changing the verdict:
//!
//! - If a client saw the value, the write took effect before that client's operation ended.
//! - If no operation mentions the value, the write can only explain a gap in a list or a failed
//!   compare-and-set. Such writes are interchangeable: each becomes a *spare* when it starts, and a
//!   result that needs an explanation uses one up.

use std::collections::{BTreeMap, BTreeSet};

use porcupine_rs::{Model, Operation};

use crate::{Entry, Op, Outcome, Value};

/// One list or register.
#[derive(Debug, Clone)]
pub(crate) struct Object;

/// An operation together with its result.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Step {
    Append { value: u64, position: Option<u64> },
    ReadList { length: u64, last: Option<u64> },
    Write(u64),
    Read(Option<u64>),
    Swap { expected: Option<u64>, value: u64 },
    FailedSwap { expected: Option<u64> },
    UnknownSwap { expected: Option<u64>, value: u64 },
    Spare,
    SpareSwap { expected: Option<u64> },
}

/// The state of a list or register.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub(crate) struct State {
    /// The register's value, or the list's last.
    value: Option<u64>,
    /// Set while a spare has replaced the register's value.
    is_replaced: bool,
    length: u64,
    /// The unused spare appends or writes.
    spares: u64,
    /// The spares that may precede the list's last value, while its position is unknown.
    spares_before_last: u64,
    /// The expected values of spare swaps. None is removed, because a value never comes back.
    spare_swaps: BTreeSet<Option<u64>>,
}

impl State {
    fn holds(&self, value: Option<u64>) -> bool {
        !self.is_replaced && self.value == value
    }

    fn set(&mut self, value: u64) {
        self.value = Some(value);
        self.is_replaced = false;
    }

    /// Extends the list to a length that a client saw, with at most `available` spares.
    fn fill(&mut self, length: u64, available: u64) -> bool {
        let gap = length.checked_sub(self.length).filter(|gap| *gap <= available);
        let Some(gap) = gap else { return false };
        self.length = length;
        self.spares -= gap;
        self.spares_before_last = 0;
        true
    }

    /// Replaces the register's value with a spare, if one is available.
    fn replace(&mut self) -> bool {
        if !self.spare_swaps.contains(&self.value) {
            let Some(spares) = self.spares.checked_sub(1) else { return false };
            self.spares = spares;
        }
        self.is_replaced = true;
        true
    }

    /// Applies a step, and returns false if its result is impossible in this state.
    fn apply(&mut self, step: Step) -> bool {
        match step {
            Step::Append { value, position } => {
                self.set(value);
                self.length += 1;
                self.spares_before_last = self.spares;
                return position.is_none_or(|position| self.fill(position, self.spares));
            }
            Step::ReadList { length, last } => {
                return self.holds(last) && self.fill(length, self.spares_before_last);
            }
            Step::Read(value) => return self.holds(value),
            Step::FailedSwap { expected } => return !self.holds(expected) || self.replace(),
            Step::Swap { expected, .. } if !self.holds(expected) => return false,
            Step::UnknownSwap { expected, .. } if !self.holds(expected) => {}
            Step::Write(value) | Step::Swap { value, .. } | Step::UnknownSwap { value, .. } => {
                self.set(value);
            }
            Step::Spare => self.spares += 1,
            Step::SpareSwap { expected } => {
                self.spare_swaps.insert(expected);
            }
        }
        true
    }
}

impl Model for Object {
    type State = State;
    type Op = Step;
    type Metadata = ();

    fn init() -> State {
        State::default()
    }

    fn step(state: &State, step: &Step) -> (bool, State) {
        let mut next = state.clone();
        (next.apply(*step), next)
    }
}

/// Returns the step of a completed operation, or `None` if the result has the wrong type.
pub(crate) fn completed(op: &Op, result: Value) -> Option<Step> {
    Some(match (op, result) {
        (&Op::Append { value, .. }, Value::None) => Step::Append { value, position: None },
        (&Op::Append { value, .. }, Value::Position(position)) => {
            Step::Append { value, position: Some(position) }
        }
        (Op::ReadList { .. }, Value::Tail { length, last }) => Step::ReadList { length, last },
        (&Op::Write { value, .. }, Value::None) => Step::Write(value),
        (&Op::CompareAndSet { expected, value, .. }, Value::Swapped(true)) => {
            Step::Swap { expected, value }
        }
        (&Op::CompareAndSet { expected, .. }, Value::Swapped(false)) => {
            Step::FailedSwap { expected }
        }
        (Op::Read { .. }, Value::Register(value)) => Step::Read(value),
        _ => return None,
    })
}

/// Returns the value that an operation proves to have been written.
pub(crate) fn observed(entry: &Entry) -> Option<u64> {
    match (&entry.op, entry.outcome) {
        (_, Outcome::Done(Value::Tail { last: value, .. } | Value::Register(value))) => value,
        (Op::CompareAndSet { expected, .. }, Outcome::Done(Value::Swapped(true))) => *expected,
        _ => None,
    }
}

/// The values that the operations on one object mention.
#[derive(Default)]
struct Mentions {
    /// The earliest end of an operation that saw each value.
    seen: BTreeMap<u64, i64>,
    /// The values that a compare-and-set expected.
    expected: BTreeSet<u64>,
}

impl Mentions {
    fn new(entries: &[Entry]) -> Self {
        let mut mentions = Self::default();
        for entry in entries {
            if let Some(value) = observed(entry) {
                let end = mentions.seen.entry(value).or_insert(entry.end);
                *end = entry.end.min(*end);
            }
            if let Op::CompareAndSet { expected: Some(value), .. } = entry.op {
                mentions.expected.insert(value);
            }
        }
        mentions
    }

    /// Returns the step of an operation with an unknown outcome, and the latest time for that step.
    fn unknown(&self, entry: &Entry) -> Option<(Step, i64)> {
        let value = entry.op.written()?;
        let (certain, possible, spare) = match entry.op {
            Op::Append { .. } => {
                let append = Step::Append { value, position: None };
                (append, append, Step::Spare)
            }
            Op::Write { .. } => (Step::Write(value), Step::Write(value), Step::Spare),
            Op::CompareAndSet { expected, .. } => (
                Step::Swap { expected, value },
                Step::UnknownSwap { expected, value },
                Step::SpareSwap { expected },
            ),
            Op::ReadList { .. } | Op::Read { .. } => return None,
        };
        Some(match self.seen.get(&value) {
            Some(end) => (certain, entry.start.max(*end)),
            // A step after all others is the same as no effect.
            None if self.expected.contains(&value) => (possible, i64::MAX),
            None => (spare, entry.start),
        })
    }
}

/// Translates the operations on one object for the checker.
pub(crate) fn operations(entries: &[Entry]) -> Vec<Operation<Object>> {
    let mentions = Mentions::new(entries);
    let translate = |entry: &Entry| {
        let (op, end) = match entry.outcome {
            Outcome::Done(result) => (completed(&entry.op, result)?, entry.end),
            Outcome::NoEffect => return None,
            Outcome::Unknown => mentions.unknown(entry)?,
        };
        // Doubled times give a spare an interval that contains no other event.
        let call_time = entry.start * 2;
        let return_time = end.saturating_mul(2).saturating_add(1);
        Some(Operation { client_id: None, call_time, return_time, op, metadata: None })
    };
    entries.iter().filter_map(translate).collect()
}
