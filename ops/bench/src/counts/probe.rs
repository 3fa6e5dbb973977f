//! The three ways in which nodes are observed.

use std::fmt;
use std::path::Path;

use anyhow::Context as _;
use futures::future::try_join_all;

use super::{Quantity, Totals, callgrind, strace};
use crate::cluster::Cluster;
use crate::workspace::Workspace;

/// A source of counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Probe {
    /// Instructions, allocations, and RocksDB's lookups and rows
    Callgrind,
    /// System calls, and bytes written to files
    Strace,
    /// Context switches and processor time
    Kernel,
}

impl fmt::Display for Probe {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Callgrind => "callgrind",
            Self::Strace => "strace",
            Self::Kernel => "kernel",
        })
    }
}

impl Probe {
    /// Returns the command line that precedes that of a node, and keeps the node's process id.
    pub(crate) fn launcher(self, folder: &Path) -> Vec<String> {
        match self {
            Self::Callgrind => callgrind::launcher(folder),
            Self::Strace => strace::launcher(folder),
            Self::Kernel => Vec::new(),
        }
    }

    /// Begins to count, and returns the totals that each node has already.
    pub(super) async fn begin(
        self,
        workspace: &Workspace,
        cluster: &Cluster,
    ) -> anyhow::Result<Vec<Totals>> {
        let folder = cluster.folder();
        let begin = async |process| match self {
            Self::Callgrind => callgrind::begin(workspace, folder, process).await,
            Self::Strace => strace::totals(folder, process),
            Self::Kernel => kernel_totals(process),
        };
        try_join_all(cluster.processes()?.into_iter().map(begin)).await
    }

    /// Returns each node's counts since [`Self::begin`] returned `before`. callgrind's profiles are
    /// saved as `profile`, followed by the node's number; the leader has 0.
    pub(super) async fn end(
        self,
        workspace: &Workspace,
        cluster: &Cluster,
        before: Vec<Totals>,
        profile: &Path,
    ) -> anyhow::Result<Vec<Totals>> {
        let folder = cluster.folder();
        let end = async |(node, process): (usize, u32)| match self {
            Self::Callgrind => {
                let profile = profile.with_added_extension(node.to_string());
                callgrind::end(workspace, folder, process, &profile).await
            }
            Self::Strace => strace::totals(folder, process),
            Self::Kernel => kernel_totals(process),
        };
        let mut nodes = try_join_all(cluster.processes()?.into_iter().enumerate().map(end)).await?;

        for (totals, before) in nodes.iter_mut().zip(before) {
            for (quantity, total) in totals {
                *total = total.saturating_sub(before.get(quantity).copied().unwrap_or_default());
            }
        }
        Ok(nodes)
    }
}

/// Returns the context switches and the processor time of the threads that a process has now.
fn kernel_totals(process: u32) -> anyhow::Result<Totals> {
    let threads = format!("/proc/{process}/task");
    let mut switches = 0;
    let mut nanos = 0;
    for thread in std::fs::read_dir(&threads).context(threads)? {
        let thread = thread?.path();
        // The thread may have ended since it was listed.
        let read = |file| std::fs::read_to_string(thread.join(file)).unwrap_or_default();

        let status = read("status");
        for (_, count) in status.lines().filter_map(|it| it.split_once("voluntary_ctxt_switches:"))
        {
            switches += count.trim().parse::<u64>()?;
        }
        if let Some((running, _)) = read("schedstat").split_once(' ') {
            nanos += running.parse::<u64>()?;
        }
    }
    Ok(Totals::from([(Quantity::ContextSwitches, switches), (Quantity::Micros, nanos / 1_000)]))
}
