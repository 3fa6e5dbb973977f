//! The record of one run: its events, their hash, coverage counters and the first violation.

use std::collections::BTreeMap;
use std::fmt;
use std::hash::{DefaultHasher, Hash, Hasher as _};
use std::sync::{Arc, Mutex};

use nexus_rt::lock;

use crate::time::Time;
use crate::workload::Violation;

/// A handle on the record, which names the source of its events.
#[derive(Clone, Debug)]
pub(crate) struct Trace {
    source: Arc<str>,
    time: Time,
    /// True if events are printed as they happen.
    prints: bool,
    record: Arc<Mutex<Record>>,
}

#[derive(Debug, Default)]
struct Record {
    hash: DefaultHasher,
    counters: BTreeMap<&'static str, u64>,
    violation: Option<Violation>,
}

impl Trace {
    pub(crate) fn new(time: Time, prints: bool) -> Self {
        Self { source: "--".into(), time, prints, record: Arc::default() }
    }

    /// Returns a handle for the events of a machine.
    pub(crate) fn of(&self, source: &str) -> Self {
        Self { source: source.into(), ..self.clone() }
    }

    /// Records an event. Its text must depend only on the seed, so it may not contain a path.
    pub(crate) fn event(&self, text: fmt::Arguments<'_>) {
        let now = self.time.now();
        let text = text.to_string();
        self.mix(&text);
        if self.prints {
            println!("{:>5}.{:03} {} {text}", now / 1000, now % 1000, self.source);
        }
    }

    /// Adds a value to the hash without printing it.
    pub(crate) fn mix(&self, value: &impl Hash) {
        (self.time.now(), &self.source, value).hash(&mut lock(&self.record).hash);
    }

    pub(crate) fn time(&self) -> &Time {
        &self.time
    }

    /// Raises a coverage counter.
    pub(crate) fn count(&self, name: &'static str) {
        *lock(&self.record).counters.entry(name).or_default() += 1;
    }

    /// Reports a violation from inside a job. The run ends after this round.
    pub(crate) fn fail(&self, violation: Violation) {
        lock(&self.record).violation.get_or_insert(violation);
    }

    /// Returns the first violation that a job has reported.
    pub(crate) fn check(&self) -> Result<(), Violation> {
        lock(&self.record).violation.clone().map_or(Ok(()), Err)
    }

    /// Returns the hash of all events so far.
    pub(crate) fn hash(&self) -> u64 {
        lock(&self.record).hash.finish()
    }

    pub(crate) fn counters(&self) -> BTreeMap<&'static str, u64> {
        lock(&self.record).counters.clone()
    }
}
