//! The closed-loop driver: each client sends its next operation when the last one is answered.

use std::fmt;
use std::ops::Range;
use std::time::Duration;

use anyhow::Context as _;
use nexus_rt::{Jobs, process_table};
use serde::Serialize;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use crate::cluster::{Client, Cluster, NODE_NAMES};
use crate::stats::percentile;

/// The time between the last client's first answer and the start of the measurement.
const WARM_UP: Duration = Duration::from_millis(200);
/// The time after which an unanswered operation is a failure.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(30);
/// The pause after a failure, so that a client does not spin on a closed port.
const FAILURE_PAUSE: Duration = Duration::from_millis(10);

/// The operation of a load.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Operation {
    Write,
    Read,
}

/// The nodes that clients call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Placement {
    Leader,
    /// All nodes in equal shares. A single client calls a follower.
    Spread,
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
    /// Returns the number of clients of each node, the leader first.
    pub(crate) fn shares(&self) -> Vec<usize> {
        let nodes = NODE_NAMES.len();
        match self.placement {
            Placement::Leader => vec![self.clients],
            Placement::Spread => (0..nodes).map(|node| (self.clients + node) / nodes).collect(),
        }
    }

    /// Returns the operation and the placement in words.
    pub(crate) fn kind(&self) -> &'static str {
        match (self.operation, self.placement) {
            (Operation::Write, Placement::Leader) => "Writes through the leader",
            (Operation::Write, Placement::Spread) => "Writes spread over all nodes",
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

/// A count of failed operations, including those of the warm-up.
#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct Failures {
    pub(crate) failed: u64,
    pub(crate) first_error: Option<String>,
}

impl Failures {
    /// Counts a failure.
    pub(crate) fn add(&mut self, error: &anyhow::Error) {
        self.failed += 1;
        self.first_error.get_or_insert_with(|| format!("{error:#}"));
    }

    /// Adds the failures of another count.
    pub(crate) fn merge(&mut self, other: &Self) {
        self.failed += other.failed;
        self.first_error = self.first_error.take().or_else(|| other.first_error.clone());
    }
}

/// The observations of one client, or of all.
#[derive(Debug, Default)]
struct Tally {
    /// The operations that succeeded within the measured time.
    completed: u32,
    /// Their latencies, and those of the operations that were pending at its end.
    latencies: Vec<Duration>,
    failures: Failures,
}

/// Runs a load for the given time after a warm-up.
pub(crate) async fn run(cluster: &Cluster, load: Load, time: Duration) -> anyhow::Result<Round> {
    let mut clients = Vec::new();
    for (node, count) in load.shares().into_iter().enumerate() {
        clients.extend(cluster.clients(node, count, load.etcd_connections).await?);
    }
    let mut total = Tally::default();
    // The first operation opens a gRPC connection, or registers a caller with nexus.
    let first = futures::future::join_all(clients.iter_mut().map(|it| call(it, load.operation)));
    let first = tokio::time::timeout(ANSWER_TIMEOUT, first).await.context("no answer in time")?;
    first.iter().filter_map(|it| it.as_ref().err()).for_each(|error| total.failures.add(error));

    let start = Instant::now() + WARM_UP;
    let (sender, mut tallies) = mpsc::unbounded_channel();
    let jobs = Jobs::new();
    for client in clients {
        let sender = sender.clone();
        jobs.spawn("client", async move {
            // The receiver is gone only if the run was interrupted.
            drop(sender.send(drive(client, load.operation, start..start + time).await));
        });
    }
    drop(sender);
    sleep_until(start).await;
    let before = cpu_times(cluster)?;
    sleep_until(start + time).await;
    let after = cpu_times(cluster)?;
    while let Some(tally) = tallies.recv().await {
        total.completed += tally.completed;
        total.latencies.extend(tally.latencies);
        total.failures.merge(&tally.failures);
    }
    let cpu = after.into_iter().zip(before).map(|(after, before)| after.saturating_sub(before));
    Ok(summarize(total, time, cpu))
}

async fn call(client: &mut Client, operation: Operation) -> anyhow::Result<()> {
    match operation {
        Operation::Write => client.write().await,
        Operation::Read => client.read().await,
    }
}

/// Runs one client until the measured time ends.
async fn drive(mut client: Client, operation: Operation, measured: Range<Instant>) -> Tally {
    let mut tally = Tally::default();
    let operations = async {
        let mut sent = Instant::now();
        while sent < measured.end {
            if let Err(error) = call(&mut client, operation).await {
                tally.failures.add(&error);
                sleep(FAILURE_PAUSE).await;
                sent = Instant::now();
                continue;
            }
            let answered = Instant::now();
            if answered >= measured.start {
                tally.completed += u32::from(answered < measured.end);
                tally.latencies.push(answered - sent);
            }
            sent = answered;
        }
    };
    if let Err(elapsed) = timeout_at(measured.end + ANSWER_TIMEOUT, operations).await {
        tally.failures.add(&elapsed.into());
    }
    tally
}

/// Returns the processor time of this process, the leader and the followers.
fn cpu_times(cluster: &Cluster) -> anyhow::Result<Vec<Duration>> {
    let nodes = cluster.nodes.iter().map(|node| node.child.id());
    let ids = std::iter::once(Some(std::process::id())).chain(nodes);
    ids.map(|id| {
        let usage = id.and_then(process_table::usage).context("a node has ended")?;
        Ok(Duration::from_millis(usage.cpu_millis))
    })
    .collect()
}

fn summarize(mut total: Tally, time: Duration, cpu: impl Iterator<Item = Duration>) -> Round {
    total.latencies.sort_unstable();
    let millis = |percent| {
        percentile(&total.latencies, percent).map_or(0.0, |latency| latency.as_secs_f64() * 1e3)
    };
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

    use super::{Load, Operation, Placement, Tally, summarize};

    #[test]
    fn spread_clients_go_to_followers_first() {
        let (operation, placement) = (Operation::Write, Placement::Spread);
        let shares = |clients| Load { operation, placement, clients, etcd_connections: 1 }.shares();
        assert_eq!(shares(1), [0, 0, 1]);
        assert_eq!(shares(16), [5, 5, 6]);
        assert_eq!(shares(256), [85, 85, 86]);
    }

    #[test]
    fn operation_pending_at_the_end_counts_for_latency_only() {
        let latencies = [8, 1, 2].map(Duration::from_secs).to_vec();
        let total = Tally { completed: 2, latencies, ..Tally::default() };
        let cpu = [1, 2, 3, 4].map(Duration::from_secs).into_iter();
        let round = summarize(total, Duration::from_secs(4), cpu);
        assert_eq!((round.per_second, round.p50_millis, round.p99_millis), (0.5, 2e3, 8e3));
        let cpu = [round.client_cpu_micros, round.leader_cpu_micros, round.followers_cpu_micros];
        assert_eq!(cpu, [5e5, 1e6, 3.5e6]);
    }
}
