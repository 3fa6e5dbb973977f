//! Copies and rollbacks of data folders, as the last act of a run.
//!
//! These faults break Raft's assumptions, and with them the other invariants. What remains is that
//! no machine gives up an entry that it has applied, that no write is accepted once a machine which
//! knows better can be reached, and that a cluster which does not agree says so.
//!
//! The network has one node for each id, so a copy and its original take turns here.
//! `tests/tests/cluster/forks.rs` runs them at the same time.

use std::collections::BTreeMap;

use nexus_domain::cluster;
use nexus_raft::{Cluster, EntryId};

use crate::director::Director;
use crate::faults::{membership, network};
use crate::workload::{Node, Violation};

/// The time in which running machines learn of a commit.
const COMMIT_MILLIS: u64 = 1_000;
/// The time in which machines find each other after a cut: a dial, and a few heartbeats.
const CONTACT_MILLIS: u64 = 8_000;
/// The time in which a cluster must agree, or report a conflict.
const VERDICT_MILLIS_MAX: u64 = 60_000;

/// The id and the checksum of the last entry that each machine has applied.
type Applied = BTreeMap<usize, (EntryId, u32)>;

/// Copies the folders of some machines, and later starts these machines from their copies.
pub(crate) async fn check(director: &Director) -> Result<(), Violation> {
    director.world().is_forking = true;
    let all: Vec<usize> = director.world().nodes().iter().map(|node| node.machine).collect();
    let leader = director.world().leader();
    let first = match leader {
        Some(leader) if director.chance(0.7) => leader,
        Some(_) | None => director.choose(&all).unwrap(),
    };
    let (victims, mut others): (Vec<usize>, Vec<usize>) =
        all.iter().partition(|it| **it == first || director.chance(0.3));
    let mut folders: Vec<_> = victims.iter().map(|it| director.world().copy_folder(*it)).collect();
    // The copies then know nothing of this machine.
    let has_joined = director.chance(0.2) && membership::admit(director, first).await;
    if has_joined {
        let joined = director.world().machines.len() - 1;
        let has_state = || director.world().machines[joined].running().is_some_and(has_applied);
        director.until(CONTACT_MILLIS, has_state).await;
        director.count("joins after a copy");
        others.push(joined);
    }
    let count = director.world().nodes().len();
    write_some(director, first).await;
    // In a second round, the originals return after their copies have run.
    for _ in 0..director.draw(1..=2) {
        director.wait(COMMIT_MILLIS).await;
        let kept = applied(director, &others);
        let is_cut = director.chance(0.5);
        let mut links = Vec::new();
        if is_cut {
            links.extend(others.iter().flat_map(|it| network::unplug(director, *it)));
        }
        for (machine, folder) in victims.iter().zip(&mut folders) {
            let mut world = director.world();
            world.crash(*machine, false);
            world.trace.event(format_args!("m{machine} changes to its other folder"));
            std::mem::swap(&mut world.machines[*machine].data, folder);
            world.start(*machine);
        }
        director.count("folders rolled back");
        director.until(CONTACT_MILLIS, || director.world().nodes().len() == count).await;
        crate::heal::discover(&director.world().nodes());
        if is_cut {
            write_some(director, first).await;
            network::restore(director, &links);
        }
        // A copy cannot call a machine that it does not know, and has to be called.
        if is_cut || has_joined {
            director.wait(CONTACT_MILLIS).await;
        }
        if write(director, first).await {
            let node = node(director, first);
            for (machine, entry) in &kept {
                // A history that has removed a machine refuses it, and goes on without its entries.
                if !has_removed(&node, &self::node(director, *machine)) {
                    require(&node, *entry, "no write after a rollback")?;
                }
            }
        }
        let verdict = verdict(director).await;
        for (machine, entry) in kept {
            require(&node(director, machine), entry, "applied entries are kept")?;
        }
        verdict?;
    }
    Ok(())
}

fn node(director: &Director, machine: usize) -> Node {
    director.world().machines[machine].running().unwrap().clone()
}

/// Returns whether a node's history has admitted another node, and has removed it since.
fn has_removed(node: &Node, other: &Node) -> bool {
    let id = other.cluster.node();
    let read = node.cluster.read_local(|state| {
        Ok(cluster::member(state, id)?.is_none() && cluster::may_have_left(state, id)?)
    });
    read.unwrap()
}

fn last_applied(cluster: &Cluster) -> Option<(EntryId, u32)> {
    cluster.log_entry(cluster.probe().applied?.index)
}

fn has_applied(node: &Node) -> bool {
    node.cluster.probe().applied.is_some_and(|id| id.index >= node.cluster.node().0)
}

fn applied(director: &Director, machines: &[usize]) -> Applied {
    let last = |it: &usize| Some((*it, last_applied(&node(director, *it).cluster)?));
    machines.iter().filter_map(last).collect()
}

/// Fails if a node's log has another entry in the place of this one, or ends before it.
fn require(node: &Node, entry: (EntryId, u32), invariant: &'static str) -> Result<(), Violation> {
    let found = node.cluster.log_entry(entry.0.index);
    if found == Some(entry) || node.cluster.storage().purged >= entry.0.index {
        return Ok(());
    }
    Err(Violation::new(invariant, format!("{} has {found:?} instead of {entry:?}", node.name)))
}

/// Waits until all machines have the same history, or one reports a conflict.
async fn verdict(director: &Director) -> Result<(), Violation> {
    let deadline = director.now() + VERDICT_MILLIS_MAX;
    while director.now() < deadline {
        let nodes = director.world().nodes();
        let digests: Vec<_> = nodes.iter().map(|it| it.cluster.digests().unwrap().now).collect();
        if digests.windows(2).all(|pair| pair[0] == pair[1]) {
            return Ok(());
        }
        for node in &nodes {
            let status = director.call(node.machine, async |it| it.local_status()).await.unwrap();
            if let Some(conflict) = status.conflicts.first() {
                director.count(if conflict.is_fork { "forks found" } else { "old folders found" });
                return Ok(());
            }
        }
        director.wait(COMMIT_MILLIS).await;
    }
    let nodes = director.world().nodes();
    Err(Violation::new("a disagreement is reported", crate::heal::describe(&nodes)))
}

/// Writes nothing, a few entries, or more than a hello has checksums.
async fn write_some(director: &Director, machine: usize) {
    for _ in 0..director.choose(&[0, 1, 3, 3, 25]).unwrap() {
        if !write(director, machine).await {
            return;
        }
    }
}

/// Returns whether a write through a machine is acknowledged.
async fn write(director: &Director, machine: usize) -> bool {
    crate::handover::write(director, machine).await.is_ok()
}
