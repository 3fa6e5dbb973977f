//! Counts the work that one write causes on the leader and on a follower.
//!
//! Times vary by more than most optimisations gain, and these counts hardly vary. Each load is a
//! fixed number of writes in a new cluster. It runs once for each [`Probe`], because callgrind and
//! strace would distort each other's counts.

mod callgrind;
mod probe;
mod strace;
mod writer;

use std::collections::BTreeMap;

use anyhow::{Context as _, ensure};
use clap::ValueEnum as _;
use futures::future::try_join_all;
use nexus_ops::harness::members;
use serde::Serialize;

use crate::cluster::{Cluster, NODE_NAMES};
use crate::flags::Flags;
use crate::progress;
use crate::report::Report;
use crate::workspace::{Workspace, create_folder};
pub(crate) use probe::Probe;
pub(crate) use writer::Kind;
use writer::Writer;

/// The writes of each client before the count begins.
const WARM_UP_WRITES: u32 = 10;
/// The counted writes of each client. Those of 64 clients fill RocksDB's write buffers.
const WRITES_PER_CLIENT: u32 = 200;
/// The minimum number of counted writes.
const WRITES_MIN: u32 = 1_000;

/// A counted quantity.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Quantity {
    Instructions,
    Allocations,
    /// Point lookups and iterators in RocksDB.
    Lookups,
    /// Rows that are written to RocksDB or deleted, in the log and in the state.
    Rows,
    /// Bytes that are written to the data folder, also by flushes and compactions.
    Bytes,
    SystemCalls,
    ContextSwitches,
    /// Processor time in microseconds. Unlike the others, it varies with the machine and its load.
    Micros,
}

impl Quantity {
    /// All quantities, with their headings.
    pub(crate) const COLUMNS: [(Self, &str); 8] = [
        (Self::Instructions, "instructions"),
        (Self::Allocations, "allocations"),
        (Self::Lookups, "lookups"),
        (Self::Rows, "rows"),
        (Self::Bytes, "bytes"),
        (Self::SystemCalls, "system calls"),
        (Self::ContextSwitches, "context switches"),
        (Self::Micros, "processor µs"),
    ];
}

/// The counts of one node during a load.
type Totals = BTreeMap<Quantity, u64>;

/// The counts of one write under one load.
#[derive(Debug, Serialize)]
pub(crate) struct Counts {
    pub(crate) kind: Kind,
    pub(crate) clients: u16,
    pub(crate) leader: BTreeMap<Quantity, f64>,
    /// The mean of both followers.
    pub(crate) follower: BTreeMap<Quantity, f64>,
    /// The sum of all three nodes.
    pub(crate) cluster: BTreeMap<Quantity, f64>,
}

impl Counts {
    /// Adds the totals of a load, with the leader's first.
    #[expect(clippy::cast_precision_loss, reason = "the counts are far below 2^53")]
    fn add(&mut self, nodes: &[Totals], writes: u32) {
        let followers = (nodes.len() - 1) as f64;
        for (node, totals) in nodes.iter().enumerate() {
            for (quantity, total) in totals {
                let per_write = *total as f64 / f64::from(writes);
                *self.cluster.entry(*quantity).or_default() += per_write;
                if node == 0 {
                    self.leader.insert(*quantity, per_write);
                } else {
                    *self.follower.entry(*quantity).or_default() += per_write / followers;
                }
            }
        }
    }
}

/// Counts each selected kind of write, for each number of clients.
pub(crate) async fn measure(
    flags: &Flags,
    workspace: &Workspace,
    report: &mut Report,
) -> anyhow::Result<()> {
    let kinds = if flags.kinds.is_empty() { Kind::value_variants() } else { &flags.kinds };
    let probes = if flags.probes.is_empty() { Probe::value_variants() } else { &flags.probes };
    create_folder(&flags.report)?;

    for &kind in kinds {
        for &clients in flags.clients_or(&[1, 64]) {
            let none = BTreeMap::new;
            let mut counts =
                Counts { kind, clients, leader: none(), follower: none(), cluster: none() };
            for &probe in probes {
                let name = format!("{kind}, {clients} at a time, {probe}");
                progress(&format!("counting: {name}"));
                count(flags, workspace, probe, &mut counts).await.context(name)?;
            }
            report.counts.push(counts);
        }
    }
    Ok(())
}

/// Runs one load under one probe.
async fn count(
    flags: &Flags,
    workspace: &Workspace,
    probe: Probe,
    counts: &mut Counts,
) -> anyhow::Result<()> {
    let mut cluster = Cluster::start_under(probe, flags, workspace).await?;
    if counts.kind == Kind::Colleague {
        give_away_second_node(flags, workspace, &cluster).await?;
    }
    let mut writers = Writer::connect(&cluster, counts.kind, counts.clients).await?;
    write(&cluster, &mut writers, WARM_UP_WRITES).await?;

    let clients = u32::from(counts.clients);
    let each = WRITES_PER_CLIENT.max(WRITES_MIN.div_ceil(clients));
    let before = probe.begin(workspace, &cluster).await?;
    write(&cluster, &mut writers, each).await?;
    let profile = format!("callgrind.{}.{clients}", counts.kind);
    let totals = probe.end(workspace, &cluster, before, &flags.report.join(profile)).await?;

    ensure!(!cluster.find_leader().await?, "the leader has changed: stop other load, and retry");
    counts.add(&totals, each * clients);
    cluster.stop().await
}

/// Makes a colleague the owner of the second node.
async fn give_away_second_node(
    flags: &Flags,
    workspace: &Workspace,
    cluster: &Cluster,
) -> anyhow::Result<()> {
    let output = workspace
        .command(&flags.nexus)
        .args(["machine", "owner", "colleague", "--data"])
        .arg(members::data_of_joined(cluster.folder(), 1))
        .output()
        .await?;
    let error = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "nexus machine owner: {}", error.trim());
    Ok(())
}

/// Lets each client write, and waits until all nodes have applied those writes.
async fn write(cluster: &Cluster, writers: &mut [Writer], each: u32) -> anyhow::Result<()> {
    try_join_all(writers.iter_mut().map(|writer| writer.write(each))).await?;
    for node in 0..NODE_NAMES.len() {
        cluster.client(node).await?.read().await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn totals_are_shared_among_writes_and_followers() {
        let none = BTreeMap::new;
        let mut counts = Counts {
            kind: Kind::Chat,
            clients: 1,
            leader: none(),
            follower: none(),
            cluster: none(),
        };
        counts.add(&[100, 20, 40].map(|rows| Totals::from([(Quantity::Rows, rows)])), 10);
        let rows = [counts.leader, counts.follower, counts.cluster].map(|it| it[&Quantity::Rows]);
        assert_eq!(rows, [10.0, 3.0, 16.0]);
    }
}
