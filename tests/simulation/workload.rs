//! The interface between the engine and the work that runs on the simulated cluster.

use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

use nexus_raft::Cluster;
use nexus_rt::{Clock, Jobs};

use crate::time::MachineClock;
use crate::trace::Trace;

/// One boot of one machine. A workload must not keep a node beyond the jobs that it spawns on it.
#[derive(Clone, Debug)]
pub(crate) struct Node {
    /// The machine's number. A machine that joins gets a new one.
    pub(crate) machine: usize,
    /// The machine's name in the cluster.
    pub(crate) name: String,
    pub(crate) cluster: Cluster,
    pub(crate) jobs: Jobs,
    pub(crate) clock: Arc<dyn Clock>,
    /// The same clock, for invariants that need the true time.
    pub(crate) true_clock: Arc<MachineClock>,
    /// The data folder. Its path changes with each boot, and its files are carried over.
    pub(crate) data: PathBuf,
    pub(crate) trace: Trace,
}

/// Work that runs on every machine, with its invariants.
///
/// All randomness must come from the seed, and all time from `tokio::time` or the node's clock.
pub(crate) trait Workload {
    /// Spawns the workload's jobs on `node.jobs`. They die in a crash and freeze in a suspend. Each
    /// boot has a seed of its own.
    fn boot(&self, node: &Node, seed: u64);

    /// Checks invariants on the local state, after the node has applied more entries. After a power
    /// failure, a node's state may be older than at the previous check.
    fn check(&self, node: &Node) -> Result<(), Violation>;

    /// Notes that a machine and its disk are gone for good.
    fn machine_lost(&self, _machine: usize) {}

    /// Begins no new work from now on: the faults have ended.
    fn wind_down(&self);

    /// Describes the work that has not finished yet. All of it must finish once the cluster heals.
    fn unfinished(&self, nodes: &[Node]) -> Option<String>;

    /// Checks the final result, when all nodes have the same state.
    fn verify(&self, nodes: &[Node]) -> Result<(), Violation>;
}

/// A broken invariant.
#[derive(Clone, Debug)]
pub(crate) struct Violation {
    invariant: &'static str,
    detail: String,
}

impl Violation {
    pub(crate) fn new(invariant: &'static str, detail: impl fmt::Display) -> Self {
        Self { invariant, detail: detail.to_string() }
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.invariant, self.detail)
    }
}

impl From<nexus_raft::ReadError> for Violation {
    fn from(error: nexus_raft::ReadError) -> Self {
        Self::new("readable state", error)
    }
}
