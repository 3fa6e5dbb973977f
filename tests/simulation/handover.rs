//! Availability: in a healthy cluster whose machines announce their sleep one after the other,
//! those that are still awake can write, down to the last one.

use std::time::Duration;

use nexus_raft::Role;

use crate::director::Director;
use crate::faults::sleep::HANDOVER_MILLIS;
use crate::machine::Freeze;
use crate::workload::{Node, Violation};

/// The pause between two sleeps, in which the planner takes the first sleeper's vote.
const PAUSE_MILLIS: u64 = 2_500;

/// Returns whether every machine can be the last one awake.
pub(crate) fn applies(director: &Director) -> bool {
    let world = director.world();
    let may_vote = |node: &Node| world.machines[node.machine].role == Role::Voter;
    world.nodes().iter().all(may_vote) && !world.scenario.keeps_votes
}

/// Sends all machines but one to sleep, and wakes them again.
pub(crate) async fn check(director: &Director) -> Result<(), Violation> {
    let mut awake: Vec<usize> = director.world().nodes().iter().map(|node| node.machine).collect();
    let (mut asleep, mut next) = (Vec::new(), None);
    while awake.len() > 1 {
        let sleeper = next.take().or_else(|| director.choose(&awake)).unwrap();
        awake.retain(|machine| *machine != sleeper);
        let timeout = Duration::from_millis(HANDOVER_MILLIS);
        director.call(sleeper, async move |it| it.prepare_for_sleep(timeout).await).await;
        director.world().freeze(sleeper, Freeze::Suspended);
        asleep.push(sleeper);
        let hurries = awake.len() > 1 && director.chance(0.5);
        if director.until(PAUSE_MILLIS, || hurries && changing_leader(director).is_some()).await {
            // The leader's own lid closes while it takes the sleeper's vote.
            next = changing_leader(director);
            continue;
        }
        write(director, director.choose(&awake).unwrap()).await?;
        director.count("writes beside sleepers");
    }
    for machine in asleep {
        director.world().resume(machine);
        director.call(machine, async |cluster| cluster.reconnect()).await;
    }
    Ok(())
}

/// Returns the leader, if it has a joint configuration.
fn changing_leader(director: &Director) -> Option<usize> {
    let world = director.world();
    let leader = world.machines[world.leader()?].running()?;
    (leader.cluster.voter_sets().len() > 1).then_some(leader.machine)
}

async fn write(director: &Director, machine: usize) -> Result<(), Violation> {
    let host = director.world().machines[machine].name.clone();
    let describe = async move |cluster: nexus_raft::Cluster| {
        cluster.describe(None, host, vec![cluster.address()]).await
    };
    let written = director.call(machine, describe).await.unwrap();
    written.map_err(|why| Violation::new("awake machines can write", format!("m{machine}: {why}")))
}
