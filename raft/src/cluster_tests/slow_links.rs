//! Slow links: low rates, and Wi-Fi in power save, which keeps a packet for a tenth of a second.

use std::time::Duration;

use openraft::async_runtime::WatchReceiver as _;
use sha2::{Digest as _, Sha256};

use super::wait_for;
use super::world::World;
use crate::network::snapshots;
use crate::transport::memory::LinkRule;
use crate::{Role, Timing};

/// The idle time: several times a follower's heartbeat timeout.
const IDLE: Duration = Duration::from_secs(8);

#[tokio::test(flavor = "multi_thread")]
async fn an_idle_cluster_on_slow_links_keeps_its_leader() {
    let (world, two, three) = World::of_three().await;
    let one = &world.one;
    one.register("mcp-one").await.unwrap();
    let before = one.core.local_status();
    for (least, most) in [(50, 50), (50, 90)] {
        let [least, most] = [least, most].map(Duration::from_millis);
        world.net.set_rule(LinkRule::delayed(least, most));
        tokio::time::sleep(IDLE).await;
        let status = one.core.local_status();
        assert_eq!((status.term, status.leader), (before.term, before.leader), "{most:?} each way");
        for node in [&two, &three] {
            let read = node.last_message().await;
            assert_eq!(read.stale, None, "{most:?} each way");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn unstable_links_lengthen_the_election_timeout() {
    let (world, two, three) = World::of_three_with(None).await;
    let nodes = [&world.one, &two, &three];
    let all_follow = async |timing: Timing| {
        for node in nodes {
            wait_for("the timing", || node.core.timing.get(), |now| *now == timing).await;
        }
    };

    let before = world.one.core.local_status();
    world.net.set_rule(LinkRule::delayed(Duration::from_millis(50), Duration::from_millis(90)));
    all_follow(Timing::Wifi).await;

    // The leader survives a cut for which the `wired` profile would replace it.
    for node in [&two, &three] {
        world.cut(&world.one, node);
    }
    tokio::time::sleep(Duration::from_millis(1_600)).await;
    world.net.heal();
    wait_for("an answer", || two.core.has_leader_contact(), |hears| *hears).await;
    assert_eq!(two.last_message().await.stale, None);
    let status = world.one.core.local_status();
    assert_eq!((status.term, status.leader), (before.term, before.leader));

    world.net.set_rule(LinkRule::default());
    all_follow(Timing::Wired).await;

    // A leader that is gone for good is still replaced.
    for node in [&two, &three] {
        world.cut(&world.one, node);
    }
    let leader = || two.core.leader();
    wait_for("another leader", leader, |now| now.is_some() && *now != before.leader).await;
}

/// Posts about 300 KB that compress badly.
async fn post_bulk(world: &World) {
    world.one.register("mcp-one").await.unwrap();
    for message in 0..10 {
        let hashes = (0..700).map(|part| Sha256::digest(format!("{message} {part}")));
        let text: String = hashes.map(|hash| data_encoding::BASE64.encode(&hash)).collect();
        world.one.post("mcp-one", &text).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_catches_up_from_the_log_at_a_low_rate() {
    let world = World::found().await;
    let one = &world.one;
    let two = world.join("two", Role::Learner).await;
    world.wait_until_applied(&two).await;
    world.cut(one, &two);
    post_bulk(&world).await;
    let last = one.core.log.last();
    // At 0.2 Mbit/s, the request with the missed entries takes twelve seconds.
    world.net.set_rule(LinkRule { bytes_per_second: 25_000, ..LinkRule::default() });
    world.net.heal();
    let metrics = one.core.raft().metrics();
    let matched = || {
        let replication = metrics.borrow_watched().replication.clone();
        replication.and_then(|all| all.get(&two.id()).copied().flatten())
    };
    wait_for("the acknowledgement", matched, |matched| *matched >= last).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_snapshot_arrives_at_a_low_rate() {
    let world = World::found().await;
    let one = &world.one;
    let two = world.join("two", Role::Learner).await;
    post_bulk(&world).await;
    world.wait_until_applied(&two).await;
    one.core.raft().trigger().snapshot().await.unwrap();
    let newest = || one.core.snapshots.newest_folder();
    let snapshot = wait_for("a snapshot", newest, Option::is_some).await.unwrap();
    let largest = snapshot.manifest().files.iter().map(|file| file.bytes).max().unwrap();
    assert!((200_000..500_000).contains(&largest), "{largest} bytes");
    // As one chunk, the largest file would time out.
    let bytes_per_second = u32::try_from(largest / 11).unwrap();
    world.net.set_rule(LinkRule { bytes_per_second, ..LinkRule::default() });
    let vote = one.core.raft().metrics().borrow_watched().vote;
    assert_eq!(snapshots::send(&one.transport, two.id(), vote, &snapshot).await.unwrap(), vote);
}
