//! A cluster of three benchmark nodes on loopback, one process each.
#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "an answer that was not asked for fails in one way, whichever it is"
)]

use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, bail};
use nexus_rt::boxed;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::latency::Latency;
use super::process::{Process, Program};
use super::protocol::{Load, LoadResult, Request, Response, Usage};

/// The timeout for all three nodes to become voters.
const FORMING_TIMEOUT: Duration = Duration::from_secs(60);
/// The interval between checks of the voters.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The placement of the clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Placement {
    /// All at the leader.
    Leader,
    /// Spread over the three nodes.
    Spread,
}

/// The parameters of a load.
#[derive(Clone, Copy, Debug)]
pub struct Workload {
    /// The number of clients, each in a closed loop.
    pub clients: usize,
    /// The placement of the clients.
    pub place: Placement,
    /// Bytes of one message.
    pub bytes: usize,
    /// The warm-up time, which is not counted.
    pub warm: Duration,
    /// The measured time.
    pub run: Duration,
}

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
    /// The last failure.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failure: Option<String>,
    /// Processor microseconds for one write, by node, the leader first.
    pub cpu_micros: Vec<f64>,
    /// Flushes to disk for one write, by node, the leader first.
    pub fsyncs: Vec<f64>,
    /// Microseconds of one flush, by node, the leader first.
    pub fsync_micros: Vec<f64>,
}

/// A running cluster of three nodes.
#[derive(Debug)]
pub struct BenchCluster {
    nodes: Vec<Process>,
}

impl BenchCluster {
    /// Starts three nodes in new folders below `root`, and waits until all are voters.
    ///
    /// # Errors
    /// If a node does not start, or they do not become three voters in time.
    #[boxed]
    pub async fn start(program: &Program, root: &Path) -> anyhow::Result<Self> {
        let mut first = Process::start(program, &root.join("one"), "one", None).await?;
        let mut nodes = Vec::new();
        for name in ["two", "three"] {
            let code = match first.ask(&Request::Invite, Duration::ZERO).await? {
                Response::Invited { code } => code,
                other => bail!("invite: answered {other:?}"),
            };
            let join = Some((code, first.address.clone()));
            nodes.push(Process::start(program, &root.join(name), name, join).await?);
        }
        nodes.insert(0, first);
        let mut cluster = Self { nodes };
        cluster.wait_for_voters().await?;
        Ok(cluster)
    }

    async fn wait_for_voters(&mut self) -> anyhow::Result<()> {
        let deadline = Instant::now() + FORMING_TIMEOUT;
        loop {
            let mut seen = Vec::new();
            for node in &mut self.nodes {
                seen.push(node.ask(&Request::Status, Duration::ZERO).await?);
            }
            let formed = |answer: &Response| {
                matches!(answer, Response::Status { voters: 3, leader: Some(_), .. })
            };
            if seen.iter().all(formed) {
                return Ok(());
            }
            anyhow::ensure!(Instant::now() < deadline, "no three voters; last seen: {seen:?}");
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns the process ids, in the order of the nodes' starts.
    #[must_use]
    pub fn process_ids(&self) -> Vec<u32> {
        self.nodes.iter().filter_map(Process::id).collect()
    }

    /// Moves the leader to the front.
    async fn leader_first(&mut self) -> anyhow::Result<()> {
        for place in 0..self.nodes.len() {
            let node = self.nodes.get_mut(place).context("node")?;
            if let Response::Status { node, leader, .. } =
                node.ask(&Request::Status, Duration::ZERO).await?
                && leader == Some(node)
            {
                self.nodes.swap(0, place);
                return Ok(());
            }
        }
        bail!("no node leads")
    }

    async fn usage(&mut self) -> anyhow::Result<Vec<Usage>> {
        let mut all = Vec::new();
        for node in &mut self.nodes {
            match node.ask(&Request::Usage, Duration::ZERO).await? {
                Response::Usage(usage) => all.push(usage),
                other => bail!("usage: answered {other:?}"),
            }
        }
        Ok(all)
    }

    /// Runs one round of load.
    ///
    /// # Errors
    /// If a node fails, or none leads.
    #[boxed]
    pub async fn load(&mut self, workload: Workload) -> anyhow::Result<Round> {
        self.leader_first().await?;
        let before = self.usage().await?;
        let shares = match workload.place {
            Placement::Leader => vec![workload.clients],
            Placement::Spread => shares(workload.clients, self.nodes.len()),
        };
        let loads = self.nodes.iter_mut().zip(shares).filter(|(_, clients)| *clients > 0);
        let loads = loads.map(|(node, clients)| load_node(node, clients, workload));
        let loaded = futures::future::try_join_all(loads).await?;
        let after = self.usage().await?;
        let used = after.iter().zip(&before).map(|(after, before)| after.since(*before));
        Ok(round(&loaded, &used.collect::<Vec<_>>()))
    }

    /// Stops the nodes.
    ///
    /// # Errors
    /// If one does not stop.
    #[boxed]
    pub async fn stop(self) -> anyhow::Result<()> {
        for node in self.nodes.into_iter().rev() {
            node.stop().await?;
        }
        Ok(())
    }
}

/// Divides clients among nodes; the first nodes get the remainder.
fn shares(clients: usize, nodes: usize) -> Vec<usize> {
    (0..nodes).map(|node| (clients + nodes - 1 - node) / nodes.max(1)).collect()
}

async fn load_node(
    node: &mut Process,
    clients: usize,
    workload: Workload,
) -> anyhow::Result<LoadResult> {
    let millis = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
    let load = Load {
        clients,
        bytes: workload.bytes,
        warm_millis: millis(workload.warm),
        run_millis: millis(workload.run),
        messages: u64::MAX,
    };
    match node.ask(&Request::Load(load), workload.warm + workload.run).await? {
        Response::Load(loaded) => Ok(loaded),
        other => bail!("load: answered {other:?}"),
    }
}

/// Combines the nodes' results into one round.
#[expect(clippy::cast_precision_loss, reason = "counts of a few seconds, far below 2^53")]
fn round(loaded: &[LoadResult], used: &[Usage]) -> Round {
    let mut latency = Latency::new();
    let mut per_second = 0.0;
    let mut sent = 0.0;
    let mut failed = 0_u64;
    for share in loaded {
        share.latencies.iter().for_each(|(micros, count)| latency.add(*micros, *count));
        per_second += share.done as f64 / (share.counted_micros.max(1) as f64 / 1e6);
        sent += share.sent as f64;
        failed = failed.saturating_add(share.failed);
    }
    let sent = sent.max(1.0);
    Round {
        per_second,
        p50_micros: latency.percentile(50.0),
        p99_micros: latency.percentile(99.0),
        failed,
        failure: loaded.iter().find_map(|share| share.failure.clone()),
        cpu_micros: used.iter().map(|used| used.cpu_millis as f64 * 1e3 / sent).collect(),
        fsyncs: used.iter().map(|used| used.fsyncs / sent).collect(),
        fsync_micros: used
            .iter()
            .map(|used| used.fsync_seconds * 1e6 / used.fsyncs.max(1.0))
            .collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::shares;

    #[test]
    fn clients_are_shared_out_evenly_and_none_is_lost() {
        assert_eq!(shares(1, 3), [1, 0, 0]);
        assert_eq!(shares(64, 3), [22, 21, 21]);
        assert_eq!(shares(256, 3), [86, 85, 85]);
    }
}
