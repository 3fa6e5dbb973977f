//! Behaviour just before a machine sleeps.

use std::sync::Arc;
use std::time::Duration;

use nexus_domain::command::presence::NodeState;
use nexus_domain::conversations::node_state;
use nexus_rt::SystemClock;

use super::world::{self, World};
use super::{Node, TIMEOUT, config, registration, wait_for};
use crate::calls::propose::ProposeError;
use crate::calls::reach::Intent;
use crate::store::failpoint::DiskFault;
use crate::{Cluster, Config, Role, Start};

fn cluster(node: &world::Node) -> Cluster {
    Cluster { core: node.core.clone(), quic: None }
}

/// Returns a cluster of two, whose first node has the only vote.
async fn pair() -> (World, world::Node) {
    let world = World::found().await;
    let two = world.join("two", Role::Voter).await;
    two.register("mcp-two").await.unwrap();
    wait_for("a copy", || world.one.core.copies.keeping_up().len(), |up| *up == 1).await;
    (world, two)
}

#[tokio::test(flavor = "multi_thread")]
async fn machine_about_to_sleep_rejects_writes() {
    let folder = tempfile::tempdir().unwrap();
    let node = Node::found(&folder, Arc::new(SystemClock)).await;
    node.register("mcp-a").await;
    node.cluster.announce_sleep(Duration::from_millis(200)).await;
    let refused = node.cluster.propose(registration("mcp-a")).await;
    assert!(matches!(refused, Err(ProposeError::Stopping)), "{refused:?}");
    node.cluster.wake_up();
    node.cluster.propose(registration("mcp-a")).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn writes_work_after_the_handover_and_the_vote_returns_only_on_waking() {
    let folders = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let desk = Node::found(&folders[0], Arc::new(SystemClock)).await;
    let code = desk.cluster.invite(Role::Voter, TIMEOUT).await.unwrap().code;
    let join = Start::Join { code, seeds: vec![desk.cluster.address()] };
    // The planner wants to move a laptop's vote to the stationary machine.
    let laptop =
        Config { portable: true, ..config(folders[1].path(), "lap", Arc::new(SystemClock)) };
    let laptop = Node::open(laptop, join).await.unwrap();
    laptop.register("mcp-b").await;
    wait_for("a copy", || desk.cluster.core.copies.keeping_up().len(), |up| *up == 1).await;

    desk.cluster.hand_over_before_sleep(TIMEOUT).await;
    desk.register("mcp-a").await;
    let core = &laptop.cluster.core;
    let sleeper = desk.cluster.node();
    // The leader records the voters just before it plans.
    let recorded = || core.state.view(|view| nexus_domain::cluster::voters(view)).unwrap();
    wait_for("the recorded vote", recorded, |voters| *voters == [core.node]).await;
    desk.post("mcp-a", 5, 10).await;
    assert_eq!(core.ask_intent(sleeper).await, Intent::Leaves);
    assert_eq!(core.voters(), [core.node]);

    desk.cluster.wake_up();
    wait_for("the vote's return", || core.voters(), |voters| *voters == [sleeper]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn voter_that_is_already_cut_off_keeps_the_vote() {
    let (world, two) = pair().await;
    world.cut(&world.one, &two);
    cluster(&world.one).hand_over_before_sleep(Duration::from_millis(500)).await;
    assert_eq!(world.one.core.voters(), [world.one.id()]);
    world.one.register("mcp-one").await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn interrupted_change_of_the_voter_finishes_after_waking() {
    let (world, two) = pair().await;
    let one = cluster(&world.one);
    // Without its own disk, the leader cannot commit the first of the two entries.
    one.core.log.flusher().set_fault(DiskFault::Hangs);
    tokio::select! {
        () = one.hand_over_before_sleep(TIMEOUT) => panic!("the handover needs the disk"),
        _ = wait_for("a joint change", || one.core.voters().len(), |count| *count == 2) => {}
    }
    world.cut(&world.one, &two);
    one.core.log.flusher().set_fault(DiskFault::None);
    one.announce_sleep(Duration::from_millis(500)).await;

    one.reconnect();
    world.net.heal();
    // The second machine has the vote only for a moment, because the first is always on.
    let seen = || (one.core.voters(), two.core.voters(), two.core.leader());
    let home = world.one.id();
    wait_for("the vote's return", seen, |it| *it == (vec![home], vec![home], Some(home))).await;
    world.one.register("mcp-one").await.unwrap();
    two.register("mcp-again").await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn vote_stays_if_both_machines_go_to_sleep() {
    let (world, two) = pair().await;
    cluster(&two).hand_over_before_sleep(TIMEOUT).await;
    cluster(&world.one).hand_over_before_sleep(TIMEOUT).await;
    assert_eq!(world.one.core.voters(), [world.one.id()]);
}

#[tokio::test(flavor = "multi_thread")]
async fn third_voter_continues_after_two_go_to_sleep_together() {
    let (world, two, three) = World::of_three().await;
    let sleep = async |node: Cluster| {
        node.hand_over_before_sleep(TIMEOUT).await;
        node.announce_sleep(TIMEOUT).await;
        world.net.partition(&[node.node()], &[world.one.id(), two.id(), three.id()]);
    };
    tokio::join!(sleep(cluster(&two)), sleep(cluster(&world.one)));
    three.register("mcp-three").await.unwrap();
    assert_eq!(three.core.voters(), [three.id()]);
}

#[tokio::test(flavor = "multi_thread")]
async fn dark_wake_makes_up_for_a_missed_handover() {
    let (world, two) = pair().await;
    let one = cluster(&world.one);
    let sleeper = world.one.id();
    let seen = || {
        let state = two.core.state.view(|view| node_state(view, sleeper)).unwrap();
        (two.core.voters(), state)
    };
    world.cut(&world.one, &two);
    one.hand_over_before_sleep(Duration::from_millis(500)).await;
    one.announce_sleep(Duration::from_millis(500)).await;
    one.stay_asleep();
    assert_eq!(two.core.voters(), [sleeper]);

    world.net.heal();
    one.reconnect();
    wait_for("the handover", seen, |it| *it == (vec![two.id()], NodeState::Asleep)).await;

    one.wake_up();
    wait_for("the vote's return", seen, |it| *it == (vec![sleeper], NodeState::Up)).await;
}
