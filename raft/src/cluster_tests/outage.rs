//! Reads after an outage, and the answers of a node that was stopped during one.

use std::sync::Arc;

use futures::FutureExt as _;
use nexus_rt::{Clock as _, SystemClock};
use tokio::time::Instant;

use super::world::World;
use super::{Node, TIMEOUT, wait_for};
use crate::Role;

#[tokio::test(flavor = "multi_thread")]
async fn the_first_read_after_an_outage_is_fresh() {
    let (world, two, three) = World::of_three().await;
    world.wait_until_applied(&three).await;
    world.cut(&world.one, &three);
    world.cut(&two, &three);
    let deadline = Instant::now() + TIMEOUT;
    while !three.core.quorum_lost() {
        assert!(Instant::now() < deadline, "the outage is not noticed");
        assert!(three.last_message().await.stale.is_some());
    }
    let read = three.last_message().now_or_never();
    assert!(read.expect("a read does not wait once the outage is known").stale.is_some());
    world.net.heal();
    // The outage ends without a read and without a change of leader.
    wait_for("hope", || three.core.quorum_lost(), |quorum_lost| !quorum_lost).await;
    assert_eq!(three.last_message().await.stale, None);
}

#[tokio::test(flavor = "multi_thread")]
async fn staleness_survives_a_restart() {
    let folders = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let one = Node::found(&folders[0], Arc::new(SystemClock)).await;
    let two = Node::join(&folders[1], "two", &one, Role::Learner).await;
    let begun = SystemClock.wall_millis();
    let as_of = || two.cluster.core.freshness.as_of();
    wait_for("a known time", as_of, |as_of| *as_of >= Some(begun)).await;
    let two = two.stop().await;
    let stopped = SystemClock.wall_millis();
    let _one = one.stop().await;

    let two = Node::start(two).await.unwrap();
    let read = two.cluster.read(|_| Ok(())).await.unwrap();
    let as_of = read.stale.as_ref().and_then(|stale| stale.as_of);
    assert!(as_of.is_some_and(|as_of| (begun..=stopped).contains(&as_of)), "{read:?}");
}
