//! Fencing: a deadline after which a run or a command may not act, because its work may have
//! gone elsewhere.
//!
//! The deadline is in boot time, which includes sleep. While the fence is closed:
//!
//! - the agent starts no tool call, even if it wakes before the node does. Claude Code asks the
//!   node and gets no input, and Codex waits at its [`Gate`](super::gate::Gate);
//! - the processes are suspended, by the node or, if that hangs, by the [`Watchdog`];
//! - a stop kills them without letting them run again.
//!
//! The kernel wakes all processes at once after a sleep. So a command that is running by then
//! continues until the node has noticed, within [`CHECK_INTERVAL`], and has scanned the process
//! table. An agent that has neither of the two checks can start a tool call until the node notices.

use std::convert::Infallible;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use nexus_rt::{CancellationToken, Clock, boxed, lock};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep, timeout};

use super::exchange::Input;
use super::process_tree::ProcessTree;
use super::watchdog::Watchdog;
use super::{Limits, Runs};

/// The interval for checking a deadline. A timer would not do: timers stop during sleep.
pub(super) const CHECK_INTERVAL: Duration = Duration::from_millis(20);
/// The longest wait for a suspension. A run that has no process yet never reports one.
const SUSPEND_TIMEOUT: Duration = Duration::from_millis(500);
/// The number of renewals after a lapse that undo a `SIGSTOP` of the watchdog. One is not enough if
/// the watchdog could not be replaced, and fires just before it reads the first.
const CONTINUES_AFTER_LAPSE: u8 = 3;

/// The deadline of one run, or of commands that run one after another.
#[derive(Debug)]
pub struct Fence {
    clock: Arc<dyn Clock>,
    /// The boot time at which the fence closes; `None` for never.
    deadline: watch::Sender<Option<u64>>,
    processes: watch::Sender<Processes>,
    /// The queue of inputs, if this is the fence of a run.
    inputs: Option<mpsc::Sender<Input>>,
    /// True once the fence has had a deadline.
    is_used: AtomicBool,
}

/// The state of a run's processes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Processes {
    Running,
    Suspending,
    Suspended,
}

impl Fence {
    /// Creates a fence for commands. It is closed until the first [`Self::allow_until`].
    pub fn new(clock: &Arc<dyn Clock>) -> Self {
        Self {
            clock: Arc::clone(clock),
            deadline: watch::Sender::new(Some(0)),
            processes: watch::Sender::new(Processes::Running),
            inputs: None,
            is_used: AtomicBool::new(false),
        }
    }

    /// Creates the fence of a run, without a deadline. `inputs` is the run's queue of inputs.
    pub(super) fn of_run(clock: &Arc<dyn Clock>, inputs: &mpsc::Sender<Input>) -> Arc<Self> {
        let deadline = watch::Sender::new(None);
        let inputs = Some(inputs.clone());
        Arc::new(Self { deadline, inputs, ..Self::new(clock) })
    }

    /// Opens the fence until a boot time, or without a limit.
    pub fn allow_until(&self, boot_millis: Option<u64>) {
        self.is_used.fetch_or(boot_millis.is_some(), Ordering::Relaxed);
        self.deadline.send_replace(boot_millis);
    }

    /// Returns whether the fence has ever had a deadline.
    pub(super) fn is_used(&self) -> bool {
        self.is_used.load(Ordering::Relaxed)
    }

    /// Returns whether the run must not act, or some of its processes are still suspended.
    pub(super) fn is_closed(&self) -> bool {
        let deadline = *self.deadline.borrow();
        !self.allows(deadline) || *self.processes.borrow() != Processes::Running
    }

    /// Waits until the run may act.
    pub(super) async fn opened(&self) {
        let mut deadlines = self.deadline.subscribe();
        // The sender outlives this call.
        deadlines.wait_for(|deadline| self.allows(*deadline)).await.ok();
    }

    /// Waits for a duration, not counting the time in which the fence is closed.
    pub(super) async fn sleep_while_open(&self, mut left: Duration) {
        loop {
            self.opened().await;
            let begun = Instant::now();
            tokio::select! {
                biased;
                () = self.closed() => left = left.saturating_sub(begun.elapsed()),
                () = sleep(left) => return,
            }
        }
    }

    /// Suspends the processes whenever the fence is closed.
    pub(super) async fn enforce(&self, tree: &ProcessTree<'_>) -> Infallible {
        // An earlier command may have been killed while it was suspended.
        self.processes.send_replace(Processes::Running);
        tokio::select! {
            biased;
            never = self.suspend_while_closed(tree) => never,
            never = self.drive_watchdog(tree) => never,
        }
    }

