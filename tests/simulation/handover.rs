//! Availability: in a healthy cluster whose machines announce their sleep one after the other,
//! those that are still awake can write, down to the last one.

use std::time::Duration;

use nexus_raft::Role;

use crate::director::Director;
use crate::faults::sleep::HANDOVER_MILLIS;
use crate::machine::Freeze;
use crate::workload::Violation;

/// The pause between two sleeps, in which the planner takes the first sleeper's vote.
const PAUSE_MILLIS: u64 = 2_500;

/// Sends all machines but one to sleep, and wakes them again.
pub(crate) async fn check(director: &Director) -> Result<(), Violation> {
    let mut awake: Vec<usize> = director.world().nodes().iter().map(|node| node.machine).collect();
    let may_vote = |machine: &usize| director.world().machines[*machine].role == Role::Voter;
    if !awake.iter().all(may_vote) || director.world().scenario.keeps_votes {
        return Ok(());
    }
    let mut asleep = Vec::new();
    while awake.len() > 1 {
        let sleeper = director.choose(&awake).unwrap();
        awake.retain(|machine| *machine != sleeper);
        let timeout = Duration::from_millis(HANDOVER_MILLIS);
        director.call(sleeper, async move |it| it.prepare_for_sleep(timeout).await).await;
        director.world().freeze(sleeper, Freeze::Suspended);
        asleep.push(sleeper);
        director.wait(PAUSE_MILLIS).await;
        write(director, director.choose(&awake).unwrap()).await?;
        director.count("writes beside sleepers");
    }
    for machine in asleep {
        director.world().resume(machine);
        director.call(machine, async |cluster| cluster.reconnect()).await;
    }
    Ok(())
}

async fn write(director: &Director, machine: usize) -> Result<(), Violation> {
    let host = director.world().machines[machine].name.clone();
    let describe = async move |cluster: nexus_raft::Cluster| {
        cluster.describe(None, host, vec![cluster.address()]).await
    };
    let written = director.call(machine, describe).await.unwrap();
    written.map_err(|why| Violation::new("awake machines can write", format!("m{machine}: {why}")))
}
