//! Deduplicated logging of connection failures: repeats are logged at debug level.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Mutex;

use nexus_rt::lock;

use super::dial::DialError;
use crate::{Lane, NodeId, Refusal, code};

/// The maximum number of remembered sources. Beyond it all are forgotten, which only repeats some
/// log lines.
const SOURCES_MAX: usize = 256;

/// The maximum number of remembered messages per node or source. Its addresses may fail in turn,
/// each with its own message.
const TEXTS_MAX: usize = 8;

/// The messages already logged for each node and source.
#[derive(Debug, Default)]
pub(super) struct FailureLog {
    dials: Mutex<BTreeMap<(NodeId, Lane), BTreeSet<String>>>,
    sources: Mutex<BTreeMap<IpAddr, BTreeSet<String>>>,
}

/// Adds a text to those that have been logged, and returns whether it is new.
fn is_new(logged: &mut BTreeSet<String>, text: &str) -> bool {
    if logged.contains(text) {
        return false;
    }
    if logged.len() >= TEXTS_MAX {
        logged.clear();
    }
    logged.insert(text.to_owned())
}

/// Returns whether a refusal deserves a warning. A connection that was merely closed does not.
fn is_fault(refusal: &Refusal) -> bool {
    refusal.code != code::DONE
}

impl FailureLog {
    /// Logs a failed dial.
    pub(super) fn failed_dial(&self, node: NodeId, lane: Lane, error: &DialError) {
        let (text, refused) = match error {
            DialError::Refused(refusal) => (refusal.to_string(), is_fault(refusal)),
            DialError::Failed(text) => (text.clone(), false),
        };
        let mut dials = lock(&self.dials);
        let is_new = is_new(dials.entry((node, lane)).or_default(), &text);
        drop(dials);
        match (is_new, refused) {
            (false, _) => {
                tracing::debug!(node = node.0, %lane, "node still cannot be reached: {text}");
            }
            (true, true) => tracing::warn!(node = node.0, %lane, "connection refused: {text}"),
            (true, false) => tracing::info!(node = node.0, %lane, "node cannot be reached: {text}"),
        }
    }

    /// Records a successful dial, so that the next failure is logged again.
    pub(super) fn dialled(&self, node: NodeId, lane: Lane) {
        lock(&self.dials).remove(&(node, lane));
    }

    /// Logs that a peer was refused, or that it refused us.
    pub(super) fn refused_peer(&self, from: IpAddr, node: Option<NodeId>, refusal: &Refusal) {
        let mut sources = lock(&self.sources);
        if sources.len() >= SOURCES_MAX {
            sources.clear();
        }
        let text = refusal.to_string();
        let is_new = is_new(sources.entry(from).or_default(), &text);
        drop(sources);
        if is_new && is_fault(refusal) {
            tracing::warn!(%from, node = node.map(u64::from), "connection from a peer refused: \
                                                               {text}");
        } else {
            tracing::debug!(%from, node = node.map(u64::from), "connection refused again: {text}");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn alternating_messages_are_logged_once() {
        let mut logged = BTreeSet::new();
        let news = |text: &str| is_new(&mut logged, text);
        let said: Vec<bool> = ["a", "b", "a", "b", "a"].map(news).to_vec();
        assert_eq!(said, [true, true, false, false, false]);
        for number in 0..TEXTS_MAX {
            is_new(&mut logged, &format!("text {number}"));
        }
        assert!(logged.len() <= TEXTS_MAX);
    }
}
