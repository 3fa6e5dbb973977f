//! The promises that the cluster made to its clients.
//!
//! - An acknowledged write is never lost, and every later read sees it.
//! - A request id has one effect and one answer. A write that was reported as failed has none.
//! - A stale read has every write that was acknowledged before the time that it claims.

use std::collections::{BTreeMap, BTreeSet};

use nexus_domain::chat;
use nexus_domain::command::Room;

use crate::workload::{Node, Violation};

/// The answers that clients got.
#[derive(Default)]
pub(super) struct Ledger {
    /// The most by which the true times that two machines see can differ.
    tolerance_millis: u64,
    /// The true time and the log index of each acknowledgement.
    acknowledged: Vec<(u64, u64)>,
    /// The position in the chat of each acknowledged message, by its value.
    posted: BTreeMap<u64, u64>,
    /// The values of writes that were reported as not applied.
    failed: BTreeSet<u64>,
}

impl Ledger {
    pub(super) fn new(round_millis: u64) -> Self {
        // A claim rests on a message and its answer, each of which may gain a round.
        Self { tolerance_millis: 3 * round_millis, ..Self::default() }
    }

    pub(super) fn acknowledge(&mut self, time: u64, index: u64) {
        self.acknowledged.push((time, index));
    }

    pub(super) fn post(&mut self, value: u64, position: u64) {
        self.posted.insert(value, position);
    }

    pub(super) fn fail(&mut self, value: u64) {
        self.failed.insert(value);
    }

    /// Returns the highest log index that was acknowledged so far.
    pub(super) fn highest_index(&self) -> u64 {
        self.acknowledged.iter().map(|(_, index)| *index).max().unwrap_or(0)
    }

    /// Checks a stale read that saw the log up to `applied`, and claims to be complete at `time`.
    pub(super) fn check_stale(&self, time: u64, applied: u64) -> Result<(), Violation> {
        let is_missed =
            |(at, index): &&(u64, u64)| at + self.tolerance_millis < time && *index > applied;
        let Some((at, index)) = self.acknowledged.iter().find(is_missed) else { return Ok(()) };
        let detail = format!(
            "a read up to {applied} claims {time} ms, but {index} was acknowledged at {at} ms"
        );
        Err(Violation::new("honest stale reads", detail))
    }

    /// Compares the final chat with the answers.
    pub(super) fn verify(&self, node: &Node) -> Result<(), Violation> {
        let mut positions = BTreeMap::new();
        loop {
            let after = positions.len() as u64;
            let page =
                node.cluster.read_local(|view| chat::after(view, &Room::Global, after, 500))?;
            if page.is_empty() {
                break;
            }
            for message in page {
                let value: u64 = message.text.parse().unwrap();
                if let Some(first) = positions.insert(value, message.id) {
                    let detail = format!("{value} is at {first} and at {}", message.id);
                    return Err(Violation::new("one effect per request id", detail));
                }
            }
        }
        if let Some(lost) = self.posted.iter().find(|(value, at)| positions.get(value) != Some(at))
        {
            let detail = format!("(value, position) {lost:?} is not in the chat");
            return Err(Violation::new("no acknowledged write is lost", detail));
        }
        match self.failed.iter().find(|value| positions.contains_key(value)) {
            Some(value) => Err(Violation::new("a failed write has no effect", value)),
            None => Ok(()),
        }
    }
}
