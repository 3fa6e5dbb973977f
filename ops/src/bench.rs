//! Benchmarks: the write throughput of three nodes, a node's start time, and its resource use.
//!
//! Three nodes run on loopback, one process each, with everything flushed to disk as always.
//! Clients run inside them in closed loops through [`nexus_raft::Cluster::propose`]: each is a
//! conversation that writes messages of 256 bytes, one after the other. The process that measures
//! starts itself again as a node ([`node_main`]) and talks to it by lines of JSON on its standard
//! input and output.
//!
//! The benchmarks only report: the numbers depend on the machine and on its other load, so the load
//! average is part of the report.

mod cluster;
mod failover;
mod file;
mod folder;
mod full_node;
mod http;
mod latency;
mod load;
mod members;
mod node;
mod process;
mod protocol;
mod report;
mod scale;
mod start;
mod usage;
mod wake;

use std::path::PathBuf;
use std::time::Duration;

use anyhow::Context as _;
pub use cluster::{BenchCluster, Placement, Round, Workload};
pub use failover::{FailoverOptions, FailoverReport, IdleUse, run_failover};
pub use file::{FileOptions, FileReport, Phase, run_file};
pub use folder::remove_data;
pub use http::ToolCalls;
use nexus_rt::boxed;
pub use node::node_main;
pub use process::Program;
pub use report::{Report, StartReport, ToolReport, WriteReport};
pub use scale::{
    Amounts, CallReport, MemoryReport, RESIDENT_BYTES_MAX, ScaleOptions, ScaleReport, SideReport,
    Target, run_scale,
};
pub use wake::{IdleReport, Percentiles, WakeOptions, WakeReport, run_wake};

/// Bytes of one message.
pub const MESSAGE_BYTES: usize = 256;

/// The benchmark's options.
#[derive(Clone, Debug)]
pub struct Options {
    /// The parent of the temporary data folders, which selects the disk that is measured.
    pub folder: PathBuf,
    /// The command that starts a benchmark node: this binary and its hidden subcommand.
    pub node: Program,
    /// The command that starts a full node, `nexus up`, to measure the time to its ready line.
    /// Further arguments are appended.
    pub up: Option<Program>,
    /// The client counts, each run as a separate load.
    pub clients: Vec<usize>,
    /// The placements of the clients.
    pub places: Vec<Placement>,
    /// The number of repetitions of each load.
    pub rounds: usize,
    /// The warm-up time, which is not counted.
    pub warm: Duration,
    /// The measured time.
    pub run: Duration,
    /// Messages of the node whose start is measured; 0: it is not measured.
    pub messages: u64,
    /// The idle time of that node before its memory is read.
    pub idle: Duration,
    /// A node to send tool calls to.
    pub tools: Option<ToolCalls>,
}

impl Options {
    /// Returns the defaults of `nexus bench`.
    #[must_use]
    pub fn new(folder: PathBuf, node: Program) -> Self {
        Self {
            folder,
            node,
            up: None,
            clients: vec![1, 64, 256],
            places: vec![Placement::Leader],
            rounds: 3,
            warm: Duration::from_secs(1),
            run: Duration::from_secs(5),
            messages: 100_000,
            idle: Duration::from_secs(60),
            tools: None,
        }
    }

    /// Returns the loads, in order.
    pub fn workloads(&self) -> impl Iterator<Item = Workload> + '_ {
        self.places.iter().flat_map(move |place| {
            self.clients.iter().map(move |clients| Workload {
                clients: *clients,
                place: *place,
                bytes: MESSAGE_BYTES,
                warm: self.warm,
                run: self.run,
            })
        })
    }
}

/// Runs the benchmark.
///
/// # Errors
/// If a node does not start or fails, or the folder cannot be written.
#[boxed]
pub async fn run(options: Options) -> anyhow::Result<Report> {
    let mut report = Report::begin();
    if !options.clients.is_empty() {
        report.writes = writes(&options).await?;
    }
    if let Some(tools) = &options.tools {
        for clients in &options.clients {
            report.tools.push(http::measure(tools, *clients, options.warm, options.run).await?);
        }
    }
    if options.messages > 0 {
        report.start = Some(start::measure(&options).await?);
    }
    report.end();
    Ok(report)
}

async fn writes(options: &Options) -> anyhow::Result<Vec<WriteReport>> {
    let root = folder::data(&options.folder);
    std::fs::create_dir_all(&root).with_context(|| root.display().to_string())?;
    let mut cluster = BenchCluster::start(&options.node, &root).await?;
    let mut writes: Vec<WriteReport> = options.workloads().map(WriteReport::new).collect();
    // Round by round, not load by load, so that background activity affects all loads alike.
    for _ in 0..options.rounds {
        for (write, workload) in writes.iter_mut().zip(options.workloads()) {
            write.rounds.push(cluster.load(workload).await?);
        }
    }
    cluster.stop().await?;
    std::fs::remove_dir_all(&root).with_context(|| root.display().to_string())?;
    Ok(writes)
}
