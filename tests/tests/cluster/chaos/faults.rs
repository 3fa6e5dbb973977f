//! The kinds of faults, and rounds in which several of them overlap.

use std::time::Duration;

use nexus_tests::random::Rng;
use tokio::time::{Instant, sleep_until, timeout_at};

use super::machines::Machines;
use super::{pick, sleep_up_to};

/// The longest time between the starts, or the ends, of two faults of a round.
const STAGGER_MILLIS_MAX: u64 = 600;
/// The longest time for which all faults of a round are active, if a majority is unaffected.
const OVERLAP_MILLIS_MAX: u64 = 4_000;
/// The time after which calls stop waiting for a majority, so that reads become stale and messages
/// are queued.
const QUORUM_WAIT: Duration = Duration::from_secs(4);

/// A fault of one machine.
#[derive(Debug, Clone, Copy)]
pub(super) enum Fault {
    /// The node gets SIGKILL.
    Kill,
    /// The node shuts down cleanly.
    Stop,
    /// The node gets SIGSTOP, like a machine that sleeps without notice.
    Freeze,
    /// The machine announces sleep, and is then suspended.
    Sleep,
    /// The machine neither sends nor receives.
    Isolate,
    /// The machine receives, but its own packets are lost.
    DropOutgoing,
    /// The machine sends, but receives nothing.
    DropIncoming,
    /// The machine reaches only one other, which still reaches all.
    Bridge,
    /// Packets to the machine are delayed, lost and, with netem, duplicated and reordered.
    BadLink,
}

/// The number of machines that a fault hits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Extent {
    One,
    Majority,
}

/// The faults with which a round can start.
pub(super) const FIRST_FAULTS: [(Fault, Extent); 11] = [
    (Fault::Kill, Extent::One),
    (Fault::Kill, Extent::Majority),
    (Fault::Stop, Extent::One),
    (Fault::Freeze, Extent::One),
    (Fault::Freeze, Extent::Majority),
    (Fault::Sleep, Extent::One),
    (Fault::Isolate, Extent::One),
    (Fault::DropOutgoing, Extent::One),
    (Fault::DropIncoming, Extent::One),
    (Fault::Bridge, Extent::One),
    (Fault::BadLink, Extent::One),
];

impl Fault {
    /// Returns the links that this fault of a machine blocks, as sender and receiver.
    fn links(self, at: usize, members: &[usize]) -> Vec<(usize, usize)> {
        let others = members.iter().copied().filter(|other| *other != at);
        let both_ways = |other| [(at, other), (other, at)];
        match self {
            Self::Isolate => others.flat_map(both_ways).collect(),
            Self::Bridge => others.skip(1).flat_map(both_ways).collect(),
            Self::DropOutgoing => others.map(|other| (at, other)).collect(),
            Self::DropIncoming => others.map(|other| (other, at)).collect(),
            Self::Kill | Self::Stop | Self::Freeze | Self::Sleep | Self::BadLink => Vec::new(),
        }
    }

    async fn inject(self, machines: &mut Machines, at: usize) {
        match self {
            Self::Kill => machines.node_mut(at).kill(),
            Self::Stop => {
                machines.node_mut(at).terminate().await;
            }
            Self::Freeze => machines.node(at).freeze(),
            Self::Sleep => {
                machines.bus(at).suspend().await;
                machines.node(at).freeze();
            }
            Self::BadLink => machines.degrade_link(at),
            Self::Isolate | Self::DropOutgoing | Self::DropIncoming | Self::Bridge => {
                for link in self.links(at, &machines.members()) {
                    machines.set_blocked(link, true);
                }
            }
        }
    }

    async fn recover(self, machines: &mut Machines, at: usize) {
        match self {
            Self::Kill | Self::Stop => {
                machines.node_mut(at).start(&[]).await;
            }
            Self::Freeze => machines.node(at).thaw(),
            Self::Sleep => {
                machines.node(at).thaw();
                machines.bus(at).wake_up().await;
            }
            Self::BadLink => machines.restore_link(at),
            Self::Isolate | Self::DropOutgoing | Self::DropIncoming | Self::Bridge => {
                for link in self.links(at, &machines.members()) {
                    machines.set_blocked(link, false);
                }
            }
        }
    }
}

/// Faults that are active together, each on a different machine.
#[derive(Debug)]
pub(super) struct Round {
    pub(super) faults: Vec<(Fault, usize)>,
    /// The time from the start of the last fault to the first recovery.
    overlap: Duration,
    /// The guest that is removed meanwhile.
    leaving: Option<usize>,
}

impl Round {
    /// Adds up to two random faults to the first one, which prefers the leader.
    pub(super) fn choose(
        rng: &mut Rng,
        (first, extent): (Fault, Extent),
        mut victims: Vec<usize>,
        leader: Option<usize>,
        leaving: Option<usize>,
    ) -> Self {
        let mut overlap = Duration::from_millis(500 + rng.below(OVERLAP_MILLIS_MAX));
        let mut faults = vec![first];
        if extent == Extent::Majority {
            faults.resize(victims.len() / 2 + 1, first);
            overlap += QUORUM_WAIT;
        }
        for _ in 0..rng.below(3) {
            faults.push(FIRST_FAULTS[pick(rng, FIRST_FAULTS.len())].0);
        }
        // A removed node need not start again.
        victims.retain(|at| Some(*at) != leaving);
        for last in 1..victims.len() {
            victims.swap(last, pick(rng, last + 1));
        }
        if rng.below(2) == 0 {
            victims.sort_by_key(|at| Some(*at) != leader);
        }
        Self { faults: faults.into_iter().zip(victims).collect(), overlap, leaving }
    }

    /// Injects the faults, and recovers from them in a random order.
    pub(super) async fn run(mut self, machines: &mut Machines, rng: &mut Rng) {
        for (fault, at) in &self.faults {
            Box::pin(fault.inject(machines, *at)).await;
            sleep_up_to(rng, STAGGER_MILLIS_MAX).await;
        }
        let deadline = Instant::now() + self.overlap;
        if let Some(guest) = self.leaving {
            // The faults may prevent the removal, or interrupt it. It is repeated below.
            let via = pick(rng, machines.members().len());
            timeout_at(deadline, machines.request_removal(guest, via)).await.ok();
        }
        sleep_until(deadline).await;
        while !self.faults.is_empty() {
            let (fault, at) = self.faults.swap_remove(pick(rng, self.faults.len()));
            Box::pin(fault.recover(machines, at)).await;
            sleep_up_to(rng, STAGGER_MILLIS_MAX).await;
        }
        if let Some(guest) = self.leaving {
            machines.remove(guest).await;
        }
    }
}
