//! The machines get a release with a new state version, one after the other, beside the other
//! faults. Each step of the conversion may cost the node that takes it its life.

use nexus_domain::STATE_VERSION;
use nexus_raft::ConversionStep;

use super::{claim, crashes, duration, unclaimed};
use crate::director::Director;
use crate::world::World;

/// The state version of the new release, whose rules are today's.
const NEXT_VERSION: u32 = STATE_VERSION + 1;
/// An absence of the source after which the others convert again.
const LONG_ABSENCE_MILLIS: u64 = 25_000;

/// The steps at which a node is killed, with the counter of each.
const STEPS: [(ConversionStep, &str); 6] = [
    (ConversionStep::Waiting, "kills while waiting"),
    (ConversionStep::Leading, "kills of a waiting leader"),
    (ConversionStep::Proposed, "kills after a Convert entry"),
    (ConversionStep::Converted, "kills of the source"),
    (ConversionStep::Behind, "kills before a copy"),
    (ConversionStep::Copying, "kills during a copy"),
];

/// Upgrades every machine. One may stay behind until the faults end.
pub(crate) async fn run(director: Director) {
    for (step, counter) in STEPS {
        if director.chance(0.5) {
            director.spawn(kill_at(director.clone(), step, counter));
        }
    }

    director.last(director.draw(0..=3_000)).await;
    let is_old = |world: &World, machine: usize| {
        let machine = &world.machines[machine];
        machine.id.is_some() && machine.state_version < NEXT_VERSION
    };
    let old = || {
        let world = director.world();
        (0..world.machines.len()).filter(|machine| is_old(&world, *machine)).collect::<Vec<_>>()
    };
    while !old().is_empty() {
        if old().len() == 1 && director.chance(0.5) {
            director.last(director.draw(3_000..=20_000)).await;
        }
        let mut free = unclaimed(&director);
        free.retain(|machine| old().contains(machine));
        let Some(machine) = director.choose(&free) else {
            director.wait(50).await;
            continue;
        };
        claim(&director, machine, upgrade(&director, machine)).await;
        director.last(duration(&director) / 2).await;
    }
}

/// Restarts a machine with the new release.
async fn upgrade(director: &Director, machine: usize) {
    director.count("upgrades");
    director.world().trace.event(format_args!("m{machine} is upgraded"));
    if director.chance(0.7) {
        crashes::shut_down(director, machine).await;
    } else {
        let loses_power = director.chance(0.5);
        director.world().crash(machine, loses_power);
    }
    director.world().machines[machine].state_version = NEXT_VERSION;
    director.last(director.draw(0..=500)).await;
    director.world().start(machine);

    if director.chance(0.2) {
        // The migration is over within a round, but the rest of the start is not.
        director.wait(director.draw(1..=30)).await;
        director.count("kills during a start");
        director.world().crash(machine, false);
        director.world().start(machine);
    }
}

/// Kills the first node that is seen at a step.
async fn kill_at(director: Director, step: ConversionStep, counter: &'static str) {
    let at_step = || {
        let is_at_step = |machine: &usize| {
            let world = director.world();
            let node = world.machines[*machine].running();
            node.is_some_and(|node| node.cluster.conversion_step() == Some(step))
        };
        unclaimed(&director).into_iter().find(is_at_step)
    };
    director.until(u64::MAX, || director.world().is_healing || at_step().is_some()).await;
    let Some(machine) = at_step() else { return };

    director.count(counter);
    director.world().trace.event(format_args!("m{machine} is killed at {step:?}"));
    let killed = async {
        let loses_power = director.chance(0.5);
        director.world().crash(machine, loses_power);
        if director.chance(0.3) {
            director.last(LONG_ABSENCE_MILLIS).await;
        }
        crashes::restart(&director, machine).await;
    };
    claim(&director, machine, killed).await;
}

/// Describes a node that has the new release, and not its state.
pub(crate) fn unconverted(world: &World) -> Option<String> {
    world.machines.iter().find_map(|machine| {
        let cluster = &machine.running()?.cluster;
        let stored = cluster.read_local(|view| nexus_domain::system::state_version(view)).unwrap();
        let is_converted = stored == machine.state_version && !cluster.is_waiting();
        (!is_converted).then(|| format!("{} has not converted its state", machine.name))
    })
}
