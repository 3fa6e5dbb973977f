//! The kinds of faults. Each is a script that causes the fault, lets it last, and ends it.

mod crashes;
pub(crate) mod membership;
pub(crate) mod network;
pub(crate) mod sleep;
mod storage;
pub(crate) mod upgrade;

use futures::FutureExt as _;

use crate::director::Director;

/// A kind of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    /// A machine announces a sleep, hands over, and sleeps. In some runs, it has dark wakes.
    Sleep,
    /// All machines go to sleep one after the other, and wake in another order.
    Evening,
    /// A machine sleeps without notice.
    Suspend,
    /// A process stands still while its clocks run.
    Pause,
    /// A node hands over, stops, and starts again.
    Stop,
    /// A process is killed.
    Kill,
    /// A machine loses power.
    PowerFailure,
    /// All machines lose power at once.
    Blackout,
    /// Another fault strikes while the voters change.
    Ambush,
    /// Another fault strikes during an election.
    ElectionAmbush,
    /// A machine is cut off.
    Isolate,
    /// The machines form two groups.
    Split,
    /// One machine only sends, or only receives.
    OneWay,
    /// Two machines reach each other only through others.
    Bridge,
    /// Messages are lost, delayed, reordered and duplicated.
    BadLinks,
    SlowDisk,
    FailingDisk,
    /// A wall clock is set forward or back.
    ClockJump,
    /// Nodes take a snapshot and purge their logs.
    Snapshot,
    /// The leader passes its leadership on.
    Transfer,
    Join,
    Remove,
}

impl Fault {
    /// All kinds with their weights. Those that move votes between machines weigh most.
    pub(crate) const WEIGHTS: [(Self, u32); 22] = [
        (Self::Sleep, 10),
        (Self::Evening, 5),
        (Self::Suspend, 3),
        (Self::Pause, 2),
        (Self::Stop, 5),
        (Self::Kill, 2),
        (Self::PowerFailure, 3),
        (Self::Blackout, 1),
        (Self::Ambush, 6),
        (Self::ElectionAmbush, 4),
        (Self::Isolate, 3),
        (Self::Split, 2),
        (Self::OneWay, 2),
        (Self::Bridge, 2),
        (Self::BadLinks, 3),
        (Self::SlowDisk, 2),
        (Self::FailingDisk, 1),
        (Self::ClockJump, 1),
        (Self::Snapshot, 4),
        (Self::Transfer, 1),
        (Self::Join, 3),
        (Self::Remove, 3),
    ];

    /// Runs the fault's script. It does nothing if other faults control all machines.
    pub(crate) async fn inject(self, director: Director) {
        let director = &director;
        let Some(machine) = victim(director) else { return };
        director.world().trace.event(format_args!("{self:?} at m{machine}"));
        match self {
            Self::Sleep => claim(director, machine, sleep::announced(director, machine)).await,
            Self::Evening => sleep::evening(director).await,
            Self::Suspend => claim(director, machine, sleep::suspend(director, machine)).await,
            Self::Pause => claim(director, machine, sleep::pause(director, machine)).await,
            Self::Stop => claim(director, machine, crashes::stop(director, machine)).await,
            Self::Kill => claim(director, machine, crashes::crash(director, machine, false)).await,
            Self::PowerFailure => {
                claim(director, machine, crashes::power_failure(director, machine)).await;
            }
            Self::Blackout => crashes::blackout(director),
            Self::Ambush => ambush(director).await,
            Self::ElectionAmbush => election_ambush(director).await,
            Self::Isolate => network::isolate(director, machine).await,
            Self::Split => network::split(director).await,
            Self::OneWay => network::one_way(director, machine).await,
            Self::Bridge => network::bridge(director, machine).await,
            Self::BadLinks => network::bad_links(director).await,
            Self::SlowDisk => storage::slow(director, machine).await,
            Self::FailingDisk => claim(director, machine, storage::fail(director, machine)).await,
            Self::ClockJump => sleep::set_clock(director, machine).await,
            Self::Snapshot => storage::snapshot(director).await,
            Self::Transfer => membership::transfer(director, machine).await,
            Self::Join => membership::join(director, machine).await,
            Self::Remove => claim(director, machine, membership::remove(director, machine)).await,
        }
    }
}

/// Returns the machines that run, and that no fault controls.
fn unclaimed(director: &Director) -> Vec<usize> {
    let world = director.world();
    let is_free = |number: &usize| {
        let machine = &world.machines[*number];
        !machine.is_claimed && machine.running().is_some()
    };
    (0..world.machines.len()).filter(is_free).collect()
}

/// Chooses a machine, preferring the leader.
fn victim(director: &Director) -> Option<usize> {
    let machines = unclaimed(director);
    let leader = director.world().leader().filter(|leader| machines.contains(leader));
    if leader.is_some() && director.chance(0.4) { leader } else { director.choose(&machines) }
}

/// Keeps other faults away from a machine's process, from this call until the script ends.
fn claim(
    director: &Director,
    machine: usize,
    script: impl Future<Output = ()>,
) -> impl Future<Output = ()> {
    director.world().machines[machine].is_claimed = true;
    async move {
        script.await;
        director.world().machines[machine].is_claimed = false;
    }
}

/// Draws the duration of a fault: around a heartbeat, a failover, or the longer timeouts.
fn duration(director: &Director) -> u64 {
    let ranges = [20..=500, 500..=3_000, 500..=3_000, 3_000..=15_000];
    director.draw(director.choose(&ranges).unwrap())
}

/// The faults that change the voters.
const CAUSES: [Fault; 5] = [Fault::Sleep, Fault::Sleep, Fault::Stop, Fault::Join, Fault::Remove];
/// The faults that strike during such a change, or during an election.
const STRIKES: [Fault; 11] = [
    Fault::PowerFailure,
    Fault::Blackout,
    Fault::Isolate,
    Fault::Split,
    Fault::OneWay,
    Fault::Suspend,
    Fault::SlowDisk,
    Fault::Sleep,
    Fault::Stop,
    Fault::Transfer,
    Fault::Remove,
];

/// Starts one of these faults beside the current script.
fn spawn_one_of(director: &Director, faults: &[Fault]) {
    if !director.world().is_healing {
        let fault = director.choose(faults).unwrap();
        director.spawn(fault.inject(director.clone()).boxed_local());
    }
}

/// Causes a change of voters, and strikes when a node has a joint configuration.
async fn ambush(director: &Director) {
    spawn_one_of(director, &CAUSES);
    let is_joint = || director.world().nodes().iter().any(|it| it.cluster.voter_sets().len() > 1);
    if director.until(3_000, || director.world().is_healing || is_joint()).await {
        director.count("ambushes");
        director.last(director.draw(0..=60)).await;
        spawn_one_of(director, &STRIKES);
    }
}

/// Causes an election, and strikes when a node has cast a new vote.
async fn election_ambush(director: &Director) {
    let votes = || director.world().nodes().iter().map(|it| it.cluster.probe().vote).max();
    let before = votes();
    spawn_one_of(director, &[Fault::Isolate, Fault::Kill, Fault::Pause, Fault::Transfer]);
    if director.until(4_000, || director.world().is_healing || votes() > before).await {
        director.count("election ambushes");
        director.last(director.draw(0..=60)).await;
        spawn_one_of(director, &STRIKES);
    }
}
