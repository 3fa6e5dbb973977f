//! The time up to which the local state is known to be complete.
//!
//! Two things show that: a read index that was requested at a known time, and a quorum's
//! acknowledgement of the leader, which the leader reports with its heartbeats. Both name an index,
//! and count once the state has applied it.
//!
//! Times are on this node's suspend-aware clock, and are never later than the truth. A leader's
//! report may be read late, after a sleep by hours, so its arrival time says nothing. Instead, a
//! follower sends the time on its own clock with each acknowledgement, and the leader reports how
//! long after one of these (that had already reached it) the quorum's acknowledgement came. Delays
//! on the way, and a leader that slept, only make the result earlier.
//!
//! The freshness known at a clean shutdown still holds after the next start.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use minicbor::{Decode, Encode};
use nexus_domain::NodeId;
use nexus_rt::{Clock, lock};
use openraft::metrics::RaftMetrics;
use openraft::{Instant as _, TokioInstant};
use tokio::time::Instant;

use crate::messages::{ClockReading, WireQuorum};
use crate::peers::raft_view::RaftView;
use crate::progress::Progress;
use crate::store::local::Local;
use crate::types::{LeaderId, TypeConfig};

/// The maximum number of facts that wait for their index to be applied: a few seconds of
/// heartbeats. Beyond that, the newest fact replaces the previous one.
const WAITING_MAX: usize = 64;
/// The maximum number of clock readings kept per member: at least a second of heartbeats. A
/// quorum's acknowledgement that is older than all of them is not reported, since an earlier report
/// covered it.
const ECHOES_MAX: usize = 16;
/// The shortest sleep that is noticed. On a busy machine, some time may pass between reading one
/// clock and the other.
const SLEEP_MIN: Duration = Duration::from_millis(500);
/// The time for which a node must lack committed entries before it counts as catching up.
const BEHIND_MIN: Duration = Duration::from_secs(1);
/// The file that holds the freshness at the last clean shutdown.
const FRESHNESS_FILE: &str = "known";

/// The known freshness of the local state, and this node's freshness reports as leader.
pub(crate) struct Freshness {
    node: NodeId,
    boot: u64,
    clock: Arc<dyn Clock>,
    progress: Arc<Progress>,
    raft: RaftView,
    facts: Mutex<Facts>,
    /// Clock readings of members and when they arrived, oldest first.
    echoes: Mutex<BTreeMap<NodeId, VecDeque<(ClockReading, TokioInstant)>>>,
    failures: Mutex<Option<Failures>>,
    /// The last index that every member has, as last reported by the leader.
    min_replicated: Mutex<Option<u64>>,
    sleeps: Mutex<SleepTracker>,
    /// The freshness saved at the last shutdown.
    saved: OnceLock<SavedFact>,
}

/// Rounds that have failed since the last success.
#[derive(Clone, Copy, Debug)]
struct Failures {
    first: Instant,
    last: Instant,
    /// The time of the last failure, on the suspend-aware clock.
    last_millis: u64,
}

/// The time that this machine has slept while the node ran. The runtime's clock stops during sleep.
#[derive(Debug, Default)]
struct SleepTracker {
    /// The readings of both clocks at the last comparison.
    compared: Option<(TokioInstant, u64)>,
    /// The time at which a sleep was last detected, and the total duration of all sleeps.
    noticed: Option<(TokioInstant, Duration)>,
}

/// A [`Fact`] that outlives the process, with its time on the wall clock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
struct SavedFact {
    #[n(0)]
    index: u64,
    #[n(1)]
    wall_millis: u64,
}

impl std::fmt::Debug for Freshness {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Freshness").field("facts", &self.facts).finish_non_exhaustive()
    }
}

/// The leader's knowledge of its quorum.
#[derive(Clone, Copy, Debug)]
struct Quorum {
    /// The time of the quorum's last acknowledgement.
    acknowledged: TokioInstant,
    commit: u64,
    min_replicated: Option<u64>,
}

