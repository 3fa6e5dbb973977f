//! Processes that end, with or without notice, and start again.

use super::{claim, duration, unclaimed};
use crate::director::Director;

/// The time in which a node must have stopped. Each step of a shutdown has a limit.
const STOP_MILLIS_MAX: u64 = 30_000;

/// The time for which a disk may be slow before its power fails, so that it has unsynced data.
const BROWNOUT_MILLIS: u64 = 400;

/// Ends a process at once, and starts it again later.
pub(super) async fn crash(director: &Director, machine: usize, loses_power: bool) {
    director.count(if loses_power { "power failures" } else { "kills" });
    director.world().crash(machine, loses_power);
    restart(director, machine).await;
}

/// Cuts the power of a machine, often while its disk is slow.
pub(super) async fn power_failure(director: &Director, machine: usize) {
    if director.chance(0.5) {
        let disk = director.world().machines[machine].process.as_ref().unwrap().disk.clone();
        disk.set_sync_millis(0..=BROWNOUT_MILLIS);
        director.last(director.draw(0..=BROWNOUT_MILLIS)).await;
    }
    crash(director, machine, true).await;
}

/// Cuts the power of all machines that run.
pub(super) fn blackout(director: &Director) {
    for machine in unclaimed(director) {
        director.world().machines[machine].is_claimed = true;
        let own = director.clone();
        director.spawn(async move { claim(&own, machine, crash(&own, machine, true)).await });
    }
}

/// Stops a node gracefully, and starts it again later.
pub(super) async fn stop(director: &Director, machine: usize) {
    director.count("stops");
    shut_down(director, machine).await;
    restart(director, machine).await;
}

/// Stops a node gracefully. Sometimes the machine turns off before that is done.
pub(super) async fn shut_down(director: &Director, machine: usize) {
    director.world().machines[machine].process.as_mut().unwrap().is_stopping = true;
    let stopped = director.call(machine, async |cluster| cluster.shutdown().await);
    let limit = if director.chance(0.2) { director.draw(0..=200) } else { STOP_MILLIS_MAX };
    director.within(limit, stopped).await;
    let loses_power = director.chance(0.3);
    director.world().crash(machine, loses_power);
}

/// Starts a dead machine after a while.
pub(super) async fn restart(director: &Director, machine: usize) {
    if director.chance(0.3) {
        // The others notice at once, instead of hearing nothing.
        director.world().discard_process(machine);
    }
    director.last(duration(director)).await;
    director.world().start(machine);
}
