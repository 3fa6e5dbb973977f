//! Acknowledged writes are on two machines while two keep up, and either can go offline.

use std::sync::Arc;
use std::time::Duration;

use nexus_rt::SystemClock;
use tokio::time::Instant;

use super::world::World;
use super::{Node, TIMEOUT, wait_for};
use crate::Role;
use crate::calls::reach::Intent;
use crate::store::failpoint::DiskFault;

#[tokio::test(flavor = "multi_thread")]
async fn acknowledged_write_is_on_two_disks_while_two_machines_are_up() {
    let world = World::found().await;
    let one = &world.one;
    one.register("mcp-one").await.unwrap();
    assert!(!one.core.copies.is_missing(), "it is alone, and lacks nobody");
    let two = world.join("two", Role::Learner).await;
    world.wait_until_applied(&two).await;
    wait_for("a copy", || one.core.copies.is_missing(), |missing| !missing).await;
    let stored = |index| two.core.log.last().is_some_and(|last| last.index >= index);
    for number in 0..200 {
        let posted = one.post("mcp-one", &number.to_string()).await.unwrap();
        assert!(stored(posted.index), "message {number} was answered with one copy");
    }

    // The member goes offline: only the first write waits for it.
    world.cut(one, &two);
    for number in 0..20 {
        one.post("mcp-one", &format!("alone {number}")).await.unwrap();
    }
    assert!(one.core.copies.is_missing());
    assert_eq!(one.core.local_status().single_copy, Some(true));

    // The member returns, and is included again once it has responded steadily.
    world.net.heal();
    wait_for("a copy again", || one.core.copies.is_missing(), |missing| !missing).await;
    let posted = one.post("mcp-one", "together").await.unwrap();
    assert!(stored(posted.index));
}

#[tokio::test(flavor = "multi_thread")]
async fn hanging_member_disk_delays_writes_only_briefly() {
    let world = World::found().await;
    let one = &world.one;
    one.register("mcp-one").await.unwrap();
    let two = world.join("two", Role::Learner).await;
    world.wait_until_applied(&two).await;
    wait_for("a copy", || one.core.copies.is_missing(), |missing| !missing).await;
    two.core.log.flusher().set_fault(DiskFault::Hangs);
    // Its heartbeats are answered all the time.
    let mut held = 0;
    for number in 0..20 {
        held += usize::from(!one.core.copies.is_missing());
        one.post("mcp-one", &number.to_string()).await.unwrap();
    }
    // A late heartbeat just before the first write can exclude and readmit the member once.
    assert!(held <= 2, "{held} writes waited for the hanging disk");
    assert!(one.core.copies.is_missing());
    two.core.log.flusher().set_fault(DiskFault::None);
}

#[tokio::test(flavor = "multi_thread")]
async fn last_member_to_leave_keeps_the_vote() {
    let folders = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let one = Node::found(&folders[0], Arc::new(SystemClock)).await;
    let two = Node::join(&folders[1], "two", &one, Role::Voter).await;
    wait_for("a copy", || one.cluster.core.copies.keeping_up().len(), |up| *up == 1).await;
    two.stop().await;
    let one = Node::start(one.stop().await).await.unwrap();
    assert!(one.cluster.ready(TIMEOUT).await, "{:?}", one.cluster.local_status());
}

#[tokio::test(flavor = "multi_thread")]
async fn remaining_machine_of_two_has_the_vote_until_the_other_returns() {
    let folders = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let mut here = Node::found(&folders[0], Arc::new(SystemClock)).await;
    here.register("mcp-a").await;
    let there = Node::join(&folders[1], "two", &here, Role::Voter).await;
    for round in 0..4 {
        let applied = here.cluster.local_status().applied;
        assert!(there.cluster.wait_applied(applied, TIMEOUT).await, "round {round}");
        // This node restarted on another port, and may not have reached the member yet.
        let deadline = Instant::now() + TIMEOUT;
        while here.cluster.core.ask_intent(there.cluster.node()).await != Intent::Stays {
            assert!(Instant::now() < deadline, "round {round}");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }

        let stopped = here.stop().await;
        assert!(there.cluster.ready(TIMEOUT).await, "round {round}");
        there.register("mcp-a").await;
        there.post("mcp-a", 5, 10).await;

        here = Node::start(stopped).await.unwrap();
        let applied = there.cluster.local_status().applied;
        assert!(here.cluster.wait_applied(applied, TIMEOUT).await, "round {round}");
        let voters = || [&here, &there].map(|node| node.cluster.core.voters());
        let is_back = |voters: &[Vec<_>; 2]| voters.iter().all(|it| *it == [here.cluster.node()]);
        wait_for("the vote to return", voters, is_back).await;
    }
}