/// Returns the index up to which every member has the log, if this node leads. A member that has
/// not answered this leader yet counts as having nothing.
pub(crate) fn min_replicated_index(metrics: &RaftMetrics<TypeConfig>) -> Option<u64> {
    let members = metrics.replication.as_ref()?.values();
    members.map(|matched| matched.map_or(0, |id| id.index)).min()
}

/// The knowledge that every write acknowledged before `millis`, on the suspend-aware clock, is in
/// the log up to `index`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Fact {
    index: u64,
    millis: u64,
}

#[derive(Debug, Default)]
struct Facts {
    /// The latest time among the facts whose index has been applied.
    known: Option<u64>,
    /// The remaining facts, ordered by both index and time.
    waiting: VecDeque<Fact>,
    /// The time since which some fact has been waiting.
    waiting_since: Option<Instant>,
}

impl Facts {
    /// Queues a fact, and drops those that need at least its index but prove no later time.
    fn learn(&mut self, fact: Fact) {
        let is_weaker = |last: &Fact| last.index >= fact.index && last.millis <= fact.millis;
        while self.waiting.back().is_some_and(is_weaker) {
            self.waiting.pop_back();
        }
        if self.waiting.back().is_some_and(|last| last.millis >= fact.millis) {
            return;
        }
        if self.waiting.len() >= WAITING_MAX {
            self.waiting.pop_back();
        }
        self.waiting.push_back(fact);
    }

    /// Consumes the facts whose index has been applied, and returns the latest time.
    fn known(&mut self, applied: u64) -> Option<u64> {
        while let Some(first) = self.waiting.front().filter(|first| first.index <= applied) {
            self.known = self.known.max(Some(first.millis));
            self.waiting.pop_front();
        }
        self.known
    }
}

impl SleepTracker {
    /// Detects a sleep, in which only the suspend-aware clock has advanced.
    fn compare(&mut self, now: TokioInstant, boot_millis: u64) {
        let Some((then, millis)) = self.compared.replace((now, boot_millis)) else { return };
        let passed = Duration::from_millis(boot_millis.saturating_sub(millis));
        let asleep = passed.saturating_sub(now.saturating_duration_since(then));
        if asleep >= SLEEP_MIN {
            let before = self.noticed.map_or(Duration::ZERO, |(_, before)| before);
            self.noticed = Some((now, before.saturating_add(asleep)));
        }
    }
}

/// Returns the wall-clock time up to which a node's state was complete at its last clean shutdown.
pub(crate) fn saved_complete_time(local: &Local) -> Option<u64> {
    let saved: SavedFact = local.read(FRESHNESS_FILE);
    (saved != SavedFact::default()).then_some(saved.wall_millis)
}

impl Freshness {
    /// Creates a record that knows nothing yet.
    pub(crate) fn new(
        node: NodeId,
        boot: u64,
        clock: Arc<dyn Clock>,
        progress: Arc<Progress>,
        raft: RaftView,
    ) -> Self {
        Self {
            node,
            boot,
            clock,
            progress,
            raft,
            facts: Mutex::default(),
            echoes: Mutex::default(),
            failures: Mutex::default(),
            min_replicated: Mutex::default(),
            sleeps: Mutex::default(),
            saved: OnceLock::new(),
        }
    }

    /// Restores the freshness saved at the last shutdown. After a crash there is none, since the
    /// file is used only once.
    pub(crate) fn restore(&self, local: &Local) {
        let saved: SavedFact = local.take(FRESHNESS_FILE);
        if saved != SavedFact::default() {
            let _set_once = self.saved.set(saved);
        }
    }

