//! The choice of the clock that sets the cluster's time (decision 104).

use std::sync::Arc;
use std::time::Duration;

use nexus_domain::SystemCommand;
use nexus_domain::command::Role;
use nexus_rt::{Clock as _, SystemClock};

use super::{Node, ShiftedClock, TIMEOUT, config, wait_for};
use crate::Start;
use crate::jobs::duties::LeaderAction;

const HOUR: Duration = Duration::from_secs(3_600);
const HALF_AN_HOUR_MILLIS: u64 = 1_800_000;

#[tokio::test(flavor = "multi_thread")]
async fn wrong_leader_clock_does_not_step_cluster_time() {
    let folders = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let own = Arc::new(ShiftedClock::default());
    let others = Arc::new(ShiftedClock::default());
    let one = Node::found(&folders[0], own.clone()).await;
    let mut joined = Vec::new();
    for (folder, name) in folders.iter().skip(1).zip(["two", "three"]) {
        let code = one.cluster.invite(Role::Learner, TIMEOUT).await.unwrap().code;
        let seeds = vec![one.cluster.address()];
        let config = config(folder.path(), name, others.clone());
        joined.push(Node::open(config, Start::Join { code, seeds }).await.unwrap());
    }
    let up = || {
        let status = one.cluster.local_status();
        status.members.iter().filter(|member| member.state == crate::MemberState::Up).count()
    };
    wait_for("three members", up, |up| *up == 3).await;

    own.set_ahead(HOUR);
    let due = one.cluster.core.next_duty().unwrap();
    let is_step = matches!(due, LeaderAction::Propose(SystemCommand::ClockStep { .. }));
    assert!(!is_step, "{due:?}");
    let ahead = || {
        let clock = one.cluster.read_local(|view| nexus_domain::clock::clock(view)).unwrap();
        clock.at.saturating_sub(SystemClock.wall_millis())
    };
    assert!(ahead() < HALF_AN_HOUR_MILLIS);
    // The leader reports the clock offsets, and followers pass its report on.
    let hour = i64::try_from(HOUR.as_millis()).unwrap();
    for node in [&one, &joined[0]] {
        let shown = node.cluster.status().await.members;
        let clocks: Vec<i64> =
            shown.iter().filter_map(|member| member.clock_ahead_millis).collect();
        let [0, two, three] = clocks[..] else { panic!("{shown:?}") };
        assert!([two, three].iter().all(|ahead| (ahead + hour).abs() < 60_000), "{clocks:?}");
    }
    // The other clocks move too. The leader notices without a new connection.
    others.set_ahead(HOUR);
    wait_for("the time of all", ahead, |ahead| *ahead > HALF_AN_HOUR_MILLIS).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_clusters_time_stays_ahead_of_a_clock_that_was_wrong() {
    let folder = tempfile::tempdir().unwrap();
    let clock = Arc::new(ShiftedClock::default());
    clock.set_ahead(HOUR);
    let one = Node::found(&folder, clock.clone()).await;
    assert!(one.cluster.time_ahead_millis() < HALF_AN_HOUR_MILLIS);
    clock.set_ahead(Duration::ZERO);
    assert!(one.cluster.time_ahead_millis() > HALF_AN_HOUR_MILLIS);
}
