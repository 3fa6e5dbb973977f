//! One load of the comparison, and its result.

use std::fmt;
use std::time::Duration;

use anyhow::Context as _;
use nexus_ops::harness::driver::{self, Call, Failures, Placement, Tally};
use nexus_rt::process_table;
use serde::Serialize;

use crate::cluster::{Client, Cluster};

/// The time between the last client's first answer and the start of the measurement.
const WARM_UP: Duration = Duration::from_millis(200);

/// The operation of a load.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Operation {
    Write,
    /// A write of nexus that only its node can retry. It is the same as [`Self::Write`] for etcd.
    #[serde(rename = "write_without_id")]
    WriteWithoutId,
    Read,
}

/// The parameters of a load.
#[derive(Clone, Copy, Debug, Serialize)]
pub(crate) struct Load {
    pub(crate) operation: Operation,
    pub(crate) placement: Placement,
    pub(crate) clients: usize,
    /// The maximum number of connections to each etcd node.
    pub(crate) etcd_connections: usize,
}

impl Load {
    /// Returns the operation and the placement in words.
    pub(crate) fn kind(&self) -> &'static str {
        match (self.operation, self.placement) {
            (Operation::Write, Placement::Leader) => "Writes through the leader",
            (Operation::Write, Placement::Spread) => "Writes spread over all nodes",
            (Operation::WriteWithoutId, _) => "Writes without request ids",
            (Operation::Read, Placement::Leader) => "Reads through the leader",
            (Operation::Read, Placement::Spread) => "Reads spread over all nodes",
        }
    }

    /// Returns the number of clients in words.
    pub(crate) fn size(&self) -> String {
        format!("{} client{}", self.clients, if self.clients == 1 { "" } else { "s" })
    }
}

impl fmt::Display for Load {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}, {}", self.kind(), self.size())
    }
}

/// The result of one load on one system.
#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct Round {
    pub(crate) per_second: f64,
    pub(crate) p50_millis: f64,
    pub(crate) p99_millis: f64,
    /// The driver's processor time per operation.
    pub(crate) client_cpu_micros: f64,
    /// The leader's processor time per operation.
    pub(crate) leader_cpu_micros: f64,
    /// The processor time of both followers together per operation.
    pub(crate) followers_cpu_micros: f64,
    #[serde(flatten)]
    pub(crate) failures: Failures,
}

/// A client with the operation that it repeats.
struct Repeater(Client, Operation);

impl Call for Repeater {
    async fn call(&mut self) -> anyhow::Result<()> {
        match self.1 {
            Operation::Write | Operation::WriteWithoutId => self.0.write().await,
            Operation::Read => self.0.read().await,
        }
    }
}

/// Runs a load for the given time after a warm-up.
pub(crate) async fn run(cluster: &Cluster, load: Load, time: Duration) -> anyhow::Result<Round> {
    let mut clients = Vec::new();
    for (node, count) in load.placement.shares(load.clients).into_iter().enumerate() {
        clients.extend(cluster.clients(node, count, load.etcd_connections).await?);
    }
    if load.operation == Operation::WriteWithoutId {
        clients = clients.into_iter().map(Client::without_request_ids).collect();
    }
    let clients = clients.into_iter().map(|it| Repeater(it, load.operation)).collect();
    let (total, [before, after]) =
        driver::run(clients, WARM_UP, time, || async { cpu_times(cluster) }).await?;
    let cpu = after.into_iter().zip(before).map(|(after, before)| after.saturating_sub(before));
    Ok(summarize(total, time, cpu))
}

/// Returns the processor time of this process, the leader and the followers.
fn cpu_times(cluster: &Cluster) -> anyhow::Result<Vec<Duration>> {
    let ids = std::iter::once(std::process::id()).chain(cluster.processes()?);
    ids.map(|id| {
        let usage = process_table::usage(id).context("a node has ended")?;
        Ok(Duration::from_millis(usage.cpu_millis))
    })
    .collect()
}

fn summarize(total: Tally, time: Duration, cpu: impl Iterator<Item = Duration>) -> Round {
    let millis = |percent| total.latency.percentile(percent) as f64 / 1e3;
    let mut micros = cpu.map(|used| used.as_secs_f64() * 1e6 / f64::from(total.completed.max(1)));
    Round {
        per_second: f64::from(total.completed) / time.as_secs_f64(),
        p50_millis: millis(50),
        p99_millis: millis(99),
        client_cpu_micros: micros.next().unwrap_or_default(),
        leader_cpu_micros: micros.next().unwrap_or_default(),
        followers_cpu_micros: micros.sum(),
        failures: total.failures,
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::{Tally, summarize};

    #[test]
    fn processor_time_is_shared_among_completed_operations() {
        let mut total = Tally { completed: 2, ..Tally::default() };
        for seconds in [8, 1, 2] {
            total.latency.add(seconds * 1_000_000);
        }
        let cpu = [1, 2, 3, 4].map(Duration::from_secs).into_iter();
        let round = summarize(total, Duration::from_secs(4), cpu);
        assert_eq!((round.per_second, round.p50_millis, round.p99_millis), (0.5, 2e3, 8e3));
        let cpu = [round.client_cpu_micros, round.leader_cpu_micros, round.followers_cpu_micros];
        assert_eq!(cpu, [5e5, 1e6, 3.5e6]);
    }
}