    /// Saves the known freshness for the next start.
    pub(crate) fn save(&self, local: &Local) {
        let Some(wall_millis) = self.as_of() else { return };
        // Read last: whatever is applied in the meantime only makes the fact count later.
        let index = self.progress.applied.borrow().index();
        if let Err(error) = local.write(FRESHNESS_FILE, &SavedFact { index, wall_millis }) {
            tracing::warn!("local/{FRESHNESS_FILE}: cannot be written: {error}");
        }
    }

    /// Records the index returned by a round that began at `began_millis` on the suspend-aware
    /// clock.
    pub(crate) fn round_confirmed(&self, index: u64, began_millis: u64) {
        self.learn(Fact { index, millis: began_millis });
        self.clear_failures();
    }

    fn learn(&self, fact: Fact) {
        let mut facts = lock(&self.facts);
        // Consume the applied facts first, to make room.
        facts.known(self.progress.applied.borrow().index());
        if facts.waiting.is_empty() {
            facts.waiting_since = Some(Instant::now());
        }
        facts.learn(fact);
    }

    /// Returns the highest index that is known to be committed, if the state is not just a moment
    /// short of it.
    pub(crate) fn catch_up_target(&self) -> Option<u64> {
        let mut facts = lock(&self.facts);
        let known = facts.known(self.progress.applied.borrow().index());
        let target = facts.waiting.back()?.index;

        // Under load, some fact always waits, but the state is still recent.
        let age = |millis| Duration::from_millis(self.clock.boot_millis().saturating_sub(millis));
        let is_outdated = known.is_none_or(|millis| age(millis) >= BEHIND_MIN);
        let has_waited = facts.waiting_since.is_some_and(|since| since.elapsed() >= BEHIND_MIN);
        (is_outdated && has_waited).then_some(target)
    }

    /// Returns the wall-clock time up to which any view of the state that is taken from now on is
    /// known to be complete.
    pub(crate) fn as_of(&self) -> Option<u64> {
        let applied = self.progress.applied.borrow().index();
        let Some(known) = lock(&self.facts).known(applied) else {
            let saved = self.saved.get().filter(|saved| saved.index <= applied);
            return saved.map(|saved| saved.wall_millis);
        };
        let ago = self.clock.boot_millis().saturating_sub(known);
        Some(self.clock.wall_millis().saturating_sub(ago))
    }

    /// Records that a round failed. `lasting` is passed to [`Self::failing_for`], which forgets an
    /// earlier series of failures that is over.
    pub(crate) fn round_failed(&self, lasting: Duration) {
        let _forgets_old_ones = self.failing_for(lasting);
        let now = Instant::now();
        let last_millis = self.clock.boot_millis();
        let mut failures = lock(&self.failures);
        let first = failures.map_or(now, |failures| failures.first);
        *failures = Some(Failures { first, last: now, last_millis });
    }

    /// Forgets all failed rounds: there is a leader again, or a quorum has answered.
    pub(crate) fn clear_failures(&self) {
        *lock(&self.failures) = None;
    }

    /// Returns for how long rounds have been failing without a success.
    ///
    /// There may have been no attempt since the last failure. So all failures are forgotten if the
    /// last one is older than `lasting` and a quorum is known to have acknowledged a leader since.
    pub(crate) fn failing_for(&self, lasting: Duration) -> Option<Duration> {
        let known = lock(&self.facts).known(self.progress.applied.borrow().index());
        let mut failures = lock(&self.failures);
        let is_over = |failures: &mut Failures| {
            failures.last.elapsed() >= lasting && known > Some(failures.last_millis)
        };
        let _over = failures.take_if(is_over);
        failures.map(|failures| failures.first.elapsed())
    }

    /// Returns the time on this node's clock, which it sends with each acknowledgement.
    pub(crate) fn clock_reading(&self) -> ClockReading {
        let millis = self.clock.boot_millis();
        lock(&self.sleeps).compare(TokioInstant::now(), millis);
        ClockReading { boot: self.boot, millis }
    }

