//! Measures the cost of a machine going offline: the write outage after the leader is killed, call
//! latency while it shuts down cleanly, elections caused by a waking machine, and the resource use
//! of an idle cluster.

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use nexus_rt::boxed;
use nexus_rt::process_table::load_average;
use reqwest::Method;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::time::Instant;

use super::folder;
use super::wake::Percentiles;
use crate::harness::full_node::{Caller, FullNode, Program};
use crate::harness::latency::Latency;
use crate::harness::members::{self, Member};
use crate::harness::usage::{cpu_millis, micros};

/// The maximum write outage after a kill: median and 99th percentile.
const KILL_MICROS_MAX: (u64, u64) = (900_000, 1_300_000);
/// The maximum call latency while the leader shuts down cleanly.
const STOP_MICROS_MAX: u64 = 300_000;
/// The maximum CPU use of an idle node, in thousandths of a core.
const IDLE_MILLICORES_MAX: u64 = 5;
/// The duration of a simulated sleep: long enough for the node to assume that the leader is gone.
const SLEEP: Duration = Duration::from_secs(2);
/// The time for which a write is retried after a kill.
const WRITE_TIMEOUT: Duration = Duration::from_secs(30);
/// The timeout for a node to become a voter again.
const REJOIN_TIMEOUT: Duration = Duration::from_secs(60);
/// The interval between checks of the voters.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The span over which kills are spread, so that they fall at different times between two
/// heartbeats.
const PHASES: Duration = Duration::from_millis(500);
const PHASE_STEP: u32 = 37;
/// The time that an idle cluster settles before it is measured.
const SETTLE_TIME: Duration = Duration::from_secs(5);

/// The benchmark's options.
#[derive(Clone, Debug)]
pub struct FailoverOptions {
    /// The parent of the temporary data folders.
    pub folder: PathBuf,
    /// The command that starts a full node: `nexus up`.
    pub up: Program,
    /// The number of times that the leader is killed.
    pub kills: usize,
    /// The number of clean shutdowns of the leader.
    pub stops: usize,
    /// The number of unannounced sleeps of a follower.
    pub sleeps: usize,
    /// The idle time of the cluster; zero skips that measurement.
    pub idle: Duration,
    /// Reports progress.
    pub progress: fn(&str),
}

/// The benchmark's results.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct FailoverReport {
    /// The load average before.
    pub load_before: Option<f64>,
    /// From the leader's death to the next acknowledged write.
    pub killed: Percentiles,
    /// The number of times that the leader was killed.
    pub kills: usize,
    /// The longest write during each clean shutdown of the leader.
    pub stopped: Percentiles,
    /// The number of clean shutdowns of the leader.
    pub stops: usize,
    /// The number of writes that failed during those shutdowns.
    pub failed: usize,
    /// From a follower's waking to its next acknowledged write.
    #[serde(default)]
    pub woken: Percentiles,
    /// The number of sleeps.
    #[serde(default)]
    pub sleeps: usize,
    /// The number of term changes on waking.
    #[serde(default)]
    pub elections: usize,
    /// The idle cluster's resource use, if it was measured.
    pub idle: Option<IdleUse>,
}

/// The resource use of an idle cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct IdleUse {
    /// The duration, in seconds.
    pub seconds: u64,
    /// The busiest node, in thousandths of a core.
    pub millicores: u64,
    /// The processor time of the busiest node, in milliseconds.
    #[serde(default)]
    pub cpu_millis: u64,
    /// The resident memory of the largest node at the end.
    #[serde(default)]
    pub resident_bytes: u64,
    /// Packets a minute on loopback, of all nodes together.
    pub packets_per_minute: u64,
}

impl FailoverReport {
    /// Returns whether all targets are met.
    #[must_use]
    pub fn meets_targets(&self) -> bool {
        let (median, most) = KILL_MICROS_MAX;
        let killed =
            self.kills == 0 || (self.killed.p50_micros <= median && self.killed.p99_micros <= most);
        let stopped = self.failed == 0 && self.stopped.p99_micros <= STOP_MICROS_MAX;
        killed
            && stopped
            && self.elections == 0
            && self.idle.is_none_or(|idle| idle.millicores < IDLE_MILLICORES_MAX)
    }
}

