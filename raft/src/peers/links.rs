//! Heartbeat statistics of the other members, which `leader/timing.rs` evaluates.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use nexus_domain::NodeId;
use nexus_rt::lock;

/// A heartbeat that takes longer than this is late: a quiet wired link is faster.
const LATE_THRESHOLD: Duration = Duration::from_millis(100);
/// The maximum number of consecutive unanswered heartbeats that count as late. More mean that the
/// machine was offline.
const UNANSWERED_MAX: u32 = 6;
/// The smoothing of a link's round trip: the latest heartbeat has a weight of one in this many.
const SMOOTHING: u32 = 4;
/// The minimum number of heartbeats for an evaluation.
const HEARTBEATS_MIN: u32 = if cfg!(test) { 3 } else { 60 };

/// Each member's heartbeat statistics since the last evaluation.
#[derive(Debug, Default)]
pub(crate) struct Links(Mutex<BTreeMap<NodeId, Link>>);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Link {
    answered: u32,
    late: u32,
    /// The number of unanswered heartbeats since the last answer.
    unanswered: u32,
    /// The smoothed time that a heartbeat takes.
    round_trip: Option<Duration>,
}

impl Link {
    fn late_percent(self) -> u32 {
        self.late.saturating_mul(100).checked_div(self.answered).unwrap_or(0)
    }
}

impl Links {
    /// Notes how long a heartbeat took; `None` if it was not answered in time.
    pub(crate) fn record(&self, node: NodeId, took: Option<Duration>) {
        let mut links = lock(&self.0);
        let link = links.entry(node).or_default();
        let Some(took) = took else {
            link.unanswered = link.unanswered.saturating_add(1);
            return;
        };
        let usual = link.round_trip.unwrap_or(took);
        link.round_trip = Some((usual * (SMOOTHING - 1) + took) / SMOOTHING);

        let lost = std::mem::take(&mut link.unanswered);
        let lost = if lost <= UNANSWERED_MAX { lost } else { 0 };
        let late = u32::from(took > LATE_THRESHOLD).saturating_add(lost);
        link.answered = link.answered.saturating_add(1).saturating_add(lost);
        link.late = link.late.saturating_add(late);
    }

    /// Returns the time that a member needs to answer a heartbeat, if it has answered one.
    pub(crate) fn round_trip(&self, node: NodeId) -> Option<Duration> {
        lock(&self.0).get(&node)?.round_trip
    }

    /// Returns the percentage of late heartbeats on the worst link of the best majority, and resets
    /// the counts. `None` if too few were sent, or if this node is a majority by itself.
    pub(crate) fn take(&self, followers: &[NodeId]) -> Option<u32> {
        let mut current = lock(&self.0);
        let links = std::mem::take(&mut *current);
        // A member that has answered keeps its round trip, and a removed one is forgotten.
        let answered = links.iter().filter(|(_, link)| link.answered > 0);
        current.extend(
            answered.map(|(node, link)| {
                (*node, Link { round_trip: link.round_trip, ..Link::default() })
            }),
        );
        drop(current);

        let known = followers.iter().filter_map(|node| links.get(node));
        let judged = known.filter(|link| link.answered >= HEARTBEATS_MIN);
        let mut late: Vec<u32> = judged.map(|link| link.late_percent()).collect();
        late.sort_unstable();
        // Half of the followers and the leader itself are a majority.
        let needed = followers.len().div_ceil(2);
        needed.checked_sub(1).and_then(|last| late.get(last)).copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn links(late: &[(NodeId, u32)]) -> Links {
        let links = Links::default();
        for (node, late) in late {
            for nth in 0..100 {
                let took = if nth < *late { LATE_THRESHOLD * 2 } else { LATE_THRESHOLD / 2 };
                links.record(*node, Some(took));
            }
        }
        links
    }

    #[test]
    fn the_best_majority_counts() {
        for (followers, expected) in [
            (vec![], None),
            (vec![(2, 30)], Some(30)),
            (vec![(2, 30), (3, 0)], Some(0)),
            (vec![(2, 30), (3, 20)], Some(20)),
            (vec![(2, 30), (3, 0), (4, 7)], Some(7)),
            (vec![(2, 30), (3, 0), (4, 7), (5, 40)], Some(7)),
        ] {
            let followers: Vec<_> =
                followers.iter().map(|(id, late)| (NodeId(*id), *late)).collect();
            let ids: Vec<NodeId> = followers.iter().map(|(node, _)| *node).collect();
            let links = links(&followers);
            assert_eq!(links.take(&ids), expected, "{followers:?}");
            assert_eq!(links.take(&ids), None, "each heartbeat counts once");
        }
    }

    #[test]
    fn offline_time_does_not_count_as_late() {
        let links = links(&[(NodeId(2), 0)]);
        (0..=UNANSWERED_MAX).for_each(|_| links.record(NodeId(2), None));
        links.record(NodeId(2), Some(LATE_THRESHOLD / 2));
        assert_eq!(links.take(&[NodeId(2)]), Some(0));
        let links = self::links(&[(NodeId(2), 0)]);
        (0..UNANSWERED_MAX).for_each(|_| links.record(NodeId(2), None));
        links.record(NodeId(2), Some(LATE_THRESHOLD / 2));
        assert_eq!(links.take(&[NodeId(2)]), Some(5), "6 of 107");
    }
}
