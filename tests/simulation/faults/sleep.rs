//! Machines that sleep, processes that pause, and clocks that are set.
//!
//! Hours of heartbeats would cost minutes to simulate. So a long sleep runs for some seconds like a
//! short one, and then [`skip`] moves the time for all machines at once. The others experience the
//! skip as a sleep or a pause of their own, so every clock stays consistent with a real history.

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::{AbortHandle, Abortable};

use super::{claim, crashes, duration, network, unclaimed};
use crate::director::Director;
use crate::machine::Freeze;

/// The node's timeout for handing over before a sleep, and for announcing the sleep.
const STEP_TIMEOUT: Duration = Duration::from_millis(1_600);
/// The time for which the operating system delays a sleep.
pub(crate) const DELAY_MILLIS_MAX: u64 = 5_000;
/// The shortest sleep that a node detects, and the interval at which it looks.
const DETECTED_MILLIS_MIN: u64 = 2_000;
const DETECTION_MILLIS_MAX: u64 = 1_152;
const HOUR_MILLIS: u64 = 3_600_000;
/// The most time that a run skips: less than the day for which the log keeps a client's request id.
const SKIPPED_MILLIS_MAX: u64 = 23 * HOUR_MILLIS;

/// Starts a node's steps before a sleep. Returns their end, and a handle to abort them on waking.
pub(crate) fn signal(
    director: &Director,
    machine: usize,
) -> (impl Future<Output = ()> + use<>, AbortHandle) {
    let checkpoints = Duration::from_millis(director.choose(&[0, 0, 100, 1_000]).unwrap());
    let (handle, registration) = AbortHandle::new_pair();
    let ready = director.call(machine, move |cluster| {
        let steps = async move {
            cluster.hand_over_before_sleep(STEP_TIMEOUT).await;
            tokio::time::sleep(checkpoints).await;
            cluster.announce_sleep(STEP_TIMEOUT).await;
            cluster.stay_asleep();
        };
        Abortable::new(steps, registration)
    });
    (ready.map(drop), handle)
}

/// Resumes a machine that has announced its sleep, with the system's wake notice.
pub(crate) async fn wake(director: &Director, machine: usize) {
    director.world().resume(machine);
    let notice = async |cluster: nexus_raft::Cluster| {
        cluster.reconnect();
        cluster.wake_up();
    };
    director.call(machine, notice).await;
}

/// Lets a sleeping machine run during `script`, without a notice before or after, as a Mac does.
pub(crate) async fn dark_wake<T>(
    director: &Director,
    machine: usize,
    script: impl Future<Output = T>,
) -> T {
    director.count("dark wakes");
    director.world().resume(machine);
    detect_wake(director, machine);
    let result = script.await;
    director.world().freeze(machine, Freeze::Suspended);
    result
}

/// Draws the time from the sleep signal to the loss of the network.
pub(crate) fn draw_cut_millis(director: &Director) -> u64 {
    let any = director.draw(0..=200);
    director.choose(&[0, 50, 500, any, any]).unwrap()
}

/// Announces a sleep as the operating system does, and usually sleeps.
pub(super) async fn announced(director: &Director, machine: usize) {
    director.count("announced sleeps");
    let (ready, steps) = signal(director, machine);
    let mut links = Vec::new();
    if director.chance(0.4) {
        // The network manager gets the same signal.
        director.wait(draw_cut_millis(director)).await;
        links = network::unplug(director, machine);
    }
    // Not every system waits for the node.
    let limit = if director.chance(0.2) { director.draw(0..=200) } else { DELAY_MILLIS_MAX };
    director.within(limit, ready).await;
    if director.chance(0.1) {
        director.count("cancelled sleeps");
    } else {
        let has_dark_wakes = director.world().scenario.has_dark_wakes;
        while has_dark_wakes && director.chance(0.5) {
            director.world().freeze(machine, Freeze::Suspended);
            director.last(duration(director).max(DETECTED_MILLIS_MIN)).await;
            dark_wake(director, machine, director.last(duration(director))).await;
        }
        suspend(director, machine).await;
    }
    steps.abort();
    director.call(machine, async |cluster| cluster.wake_up()).await;
    if !links.is_empty() {
        director.last(director.draw(0..=3_000)).await;
        network::restore(director, &links);
    }
}

