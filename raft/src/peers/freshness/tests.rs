use std::sync::Arc;
use std::time::Duration;

use nexus_domain::NodeId;
use nexus_rt::ManualClock;
use openraft::{Instant as _, TokioInstant};

use super::{ECHOES_MAX, Freshness, Quorum, WAITING_MAX};
use crate::messages::{ClockReading, WireQuorum};
use crate::peers::raft_view::RaftView;
use crate::progress::{Applied, Progress};
use crate::store::local::Local;
use crate::types::log_id;

/// The wall clock at the beginning of each test.
const WALL: u64 = 1_800_000_000_000;

struct Follower {
    clock: Arc<ManualClock>,
    progress: Arc<Progress>,
    freshness: Freshness,
}

fn follower() -> Follower {
    let clock = Arc::new(ManualClock::new(WALL));
    clock.advance(Duration::from_secs(60));
    clock.set_wall_millis(WALL);
    let progress = Arc::new(Progress::new());
    let freshness =
        Freshness::new(NodeId(2), 7, clock.clone(), progress.clone(), RaftView::default());
    Follower { clock, progress, freshness }
}

impl Follower {
    fn apply(&self, index: u64) {
        let applied = Applied { id: Some(log_id(1, NodeId(1), index)), ..Applied::default() };
        self.progress.applied.send_replace(applied);
    }

    fn take_report(&self, commit: u64, echo: ClockReading, after_millis: u64) {
        self.freshness.take_report(WireQuorum { commit, echo, after_millis, min_replicated: None });
    }

    fn advance(&self, millis: u64) {
        self.clock.advance(Duration::from_millis(millis));
    }
}

#[test]
fn a_report_counts_from_when_its_index_is_applied() {
    let follower = follower();
    assert_eq!(follower.freshness.as_of(), None);
    let moment = follower.freshness.clock_reading();
    follower.advance(100);
    follower.take_report(5, moment, 40);
    follower.apply(4);
    assert_eq!(follower.freshness.as_of(), None);
    follower.apply(5);
    assert_eq!(follower.freshness.as_of(), Some(WALL + 40));
    // Setting the wall clock shifts the reported time, but not the age.
    follower.clock.set_wall_millis(WALL + 1_000_000);
    assert_eq!(follower.freshness.as_of(), Some(WALL + 1_000_000 - 60));
}

#[test]
fn a_report_that_is_read_late_is_not_newer() {
    let follower = follower();
    follower.apply(5);
    let moment = follower.freshness.clock_reading();
    follower.advance(3_600_000);
    follower.take_report(5, moment, 100);
    assert_eq!(follower.freshness.as_of(), Some(WALL + 100));
}

#[test]
fn reports_of_another_start_or_of_the_future_are_ignored() {
    let follower = follower();
    follower.apply(5);
    let ClockReading { boot, millis } = follower.freshness.clock_reading();
    follower.take_report(5, ClockReading { boot: boot - 1, millis }, 0);
    follower.take_report(5, ClockReading { boot, millis }, 1);
    assert_eq!(follower.freshness.as_of(), None);
}

#[test]
fn the_latest_round_or_report_counts() {
    let follower = follower();
    follower.apply(9);
    let moment = follower.freshness.clock_reading();
    follower.advance(500);
    follower.freshness.round_confirmed(9, moment.millis + 300);
    follower.take_report(9, moment, 200);
    assert_eq!(follower.freshness.as_of(), Some(WALL + 300));
    // An unapplied report does not invalidate an applied one.
    follower.take_report(10, moment, 400);
    assert_eq!(follower.freshness.as_of(), Some(WALL + 300));
    follower.apply(10);
    assert_eq!(follower.freshness.as_of(), Some(WALL + 400));
}

