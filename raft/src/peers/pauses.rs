//! The latest times at which this node had no leader, and so could not write. They are kept only in
//! memory, for people who watch the cluster.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use nexus_domain::NodeId;
use nexus_rt::{Clock, lock};
use tokio::time::Instant;

use crate::types::LeaderId;

/// The shortest silence of one leader that counts as a pause. It is several heartbeats.
const SILENCE_MIN: Duration = Duration::from_millis(1_500);
/// The number of pauses that are kept.
const PAUSES_MAX: usize = 8;

/// A time without a leader, which has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pause {
    /// Its end, in milliseconds since 1970.
    pub ended_at: u64,
    /// The time between two signs of a leader. Writes may have waited up to a heartbeat less.
    pub duration: Duration,
    /// The leader after it, unless that is the same as before.
    pub new_leader: Option<NodeId>,
}

/// The record of this node's pauses.
#[derive(Debug)]
pub(crate) struct Pauses {
    clock: Arc<dyn Clock>,
    record: Mutex<Record>,
}

#[derive(Debug, Default)]
struct Record {
    /// The latest leader, and the time of its last sign of life.
    last: Option<(LeaderId, Instant)>,
    /// Newest first.
    pauses: VecDeque<Pause>,
}

impl Pauses {
    /// Creates an empty record.
    pub(crate) fn new(clock: Arc<dyn Clock>) -> Self {
        Self { clock, record: Mutex::default() }
    }

    /// Records that a leader was at work at a time: it has sent an append, or a majority has
    /// acknowledged this node as the leader.
    pub(crate) fn record_leader(&self, leader: LeaderId, at: Instant) {
        let mut record = lock(&self.record);
        // A leader that was replaced keeps sending until it learns of that.
        if record.last.is_some_and(|(newest, last)| leader < newest || at <= last) {
            return;
        }
        let Some((former, last)) = record.last.replace((leader, at)) else { return };

        let duration = at - last;
        let new_leader = (leader.node_id != former.node_id).then_some(leader.node_id);
        if new_leader.is_some() || duration >= SILENCE_MIN {
            let ended_at = self.clock.wall_millis();
            record.pauses.push_front(Pause { ended_at, duration, new_leader });
            record.pauses.truncate(PAUSES_MAX);
        }
    }

    /// Returns the pauses, newest first.
    pub(crate) fn newest(&self) -> Vec<Pause> {
        lock(&self.record).pauses.iter().copied().collect()
    }
}

#[cfg(test)]
mod tests {
    use nexus_rt::ManualClock;

    use super::*;

    fn leader(number: u64) -> LeaderId {
        LeaderId { term: number, node_id: NodeId(number) }
    }

    #[test]
    fn only_a_new_leader_or_a_long_silence_is_a_pause() {
        let pauses = Pauses::new(Arc::new(ManualClock::new(7)));
        let start = Instant::now();
        for (number, millis) in [(1, 0), (1, 1_400), (2, 2_300), (1, 2_400), (2, 6_300)] {
            pauses.record_leader(leader(number), start + Duration::from_millis(millis));
        }

        let pause = |millis, new_leader| Pause {
            ended_at: 7,
            duration: Duration::from_millis(millis),
            new_leader,
        };
        assert_eq!(pauses.newest(), [pause(4_000, None), pause(900, Some(NodeId(2)))]);
    }

    #[test]
    fn number_of_pauses_is_bounded() {
        let pauses = Pauses::new(Arc::new(ManualClock::new(0)));
        let start = Instant::now();
        for number in 0..100 {
            pauses.record_leader(leader(number), start + Duration::from_secs(number));
        }
        assert_eq!(pauses.newest().len(), PAUSES_MAX);
        assert_eq!(pauses.newest()[0].new_leader, Some(NodeId(99)));
    }
}
