//! The command line.

use std::path::PathBuf;
use std::time::Duration;

use clap::value_parser;

use crate::counts::{Kind, Probe};

/// Measure nexus and etcd from the outside, through their public APIs
#[derive(Debug, clap::Parser)]
#[command(name = "ops/benchmark", bin_name = "ops/benchmark", args_override_self = true)]
pub(crate) struct Flags {
    /// Parts to run [default: all but counts]
    #[arg(long, value_name = "PART,PART", value_delimiter = ',')]
    only: Vec<Part>,
    /// Number of rounds, in each of which both systems are measured
    #[arg(long, value_name = "N", default_value_t = 5,
          value_parser = value_parser!(u32).range(1..))]
    pub(crate) rounds: u32,
    /// Duration of a write load, in seconds. A read load takes half as long
    #[arg(long, value_name = "S", default_value = "2", value_parser = seconds)]
    pub(crate) seconds: Duration,
    /// Numbers of concurrent clients, each measured in turn [default: 1,16,64,256; for counts 1,64]
    #[arg(long, value_name = "N,N", value_delimiter = ',',
          value_parser = value_parser!(u16).range(1..=500))]
    clients: Vec<u16>,
    /// Kinds of writes to count [default: all]
    #[arg(long, value_name = "KIND,KIND", value_delimiter = ',')]
    pub(crate) kinds: Vec<Kind>,
    /// Sources of the counts [default: all]
    #[arg(long, value_name = "PROBE,PROBE", value_delimiter = ',')]
    pub(crate) probes: Vec<Probe>,
    /// Connections to each etcd node [default: the fastest of 1, 4, 16 and 64 in a trial]
    #[arg(long, value_name = "N", value_parser = value_parser!(u16).range(1..))]
    pub(crate) etcd_connections: Option<u16>,
    /// Number of times to kill each system's leader in a round
    #[arg(long, value_name = "N", default_value_t = 3,
          value_parser = value_parser!(u32).range(1..))]
    pub(crate) kills: u32,
    /// Messages in the full cluster
    #[arg(long, value_name = "N", default_value_t = 1_000_000)]
    pub(crate) messages: u64,
    /// Idle time over which processor use is measured, and before memory is, in seconds
    #[arg(long, value_name = "S", default_value_t = 30,
          value_parser = value_parser!(u32).range(1..))]
    pub(crate) idle: u32,
    /// The nexus binary
    #[arg(long, value_name = "PATH")]
    pub(crate) nexus: PathBuf,
    /// The etcd binary
    #[arg(long, value_name = "PATH", default_value = "etcd")]
    pub(crate) etcd: PathBuf,
    /// Folder for both systems' temporary data, on the disk to measure
    #[arg(long, value_name = "DIR", default_value = ".")]
    pub(crate) folder: PathBuf,
    /// Folder for report.md, report.json and the plots
    #[arg(long, value_name = "DIR", default_value = "benchmark-report")]
    pub(crate) report: PathBuf,
    /// Print the result as JSON
    #[arg(long)]
    pub(crate) json: bool,
    /// Only check the options
    #[arg(long, hide = true)]
    pub(crate) check_options: bool,
}

/// A part of the benchmark.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Part {
    /// Durable writes per second and their latency, against etcd
    Writes,
    /// Durable writes of 64 clients for a minute, against a burst and against etcd
    Sustained,
    /// Linearizable reads per second, against etcd
    Reads,
    /// Time from killing the leader to the next write, against etcd
    Failover,
    /// Time from sending a message to the wake-up on another node
    Wake,
    /// Processor use and memory of an idle, nearly empty cluster
    Idle,
    /// Latency of frequent calls and memory with many messages
    Scale,
    /// Instructions, lookups, system calls and other counts of one write
    Counts,
}

impl Flags {
    /// Returns whether a part is selected.
    pub(crate) fn has(&self, part: Part) -> bool {
        self.only.contains(&part) || (self.only.is_empty() && part != Part::Counts)
    }

    /// Returns the given numbers of clients, or else a part's own.
    pub(crate) fn clients_or<'a>(&'a self, default: &'a [u16]) -> &'a [u16] {
        if self.clients.is_empty() { default } else { &self.clients }
    }
}

fn seconds(text: &str) -> Result<Duration, &'static str> {
    let seconds = text.parse().ok().filter(|seconds| (0.1..=3600.0).contains(seconds));
    seconds.map(Duration::from_secs_f64).ok_or("use a number from 0.1 to 3600")
}