#[test]
fn freshness_advances_while_the_state_lags() {
    let follower = follower();
    let moment = follower.freshness.clock_reading();
    let words = u64::try_from(WAITING_MAX).unwrap() * 3;
    follower.advance(words);
    for count in 1..=words {
        follower.take_report(count, moment, count);
    }
    follower.apply(10);
    assert_eq!(follower.freshness.as_of(), Some(WALL + 10));
    follower.apply(words);
    assert_eq!(follower.freshness.as_of(), Some(WALL + words));
}

#[test]
fn leader_reports_relative_to_last_acknowledgement_before_quorum() {
    let follower = follower();
    let leader = &follower.freshness;
    let said = |millis| ClockReading { boot: 3, millis };
    let begun = TokioInstant::now();
    let at = |millis| begun + Duration::from_millis(millis);
    leader.record_clock_at(NodeId(4), said(1000), at(10));
    leader.record_clock_at(NodeId(4), said(1050), at(60));
    let quorum = |acknowledged| Quorum { acknowledged, commit: 8, min_replicated: Some(5) };
    let told = |at| leader.report(NodeId(4), quorum(at));
    let word =
        WireQuorum { commit: 8, echo: said(1000), after_millis: 30, min_replicated: Some(5) };
    assert_eq!(told(at(40)), Some(word));

    // No clock reading is from before that time, or there is none at all: nothing can be reported.
    assert_eq!(told(at(9)), None);
    assert_eq!(leader.report(NodeId(5), quorum(at(40))), None);

    // Old readings are evicted; earlier reports covered them.
    for count in 0..u64::try_from(ECHOES_MAX).unwrap() {
        leader.record_clock_at(NodeId(4), said(2000 + count), at(100 + count));
    }
    assert_eq!(told(at(40)), None);
    assert!(told(at(500)).is_some());

    leader.forget(&[NodeId(4)]);
    assert_eq!(told(at(500)), None);
}

#[test]
fn failures_are_cleared_by_a_later_quorum() {
    let follower = follower();
    let freshness = &follower.freshness;
    follower.apply(5);
    let before = freshness.clock_reading();
    freshness.round_failed(Duration::ZERO);
    let failing = |lasting| freshness.failing_for(lasting).is_some();
    assert!(failing(Duration::ZERO), "no leader is heard");
    follower.take_report(5, before, 0);
    assert!(failing(Duration::ZERO), "that was before the failure");
    follower.advance(10);
    follower.take_report(5, freshness.clock_reading(), 0);
    assert!(failing(Duration::from_secs(60)), "the failure is too new");
    assert!(!failing(Duration::ZERO));
}

#[test]
fn sleep_time_counts_although_the_runtime_clock_pauses() {
    const HOUR: Duration = Duration::from_secs(3_600);
    let follower = follower();
    follower.freshness.clock_reading();
    let before = TokioInstant::now();
    assert!(follower.freshness.age(before) < HOUR);
    follower.clock.advance(HOUR);
    assert!(follower.freshness.age(before) >= HOUR);
    let after = TokioInstant::now() + Duration::from_millis(1);
    assert!(follower.freshness.age(after) < HOUR);
    // The next sleep does not undo the first one.
    follower.clock.advance(HOUR / 3_600);
    assert!(follower.freshness.age(before) >= HOUR);
}

#[test]
fn saved_freshness_is_restored_only_once() {
    let folder = tempfile::tempdir().unwrap();
    let local = Local::open(folder.path()).unwrap();
    let stopped = follower();
    stopped.apply(5);
    stopped.freshness.round_confirmed(5, stopped.freshness.clock_reading().millis);
    stopped.freshness.save(&local);
    let started = follower();
    started.freshness.restore(&local);
    // The log is not applied up to there yet.
    started.apply(4);
    assert_eq!(started.freshness.as_of(), None);
    started.apply(5);
    assert_eq!(started.freshness.as_of(), Some(WALL));
    let after_crash = follower();
    after_crash.apply(5);
    after_crash.freshness.restore(&local);
    assert_eq!(after_crash.freshness.as_of(), None);
}
