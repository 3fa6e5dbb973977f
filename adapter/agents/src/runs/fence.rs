//! Fencing: a deadline after which a run may not act, because its work may have gone elsewhere.
//!
//! The deadline is in boot time, which includes sleep. While the fence is closed:
//!
//! - the agent gets no input. Claude Code asks the node before each tool call of a confined run, so
//!   it starts none, even if it wakes before the node does;
//! - the run's processes are suspended, by the node or, if that hangs, by the [`Watchdog`];
//! - a stop kills them without letting them run again.
//!
//! A command that is running when the machine wakes continues until the node has noticed and has
//! scanned the process table. An agent that asks nobody can start a tool call until the node has
//! noticed: for up to [`CHECK_INTERVAL`].

use std::convert::Infallible;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use nexus_rt::{CancellationToken, Clock, lock};
use rustix::process::Signal;
use tokio::sync::{mpsc, watch};
use tokio::time::{sleep, timeout};

use super::exchange::Input;
use super::process_tree::ProcessTree;
use super::watchdog::Watchdog;
use super::{Limits, Runs};

/// The interval for checking a deadline. A timer would not do: timers stop during sleep.
const CHECK_INTERVAL: Duration = Duration::from_millis(20);
/// The longest wait for a suspension. A run that has no process yet never reports one.
const SUSPEND_TIMEOUT: Duration = Duration::from_millis(500);
/// The number of renewals after a lapse that undo a `SIGSTOP` of the watchdog. One is not enough,
/// because the watchdog may fire just before it reads the first.
const CONTINUES_AFTER_LAPSE: u8 = 3;

/// The deadline of one run.
#[derive(Debug)]
pub(super) struct Fence {
    clock: Arc<dyn Clock>,
    /// The boot time at which the fence closes; `None` for never.
    deadline: watch::Sender<Option<u64>>,
    processes: watch::Sender<Processes>,
    inputs: mpsc::Sender<Input>,
}

/// The state of a run's processes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Processes {
    Running,
    Suspending,
    Suspended,
}

impl Fence {
    /// Creates a fence without a deadline. `inputs` is the run's queue of inputs.
    pub(super) fn new(clock: &Arc<dyn Clock>, inputs: &mpsc::Sender<Input>) -> Arc<Self> {
        Arc::new(Self {
            clock: Arc::clone(clock),
            deadline: watch::Sender::new(None),
            processes: watch::Sender::new(Processes::Running),
            inputs: inputs.clone(),
        })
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

    /// Suspends the processes whenever the fence is closed. Returns if the run is stopped while
    /// they are suspended; the caller must then kill them.
    pub(super) async fn enforce(
        &self,
        tree: &ProcessTree<'_>,
        stop: &CancellationToken,
        limits: &Limits,
    ) {
        let suspensions = async {
            loop {
                self.closed().await;
                self.processes.send_replace(Processes::Suspending);
                let suspended = tree.suspend().await;
                self.processes.send_replace(Processes::Suspended);
                tracing::debug!(run = tree.run, "run suspended");
                tokio::select! {
                    biased;
                    () = stop.cancelled() => return,
                    () = self.opened() => {}
                    never = self.keep_alive(limits) => match never {},
                }
                suspended.resume();
                self.processes.send_replace(Processes::Running);
            }
        };
        tokio::select! {
            biased;
            () = suspensions => {}
            never = self.drive_watchdog(tree) => match never {},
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

    /// Keeps a suspended agent from counting as unresponsive.
    async fn keep_alive(&self, limits: &Limits) -> Infallible {
        loop {
            // The inputs in a full queue have the same effect.
            self.inputs.try_send(Input::KeepAlive).ok();
            sleep(limits.idle / 2).await;
        }
    }

    /// Starts a watchdog at the first deadline, and passes every change on to it.
    async fn drive_watchdog(&self, tree: &ProcessTree<'_>) -> Infallible {
        let mut deadlines = self.deadline.subscribe();
        deadlines.wait_for(Option::is_some).await.ok();
        let Some(mut watchdog) = tree.group.and_then(Watchdog::start) else {
            return std::future::pending().await;
        };
        let (mut previous, mut continues) = (None, 0);
        loop {
            let deadline = *deadlines.borrow_and_update();
            let left = deadline.map(|deadline| deadline.saturating_sub(self.clock.boot_millis()));
            watchdog.set(left.map(Duration::from_millis)).await;
            if !self.allows(previous) {
                continues = CONTINUES_AFTER_LAPSE;
            }
            if continues > 0 && !self.is_closed() {
                tree.signal_group(Signal::CONT);
                continues -= 1;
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
            fence.deadline.send_replace(boot_millis);
        }
    }

    /// Suspends a run until the next [`Runs::allow_until`], and waits for its processes to stop.
    pub async fn suspend(&self, run: &str) {
        let Some(fence) = lock(&self.0.table).fence(run) else { return };
        fence.deadline.send_replace(Some(0));
        let mut processes = fence.processes.subscribe();
        let suspended = processes.wait_for(|state| *state == Processes::Suspended);
        timeout(SUSPEND_TIMEOUT, suspended).await.ok();
    }

    /// Kills the suspended runs in a folder, and waits until no run has processes there. That
    /// includes the runs of an earlier node process.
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
