//! Benchmarks: the write throughput of three nodes, a node's start time, and its resource use.
//!
//! Ordinary nodes run on loopback, one process each, with everything flushed to disk as always.
//! The process that measures calls them over HTTP.
//!
//! The benchmarks only report: the numbers depend on the machine and on its other load, so the load
//! average is part of the report.

mod failover;
mod file;
mod folder;
mod report;
mod scale;
mod start;
mod wake;
mod writes;

use std::path::PathBuf;
use std::time::Duration;

pub use failover::{FailoverOptions, FailoverReport, IdleUse, run_failover};
pub use file::{FileOptions, FileReport, Phase, run_file};
pub use folder::remove_data;
use nexus_rt::boxed;
pub use report::{Report, StartReport, ToolReport, WriteReport};
pub use scale::{
    Amounts, CallReport, MemoryReport, RESIDENT_BYTES_MAX, ScaleOptions, ScaleReport, SideReport,
    Target, run_scale,
};
pub use wake::{IdleReport, Percentiles, WakeOptions, WakeReport, run_wake};
pub use writes::Round;

pub use crate::harness::MESSAGE_BYTES;
pub use crate::harness::driver::Placement;
use crate::harness::full_node::Caller;
pub use crate::harness::full_node::Program;

/// A running node that takes tool calls.
#[derive(Clone, Debug)]
pub struct ToolCalls {
    /// Its address, such as `http://127.0.0.1:5688`.
    pub url: String,
    /// Its token.
    pub token: String,
}

/// The benchmark's options.
#[derive(Clone, Debug)]
pub struct Options {
    /// The parent of the temporary data folders, which selects the disk that is measured.
    pub folder: PathBuf,
    /// The command that starts a node, `nexus up`. Further arguments are appended.
    pub up: Program,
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
    pub fn new(folder: PathBuf, up: Program) -> Self {
        Self {
            folder,
            up,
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
}

/// Runs the benchmark.
///
/// # Errors
/// If a node does not start or fails, or the folder cannot be written.
#[boxed]
pub async fn run(options: Options) -> anyhow::Result<Report> {
    let mut report = Report::begin();
    if !options.clients.is_empty() {
        report.writes = writes::measure(&options).await?;
    }
    if let Some(tools) = &options.tools {
        let node = Caller::new(&tools.url, &tools.token)?;
        for clients in &options.clients {
            report.tools.push(writes::measure_node(&node, *clients, &options).await?);
        }
    }
    if options.messages > 0 {
        report.start = Some(start::measure(&options).await?);
    }
    report.end();
    Ok(report)
}
