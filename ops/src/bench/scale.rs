//! Read latency at scale: the same calls on a node that holds one page of everything, and on one
//! that holds a hundred thousand messages and related data.
//!
//! Both nodes run at the same time and are called alternately, so that background activity affects
//! both alike. The near-empty node holds as many rows of each kind as the largest page has, so both
//! return the same number of rows, and only the lookup differs. Each of the two can also be the
//! leader of a three-node cluster.

mod calls;
mod fill;
mod report;

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context as _;
use fill::Filled;
use nexus_rt::boxed;
use nexus_rt::process_table::load_average;
pub use report::{CallReport, MemoryReport, ScaleReport, SideReport, Target};
use serde::{Deserialize, Serialize};

use super::folder;
use crate::harness::full_node::{Caller, Program};
use crate::harness::members::{self, Member};

/// The maximum resident memory of a node.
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
    /// Online conversations. The same number of others is offline.
    pub conversations: u64,
    /// Instances that wrote all of it.
    pub instances: u64,
}

impl Amounts {
    /// One page of everything, at the maximum page size. Peers are not paged.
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
    pub const FULL: Self = Self {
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
    /// The number of nodes in each of the two clusters: 1 or 3.
    pub nodes: usize,
    /// The amount of data on the near-empty node.
    pub near_empty: Amounts,
    /// The amount of data on the full node.
    pub full: Amounts,
    /// The number of rounds over all calls.
    pub rounds: usize,
    /// The repetitions of each call per node and round.
    pub calls: usize,
    /// The idle time of both nodes before the measurement.
    pub idle: Duration,
    /// Reports progress.
    pub progress: fn(&str),
}

/// A running node, with the ids of its data.
struct FilledNode {
    /// The nodes of its cluster, of which it is the first.
    members: Vec<Member>,
    caller: Caller,
    /// Gives the caller access to the web UI.
    session: crate::harness::full_node::WebSession,
    filled: Filled,
}

impl FilledNode {
    async fn new(
        options: &ScaleOptions,
        root: &Path,
        amounts: Amounts,
        name: &str,
    ) -> anyhow::Result<Self> {
        let members = members::start(&options.up, root, options.nodes).await?;
        let caller = members.first().context("no node")?.caller.clone();
        let say = |text: &str| (options.progress)(&format!("{name}: {text}"));
        let filled = fill::fill(&caller, amounts, &say).await.with_context(|| name.to_owned())?;
        let session = caller.sign_in_as("bench").await?;
        Ok(Self { members, caller, session, filled })
    }

    fn resident(&self) -> anyhow::Result<u64> {
        members::largest_resident_bytes(&self.members)
    }
}

/// Fills two nodes and measures the latency of calls on each.
///
/// # Errors
/// If a node does not start, refuses a call, or the folder cannot be written.
#[boxed]
pub async fn run_scale(options: &ScaleOptions) -> anyhow::Result<ScaleReport> {
    let root = folder::data(&options.folder);
    let load_before = load_average();
    let near_empty =
        FilledNode::new(options, &root.join("page"), options.near_empty, "near-empty").await?;
    let full = FilledNode::new(options, &root.join("much"), options.full, "full").await?;
    let mut memory = MemoryReport { filled: full.resident()?, ..MemoryReport::default() };
    (options.progress)(&format!("idle for {} s", options.idle.as_secs()));
    tokio::time::sleep(options.idle).await;
    memory.idle = full.resident()?;
    memory.near_empty_idle = near_empty.resident()?;
    let calls = calls::measure(options, &near_empty, &full).await?;
    memory.called = full.resident()?;
    for mut member in near_empty.members.into_iter().chain(full.members) {
        member.node.kill().await?;
    }
    std::fs::remove_dir_all(&root).with_context(|| root.display().to_string())?;
    Ok(ScaleReport {
        load_before,
        load_after: load_average(),
        near_empty: options.near_empty,
        full: options.full,
        idle_seconds: options.idle.as_secs(),
        calls,
        memory,
    })
}
