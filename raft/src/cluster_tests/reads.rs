//! Reads that are confirmed by the voters' durable votes.

use nexus_domain::NodeId;

use super::world::{Node, World, number};
use super::{TIMEOUT, wait_for};
use crate::messages::Answer;

/// Waits until the votes of a majority confirm a leader, and returns its read index.
async fn confirmed_index(leader: &Node) -> u64 {
    let confirming = async {
        loop {
            if let Some(index) = leader.core.read_index_from_votes().await {
                return index;
            }
            tokio::time::sleep(leader.core.profile().heartbeat()).await;
        }
    };
    tokio::time::timeout(TIMEOUT, confirming).await.expect("no majority of votes")
}

#[tokio::test(flavor = "multi_thread")]
async fn leader_asks_another_voter_if_the_preferred_one_is_silent() {
    let (world, two, three) = World::of_three().await;
    let written = world.one.register("mcp-one").await.unwrap();
    assert!(confirmed_index(&world.one).await >= written.index);
    let preferred = || world.one.core.rounds.preferred_voters();
    let (silent, other) = if preferred() == [two.id()] { (&two, &three) } else { (&three, &two) };
    // Both links, so that no relay reaches it.
    world.net.mute(silent.id(), world.one.id());
    world.net.mute(silent.id(), other.id());
    assert!(confirmed_index(&world.one).await >= written.index);
    assert!(!preferred().contains(&silent.id()));
}

#[tokio::test(flavor = "multi_thread")]
async fn deposed_leader_serves_no_fresh_read() {
    let (world, two, three) = World::of_three().await;
    let old = &world.one;
    two.register("mcp-two").await.unwrap();
    confirmed_index(old).await;
    world.net.partition(&[old.id()], &[two.id(), three.id()]);
    let is_new = |leader: &Option<NodeId>| leader.is_some_and(|leader| leader != old.id());
    wait_for("a new leader", || two.core.leader(), is_new).await;
    let posted = two.post("mcp-two", "after the election").await.unwrap();

    let answer = old.core.answer_read_index(two.id(), two.core.durable_vote()).await;
    assert!(matches!(answer, Answer::Failed { .. }), "{answer:?}");
    let read = old.last_message().await;
    assert!(read.stale.is_some(), "{read:?}");

    // The voters answer again, but with their votes for the new leader.
    world.net.heal();
    old.core.rounds.forget_no_majority();
    let index = old.core.read_index_from_votes().await;
    assert!(index.is_none_or(|index| index >= posted.index), "{index:?}");
    for node in [old, &two, &three] {
        let read = node.last_message().await;
        assert!(read.stale.is_some() || read.value == number(&posted), "{read:?}");
    }
}
