//! Availability: in a healthy cluster whose machines announce their sleep one after the other,
//! those that are still awake can write, down to the last one.
//!
//! If a machine loses its network during the handover, the others continue if they have the votes,
//! and the machine is back soon after its network.

use std::collections::BTreeSet;
use std::pin::pin;

use futures::future::select;
use nexus_domain::NodeId;
use nexus_domain::cluster::Availability;
use nexus_domain::command::presence::NodeState;
use nexus_domain::conversations::node_state;
use nexus_raft::Role;

use crate::director::Director;
use crate::faults::{network, sleep};
use crate::machine::Freeze;
use crate::workload::{Node, Violation};

/// The pause between two sleeps, in which the planner may take the first sleeper's vote.
const PAUSE_MILLIS: u64 = 2_500;
/// The time in which the vote must move, with fast links and disks.
const VOTE_MILLIS_MAX: u64 = 500;
/// The time in which a silent machine must be recorded as away, which moves its tasks.
const AWAY_MILLIS_MAX: u64 = 30_000;
/// The time in which a machine must write again after its network has returned.
const RETURN_MILLIS_MAX: u64 = 5_000;

/// Returns whether every machine can be the last one awake.
pub(crate) fn applies(director: &Director) -> bool {
    let world = director.world();
    let may_vote = |node: &Node| world.machines[node.machine].role == Role::Voter;
    world.nodes().iter().all(may_vote) && world.scenario.availability() != Availability::Keep
}

/// Sends all machines but one to sleep, and wakes them again.
pub(crate) async fn check(director: &Director) -> Result<(), Violation> {
    let mut awake: Vec<usize> = director.world().nodes().iter().map(|node| node.machine).collect();
    let mut asleep = Vec::new();
    let mut next = None;
    while awake.len() > 1 {
        let sleeper = next.take().or_else(|| director.choose(&awake)).unwrap();
        awake.retain(|machine| *machine != sleeper);
        let hurries = awake.len() > 1 && director.chance(0.5);
        let (ready, steps) = sleep::signal(director, sleeper);
        // In a hurry, the machine does not wait until it has lost its vote.
        let announced =
            director.until(sleep::DELAY_MILLIS_MAX, || hurries && is_away(director, sleeper));
        select(pin!(ready), pin!(announced)).await;
        director.world().freeze(sleeper, Freeze::Suspended);
        steps.abort();
        asleep.push(sleeper);
        if director.until(PAUSE_MILLIS, || hurries && changing_leader(director).is_some()).await {
            // The leader's own lid closes while it takes the sleeper's vote.
            next = changing_leader(director);
            continue;
        }
        write(director, director.choose(&awake).unwrap()).await?;
        director.count("writes beside sleepers");
    }
    for machine in asleep {
        sleep::wake(director, machine).await;
    }
    Ok(())
}

/// Cuts a machine's links shortly after its sleep signal, and restores them well after it wakes.
pub(crate) async fn check_cut(director: &Director) -> Result<(), Violation> {
    let mut awake: Vec<usize> = director.world().nodes().iter().map(|node| node.machine).collect();
    let leader = director.world().leader();
    let sleeper = match leader {
        Some(leader) if director.chance(0.7) => leader,
        Some(_) | None => director.choose(&awake).unwrap(),
    };
    awake.retain(|machine| *machine != sleeper);
    let Some(other) = director.choose(&awake) else { return Ok(()) };
    let scenario = director.world().scenario.clone();
    let is_fast = scenario.delay_millis_max <= 5 && *scenario.sync_millis.end() <= 10;
    let cut_millis = sleep::draw_cut_millis(director);
    let failed = |invariant: &'static str| {
        Violation::new(invariant, format!("m{sleeper} was cut off after {cut_millis} ms"))
    };

    let (ready, steps) = sleep::signal(director, sleeper);
    director.wait(cut_millis).await;
    let links = network::unplug(director, sleeper);
    ready.await;
    director.world().freeze(sleeper, Freeze::Suspended);
    steps.abort();
    director.wait(PAUSE_MILLIS).await;
    if others_have_quorum(director, sleeper) {
        if !director.until(AWAY_MILLIS_MAX, || is_away(director, sleeper)).await {
            return Err(failed("a sleeping machine is recorded as away"));
        }
        write(director, other).await?;
        director.count("writes after a cut handover");
    } else if is_fast && cut_millis >= VOTE_MILLIS_MAX {
        return Err(failed("the vote moves first"));
    } else {
        director.count("votes stranded by a cut");
    }

    sleep::wake(director, sleeper).await;
    director.wait(director.draw(0..=15_000)).await;
    network::restore(director, &links);
    let back = async { while write(director, sleeper).await.is_err() {} };
    let back = director.within(RETURN_MILLIS_MAX, back).await;
    back.ok_or_else(|| failed("a machine returns with its network"))
}

/// Returns whether the running nodes know that they are a majority without a frozen machine.
fn others_have_quorum(director: &Director, machine: usize) -> bool {
    let world = director.world();
    let id = world.machines[machine].id.unwrap();
    let can_spare = |voters: &BTreeSet<NodeId>| voters.len() > 2 || !voters.contains(&id);
    let mut others = world.nodes().into_iter().filter(|node| node.machine != machine);
    others.all(|node| node.cluster.voter_sets().iter().all(can_spare))
}

/// Returns whether another node has a machine recorded as asleep or down.
fn is_away(director: &Director, machine: usize) -> bool {
    let world = director.world();
    let id = world.machines[machine].id.unwrap();
    let mut others = world.nodes().into_iter().filter(|node| node.machine != machine);
    others.any(|it| it.cluster.read_local(|view| node_state(view, id)).unwrap() != NodeState::Up)
}

/// Returns the leader, if it has a joint configuration.
fn changing_leader(director: &Director) -> Option<usize> {
    let world = director.world();
    let leader = world.machines[world.leader()?].running()?;
    (leader.cluster.voter_sets().len() > 1).then_some(leader.machine)
}

pub(crate) async fn write(director: &Director, machine: usize) -> Result<(), Violation> {
    let host = director.world().machines[machine].name.clone();
    let describe = async move |cluster: nexus_raft::Cluster| {
        cluster.describe(None, host, vec![cluster.address()]).await
    };
    let written = director.call(machine, describe).await.unwrap();
    written.map_err(|why| Violation::new("awake machines can write", format!("m{machine}: {why}")))
}
