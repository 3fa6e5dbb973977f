//! Combined random faults on real processes in network namespaces: crashes, shutdowns, sleep,
//! partitions and bad links, sometimes of a majority, while machines join and leave. Meanwhile
//! clients use every node through its HTTP API.
//!
//! The results must be linearizable, stale reads must be as recent as they claim, no message may be
//! lost or doubled, and all nodes must end with the same state, without intervention.
//!
//! The test injects each kind of fault once; `ops/prove --processes` runs it at length. The seed
//! fixes the faults and the clients' choices, but not the timing between them.
#![cfg(target_os = "linux")]
#![expect(clippy::print_stderr, reason = "the run prints its progress and results")]

mod clients;
mod faults;
mod machines;
mod mail;

use std::collections::BTreeMap;
use std::time::Duration;

use clients::Workload;
use faults::{FIRST_FAULTS, Round};
use machines::Machines;
use mail::Ledger;
use nexus_rt::CancellationToken;
use nexus_tests::process::{TIMEOUT, converge};
use nexus_tests::random::{Rng, env_number};
use tokio::time::Instant;

/// The number of machines that never leave, unless `NEXUS_TEST_NODES` is set.
const NODES: u64 = 3;
/// The number of rounds from one join or removal to the next.
const MEMBERSHIP_ROUNDS: usize = 3;
/// The longest calm between two rounds.
const CALM_MILLIS_MAX: u64 = 1_500;

/// Returns a random index below the length.
fn pick(rng: &mut Rng, length: usize) -> usize {
    usize::try_from(rng.below(u64::try_from(length).unwrap())).unwrap()
}

async fn sleep_up_to(rng: &mut Rng, millis: u64) {
    tokio::time::sleep(Duration::from_millis(rng.below(millis))).await;
}

/// Injects rounds of faults, until each kind has occurred and the time is over. Returns the number
/// of events of each kind.
async fn inject_faults(
    machines: &mut Machines,
    mut rng: Rng,
    duration: Duration,
) -> BTreeMap<String, usize> {
    let since = Instant::now();
    let mut counts = BTreeMap::<String, usize>::new();
    let mut count = |event: String| *counts.entry(event).or_default() += 1;
    let mut unused = Vec::new();
    let mut number = 0_usize;
    while number < FIRST_FAULTS.len() || since.elapsed() < duration {
        let mut leaving = None;
        if number.is_multiple_of(MEMBERSHIP_ROUNDS) {
            let guest = machines.guest(number / MEMBERSHIP_ROUNDS);
            if machines.members().contains(&guest) {
                leaving = Some(guest);
                count("Removal".to_owned());
            } else {
                Box::pin(machines.join(guest, &format!("guest-{number}"))).await;
                count("Join".to_owned());
            }
        }
        if unused.is_empty() {
            unused = FIRST_FAULTS.to_vec();
        }
        let first = unused.swap_remove(pick(&mut rng, unused.len()));
        let leader = machines.wait_for_leader().await;
        let round = Round::choose(&mut rng, first, machines.members(), leader, leaving);
        eprintln!("{:>5} s, leader {leader:?}: {round:?}", since.elapsed().as_secs());
        for (fault, _) in &round.faults {
            count(format!("{fault:?}"));
        }
        Box::pin(round.run(machines, &mut rng)).await;
        sleep_up_to(&mut rng, CALM_MILLIS_MAX).await;
        number += 1;
    }
    counts
}

#[tokio::test(flavor = "multi_thread")]
async fn combined_faults_keep_results_linearizable_and_lose_nothing() {
    let minutes = env_number("NEXUS_TEST_MINUTES").unwrap_or(0);
    let nodes = usize::try_from(env_number("NEXUS_TEST_NODES").unwrap_or(NODES)).unwrap();
    let (mut rng, seed) = Rng::seeded();
    eprintln!(
        "to repeat: NEXUS_TEST_NODES={nodes} ops/prove --processes --minutes {minutes} --seed \
         {seed}"
    );
    let duration = Duration::from_secs(60 * minutes);
    let Some(mut machines) = Box::pin(Machines::start(nodes)).await else { return };
    let workload = Workload::new(machines.endpoints(), duration).await;
    let ledger = Ledger::new(machines.endpoints(), duration).await;

    let stop = CancellationToken::new();
    let clients = Box::pin(workload.run(Rng(rng.below(u64::MAX)), &stop));
    let faults = Box::pin(async {
        let counts = inject_faults(&mut machines, rng, duration).await;
        stop.cancel();
        counts
    });
    let (counts, (), ()) = tokio::join!(faults, clients, ledger.run(&stop));
    eprintln!("faults: {counts:?}");

    machines.wait_for_leader().await;
    Box::pin(ledger.verify()).await;
    Box::pin(workload.verify()).await;
    let digest = converge(&machines.nodes(), TIMEOUT).await;
    eprintln!("all nodes have the digest {digest}");
}
