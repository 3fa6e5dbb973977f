//! A member that shuts down is marked as down immediately, and its retries keep pausing.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use nexus_rt::SystemClock;

use super::world::World;
use super::{Node, TIMEOUT, wait_for};
use crate::{MemberState, Role};

#[tokio::test(flavor = "multi_thread")]
async fn member_is_not_shown_as_up_after_goodbye() {
    let folders = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let one = Node::found(&folders[0], Arc::new(SystemClock)).await;
    let two = Node::join(&folders[1], "two", &one, Role::Learner).await;
    let id = two.cluster.node();
    let state = || {
        let members = one.cluster.local_status().members;
        members.iter().find(|member| member.id == id).map(|member| member.state)
    };
    wait_for("a second member", state, |state| *state == Some(MemberState::Up)).await;
    drop(two.stop().await);
    wait_for("a stopped member", state, |state| *state == Some(MemberState::Down)).await;
    // The member was seen within the 10 s timeout, so its announcement is what marked it down.
    assert!(one.cluster.core.acknowledged_within(Duration::from_secs(9))[&id]);
}

#[tokio::test(flavor = "multi_thread")]
async fn leader_says_goodbye_to_its_successor() {
    let folders = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let one = Node::found(&folders[0], Arc::new(SystemClock)).await;
    let two = Node::join(&folders[1], "two", &one, Role::Voter).await;
    let three = Node::join(&folders[2], "three", &one, Role::Voter).await;
    let voters = || [&one, &two, &three].map(Node::voters);
    wait_for("three voters", voters, |seen| *seen == [3; 3]).await;
    one.register("ann").await;
    let id = one.cluster.node();
    drop(one.stop().await);
    let is_told = || [&two, &three].map(|it| it.cluster.core.liveness.has_shutdown_notice(id));
    wait_for("the goodbye", is_told, |told| told.contains(&true)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn waiting_for_another_leader_still_pauses_after_raft_has_stopped() {
    let world = World::found().await;
    let core = &world.one.core;
    core.raft().shutdown().await.unwrap();
    assert!(core.leader_change(core.leader(), TIMEOUT).now_or_never().is_none());
}
