//! The conditions of a run: versions, cores, load and the disk's fsync time.

use std::io::Write as _;
use std::path::Path;

use anyhow::{Context as _, ensure};
use nexus_ops::harness::MESSAGE_BYTES;
use serde::Serialize;
use tokio::time::Instant;

use crate::flags::{Flags, Part};
use crate::stats::Summary;
use crate::workspace::Workspace;

/// The number of fsync calls in one round.
const FSYNCS: usize = 100;

/// The conditions of a run.
#[derive(Debug, Serialize)]
pub(crate) struct Machine {
    pub(crate) nexus_version: String,
    pub(crate) etcd_version: Option<String>,
    /// The operating system, its release and the processor's architecture.
    pub(crate) system: String,
    pub(crate) cores: usize,
    pub(crate) load_before: Option<f64>,
    pub(crate) load_after: Option<f64>,
    /// The time to append one value to a file and flush it: the median of each round.
    pub(crate) fsync_millis: Summary,
}

/// Returns the number of cores.
pub(crate) fn cores() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

/// Reads the versions and measures the disk.
pub(crate) async fn inspect(flags: &Flags, workspace: &Workspace) -> anyhow::Result<Machine> {
    let load_before = nexus_rt::process_table::load_average();
    let mut etcd_version = None;
    if [Part::Writes, Part::Reads, Part::Failover].into_iter().any(|part| flags.has(part)) {
        etcd_version = Some(version(workspace, &flags.etcd).await?);
    }
    let uname = rustix::system::uname();
    let system = [uname.sysname(), uname.release(), uname.machine()];
    let fsyncs = (0..flags.rounds).map(|_| fsync_millis(workspace.root()));
    let fsyncs = fsyncs.collect::<anyhow::Result<Vec<_>>>()?;
    Ok(Machine {
        nexus_version: version(workspace, &flags.nexus).await?,
        etcd_version,
        system: system.map(|part| part.to_string_lossy()).join(" "),
        cores: cores(),
        load_before,
        load_after: None,
        fsync_millis: Summary::of(fsyncs).context("no fsync was measured")?,
    })
}

/// Returns the last word of the first line that `--version` prints.
async fn version(workspace: &Workspace, program: &Path) -> anyhow::Result<String> {
    let output = workspace.command(program).arg("--version").output().await;
    let output = output.with_context(|| format!("cannot run {}", program.display()))?;
    ensure!(output.status.success(), "{} --version: {}", program.display(), output.status);
    let text = String::from_utf8_lossy(&output.stdout);
    let word = text.lines().next().and_then(|line| line.split_whitespace().last());
    Ok(word.unwrap_or("unknown").to_owned())
}

fn fsync_millis(folder: &Path) -> anyhow::Result<f64> {
    let mut file = std::fs::File::create(folder.join("fsync"))?;
    let mut millis = Vec::new();
    for _ in 0..FSYNCS {
        let start = Instant::now();
        file.write_all(&[b'm'; MESSAGE_BYTES])?;
        file.sync_data()?;
        millis.push(start.elapsed().as_secs_f64() * 1e3);
    }
    Ok(Summary::of(millis).context("no fsync was measured")?.median)
}
