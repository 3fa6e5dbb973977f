//! The parameters of one run, drawn from its seed.
//!
//! Each run has only some kinds of faults and workloads (swarm testing). With all kinds at once,
//! the cluster would be down most of the time, and no kind would recur often enough to matter.

use std::ops::RangeInclusive;

use nexus_domain::cluster::Availability;
use nexus_domain::command::repos::LandMode;
use nexus_raft::Timing;
use nexus_rt::KnownBug;
use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;

use crate::faults::Fault;

/// The parameters of one run.
#[derive(Clone, Debug)]
pub(crate) struct Scenario {
    /// The number of machines when the faults begin.
    pub(crate) machines: usize,
    /// The probability that a machine is a laptop.
    pub(crate) portable: f64,
    keeps_votes: bool,
    pub(crate) timing: Option<Timing>,
    /// The length of a round. Machines can disagree about the time by this much.
    pub(crate) round_millis: u64,
    pub(crate) delay_millis_max: u64,
    pub(crate) sync_millis: RangeInclusive<u64>,
    /// The kinds of faults with their weights.
    pub(crate) faults: Vec<(Fault, u32)>,
    /// The number of faults, and the longest pause between the starts of two.
    pub(crate) fault_count: u32,
    pub(crate) fault_pause_millis_max: u64,
    /// The number of writers on each machine. A follower batches the writes of more than two.
    pub(crate) writers: u32,
    /// The longest pause between two calls of a client.
    pub(crate) client_pause_millis_max: u64,
    pub(crate) has_receipts: bool,
    pub(crate) has_outbox: bool,
    pub(crate) has_tasks: bool,
    pub(crate) has_plans: bool,
    /// True if one of two machines travels before the faults begin, and people queue actions.
    pub(crate) has_journeys: bool,
    /// True if machines leave and return one at a time, after the cluster has healed.
    pub(crate) has_routine: bool,
    /// True if the machines get a release with a new state version during the faults.
    pub(crate) has_upgrade: bool,
    /// True if sleeping machines run now and then, without a wake notice.
    pub(crate) has_dark_wakes: bool,
}

impl Scenario {
    pub(crate) fn draw(random: &mut StdRng) -> Self {
        let mut faults: Vec<(Fault, u32)> = Vec::new();
        while faults.is_empty() {
            let factors = [0, 0, 0, 0, 0, 0, 1, 1, 1, 5];
            let scale =
                |(fault, weight): (Fault, u32)| (fault, weight * factors.choose(random).unwrap());
            faults = Fault::WEIGHTS.into_iter().map(scale).filter(|it| it.1 > 0).collect();
        }
        let writers = *[1, 2, 2, 5].choose(random).unwrap();
        Self {
            machines: *[1, 2, 2, 2, 3, 3, 3, 3, 4, 5].choose(random).unwrap(),
            portable: *[0.0, 0.5, 1.0].choose(random).unwrap(),
            keeps_votes: random.random_bool(0.1),
            timing: *[None, None, Some(Timing::Wired), Some(Timing::Wifi)].choose(random).unwrap(),
            round_millis: *[2, 5, 5, 10, 10].choose(random).unwrap(),
            delay_millis_max: *[1, 5, 30].choose(random).unwrap(),
            sync_millis: 0..=*[1, 10, 40].choose(random).unwrap(),
            faults,
            fault_count: random.random_range(8..=30),
            fault_pause_millis_max: *[700, 2_000, 4_000].choose(random).unwrap(),
            writers,
            client_pause_millis_max: [200, 700, 2_000].choose(random).unwrap() * u64::from(writers),
            has_receipts: random.random_bool(0.3),
            has_outbox: random.random_bool(0.3),
            has_tasks: random.random_bool(0.3),
            has_plans: false,
            has_journeys: false,
            has_routine: false,
            has_upgrade: false,
            has_dark_wakes: false,
        }
    }

    /// Returns the way in which tasks land. A further draw would change the runs of kept seeds.
    pub(crate) fn land(&self) -> LandMode {
        match self.fault_count % 3 {
            0 => LandMode::Merge,
            1 => LandMode::Push,
            _ => LandMode::PullRequest,
        }
    }

    /// Returns the setting `availability` of all machines.
    pub(crate) fn availability(&self) -> Availability {
        match (self.keeps_votes, self.fault_count % 8) {
            (true, _) => Availability::Keep,
            (false, 0) => Availability::Prefer,
            (false, _) => Availability::Late,
        }
    }

    /// Narrows the scenario to a laptop and a desktop.
    pub(crate) fn add_journeys(&mut self) {
        self.machines = 2;
        self.keeps_votes = false;
        self.has_journeys = true;
        // Its checks would expect the queued to-dos to be finished.
        self.has_tasks = false;
    }

    /// Narrows the scenario to the faults under which a known bug shows.
    pub(crate) fn provoke(&mut self, bug: KnownBug) {
        let faults: &[Fault] = match bug {
            KnownBug::AnswerBeforeSync => &[Fault::Blackout, Fault::SlowDisk],
            KnownBug::ReadWithoutQuorum => &[Fault::Isolate],
            KnownBug::RetryWithNewId => &[Fault::BadLinks, Fault::Kill],
            KnownBug::SnapshotWithoutRequests => &[Fault::Snapshot],
            KnownBug::ReusedNodeId => &[Fault::Remove, Fault::Join],
            KnownBug::RefBeforeObjects => &[Fault::Kill, Fault::Remove],
            KnownBug::UncomparedHistories
            | KnownBug::EarlyReduction
            | KnownBug::AwakeInDarkWake => &[Fault::Transfer],
        };
        self.faults = faults.iter().map(|fault| (*fault, 1)).collect();
        self.machines = if bug == KnownBug::UncomparedHistories { 2 } else { 3 };
        self.client_pause_millis_max = 300;
        self.has_dark_wakes = bug == KnownBug::AwakeInDarkWake;
        self.has_routine = bug == KnownBug::EarlyReduction || self.has_dark_wakes;
        self.has_tasks = bug == KnownBug::RefBeforeObjects;
        self.has_receipts = false;
        self.has_outbox = false;
    }
}
