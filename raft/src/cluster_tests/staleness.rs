//! The time of a stale answer: that of the last heartbeat that a quorum acknowledged, not of the
//! last read.

use nexus_rt::{Clock as _, SystemClock};

use super::wait_for;
use super::world::{Node, World};

/// The maximum age, in heartbeats, of a node's knowledge of the leader's quorum when its link is
/// cut: the acknowledged heartbeat, the one that reports it, and a clock tick between them. Doubled
/// for busy machines.
const HEARTBEATS_MAX: u64 = 6;

#[tokio::test(flavor = "multi_thread")]
async fn partitioned_node_reports_its_staleness() {
    let (world, two, three) = World::of_three().await;
    three.register("mcp-three").await.unwrap();
    let nodes = [&world.one, &two, &three];

    // Nothing is read or written from here on: only heartbeats show that time passes.
    let begun = SystemClock.wall_millis();
    for node in nodes {
        let later = begun + 1_000;
        wait_for("a later time", || node.core.freshness.as_of(), |as_of| *as_of >= Some(later))
            .await;
        assert!(node.core.freshness.as_of() <= Some(SystemClock.wall_millis()));
    }

    // All links are cut: the leader is left without a quorum, too.
    let cut = SystemClock.wall_millis();
    for (one, other) in [(&world.one, &two), (&two, &three), (&three, &world.one)] {
        world.cut(one, other);
    }
    let cut_off = SystemClock.wall_millis();

    let probe = async |node: &Node| {
        let read = node.last_message().await;
        let as_of = read.stale.as_ref().and_then(|stale| stale.as_of);
        let Some(as_of) = as_of else { panic!("node {}: {read:?}", node.id()) };
        let slack = HEARTBEATS_MAX * node.core.profile().heartbeat_millis;
        let within = cut.saturating_sub(slack)..=cut_off;
        assert!(within.contains(&as_of), "node {}: {as_of} is not in {within:?}", node.id());
        let status = node.core.status().await;
        assert!(status.stale && status.as_of.is_some_and(|it| within.contains(&it)), "{status:?}");
    };
    futures::future::join_all(nodes.map(probe)).await;

    // No node has newer information than at the cut.
    for node in nodes {
        assert!(node.core.freshness.as_of() <= Some(cut_off));
    }
}