    /// Returns once the run is stopped while it is suspended; the caller must then kill it. Until
    /// then, keeps a suspended agent from counting as unresponsive.
    pub(super) async fn stopped_while_suspended(&self, stop: &CancellationToken, limits: &Limits) {
        let mut processes = self.processes.subscribe();
        loop {
            // The sender outlives this call.
            processes.wait_for(|state| *state == Processes::Suspended).await.ok();
            if stop.is_cancelled() {
                return;
            }
            if let Some(inputs) = &self.inputs {
                // The inputs in a full queue have the same effect.
                inputs.try_send(Input::KeepAlive).ok();
            }
            tokio::select! {
                () = stop.cancelled() => {}
                _changed = processes.changed() => {}
                () = sleep(limits.idle / 2) => {}
            }
        }
    }

    async fn suspend_while_closed(&self, tree: &ProcessTree<'_>) -> Infallible {
        loop {
            self.closed().await;
            self.processes.send_replace(Processes::Suspending);
            let suspended = tree.suspend().await;
            self.processes.send_replace(Processes::Suspended);
            tracing::debug!(run = tree.run, "run suspended");
            self.opened().await;
            suspended.resume();
            self.processes.send_replace(Processes::Running);
        }
    }

    fn allows(&self, deadline: Option<u64>) -> bool {
        deadline.is_none_or(|deadline| self.clock.boot_millis() < deadline)
    }

    /// Waits until the run must not act.
    async fn closed(&self) {
        let mut deadlines = self.deadline.subscribe();
        loop {
            let deadline = *deadlines.borrow_and_update();
            if !self.allows(deadline) {
                return;
            }
            tokio::select! {
                _changed = deadlines.changed() => {}
                () = sleep(CHECK_INTERVAL), if deadline.is_some() => {}
            }
        }
    }

    /// Starts a watchdog at the first deadline, and passes every change on to it.
    async fn drive_watchdog(&self, tree: &ProcessTree<'_>) -> Infallible {
        let mut deadlines = self.deadline.subscribe();
        deadlines.wait_for(Option::is_some).await.ok();
        let Some(mut watchdog) = Watchdog::start(tree) else {
            return std::future::pending().await;
        };
        let mut previous = None;
        let mut continues = 0;
        loop {
            let deadline = *deadlines.borrow_and_update();
            let left = deadline.map(|deadline| deadline.saturating_sub(self.clock.boot_millis()));
            if !self.allows(previous) {
                // The old watchdog may be in the middle of a scan, and would suspend the run again.
                watchdog = Watchdog::start(tree).unwrap_or(watchdog);
                continues = CONTINUES_AFTER_LAPSE;
            }
            watchdog.set(left.map(Duration::from_millis)).await;
            if continues > 0 && !self.is_closed() {
                let found = tree.find().await;
                // The fence may have closed during the scan.
                if !self.is_closed() {
                    found.resume();
                    continues -= 1;
                }
            }
            previous = deadline;
            deadlines.changed().await.ok();
        }
    }
}

impl Runs {
    /// Lets a run act until a boot time, or without a limit. After that time its processes are
    /// suspended until the next call, and a stop kills them.
    pub fn allow_until(&self, run: &str, boot_millis: Option<u64>) {
        let fence = lock(&self.0.table).fence(run);
        if let Some(fence) = fence {
            fence.allow_until(boot_millis);
        }
    }

    /// Suspends a run until the next [`Runs::allow_until`], and waits for its processes to stop.
    #[boxed]
    pub async fn suspend(&self, run: &str) {
        let Some(fence) = lock(&self.0.table).fence(run) else { return };
        fence.allow_until(Some(0));
        let mut processes = fence.processes.subscribe();
        let suspended = processes.wait_for(|state| *state == Processes::Suspended);
        timeout(SUSPEND_TIMEOUT, suspended).await.ok();
    }

    /// Returns whether a run in a folder is running or queued.
    pub fn is_active_in(&self, folder: &Path) -> bool {
        let real = folder.canonicalize().unwrap_or_else(|_| folder.to_owned());
        !lock(&self.0.table).active_in(&[folder, real.as_path()]).is_empty()
    }

    /// Kills the suspended runs in a folder, and waits until no run has processes there. That
    /// includes the runs of an earlier node process.
    #[boxed]
    pub async fn vacate(&self, folder: &Path) {
        let real = folder.canonicalize().unwrap_or_else(|_| folder.to_owned());
        let mut changes = self.changes();
        loop {
            let active = lock(&self.0.table).active_in(&[folder, real.as_path()]);
            for run in &active {
                let fence = lock(&self.0.table).fence(run);
                if fence.is_some_and(|fence| fence.is_closed()) {
                    self.stop(run);
                }
            }
            if active.is_empty() || changes.changed().await.is_err() {
                return;
            }
        }
    }
}
