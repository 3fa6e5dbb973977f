//! Finds, suspends and kills the processes of a run.
//!
//! Agents give each tool its own process group, and tools leave children behind. So a process
//! belongs to a run if it has the agent's group, the run's environment mark, or a parent that
//! belongs to the run.

use std::collections::BTreeSet;
use std::time::Duration;

use nexus_rt::process_table::{Process, own_processes, own_processes_blocking};
use rustix::process::{Pid, Signal, kill_process, kill_process_group};
use tokio::time::{Instant, sleep};

use super::environment::ENV_RUN;

/// Interval for checking that the processes are gone.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Time to wait after `SIGKILL`. A process that is blocked on a broken disk never exits.
const SIGKILL_TIMEOUT: Duration = Duration::from_secs(3);
/// Maximum number of scans for processes that were forked while their parents were being suspended.
const SUSPEND_SCANS_MAX: usize = 20;

/// The processes of a run.
#[derive(Debug)]
pub(super) struct ProcessTree<'a> {
    /// The run's id, which is the mark.
    pub(super) run: &'a str,
    /// The agent's process group, while its id cannot have been reused.
    pub(super) group: Option<Pid>,
}

/// The ids of suspended processes.
#[derive(Debug)]
pub(super) struct Suspended(BTreeSet<i32>);

impl Suspended {
    /// Lets the processes continue.
    pub(super) fn resume(self) {
        self.signal(Signal::CONT);
    }

    /// Signals the newest process first: the kernel wakes a suspended group that loses its parent.
    fn signal(&self, signal: Signal) {
        self.0.iter().rev().for_each(|id| send(*id, signal));
    }
}

impl ProcessTree<'_> {
    /// Signals the agent's process group, which needs no scan.
    fn signal_group(&self, signal: Signal) {
        if let Some(group) = self.group {
            // It may have ended.
            kill_process_group(group, signal).ok();
        }
    }

    /// Suspends the agent at once, and then the commands that it has started.
    pub(super) async fn suspend(&self) -> Suspended {
        self.signal_group(Signal::STOP);
        // The agent must be resumed even if the process table cannot be read.
        let mut suspended = BTreeSet::from_iter(self.group.map(|it| it.as_raw_nonzero().get()));
        for _ in 0..SUSPEND_SCANS_MAX {
            let members = self.members(&suspended).await;
            if members.is_subset(&suspended) {
                break;
            }
            members.difference(&suspended).for_each(|id| send(*id, Signal::STOP));
            suspended.extend(members);
        }
        Suspended(suspended)
    }

    /// Finds the processes, in order to resume those that the watchdog has suspended.
    pub(super) async fn find(&self) -> Suspended {
        let leader = BTreeSet::from_iter(self.group.map(|it| it.as_raw_nonzero().get()));
        Suspended(&self.members(&leader).await | &leader)
    }

    /// Kills the processes without letting them run again, and returns when none is left.
    pub(super) async fn kill(&self) {
        self.suspend().await.signal(Signal::KILL);
        self.end(Duration::ZERO).await;
    }

    /// Sends `SIGKILL` to the processes, for a caller that cannot await. It blocks for one scan.
    pub(super) fn kill_blocking(&self) {
        // The group stays alive during the scan, so that its children can be found.
        self.signal_group(Signal::STOP);
        let processes = own_processes_blocking(Some(&self.mark()));
        for id in self.members_among(processes, &BTreeSet::new()) {
            send(id, Signal::KILL);
        }
        self.signal_group(Signal::KILL);
    }

    /// Sends `SIGTERM`, then `SIGKILL` after `kill_grace`, and returns when no process is left.
    pub(super) async fn end(&self, kill_grace: Duration) {
        let begun = Instant::now();
        let mut signalled = BTreeSet::new();
        let mut members = BTreeSet::new();
        loop {
            members = self.members(&members).await;
            let waited = begun.elapsed();
            if members.is_empty() {
                return;
            }
            if waited > kill_grace + SIGKILL_TIMEOUT {
                tracing::warn!(run = self.run, left = members.len(), "processes did not exit");
                return;
            }
            for &id in &members {
                let signal = if waited >= kill_grace { Signal::KILL } else { Signal::TERM };
                if signalled.insert(id) || signal == Signal::KILL {
                    send(id, signal);
                }
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Finds the processes. Those found `before` still count after their parent has exited.
    async fn members(&self, before: &BTreeSet<i32>) -> BTreeSet<i32> {
        self.members_among(own_processes(Some(self.mark())).await, before)
    }

    /// Returns the entry that the processes have in their environment.
    pub(super) fn mark(&self) -> String {
        format!("{ENV_RUN}={}", self.run)
    }

    fn members_among(&self, mut others: Vec<Process>, before: &BTreeSet<i32>) -> BTreeSet<i32> {
        // An agent may have restarted this node.
        others.retain(|process| u32::try_from(process.id) != Ok(std::process::id()));
        let group = self.group.map(|group| group.as_raw_nonzero().get());
        let mut members = BTreeSet::new();
        loop {
            let known = members.len();
            others.retain(|process| {
                let belongs = Some(process.group) == group
                    || before.contains(&process.id)
                    || members.contains(&process.parent)
                    || process.is_marked;
                if belongs {
                    members.insert(process.id);
                }
                !belongs
            });
            if members.len() == known {
                return members;
            }
        }
    }
}

fn send(id: i32, signal: Signal) {
    if let Some(process) = Pid::from_raw(id) {
        // It may have ended since.
        kill_process(process, signal).ok();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn process_tree_excludes_the_node() {
        let group = Some(rustix::process::getpgrp());
        let members = ProcessTree { run: "run_0", group }.members(&BTreeSet::new()).await;
        let own = i32::try_from(std::process::id()).unwrap();
        assert!(!members.contains(&own), "{members:?}");
    }
}