/// Runs the benchmark.
///
/// # Errors
/// If a node does not start, or writes do not resume in time.
#[boxed]
pub async fn run_failover(options: &FailoverOptions) -> anyhow::Result<FailoverReport> {
    let root = folder::data(&options.folder);
    let mut report = FailoverReport { load_before: load_average(), ..FailoverReport::default() };
    let mut nodes =
        Cluster { members: members::start(&options.up, &root, 3).await?, up: &options.up };
    if !options.idle.is_zero() {
        (options.progress)("an idle cluster");
        report.idle = Some(nodes.idle(options.idle).await?);
    }
    let mut killed = Latency::default();
    for number in 1..=options.kills {
        (options.progress)(&format!("kill {number} of {}", options.kills));
        killed.add(nodes.kill(number).await?);
    }
    report.kills = options.kills;
    report.killed = Percentiles::of(&killed);
    let mut stopped = Latency::default();
    for number in 1..=options.stops {
        (options.progress)(&format!("stop {number} of {}", options.stops));
        let (longest, failed) = nodes.stop().await?;
        stopped.add(longest);
        report.failed = report.failed.saturating_add(failed);
    }
    report.stops = options.stops;
    report.stopped = Percentiles::of(&stopped);
    let mut woken = Latency::default();
    for number in 1..=options.sleeps {
        (options.progress)(&format!("sleep {number} of {}", options.sleeps));
        let (took, is_same) = nodes.sleep(number).await?;
        woken.add(took);
        report.elections = report.elections.saturating_add(usize::from(!is_same));
    }
    report.sleeps = options.sleeps;
    report.woken = Percentiles::of(&woken);
    for mut member in nodes.members {
        member.node.kill().await?;
    }
    std::fs::remove_dir_all(&root).with_context(|| root.display().to_string())?;
    Ok(report)
}

/// Three nodes whose leader is taken offline.
struct Cluster<'a> {
    members: Vec<Member>,
    up: &'a Program,
}

