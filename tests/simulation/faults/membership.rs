//! Machines that join and are removed, and leaders that step down.

use std::time::Duration;

use nexus_domain::command::ConsentCommand;
use nexus_domain::{Actor, Command};
use nexus_raft::{Folder, Request, Role, inspect};
use nexus_rt::Jobs;

use super::{crashes, duration, unclaimed};
use crate::director::Director;
use crate::machine::Freeze;

/// The most machines that a cluster has at once.
const MACHINES_MAX: usize = 5;
/// The time after which a person gives up on a command, for example because its machine sleeps.
const PATIENCE_MILLIS: u64 = 20_000;

pub(super) async fn join(director: &Director, inviter: usize) {
    let machines = director.world().machines.iter().filter(|it| it.id.is_some()).count();
    if machines < MACHINES_MAX && admit(director, inviter).await {
        director.count("joins");
    }
}

/// Admits a new machine through a member, and starts it. A join that fails is abandoned, which may
/// leave a member that never starts.
pub(crate) async fn admit(director: &Director, inviter: usize) -> bool {
    let role =
        if director.chance(0.85) { None } else { director.choose(&[Role::Auto, Role::Learner]) };
    let is_for_journeys = director.world().scenario.has_journeys && !director.world().has_travelled;
    let role = if is_for_journeys { Role::Voter } else { role.unwrap_or(Role::Voter) };
    let machine = director.world().add_machine(role);
    let config = director.world().config(machine, Jobs::new());
    let admitted = director.call(inviter, async move |it| it.admit_in_memory(&config, role).await);
    let Some(Some(Ok(()))) = director.within(PATIENCE_MILLIS, admitted).await else { return false };
    let mut world = director.world();
    let Ok(Folder::Member { node, .. }) = inspect(&world.machines[machine].data) else {
        panic!("the folder of an admitted machine is not a member's");
    };
    world.trace.event(format_args!("m{machine} is node {node}, {role:?}"));
    if let Err(violation) = world.invariants.node_ids.admit(node) {
        world.trace.fail(violation);
    }
    world.machines[machine].id = Some(node);
    // An invite comes with the inviter's binary.
    world.machines[machine].state_version = world.machines[inviter].state_version;
    world.start(machine);
    true
}

/// Removes a machine that runs, sleeps or has failed. It comes back for a while in any case. If the
/// removal was acknowledged, the machine is then lost with its disk.
pub(super) async fn remove(director: &Director, machine: usize) {
    let Some(other) = director.choose(&unclaimed(director)) else { return };
    let id = director.world().machines[machine].id.unwrap();
    let away =
        director.choose(&[None, None, Some(Freeze::Suspended), Some(Freeze::Dead)]).flatten();
    // A machine that is away is removed as lost, and one that runs by a machine that it trusts.
    if away.is_none() {
        let trust = Command::Consent(ConsentCommand::Trust { machine: None, by: "anna".into() });
        let request = Request { actor: Actor::Node, id: None, command: trust };
        let trusted = director.call(machine, async move |it| it.propose(request).await);
        director.within(PATIENCE_MILLIS, trusted).await;
    }
    match away {
        Some(Freeze::Dead) => director.world().crash(machine, true),
        Some(freeze) => director.world().freeze(machine, freeze),
        None => {}
    }
    director.last(away.map_or(0, |_| duration(director))).await;
    let asker = if away.is_none() && director.chance(0.2) { machine } else { other };
    let removed = director.call(asker, async move |cluster| cluster.remove_lost(id).await);
    let removed = director.within(PATIENCE_MILLIS, removed).await;
    director.world().trace.event(format_args!("removal of m{machine} by m{asker}: {removed:?}"));
    match away {
        Some(Freeze::Dead) => crashes::restart(director, machine).await,
        Some(_) => director.world().resume(machine),
        None => {}
    }
    if let Some(Some(Ok(()))) = removed {
        director.count("removals");
        director.last(duration(director)).await;
        director.world().destroy(machine);
    }
}

pub(super) async fn transfer(director: &Director, machine: usize) {
    let leader = director.world().leader().unwrap_or(machine);
    let timeout = Duration::from_secs(1);
    let transferred =
        director.call(leader, async move |it| it.transfer_leadership(None, timeout).await);
    director.within(PATIENCE_MILLIS, transferred).await;
}
