//! Postponed snapshots, short-lived nodes, and a member that sleeps for too long (decision 4).

use super::*;
use crate::jobs::retention::{KEEP_TICKS, SNAPSHOT_LOG_BYTES};

/// Returns the number of 8 KiB messages that triggers a snapshot.
fn enough() -> usize {
    usize::try_from(SNAPSHOT_LOG_BYTES).unwrap() / (8 << 10) + 1
}

#[tokio::test(flavor = "multi_thread")]
async fn postponed_snapshot_is_taken_later() {
    let folder = tempfile::tempdir().unwrap();
    let node = Node::found(&folder, Arc::new(SystemClock)).await;
    node.register("mcp-a").await;
    let newest = || node.cluster.storage().snapshot;
    node.post("mcp-a", enough(), 8 << 10).await;
    let first = wait_for("a snapshot", newest, |index| *index > 0).await;
    // A slow reader holds the snapshot: one more may be built, and the next must wait.
    let reader = node.cluster.core.snapshots.newest_folder().unwrap();
    node.post("mcp-a", enough(), 8 << 10).await;
    let second = wait_for("another snapshot", newest, |index| *index > first).await;
    node.post("mcp-a", enough(), 8 << 10).await;
    let postponed = || *node.cluster.core.progress.postponed.borrow();
    wait_for("two snapshots put off", postponed, |count| *count >= 2).await;
    assert_eq!(newest(), second);
    // No further write is needed: the log after the second snapshot triggers the third.
    drop(reader);
    wait_for("the snapshot that was put off", newest, |index| *index > second).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn log_growth_across_restarts_triggers_a_snapshot() {
    let folder = tempfile::tempdir().unwrap();
    let mut node = Node::found(&folder, Arc::new(SystemClock)).await;
    node.register("mcp-a").await;
    // Each run writes a quarter of the snapshot threshold.
    for life in 0..3 {
        node.post("mcp-a", enough() / 4, 8 << 10).await;
        assert_eq!(node.cluster.storage().snapshot, 0, "life {life}");
        let config = node.stop().await;
        node = Node::start(config).await.unwrap();
        assert!(node.cluster.ready(TIMEOUT).await);
    }
    node.post("mcp-a", enough() / 4 + 4, 8 << 10).await;
    let newest = || node.cluster.storage().snapshot;
    let made = wait_for("a snapshot", newest, |index| *index > 0).await;
    // The log that the snapshot covers is not counted again after a restart.
    let config = node.stop().await;
    let node = Node::start(config).await.unwrap();
    assert!(node.cluster.ready(TIMEOUT).await);
    assert!(node.cluster.core.log.bytes_after(made) < SNAPSHOT_LOG_BYTES);
    assert!(node.cluster.storage().log_bytes >= SNAPSHOT_LOG_BYTES, "nothing is purged yet");
    assert_eq!(node.cluster.storage().snapshot, made);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_sleeps_for_over_a_week_does_not_hold_the_log() {
    let folders = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let clock = Arc::new(ShiftedClock::default());
    let one = Node::found(&folders[0], clock.clone()).await;
    one.register("mcp-a").await;
    let two = Node::join(&folders[1], "two", &one, Role::Learner).await;
    let applied = one.cluster.local_status().applied;
    assert!(two.cluster.wait_applied(applied, TIMEOUT).await);
    let asleep = two.stop().await;
    one.post("mcp-a", 1_500, 100).await;
    one.cluster.snapshot().await;
    let newest = || one.cluster.storage().snapshot;
    wait_for("a snapshot", newest, |index| *index > 1_500).await;
    let purged = || one.cluster.storage().purged;

    // A day less than a week: it can still continue from the log.
    clock.advance(Duration::from_millis(KEEP_TICKS) - Duration::from_secs(24 * 60 * 60));
    one.post("mcp-a", 1, 100).await;
    let aged = one.cluster.core.aged_log(0, newest()).await.unwrap();
    assert_eq!((aged, purged()), (0, 0), "log that is wanted is gone");

    // Nothing is written from here on: the log of an idle cluster ages, too.
    clock.advance(Duration::from_secs(25 * 60 * 60));
    let gone = wait_for("a purged log", purged, |purged| *purged > 1_000).await;
    assert!(gone <= newest(), "{gone}");

    // The member returns, and gets a snapshot.
    let two = Node::start(asleep).await.unwrap();
    let applied = one.cluster.local_status().applied;
    assert!(two.cluster.wait_applied(applied, TIMEOUT).await, "{:?}", two.cluster.local_status());
    assert!(two.cluster.storage().snapshot >= gone);
}

#[tokio::test(flavor = "multi_thread")]
async fn log_for_sleeping_member_survives_leader_changes_and_restarts() {
    let folders = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let clock: Arc<dyn Clock> = Arc::new(SystemClock);
    let one = Node::found(&folders[0], clock.clone()).await;
    one.register("mcp-a").await;
    let two = Node::join(&folders[1], "two", &one, Role::Learner).await;
    let three = Node::join(&folders[2], "three", &one, Role::Learner).await;
    let applied = one.cluster.local_status().applied;
    assert!(three.cluster.wait_applied(applied, TIMEOUT).await);
    let asleep = three.stop().await;

    // Each of these snapshots would allow a purge if no member were lagging.
    let mut two = two;
    let mut before = 0;
    for round in 0..3 {
        // A snapshot may leave up to 1,024 of these messages uncovered.
        one.post("mcp-a", 2_100, 1 << 10).await;
        let applied = one.cluster.local_status().applied;
        assert!(two.cluster.wait_applied(applied, TIMEOUT).await);
        let newest = || two.cluster.storage().snapshot;
        before = wait_for("a snapshot", newest, |index| *index > before + 1_000).await;
        let config = two.stop().await;
        two = Node::start(config).await.unwrap();
        assert!(two.cluster.wait_applied(applied, TIMEOUT).await);
        assert_eq!(two.cluster.storage().purged, 0, "round {round}");
    }
    assert_eq!(one.cluster.storage().purged, 0);

    // Once the sleeping member has caught up, every node can purge its log.
    let three = Node::start(asleep).await.unwrap();
    let applied = one.cluster.local_status().applied;
    assert!(three.cluster.wait_applied(applied, TIMEOUT).await);
    // It may have made a snapshot of its own by now.
    let [own, sent] = [&three, &one].map(|node| node.cluster.storage().snapshot);
    assert_ne!(own, sent, "it was sent the state, and not the log");
    for node in [&one, &two] {
        wait_for("a purged log", || node.cluster.storage().purged, |purged| *purged > 0).await;
    }
}
