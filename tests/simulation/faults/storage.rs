//! Slow and failing disks, and logs that are purged while other nodes lag.

use std::time::Duration;

use super::{crashes, duration};
use crate::director::Director;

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

/// Takes snapshots and purges the logs, so that a node that is away needs a snapshot.
pub(super) async fn snapshot(director: &Director) {
    let is_one_away = || {
        let world = director.world();
        let is_away = world.machines.iter().any(|it| it.id.is_some() && it.running().is_none());
        world.is_healing || is_away || !world.cuts.is_empty()
    };
    director.until(3_000, is_one_away).await;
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
}
