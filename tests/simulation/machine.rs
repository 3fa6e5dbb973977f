//! A simulated machine, and the process that runs its node.

use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use nexus_domain::NodeId;
use nexus_raft::transport::memory::MemoryNet;
use nexus_raft::{Cluster, Config, RaftProbe, Role};
use nexus_rt::simulation::Host;
use tokio::runtime::{Builder, Runtime};
use tracing::Span;

use crate::disk::Disk;
use crate::time::{MachineClock, Time};
use crate::workload::Node;

/// The offset of a monotonic clock from its runtime's timer ticks. Every timer so fires one
/// millisecond late, as real ones do, and a loop that sleeps for zero time lets time pass.
const CLOCK_PHASE: Duration = Duration::from_micros(500);

/// A machine, which outlives its processes.
pub(crate) struct Machine {
    pub(crate) name: String,
    pub(crate) role: Role,
    pub(crate) is_portable: bool,
    pub(crate) clock: Arc<MachineClock>,
    /// The node id; `None` before the machine is admitted, and after it is gone for good.
    pub(crate) id: Option<NodeId>,
    /// The data folder of the running process, or else of the next one.
    pub(crate) data: PathBuf,
    pub(crate) boots: u32,
    /// The state version of the installed release.
    pub(crate) state_version: u32,
    pub(crate) process: Option<Process>,
    /// True while a fault controls the process, so that no other fault does.
    pub(crate) is_claimed: bool,
}

impl Machine {
    /// Returns the node if it is open and being stepped.
    pub(crate) fn running(&self) -> Option<&Node> {
        self.process.as_ref().filter(|process| process.frozen.is_none())?.node.as_ref()
    }
}

/// The reason why a process is not stepped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Freeze {
    /// The machine sleeps, and its monotonic clock stops.
    Suspended,
    /// The process is stopped while all clocks run, as after `SIGSTOP`.
    Paused,
    /// The process has ended. It is kept so that its connections are silent instead of closed.
    Dead,
}

/// One boot of a machine.
pub(crate) struct Process {
    pub(crate) host: Arc<Host>,
    pub(crate) disk: Arc<Disk>,
    /// The result of opening the folder, until the world takes it.
    pub(crate) opened: Arc<OnceLock<Result<Cluster, String>>>,
    pub(crate) node: Option<Node>,
    /// The state that the invariants saw last.
    pub(crate) probe: RaftProbe,
    /// The reason and the start time of a freeze.
    pub(crate) frozen: Option<(Freeze, u64)>,
    /// The time by which the monotonic clock jumps before the next step.
    pub(crate) behind_millis: u64,
    /// True once the node was told to stop.
    pub(crate) is_stopping: bool,
    span: Span,
    runtime: Runtime,
}

impl Process {
    /// Creates a process that runs nothing yet.
    pub(crate) fn new(name: &str, disk: Disk) -> Self {
        let runtime = Builder::new_current_thread().enable_time().start_paused(true).build();
        let runtime = runtime.unwrap();
        let disk = Arc::new(disk);
        runtime.block_on(async { tokio::time::advance(CLOCK_PHASE).await });
        Self {
            host: Host::new(runtime.handle(), disk.clone()),
            disk,
            opened: Arc::default(),
            node: None,
            probe: RaftProbe::default(),
            frozen: None,
            behind_millis: 0,
            is_stopping: false,
            span: tracing::error_span!("on", machine = %name),
            runtime,
        }
    }

    /// Begins to open the node.
    pub(crate) fn open(&self, net: MemoryNet, config: Config, state_version: u32) {
        let opened = self.opened.clone();
        self.host.jobs.spawn("open", async move {
            let cluster =
                Box::pin(Cluster::open_release_in_memory(&net, config, state_version)).await;
            opened.set(cluster.map_err(|error| nexus_rt::error_chain(&error))).unwrap();
        });
    }

    /// Runs code on this machine without letting time pass.
    pub(crate) fn enter<T>(&self, run: impl FnOnce() -> T) -> T {
        let _runtime = self.runtime.enter();
        self.host.enter(run)
    }

    /// Runs the process for one round, unless it is frozen.
    pub(crate) fn step(&mut self, time: &Time, millis: u64) {
        match self.frozen {
            None => {}
            Some((Freeze::Paused, _)) => return self.behind_millis += millis,
            Some((Freeze::Suspended | Freeze::Dead, _)) => return,
        }
        let behind = Duration::from_millis(std::mem::take(&mut self.behind_millis));
        let step = async {
            if !behind.is_zero() {
                tokio::time::advance(behind).await;
            }
            // A paused runtime jumps from timer to timer whenever all its tasks wait.
            time.follow(tokio::time::sleep(Duration::from_millis(millis - 1))).await;
        };
        self.span.in_scope(|| self.host.enter(|| self.runtime.block_on(step)));
    }
}
