//! Partitions and unreliable links.

use std::time::Duration;

use nexus_domain::NodeId;
use nexus_raft::transport::memory::LinkRule;

use super::{Fault, duration, spawn_one_of};
use crate::director::Director;
use crate::world::IDLE_TIMEOUT_MILLIS;

/// One direction between two nodes.
type Link = (NodeId, NodeId);

/// Cuts a machine off. In a larger cluster, it often keeps one companion.
pub(super) async fn isolate(director: &Director, machine: usize) {
    let (id, mut others) = id_and_others(director, machine);
    let companion = if others.len() > 2 && director.chance(0.5) { others.pop() } else { None };
    let side: Vec<NodeId> = companion.into_iter().chain([id]).collect();
    cut(director, both_ways(&side, &others)).await;
}

pub(super) async fn split(director: &Director) {
    let (left, right): (Vec<_>, Vec<_>) = ids(director).iter().partition(|_| director.chance(0.5));
    cut(director, both_ways(&left, &right)).await;
}

pub(super) async fn one_way(director: &Director, machine: usize) {
    let (id, others) = id_and_others(director, machine);
    let links = if director.chance(0.5) { links(&[id], &others) } else { links(&others, &[id]) };
    cut(director, links).await;
}

/// Cuts a machine off from all others but one.
pub(super) async fn bridge(director: &Director, machine: usize) {
    let (id, mut others) = id_and_others(director, machine);
    let bridge = director.choose(&others);
    others.retain(|other| Some(*other) != bridge);
    cut(director, both_ways(&[id], &others)).await;
}

pub(super) async fn bad_links(director: &Director) {
    director.count("bad links");
    let share = || director.choose(&[0.0, 0.05, 0.3]).unwrap();
    let rule = LinkRule {
        loss: share(),
        duplicate: share(),
        reorder: share(),
        delay_min: Duration::ZERO,
        delay_max: Duration::from_millis(director.choose(&[5, 50, 400]).unwrap()),
        bytes_per_second: 0,
    };
    director.world().net.set_rule(rule);
    director.last(duration(director)).await;
    let world = director.world();
    world.net.set_rule(world.good_link());
}

/// Cuts links for a while. Usually they fall silent, and their connections time out later.
async fn cut(director: &Director, links: Vec<Link>) {
    director.count("partitions");
    let net = director.world().net.clone();
    director.world().trace.event(format_args!("cut: {links:?}"));
    director.world().cuts.extend(&links);
    let millis = duration(director);
    let silent = if director.chance(0.3) { 0 } else { millis.min(IDLE_TIMEOUT_MILLIS) };
    links.iter().for_each(|(from, to)| net.mute(*from, *to));
    director.last(silent).await;
    if silent < millis {
        links.iter().for_each(|(from, to)| net.cut(*from, *to));
        director.last(millis - silent).await;
    }
    restore(director, &links);
    if director.chance(0.2) {
        // The nodes are now replacing entries that were never committed.
        director.last(director.draw(0..=500)).await;
        spawn_one_of(director, &[Fault::Kill, Fault::PowerFailure, Fault::Blackout]);
    }
}

/// Silences all links of a machine, and returns them for [`restore`].
pub(crate) fn unplug(director: &Director, machine: usize) -> Vec<Link> {
    let (id, others) = id_and_others(director, machine);
    let links = both_ways(&[id], &others);
    let mut world = director.world();
    world.trace.event(format_args!("cut: {links:?}"));
    world.cuts.extend(&links);
    links.iter().for_each(|(from, to)| world.net.mute(*from, *to));
    links
}

/// Restores links, except those that another fault cuts too.
pub(crate) fn restore(director: &Director, links: &[Link]) {
    let mut world = director.world();
    world.trace.event(format_args!("restored: {links:?}"));
    for link in links {
        let position = world.cuts.iter().position(|cut| cut == link).unwrap();
        world.cuts.remove(position);
    }
    world.net.heal();
    world.cuts.iter().for_each(|(from, to)| world.net.mute(*from, *to));
}

fn ids(director: &Director) -> Vec<NodeId> {
    director.world().machines.iter().filter_map(|machine| machine.id).collect()
}

fn id_and_others(director: &Director, machine: usize) -> (NodeId, Vec<NodeId>) {
    let id = director.world().machines[machine].id.unwrap();
    (id, ids(director).into_iter().filter(|other| *other != id).collect())
}

fn links(from: &[NodeId], to: &[NodeId]) -> Vec<Link> {
    from.iter().flat_map(|from| to.iter().map(|to| (*from, *to))).collect()
}

fn both_ways(left: &[NodeId], right: &[NodeId]) -> Vec<Link> {
    [links(left, right), links(right, left)].concat()
}
