//! One of two machines leaves, sleeps, restarts and returns: once with the vote, and once without.
//!
//! The workloads run meanwhile, so their invariants cover the time apart and the return.

use std::time::Duration;

use nexus_domain::cluster;
use nexus_domain::command::ConsentCommand;
use nexus_domain::{Actor, Command};
use nexus_raft::Request;

use crate::director::Director;
use crate::faults::{network, sleep};
use crate::handover::write;
use crate::machine::Freeze;
use crate::workload::Violation;

/// The time that `nexus machine away` waits for the vote.
const VOTE_TIMEOUT: Duration = Duration::from_secs(15);
/// The duration of a trip. The machines may meet before it is over.
const TRIP: Duration = Duration::from_secs(50);
/// The time in which a machine with a quorum must write, after a cut, a sleep or a restart.
const WRITE_MILLIS_MAX: u64 = 30_000;
/// The time in which a trip must be recorded as over.
const TRIP_MILLIS_MAX: u64 = 90_000;

/// Makes both journeys, in either order.
pub(crate) async fn travel(director: &Director) -> Result<(), Violation> {
    let mut machines = Vec::new();
    let are_up = || {
        machines = director.world().nodes().iter().map(|node| node.machine).collect();
        machines.len() == 2
    };
    require(director.until(WRITE_MILLIS_MAX, are_up).await, "a cluster forms")?;
    let [one, other] = machines[..] else { unreachable!("there are two") };
    for machine in [one, other] {
        trust_all(director, machine).await?;
    }
    let begins_with_vote = director.chance(0.5);
    for takes_vote in [begins_with_vote, !begins_with_vote] {
        if takes_vote {
            with_vote(director, director.choose(&[one, other]).unwrap()).await?;
        } else {
            let leader = director.world().leader();
            without_vote(director, if leader == Some(one) { other } else { one }).await;
        }
        for machine in [one, other] {
            must_write(director, machine, "both machines write after a journey").await?;
        }
    }
    director.world().has_travelled = true;
    Ok(())
}

async fn with_vote(director: &Director, traveller: usize) -> Result<(), Violation> {
    if director.chance(0.5) {
        cut_handover(director, traveller).await?;
    }
    let has_vote =
        director.call(traveller, async |it| it.take_vote_along(TRIP, VOTE_TIMEOUT).await);
    require(matches!(has_vote.await, Some(Ok(true))), "the vote can be taken along")?;
    if director.chance(0.3) {
        // The lid closes while the machines are still together.
        close_lid(director, traveller, 1_000).await;
    }
    let begun = director.now();
    let links = network::unplug(director, traveller);
    for _ in 0..director.draw(1..=3) {
        interrupt(director, traveller).await;
        must_write(director, traveller, "a traveller with the vote writes alone").await?;
    }
    network::restore(director, &links);
    let has_ended = || trip_end(director, traveller).is_none();
    require(director.until(TRIP_MILLIS_MAX, has_ended).await, "a trip ends on return")?;
    let lasted = Duration::from_millis(director.now() - begun + sleep::DELAY_MILLIS_MAX + 2_000);
    require(lasted >= TRIP, "a trip lasts for its duration")?;
    director.count("trips with the vote");
    Ok(())
}

/// Cuts the network or the power of either machine while the vote moves. If the traveller was told
/// that it has the vote, it must have it. In any case, the cluster must recover on return.
async fn cut_handover(director: &Director, traveller: usize) -> Result<(), Violation> {
    let asked = director.call(traveller, async |it| it.take_vote_along(TRIP, VOTE_TIMEOUT).await);
    let longest = director.choose(&[30, 200, 1_500]).unwrap();
    director.wait(director.draw(0..=longest)).await;
    let links = network::unplug(director, traveller);
    if director.chance(0.4) {
        let machines = director.world().nodes().iter().map(|it| it.machine).collect::<Vec<_>>();
        restart(director, director.choose(&machines).unwrap()).await;
    }
    if matches!(asked.await, Some(Ok(true))) {
        must_write(director, traveller, "a reported vote is there").await?;
    } else {
        director.count("trips cut at the start");
    }
    network::restore(director, &links);
    must_write(director, traveller, "a cut handover heals").await
}

async fn without_vote(director: &Director, traveller: usize) {
    let links = network::unplug(director, traveller);
    director.wait(director.draw(3_000..=12_000)).await;
    interrupt(director, traveller).await;
    director.wait(director.draw(1_000..=6_000)).await;
    network::restore(director, &links);
    director.count("trips without the vote");
}

/// Lets a machine sleep or restart.
async fn interrupt(director: &Director, machine: usize) {
    if director.chance(0.5) {
        close_lid(director, machine, 8_000).await;
    } else {
        restart(director, machine).await;
    }
}

async fn close_lid(director: &Director, machine: usize, millis_max: u64) {
    let (ready, steps) = sleep::signal(director, machine);
    director.within(sleep::DELAY_MILLIS_MAX, ready).await;
    director.world().freeze(machine, Freeze::Suspended);
    steps.abort();
    director.wait(director.draw(100..=millis_max)).await;
    director.world().resume(machine);
    director.call(machine, async |cluster| cluster.wake_up()).await;
}

async fn restart(director: &Director, machine: usize) {
    let loses_power = director.chance(0.5);
    director.world().crash(machine, loses_power);
    director.wait(director.draw(0..=2_000)).await;
    director.world().start(machine);
    let is_up = || director.world().machines[machine].running().is_some();
    director.until(WRITE_MILLIS_MAX, is_up).await;
}

async fn trust_all(director: &Director, machine: usize) -> Result<(), Violation> {
    let command = Command::Consent(ConsentCommand::Trust { machine: None, by: "anna".into() });
    let trust = async {
        loop {
            let request = Request { actor: Actor::Node, id: None, command: command.clone() };
            let trusted = director.call(machine, async move |it| it.propose(request).await);
            if trusted.await.is_some_and(|outcome| outcome.is_ok()) {
                return;
            }
            director.wait(200).await;
        }
    };
    require(director.within(WRITE_MILLIS_MAX, trust).await.is_some(), "a cluster forms")
}

async fn must_write(
    director: &Director,
    machine: usize,
    invariant: &'static str,
) -> Result<(), Violation> {
    let written = async {
        while write(director, machine).await.is_err() {
            director.wait(100).await;
        }
    };
    require(director.within(WRITE_MILLIS_MAX, written).await.is_some(), invariant)
}

fn trip_end(director: &Director, machine: usize) -> Option<u64> {
    let world = director.world();
    let node = world.machines[machine].running()?;
    node.cluster.read_local(|view| cluster::traveller(view)).unwrap()?.trip_until
}

fn require(holds: bool, invariant: &'static str) -> Result<(), Violation> {
    holds.then_some(()).ok_or_else(|| Violation::new(invariant, "not in time"))
}
