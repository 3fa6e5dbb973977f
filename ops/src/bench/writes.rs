//! Measures the writes of three nodes, and the processor time and flushes that each write takes.

use anyhow::bail;
use futures::future::try_join_all;
use serde::{Deserialize, Serialize};

use super::report::{ToolReport, WriteReport};
use super::{Options, folder};
use crate::harness::client::Writer;
use crate::harness::driver::{self, Tally};
use crate::harness::full_node::Caller;
use crate::harness::members::{self, Member};
use crate::harness::usage::Usage;

/// One round of load.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Round {
    /// Completed writes per second.
    pub per_second: f64,
    /// The median, microseconds.
    pub p50_micros: u64,
    /// The 99th percentile, microseconds.
    pub p99_micros: u64,
    /// Writes that failed.
    pub failed: u64,
    /// The first failure.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failure: Option<String>,
    /// Processor microseconds for one write, by node, the leader first.
    pub cpu_micros: Vec<f64>,
    /// Flushes to disk for one write, by node, the leader first.
    pub fsyncs: Vec<f64>,
    /// Microseconds of one flush, by node, the leader first.
    pub fsync_micros: Vec<f64>,
}

/// Runs each load in each round.
///
/// # Errors
/// If a node does not start or fails, or none leads.
pub(crate) async fn measure(options: &Options) -> anyhow::Result<Vec<WriteReport>> {
    let mut members = members::start(&options.up, &folder::data(&options.folder), 3).await?;
    let mut writes = Vec::new();
    for &place in &options.places {
        writes.extend(options.clients.iter().map(|&clients| WriteReport {
            clients,
            place,
            rounds: Vec::new(),
        }));
    }
    // Round by round, not load by load, so that background activity affects all loads alike.
    for _ in 0..options.rounds {
        for write in &mut writes {
            let leader = find_leader(&members).await?;
            members.swap(0, leader);
            write.rounds.push(round(&members, write.place.shares(write.clients), options).await?);
        }
    }
    try_join_all(members.iter_mut().map(|member| member.node.kill())).await?;
    folder::remove_data(&options.folder).await?;
    Ok(writes)
}

async fn find_leader(members: &[Member]) -> anyhow::Result<usize> {
    for (at, member) in members.iter().enumerate() {
        let view = member.caller.cluster().await?;
        if view.get("leader") == view.get("node") {
            return Ok(at);
        }
    }
    bail!("no node leads")
}

/// Measures a node that already runs.
pub(crate) async fn measure_node(
    node: &Caller,
    clients: usize,
    options: &Options,
) -> anyhow::Result<ToolReport> {
    let connected = Writer::connect(node, 0..clients).await?;
    let (tally, _) = driver::run(connected, options.warm, options.run, || async { Ok(()) }).await?;
    // Refusals are counted, but a node that has ended fails the command.
    Writer::connect(node, 0..1).await?;
    let Round { per_second, p50_micros, p99_micros, failed, failure, .. } = rates(tally, options);
    Ok(ToolReport { clients, per_second, p50_micros, p99_micros, failed, failure })
}

fn rates(tally: Tally, options: &Options) -> Round {
    Round {
        per_second: f64::from(tally.completed) / options.run.as_secs_f64().max(f64::EPSILON),
        p50_micros: tally.latency.percentile(50),
        p99_micros: tally.latency.percentile(99),
        failed: tally.failures.failed,
        failure: tally.failures.first_error,
        ..Round::default()
    }
}

async fn round(members: &[Member], shares: [usize; 3], options: &Options) -> anyhow::Result<Round> {
    let mut clients = Vec::new();
    for (member, count) in members.iter().zip(shares) {
        let numbers = clients.len()..clients.len() + count;
        clients.extend(Writer::connect(&member.caller, numbers).await?);
    }
    let usage = || try_join_all(members.iter().map(Usage::of));
    let (tally, [before, after]) = driver::run(clients, options.warm, options.run, usage).await?;
    let sent = f64::from(tally.completed.max(1));
    let mut round = rates(tally, options);
    for (before, after) in before.iter().zip(after) {
        let fsyncs = after.fsyncs - before.fsyncs;
        round
            .cpu_micros
            .push(after.cpu_millis.saturating_sub(before.cpu_millis) as f64 * 1e3 / sent);
        round.fsyncs.push(fsyncs / sent);
        round
            .fsync_micros
            .push((after.fsync_seconds - before.fsync_seconds) * 1e6 / fsyncs.max(1.0));
    }
    Ok(round)
}