/// Lets every machine announce a sleep, so that the voters shrink as far as they can.
pub(super) async fn evening(director: &Director) {
    let mut awake = unclaimed(director);
    while let Some(machine) = director.choose(&awake) {
        director.world().machines[machine].is_claimed = true;
        let own = director.clone();
        director.spawn(async move { claim(&own, machine, announced(&own, machine)).await });
        let longest = director.choose(&[20, 300, 2_000]).unwrap();
        director.last(director.draw(0..=longest)).await;
        let free = unclaimed(director);
        awake.retain(|other| *other != machine && free.contains(other));
    }
}

/// Suspends a machine for one second to twelve hours.
pub(super) async fn suspend(director: &Director, machine: usize) {
    director.count("sleeps");
    let begun = director.now();
    director.world().freeze(machine, Freeze::Suspended);
    director.last(duration(director).max(1_000)).await;
    if director.chance(0.15) {
        let longest = director.choose(&[600_000, 12 * HOUR_MILLIS]).unwrap();
        skip(director, director.draw(60_000..=longest));
    }
    if director.chance(0.05) {
        // The battery runs out.
        return crashes::crash(director, machine, true).await;
    }
    director.world().resume(machine);
    if director.chance(0.25) {
        change_address(director, machine);
    }
    if director.now() - begun >= DETECTED_MILLIS_MIN {
        detect_wake(director, machine);
    }
}

/// Stops a process while its monotonic clock runs.
pub(super) async fn pause(director: &Director, machine: usize) {
    director.count("pauses");
    director.world().freeze(machine, Freeze::Paused);
    director.last(duration(director)).await;
    director.world().resume(machine);
}

/// Sets a wall clock wrong for a while.
pub(super) async fn set_clock(director: &Director, machine: usize) {
    director.count("clock jumps");
    let longest = director.choose(&[5_000, HOUR_MILLIS, 400 * 24 * HOUR_MILLIS]).unwrap();
    let millis = i64::try_from(director.draw(0..=longest)).unwrap();
    let clock = director.world().machines[machine].clock.clone();
    clock.set_ahead_millis(if director.chance(0.5) { millis } else { -millis });
    director.last(duration(director)).await;
    clock.set_ahead_millis(0);
}

/// Moves the time forward for all machines, without running any.
fn skip(director: &Director, millis: u64) {
    let others_sleep = director.chance(0.5);
    let mut guard = director.world();
    let world = &mut *guard;
    if world.is_healing || world.skipped_millis + millis > SKIPPED_MILLIS_MAX {
        return;
    }
    world.trace.event(format_args!("{} s pass; the others sleep: {others_sleep}", millis / 1000));
    world.trace.count("long sleeps");
    world.skipped_millis += millis;
    world.time.advance(millis);
    for machine in &mut world.machines {
        let (Some(id), Some(process)) = (machine.id, &mut machine.process) else { continue };
        world.net.disconnect(id);
        let is_paused = process.frozen.map_or(!others_sleep, |(why, _)| why == Freeze::Paused);
        if is_paused {
            process.behind_millis += millis;
        }
    }
    let nodes = world.nodes();
    drop(guard);
    if others_sleep {
        nodes.iter().for_each(|node| detect_wake(director, node.machine));
    }
}

/// Reconnects a node when it would notice that it has slept.
fn detect_wake(director: &Director, machine: usize) {
    let delay = Duration::from_millis(director.draw(0..=DETECTION_MILLIS_MAX));
    drop(director.call(machine, async move |cluster| {
        tokio::time::sleep(delay).await;
        cluster.reconnect();
    }));
}

/// Moves a machine to another address, which it publishes. Discovery reports it only later.
fn change_address(director: &Director, machine: usize) {
    director.count("new addresses");
    let ip =
        Ipv4Addr::from_bits(0x0a00_0000 + u32::try_from(director.draw(1..=0xff_ffff)).unwrap());
    let address = SocketAddr::from((ip, 1));
    let (id, host) = {
        let world = director.world();
        let machine = &world.machines[machine];
        world.trace.of(&machine.name).event(format_args!("moves to {address}"));
        world.net.move_to(machine.id.unwrap(), address);
        (machine.id, machine.name.clone())
    };
    drop(director.call(machine, async move |it| it.describe(None, host, vec![address]).await));
    let own = director.clone();
    director.spawn(async move {
        own.last(duration(&own)).await;
        own.world().nodes().iter().for_each(|node| node.cluster.add_addresses(id, &[address]));
    });
}
