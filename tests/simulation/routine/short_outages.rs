//! Stability: an outage that costs a leader one heartbeat causes no election.

use crate::director::Director;
use crate::faults::network;
use crate::workload::Violation;

/// The number of outages. About one in ten hits a heartbeat.
const OUTAGES: usize = 6;
/// The duration of each outage.
const OUTAGE_MILLIS: u64 = 30;
/// The time within which followers that miss their leader have elected another.
const ELECTION_MILLIS: u64 = 1_500;

/// Breaks the connections of a healthy cluster's leader a few times, and checks that it stays.
pub(super) async fn check(director: &Director) -> Result<(), Violation> {
    let scenario = director.world().scenario.clone();
    let leader = director.world().leader();
    let Some(leader) = leader else { return Ok(()) };
    // On a slow link, a new connection takes longer than the lease allows.
    if scenario.delay_millis_max > 5 {
        return Ok(());
    }

    let ballot = || director.world().machines[leader].process.as_ref().unwrap().probe.leads;
    let first_ballot = ballot();
    for _ in 0..OUTAGES {
        interrupt(director, leader).await;
        director.wait(ELECTION_MILLIS + director.draw(0..=400)).await;
        if ballot() != first_ballot {
            return Err(Violation::new("a short outage causes no election", format!("m{leader}")));
        }
        director.count("short outages");
    }
    Ok(())
}

async fn interrupt(director: &Director, machine: usize) {
    let id = director.world().machines[machine].id.unwrap();
    let links = network::unplug(director, machine);
    director.wait(OUTAGE_MILLIS).await;
    director.world().net.disconnect(id);
    network::restore(director, &links);
}
