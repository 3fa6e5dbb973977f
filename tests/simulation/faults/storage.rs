//! Slow and failing disks, and logs that are purged while other nodes lag.

use std::time::Duration;

use super::{Fault, crashes, duration, spawn_one_of};
use crate::director::Director;
use crate::workload::Node;

/// The time in which a node builds a snapshot.
const BUILD_TIME: Duration = Duration::from_millis(50);

pub(super) async fn slow(director: &Director, machine: usize) {
    director.count("slow disks");
    let disk = director.world().machines[machine].process.as_ref().unwrap().disk.clone();
    disk.set_sync_millis(0..=director.choose(&[100, 1_000, 6_000]).unwrap());
    director.last(duration(director)).await;
    disk.set_sync_millis(director.world().scenario.sync_millis.clone());
}

/// Fails all syncs. The node then stops itself, and is started again.
pub(super) async fn fail(director: &Director, machine: usize) {
    let (disk, fatal) = {
        let world = director.world();
        let machine = &world.machines[machine];
        (machine.process.as_ref().unwrap().disk.clone(), machine.running().unwrap().cluster.fatal())
    };
    disk.fail();
    if director.until(5_000, || fatal.borrow().is_some()).await {
        director.count("failed syncs");
    }
    crashes::stop(director, machine).await;
}

/// Takes snapshots and purges the logs while a node is away, so that it needs a snapshot. Sometimes
/// another fault interrupts the transfer.
pub(super) async fn snapshot(director: &Director) {
    spawn_one_of(director, &[Fault::Isolate, Fault::Kill, Fault::Sleep, Fault::Join]);
    director.last(director.draw(0..=2_000)).await;
    let leader = director.world().leader();
    let nodes = director.world().nodes();
    for node in nodes.iter().filter(|node| Some(node.machine) == leader || director.chance(0.3)) {
        drop(director.call(node.machine, async |cluster| {
            cluster.snapshot().await;
            tokio::time::sleep(BUILD_TIME).await;
            cluster.purge_log().await;
        }));
    }
    if director.chance(0.5)
        && director.until(10_000, || director.world().is_healing || is_receiving(director)).await
    {
        director.last(director.draw(0..=150)).await;
        spawn_one_of(director, &[Fault::Blackout, Fault::Kill, Fault::Isolate, Fault::Transfer]);
    }
}

/// Returns whether a node that lags behind the leader's log has begun to receive a snapshot.
fn is_receiving(director: &Director) -> bool {
    let world = director.world();
    let probe = |machine: usize| Some(world.machines[machine].process.as_ref()?.probe);
    let purged = world.leader().and_then(probe).and_then(|leader| leader.purged);
    let lags = |node: &&Node| probe(node.machine).is_some_and(|probe| probe.last < purged);
    world.nodes().iter().filter(lags).any(|node| {
        let mut entries = std::fs::read_dir(node.data.join("state")).unwrap();
        entries.any(|entry| entry.unwrap().file_name().to_string_lossy().starts_with("r-"))
    })
}