    /// Returns the time since `at`, including the time for which this machine has slept.
    pub(crate) fn age(&self, at: TokioInstant) -> Duration {
        let mut sleeps = lock(&self.sleeps);
        sleeps.compare(TokioInstant::now(), self.clock.boot_millis());
        let asleep = sleeps.noticed.filter(|(noticed, _)| at <= *noticed);
        at.elapsed().saturating_add(asleep.map_or(Duration::ZERO, |(_, asleep)| asleep))
    }

    /// Records a leader's report.
    pub(crate) fn take_report(&self, report: WireQuorum) {
        // A clock reading from an earlier boot means nothing on the present clock.
        if report.echo.boot != self.boot {
            return;
        }
        if report.min_replicated.is_some() {
            *lock(&self.min_replicated) = report.min_replicated;
        }

        let millis = report.echo.millis.saturating_add(report.after_millis);
        if millis <= self.clock.boot_millis() {
            self.learn(Fact { index: report.commit, millis });
        }
    }

    /// Returns the index up to which every member has the log, if a leader has said so since the
    /// start.
    pub(crate) fn min_replicated(&self) -> Option<u64> {
        *lock(&self.min_replicated)
    }

    /// Records the clock reading in a member's acknowledgement, which has just arrived.
    pub(crate) fn record_clock(&self, member: NodeId, reading: ClockReading) {
        self.record_clock_at(member, reading, TokioInstant::now());
    }

    fn record_clock_at(&self, member: NodeId, reading: ClockReading, at: TokioInstant) {
        let mut echoes = lock(&self.echoes);
        let kept = echoes.entry(member).or_default();
        if kept.len() >= ECHOES_MAX {
            kept.pop_front();
        }
        kept.push_back((reading, at));
    }

    /// Forgets members that were removed.
    pub(crate) fn forget(&self, gone: &[NodeId]) {
        lock(&self.echoes).retain(|member, _| !gone.contains(member));
    }

    /// Returns this leader's report for a member, and also updates this node's own freshness.
    pub(crate) fn report_for(&self, member: NodeId) -> Option<WireQuorum> {
        let quorum = self.quorum()?;
        // The leader is a member like any other; its own clock reading arrives at once.
        self.record_clock(self.node, self.clock_reading());
        if let Some(own) = self.report(self.node, quorum) {
            self.take_report(own);
        }
        self.report(member, quorum)
    }

    /// Expresses the time of the quorum's acknowledgement on a member's clock, by the latest
    /// reading of that clock that had arrived before it.
    fn report(&self, member: NodeId, quorum: Quorum) -> Option<WireQuorum> {
        let Quorum { acknowledged, commit, min_replicated } = quorum;
        let echoes = lock(&self.echoes);
        let before = echoes.get(&member)?.iter().rev().find(|(_, came)| *came <= acknowledged);
        let (echo, came) = *before?;
        let after = (acknowledged - came).as_millis();
        let after_millis = u64::try_from(after).unwrap_or(0);
        Some(WireQuorum { commit, echo, after_millis, min_replicated })
    }

    /// Returns the quorum's last acknowledgement of this node as leader.
    ///
    /// All of it is from one report of the metrics, so the index covers at least what was committed
    /// at that time. It covers the answers of earlier leaders only once an entry of this leadership
    /// is committed.
    fn quorum(&self) -> Option<Quorum> {
        let probe = |metrics: &RaftMetrics<TypeConfig>| {
            let commit = metrics.local_committed?;
            let own = LeaderId { term: metrics.current_term, node_id: self.node };
            if metrics.current_leader != Some(self.node) || commit.leader_id != own {
                return None;
            }
            Some(Quorum {
                acknowledged: metrics.last_quorum_acked?.into_inner(),
                commit: commit.index,
                min_replicated: min_replicated_index(metrics),
            })
        };
        self.raft.with_metrics(probe).flatten()
    }
}

#[cfg(test)]
mod tests;
