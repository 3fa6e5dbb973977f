//! Read latency at scale: the same calls on a node that holds one page of everything, and on one
//! that holds a hundred thousand messages and related data.
//!
//! Both nodes run at the same time and are called in turn, one call here and one there, so that
//! whatever else the machine does falls on both alike. The near-empty one holds as many rows of
//! each kind as the largest page has: both answer with the same number of rows, and what differs is
//! finding them.

mod calls;
mod fill;
mod report;

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context as _;
use nexus_rt::process_table::load_average;
use serde::{Deserialize, Serialize};

pub use report::{CallReport, MemoryReport, ScaleReport, SideReport, Target};

use super::process::Program;
use super::usage::resident_bytes;
use super::whole::{Caller, Whole};
use fill::Filled;

/// Resident bytes that a node may have.
pub const RESIDENT_BYTES_MAX: u64 = 150_000_000;

/// The amount of data on a node.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Amounts {
    /// Messages of the global chat.
    pub messages: u64,
    /// Meetings, each with three messages.
    pub meetings: u64,
    /// Tasks.
    pub tasks: u64,
    /// Projects, each with notes and a file.
    pub projects: u64,
    /// Documents.
    pub documents: u64,
    /// Conversations that are there.
    pub conversations: u64,
    /// Instances that wrote all of it.
    pub instances: u64,
}

impl Amounts {
    /// One page of everything, as long as pages may be; peers are not paged.
    pub const PAGE: Self = Self {
        messages: 500,
        meetings: 200,
        tasks: 500,
        projects: 200,
        documents: 1_000,
        conversations: 50,
        instances: 50,
    };

    /// The data that a team accumulates in months.
    pub const MUCH: Self = Self {
        messages: 100_000,
        meetings: 1_000,
        tasks: 10_000,
        projects: 1_000,
        documents: 2_000,
        conversations: 50,
        instances: 1_000,
    };
}

/// The benchmark's options.
#[derive(Clone, Debug)]
pub struct ScaleOptions {
    /// The parent of the temporary data folders.
    pub folder: PathBuf,
    /// The command that starts a full node: `nexus up`.
    pub up: Program,
    /// The amount of data on the full node.
    pub much: Amounts,
    /// The number of rounds over all calls.
    pub rounds: usize,
    /// The repetitions of each call per node and round.
    pub calls: usize,
    /// The idle time of both nodes before the measurement.
    pub idle: Duration,
    /// Reports progress.
    pub progress: fn(&str),
}

/// A node with what it holds.
struct Side {
    node: Whole,
    caller: Caller,
    /// Gives the caller access to the web UI.
    session: super::whole::WebSession,
    filled: Filled,
}

impl Side {
    async fn new(
        options: &ScaleOptions,
        data: &Path,
        amounts: Amounts,
        name: &str,
    ) -> anyhow::Result<Self> {
        let node = Whole::new(&options.up, data, &[]).await?;
        let caller = node.caller(data)?;
        let say = |text: &str| (options.progress)(&format!("{name}: {text}"));
        let filled = fill::fill(&caller, amounts, &say).await.with_context(|| name.to_owned())?;
        let session = caller.let_in().await?;
        Ok(Self { node, caller, session, filled })
    }

    fn resident(&self) -> anyhow::Result<u64> {
        resident_bytes(self.node.id()?)
    }
}

/// Fills two nodes and measures the latency of calls on each.
///
/// # Errors
/// When a node does not start, refuses a call, or the folder cannot be written.
pub async fn run_scale(options: &ScaleOptions) -> anyhow::Result<ScaleReport> {
    let root = options.folder.join(format!("nexus-bench-scale-{}", std::process::id()));
    let load_before = load_average();
    let mut page = Side::new(options, &root.join("page"), Amounts::PAGE, "near-empty").await?;
    let mut much = Side::new(options, &root.join("much"), options.much, "full").await?;
    let mut memory = MemoryReport { filled: much.resident()?, ..MemoryReport::default() };
    (options.progress)(&format!("idle for {} s", options.idle.as_secs()));
    tokio::time::sleep(options.idle).await;
    memory.idle = much.resident()?;
    memory.near_empty_idle = page.resident()?;
    let calls = calls::measure(options, &page, &much).await?;
    memory.called = much.resident()?;
    page.node.kill().await?;
    much.node.kill().await?;
    std::fs::remove_dir_all(&root).with_context(|| root.display().to_string())?;
    Ok(ScaleReport {
        load_before,
        load_after: load_average(),
        near_empty: Amounts::PAGE,
        full: options.much,
        idle_seconds: options.idle.as_secs(),
        calls,
        memory,
    })
}