impl Cluster<'_> {
    /// Kills the leader, and returns the microseconds until the next acknowledged write.
    async fn kill(&mut self, number: usize) -> anyhow::Result<u64> {
        let (mut leader, address) = self.take_leader().await?;
        let other = self.members.first().context("two nodes are left")?.caller.clone();
        let phase = u32::try_from(number).unwrap_or(0).wrapping_mul(PHASE_STEP) % 100;
        tokio::time::sleep(PHASES * phase / 100).await;
        leader.node.kill().await?;
        let begun = Instant::now();
        while let Err(error) = write(&other).await {
            ensure!(begun.elapsed() < WRITE_TIMEOUT, "no write after a kill: {error:#}");
        }
        let took = micros(begun.elapsed());
        self.restart(leader, address).await?;
        Ok(took)
    }

    /// Shuts the leader down cleanly while another node writes. Returns the longest write in
    /// microseconds, and the number of failed writes.
    async fn stop(&mut self) -> anyhow::Result<(u64, usize)> {
        let (mut leader, address) = self.take_leader().await?;
        let other = self.members.first().context("two nodes are left")?.caller.clone();
        write(&other).await?;
        let request = leader.caller.request(Method::POST, "/api/node/stop");
        request.json(&json!({})).send().await?.error_for_status()?;
        let mut longest = 0;
        let mut failed = 0_usize;
        while leader.node.is_running()? {
            let begun = Instant::now();
            if write(&other).await.is_err() {
                failed = failed.saturating_add(1);
            }
            longest = longest.max(micros(begun.elapsed()));
        }
        self.restart(leader, address).await?;
        Ok((longest, failed))
    }

    /// Suspends and resumes a follower. Returns the microseconds until a write there was
    /// acknowledged, and whether the term stayed the same.
    async fn sleep(&mut self, number: usize) -> anyhow::Result<(u64, bool)> {
        let (leader, _address) = self.take_leader().await?;
        let followers = self.members.len().max(1);
        let sleeper = self.members.get(number % followers).context("two nodes are left")?;
        let before = cluster(&leader.caller).await?;
        sleeper.node.suspend()?;
        tokio::time::sleep(SLEEP).await;
        sleeper.node.resume()?;
        let begun = Instant::now();
        while let Err(error) = write(&sleeper.caller).await {
            ensure!(begun.elapsed() < WRITE_TIMEOUT, "no write after a sleep: {error:#}");
        }
        let took = micros(begun.elapsed());
        let after = cluster(&leader.caller).await?;
        self.members.push(leader);
        Ok((took, before.get("term") == after.get("term")))
    }

    /// Waits until three voters are online, then removes the leader from the list. Returns it with
    /// the address of its cluster port.
    async fn take_leader(&mut self) -> anyhow::Result<(Member, String)> {
        let deadline = Instant::now() + REJOIN_TIMEOUT;
        loop {
            let mut seen = Value::Null;
            for index in 0..self.members.len() {
                let Some(member) = self.members.get(index) else { break };
                seen = cluster(&member.caller).await?;
                let leads = seen.get("leader") == seen.get("node");
                if leads && seen.get("tolerance") == Some(&json!(1)) {
                    let address = address_of(&seen).context("the leader has no address")?;
                    return Ok((self.members.remove(index), address));
                }
            }
            ensure!(Instant::now() < deadline, "no leader of three; last seen: {seen}");
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Restarts a node with the same folder and address, as a service manager does.
    async fn restart(&mut self, gone: Member, address: String) -> anyhow::Result<()> {
        let port = ["--cluster".to_owned(), address];
        let node = FullNode::start(self.up, &gone.data, &port).await?;
        let caller = node.caller(&gone.data)?;
        self.members.push(Member { node, caller, ..gone });
        Ok(())
    }

    async fn idle(&self, length: Duration) -> anyhow::Result<IdleUse> {
        tokio::time::sleep(SETTLE_TIME).await;
        let used = || {
            let nodes = self.members.iter().map(|member| cpu_millis(member.node.id()?));
            nodes.collect::<anyhow::Result<Vec<u64>>>()
        };
        let before = used()?;
        let packets = loopback_packets()?;
        tokio::time::sleep(length).await;
        let after = used()?;
        let packets = loopback_packets()?.saturating_sub(packets);
        let seconds = length.as_secs().max(1);
        let busiest =
            after.iter().zip(&before).map(|(after, before)| after.saturating_sub(*before));
        let busiest = busiest.max().unwrap_or_default();
        Ok(IdleUse {
            seconds,
            millicores: busiest / seconds,
            cpu_millis: busiest,
            resident_bytes: members::largest_resident_bytes(&self.members)?,
            packets_per_minute: packets.saturating_mul(60) / seconds,
        })
    }
}

/// Writes a message. One that is only queued for a quorum does not count as acknowledged.
async fn write(caller: &Caller) -> anyhow::Result<()> {
    let answer = caller.tool("bench", "send_message", &json!({"message": "still there"})).await?;
    ensure!(answer.get("messageId").is_some(), "no majority answers: {answer}");
    Ok(())
}

async fn cluster(caller: &Caller) -> anyhow::Result<Value> {
    let request = caller.request(Method::GET, "/api/cluster");
    Ok(request.send().await?.error_for_status()?.json().await?)
}

/// Returns the cluster address of the node that sent a view.
fn address_of(view: &Value) -> Option<String> {
    let mut members = view.get("members")?.as_array()?.iter();
    let own = members.find(|member| member.get("name") == view.get("node"))?;
    Some(own.pointer("/addresses/0")?.as_str()?.to_owned())
}

/// Returns how many packets loopback has carried since the system's start.
fn loopback_packets() -> anyhow::Result<u64> {
    let text = std::fs::read_to_string("/proc/net/dev").context("/proc/net/dev")?;
    let line = text.lines().find_map(|line| line.trim_start().strip_prefix("lo:"));
    let received = line.and_then(|line| line.split_whitespace().nth(1));
    received.context("/proc/net/dev: has no loopback")?.parse().context("/proc/net/dev")
}

impl fmt::Display for FailoverReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let millis = |micros: u64| format!("{} ms", micros / 1_000);
        let load = self.load_before.map_or("?".to_owned(), |load| format!("{load:.1}"));
        writeln!(f, "load average {load} before")?;
        writeln!(f, "{:<46} {:>9} {:>9}", "", "p50", "p99")?;
        let killed = format!("from a kill to the next write ({} times)", self.kills);
        let stopped = format!("longest write during a stop ({} times)", self.stops);
        let woken = format!("from waking to a write there ({} times)", self.sleeps);
        for (name, spread) in [(killed, self.killed), (stopped, self.stopped), (woken, self.woken)]
        {
            let median = millis(spread.p50_micros);
            let most = millis(spread.p99_micros);
            writeln!(f, "{name:<46} {median:>9} {most:>9}")?;
        }
        writeln!(f, "writes that failed during a stop: {}", self.failed)?;
        writeln!(f, "elections caused by a waking node: {}", self.elections)?;
        if let Some(idle) = self.idle {
            writeln!(
                f,
                "idle for {} s: at most {}.{} % of a core per node, {} packets per minute",
                idle.seconds,
                idle.millicores / 10,
                idle.millicores % 10,
                idle.packets_per_minute
            )?;
        }
        let word = if self.meets_targets() { "passed" } else { "FAILED" };
        writeln!(
            f,
            "Targets (kill: 0.9 and 1.3 s; stop: 0.3 s, no failure; sleep: the same term; idle: \
             less than 0.5 %): {word}"
        )
    }
}

#[cfg(test)]
mod tests {
    use super::{FailoverReport, IdleUse, Percentiles};

    #[test]
    fn every_missed_target_is_reported() {
        let spread = |p50_micros, p99_micros| Percentiles { p50_micros, p99_micros };
        let good = FailoverReport {
            kills: 9,
            killed: spread(900_000, 1_300_000),
            stopped: spread(300_000, 300_000),
            idle: Some(IdleUse { millicores: 4, ..IdleUse::default() }),
            ..FailoverReport::default()
        };
        assert!(good.meets_targets());
        let busy = IdleUse { millicores: 5, ..IdleUse::default() };
        for bad in [
            FailoverReport { killed: spread(900_001, 0), ..good.clone() },
            FailoverReport { killed: spread(0, 1_300_001), ..good.clone() },
            FailoverReport { stopped: spread(0, 300_001), ..good.clone() },
            FailoverReport { failed: 1, ..good.clone() },
            FailoverReport { elections: 1, ..good.clone() },
            FailoverReport { idle: Some(busy), ..good },
        ] {
            assert!(!bad.meets_targets(), "{bad}");
        }
    }
}
