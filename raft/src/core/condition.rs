//! The reasons for which a running node cannot serve: it is leaving, asleep or stopping, or its
//! disk hangs.

use std::sync::Mutex;
use std::time::Duration;

use nexus_rt::lock;
use tokio::sync::watch;
use tokio::time::Instant;

/// The time for which a leaving node cannot become the successor. It expires because an announced
/// sleep may not happen.
const LEAVING_TTL: Duration = Duration::from_secs(10);

/// This node's ability to serve.
#[derive(Debug, Default)]
pub(crate) struct Condition {
    /// True if this node's disk has blocked the log for as long as a failover takes.
    disk_hangs: watch::Sender<bool>,
    /// True from the point of a shutdown at which writes are refused and jobs end.
    stopping: watch::Sender<bool>,
    /// This node's latest shutdown or sleep announcement.
    leaving: Mutex<Option<Leave>>,
    /// True from the end of the handover before a sleep until the system reports a wake.
    asleep: watch::Sender<bool>,
}

/// An announcement that this node is about to go offline.
#[derive(Clone, Copy, Debug)]
struct Leave {
    since: Instant,
    stage: LeaveStage,
}

/// The progress of a node that is about to go offline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LeaveStage {
    /// The node declines to become a voter or the successor, and still accepts writes.
    HandingOver,
    /// The node also rejects its callers' writes.
    Sleeping,
}

impl Condition {
    /// Records that this node is about to stop or sleep.
    pub(crate) fn begin_leaving(&self, stage: LeaveStage) {
        *lock(&self.leaving) = Some(Leave { since: Instant::now(), stage });
    }

    /// Records that this node stays online.
    pub(crate) fn end_leaving(&self) {
        *lock(&self.leaving) = None;
    }

    /// Returns whether this node is about to stop or sleep, or counts as asleep.
    pub(crate) fn is_leaving(&self) -> bool {
        self.leave_stage().is_some() || self.is_asleep()
    }

    /// Returns whether this machine has just announced a sleep.
    pub(crate) fn is_about_to_sleep(&self) -> bool {
        self.leave_stage() == Some(LeaveStage::Sleeping)
    }

    fn leave_stage(&self) -> Option<LeaveStage> {
        let leave = (*lock(&self.leaving))?;
        (leave.since.elapsed() < LEAVING_TTL).then_some(leave.stage)
    }

    /// Records whether this machine counts as asleep, even while its node runs.
    pub(crate) fn set_asleep(&self, is_asleep: bool) {
        self.asleep.send_replace(is_asleep);
    }

    /// Returns whether this machine counts as asleep.
    pub(crate) fn is_asleep(&self) -> bool {
        *self.asleep.borrow()
    }

    /// Returns a channel that holds [`Self::is_asleep`].
    pub(crate) fn watch_asleep(&self) -> watch::Receiver<bool> {
        self.asleep.subscribe()
    }

    /// Refuses all further writes, and ends the background jobs. This cannot be undone.
    pub(crate) fn begin_stopping(&self) {
        self.stopping.send_replace(true);
    }

    /// Returns whether [`Self::begin_stopping`] was called.
    pub(crate) fn is_stopping(&self) -> bool {
        *self.stopping.borrow()
    }

    /// Returns a channel that holds [`Self::is_stopping`].
    pub(crate) fn watch_stopping(&self) -> watch::Receiver<bool> {
        self.stopping.subscribe()
    }

    /// Records whether the disk hangs, and returns whether that is a change.
    pub(crate) fn set_disk_hangs(&self, hangs: bool) -> bool {
        self.disk_hangs.send_if_modified(|hung| std::mem::replace(hung, hangs) != hangs)
    }

    /// Returns whether the disk has blocked the log for as long as a failover takes.
    pub(crate) fn disk_hangs(&self) -> bool {
        *self.disk_hangs.borrow()
    }

    /// Returns a channel that holds [`Self::disk_hangs`].
    pub(crate) fn watch_disk_hangs(&self) -> watch::Receiver<bool> {
        self.disk_hangs.subscribe()
    }
}
