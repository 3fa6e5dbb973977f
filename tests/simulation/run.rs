//! One run: form a cluster, inject faults, and let it heal.

use std::path::PathBuf;

use nexus_domain::cluster;
use nexus_raft::Role;
use nexus_rt::KnownBug;
use rand::SeedableRng as _;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;

use crate::director::Director;
use crate::scenario::Scenario;
use crate::trace::Trace;
use crate::workload::Violation;
use crate::world::World;
use crate::{faults, forks, heal, journeys, routine};

/// The time in which a cluster without faults must be founded, and then admit its machines.
const FORMING_MILLIS_MAX: u64 = 30_000;

/// Creates the world of a seed.
pub(crate) fn world_of(seed: u64, bug: Option<KnownBug>, trace: Trace, folder: PathBuf) -> World {
    let mut random = StdRng::seed_from_u64(seed);
    let mut scenario = Scenario::draw(&mut random);
    if let Some(bug) = bug {
        scenario.provoke(bug);
    } else {
        // No kept seed has these remainders, and a further draw would change their runs.
        scenario.has_plans = seed % 8 < 2 && !scenario.has_tasks;
        scenario.has_routine = seed.is_multiple_of(3);
        scenario.has_upgrade = seed % 16 == 9;
        scenario.has_dark_wakes = seed % 5 > 2;
        if seed % 8 == 7 {
            scenario.add_journeys();
        }
    }
    trace.event(format_args!("{scenario:?}"));
    World::new(scenario, random, trace, folder)
}

/// The main script.
pub(crate) async fn run(director: &Director) -> Result<(), Violation> {
    form_cluster(director).await?;
    let scenario = director.world().scenario.clone();
    if scenario.has_journeys {
        journeys::travel(director).await?;
    }
    if scenario.has_upgrade {
        director.spawn(faults::upgrade::run(director.clone()));
    }
    for _ in 0..scenario.fault_count {
        // A fault that follows at once meets the cluster while it reacts to the previous one.
        let longest = if director.chance(0.3) { 100 } else { scenario.fault_pause_millis_max };
        director.wait(director.draw(0..=longest)).await;
        let drawn = scenario.faults.choose_weighted(&mut director.world().random, |it| it.1);
        director.spawn(drawn.unwrap().0.inject(director.clone()));
    }
    director.until(director.draw(1_000..=15_000), || director.is_idle()).await;
    heal::heal(director).await?;
    if scenario.has_routine && director.world().nodes().len() > 1 {
        heal::calm_down(director).await?;
        routine::check(director).await?;
        heal::rest(director).await?;
    }
    forks::check(director).await
}

async fn form_cluster(director: &Director) -> Result<(), Violation> {
    let founder = director.world().add_machine(Role::Voter);
    director.world().machines[founder].id = Some(cluster::FIRST_NODE);
    director.world().invariants.node_ids.admit(cluster::FIRST_NODE)?;
    director.world().start(founder);
    let is_founded = || !director.world().nodes().is_empty();
    let mut is_formed = director.until(FORMING_MILLIS_MAX, is_founded).await;
    let machines = director.world().scenario.machines;
    let deadline = director.now() + FORMING_MILLIS_MAX;
    for _ in 1..machines {
        // A join fails while a laptop passes its vote to the first stationary machine.
        while is_formed && !faults::membership::admit(director, founder).await {
            director.wait(500).await;
            is_formed = director.now() < deadline;
        }
    }
    // Sometimes the faults begin while the newcomers are still learners.
    director.wait(director.draw(0..=2_000)).await;
    is_formed.then_some(()).ok_or_else(|| Violation::new("a cluster forms", "it did not"))
}
