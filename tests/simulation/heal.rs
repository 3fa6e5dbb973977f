//! Liveness: once the faults end, the cluster must recover without help, and finish all work.

use std::collections::BTreeSet;

use nexus_domain::{NodeId, cluster};
use nexus_raft::Role;
use nexus_raft::planner::plan::VOTERS;

use crate::director::Director;
use crate::faults::upgrade;
use crate::handover;
use crate::invariants::digests;
use crate::workload::{Node, Violation};
use crate::world::World;

/// The time in which the cluster itself must recover.
const RECOVERY_MILLIS_MAX: u64 = 60_000;
/// The time in which the workloads must finish. Tasks may wait for their leases to expire.
const FINISH_MILLIS_MAX: u64 = 1_200_000;
const CHECK_INTERVAL_MILLIS: u64 = 200;
/// The time after which no slow sync, dial or removal from the faults is still under way.
const CALM_MILLIS: u64 = 11_000;

/// Ends the faults, waits for the cluster and the workloads, and verifies the final state.
pub(crate) async fn heal(director: &Director) -> Result<(), Violation> {
    director.world().trace.event(format_args!("the faults end"));
    director.world().is_healing = true;
    director.world().workloads.iter().for_each(|workload| workload.wind_down());
    if !director.until(RECOVERY_MILLIS_MAX, || director.is_idle()).await {
        return Err(Violation::new("the cluster heals", "a call of a fault never returned"));
    }
    rest(director).await?;
    if director.chance(0.5) && handover::applies(director) {
        calm_down(director).await?;
        if director.chance(0.6) {
            handover::check(director).await?;
        } else {
            handover::check_cut(director).await?;
        }
        rest(director).await?;
    }
    let unfinished = |world: &mut World| {
        // This comes first, because it ends a removed machine, whose clients are never served.
        let why_unhealthy = unhealthy(world);
        let nodes = world.nodes();
        world.workloads.iter().find_map(|workload| workload.unfinished(&nodes)).or(why_unhealthy)
    };
    wait_for(director, "all work finishes", FINISH_MILLIS_MAX, unfinished).await?;
    let world = director.world();
    let nodes = world.nodes();
    digests::verify(&nodes)?;
    world.workloads.iter().try_for_each(|workload| workload.verify(&nodes))
}

/// Waits until the cluster is at rest.
pub(crate) async fn rest(director: &Director) -> Result<(), Violation> {
    wait_for(director, "the cluster heals", RECOVERY_MILLIS_MAX, unhealthy).await
}

/// Waits until nothing that the faults began is under way.
pub(crate) async fn calm_down(director: &Director) -> Result<(), Violation> {
    director.wait(CALM_MILLIS).await;
    rest(director).await
}

/// Waits until `problem` finds none.
async fn wait_for(
    director: &Director,
    invariant: &'static str,
    millis_max: u64,
    problem: impl Fn(&mut World) -> Option<String>,
) -> Result<(), Violation> {
    let deadline = director.now() + millis_max;
    loop {
        let Some(problem) = problem(&mut director.world()) else { return Ok(()) };
        if director.now() >= deadline {
            return Err(Violation::new(invariant, problem));
        }
        director.wait(CHECK_INTERVAL_MILLIS).await;
    }
}

/// Describes why the cluster is not at rest.
fn unhealthy(world: &mut World) -> Option<String> {
    let nodes = world.nodes();
    if nodes.len() < world.machines.iter().filter(|machine| machine.id.is_some()).count() {
        return Some("a node is still starting".to_owned());
    }
    discover(&nodes);
    let Some(leader) = nodes.iter().find(|node| Some(node.machine) == world.leader()) else {
        return Some(format!("no leader: {}", describe(&nodes)));
    };
    let members = leader.cluster.read_local(|view| cluster::members(view)).unwrap();
    let last = leader.cluster.probe().last;
    let is_member = |node: &&Node| members.iter().any(|member| member.id == node.cluster.node());
    // A removal whose outcome was unknown may have been applied.
    if leader.cluster.probe().applied == last
        && let Some(removed) = nodes.iter().find(|node| !is_member(node))
    {
        world.destroy(removed.machine);
        return Some(format!("{} was removed", removed.name));
    }
    if nodes.iter().any(|node| node.cluster.probe().applied != last) {
        return Some(format!("not all nodes have applied the log: {}", describe(&nodes)));
    }
    if let Some(problem) = upgrade::unconverted(world) {
        return Some(problem);
    }
    if let Some(node) = nodes.iter().find(|node| !node.cluster.conflicts().is_empty()) {
        return Some(format!("{} reports {:?}", node.name, node.cluster.conflicts()));
    }
    let is_voter = |node: &&Node| world.machines[node.machine].role == Role::Voter;
    let willing = nodes.iter().filter(is_voter).count();
    let process = world.machines[leader.machine].process.as_ref()?;
    process.enter(|| unsettled_voters(leader, &nodes, willing))
}

/// Tells every node the addresses of the others, as multicast DNS does.
pub(crate) fn discover(nodes: &[Node]) {
    for Node { cluster: found, .. } in nodes {
        for node in nodes {
            node.cluster.add_addresses(Some(found.node()), &[found.address()]);
        }
    }
}

/// Describes why the voters are not those that the machines allow. `willing` counts the machines
/// that were invited as voters.
fn unsettled_voters(leader: &Node, nodes: &[Node], willing: usize) -> Option<String> {
    let ids: BTreeSet<NodeId> = nodes.iter().map(|node| node.cluster.node()).collect();
    let is_settled = match leader.cluster.voter_sets().as_slice() {
        [voters] if !voters.is_subset(&ids) => false,
        [voters] if voters.len() == 1 => {
            willing < VOTERS && (ids.len() == 1 || !leader.cluster.second_copies().is_empty())
        }
        [voters] => voters.len() == VOTERS,
        _ => false,
    };
    (!is_settled).then(|| format!("wrong voters, or no second copy: {}", describe(nodes)))
}

pub(crate) fn describe(nodes: &[Node]) -> String {
    let describe = |Node { name, cluster, .. }: &Node| {
        let id = cluster.node();
        let voters = cluster.voter_sets();
        format!("\n  {name} (node {id}): voters {voters:?}, {:?}", cluster.probe())
    };
    nodes.iter().map(describe).collect()
}
