//! Request ids as callers see them: their own, and those that a node made and reported.
//!
//! The state keeps 10,000 ids per node, including all above the oldest open one. So no id may stay
//! open for long while others are made.

use std::sync::atomic::Ordering;
use std::time::Duration;

use nexus_domain::{NodeId, RequestId};
use nexus_rt::lock;
use tokio::time::Instant;

use crate::core::{Requests, Unanswered};

/// The time during which a write with an unknown outcome can be retried.
const PARKED_MAX: Duration = Duration::from_secs(3600);
/// The number of newer requests after which an unknown outcome or a stalled write is abandoned.
const DISTANCE_MAX: u64 = 5_000;
/// The age at which a running write is stalled: it is past all its timeouts, so its caller no
/// longer polls it. When it continues, it reports an unknown outcome.
const STALLED_AGE: Duration = Duration::from_secs(60);

/// A request id of this boot, open until it is dropped.
pub(super) struct OpenRequest<'a> {
    requests: &'a Requests,
    pub(super) counter: u64,
    /// True if the id stays open because the outcome is unknown and the write may be retried.
    pub(super) parked: bool,
}

impl<'a> OpenRequest<'a> {
    pub(super) fn new(requests: &'a Requests) -> Self {
        let mut open = lock(&requests.open);
        let counter = requests.next.fetch_add(1, Ordering::Relaxed);
        open.insert(counter, Unanswered { since: Instant::now(), is_parked: false });
        while open.first_key_value().is_some_and(|(oldest, it)| {
            is_abandoned(it.is_parked, it.since.elapsed(), counter.saturating_sub(*oldest))
        }) {
            open.pop_first();
        }
        Self { requests, counter, parked: false }
    }

    /// Returns the counter below which all requests have been answered.
    pub(super) fn below(&self) -> u64 {
        let open = lock(&self.requests.open);
        open.first_key_value().map_or(self.counter, |(counter, _)| *counter)
    }
}

impl Drop for OpenRequest<'_> {
    fn drop(&mut self) {
        let mut open = lock(&self.requests.open);
        if self.parked {
            open.insert(self.counter, Unanswered { since: Instant::now(), is_parked: true });
        } else {
            open.remove(&self.counter);
        }
    }
}

/// Returns whether an open request has to make room. `distance` counts the newer requests.
fn is_abandoned(is_parked: bool, age: Duration, distance: u64) -> bool {
    if is_parked {
        age > PARKED_MAX || distance > DISTANCE_MAX
    } else {
        age > STALLED_AGE && distance > DISTANCE_MAX
    }
}

/// Parses a request id as callers give it: their own, or one that a node made and reported.
#[must_use]
pub fn request_id(text: &str) -> RequestId {
    parse_request_id(text).unwrap_or_else(|| RequestId::Client(text.to_owned()))
}

/// Formats a request id as callers see it and may send it back.
pub(crate) fn format_request_id(id: &RequestId) -> String {
    match id {
        RequestId::Client(id) => id.clone(),
        RequestId::Node { node, boot, counter } => format!("n{node}.{boot}.{counter}"),
    }
}

/// Parses what [`format_request_id`] returned for an id that a node made.
pub(crate) fn parse_request_id(text: &str) -> Option<RequestId> {
    let mut parts = text.strip_prefix('n')?.splitn(3, '.').map(str::parse::<u64>);
    let node = parts.next()?.ok()?;
    let boot = parts.next()?.ok()?;
    let counter = parts.next()?.ok()?;
    Some(RequestId::Node { node: NodeId(node), boot, counter })
}

/// Explains why a node-generated id cannot be used here, and gives the fix. `own` is this node.
pub(crate) fn expired_id_message(text: &str, node: NodeId, own: NodeId) -> String {
    if node == own {
        return format!(
            "{text} has expired, because this node has restarted or the id is more than an hour \
             old: check whether the call was applied"
        );
    }
    format!(
        "{text} was issued by node {node} for a call with an unknown outcome; retry on that node \
         within an hour, or check whether the call was applied"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_stalled_write_is_abandoned_while_it_runs() {
        let late = 2 * STALLED_AGE;
        let far = DISTANCE_MAX + 1;
        assert!(is_abandoned(false, late, far));
        assert!(!is_abandoned(false, Duration::from_secs(10), far), "it is only slow");
        assert!(!is_abandoned(false, 2 * PARKED_MAX, 1), "it is in nobody's way");
    }

    #[test]
    fn unknown_outcome_holds_back_a_bounded_number_of_ids() {
        let requests = Requests::new();
        let mut unknown = OpenRequest::new(&requests);
        let first = unknown.counter;
        unknown.parked = true;
        drop(unknown);
        for _ in 0..DISTANCE_MAX {
            assert_eq!(OpenRequest::new(&requests).below(), first);
        }
        let next = OpenRequest::new(&requests);
        assert_eq!(next.below(), next.counter);
    }
}
