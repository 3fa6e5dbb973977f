//! Slow links: Wi-Fi in power save keeps a packet for up to a tenth of a second.

use std::time::Duration;

use super::wait_for;
use super::world::World;
use crate::Timing;
use crate::transport::memory::LinkRule;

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
    // Twice as long as it takes to replace a leader on wires.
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
