//! Uploads and downloads a large file during a chat. Measures the transfer time, the effect on chat
//! latency, and the node's memory.

use std::fmt;
use std::future::Future;
use std::path::PathBuf;
use std::pin::pin;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use bytes::Bytes;
use nexus_rt::boxed;
use nexus_rt::process_table::load_average;
use reqwest::Method;
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::time::{Instant, MissedTickBehavior};

use super::scale::RESIDENT_BYTES_MAX;
use super::{MESSAGE_BYTES, folder};
use crate::harness::full_node::{Caller, Identity, Program, body};
use crate::harness::latency::Latency;
use crate::harness::members::{self, Member};
use crate::harness::usage::{micros, resident_bytes};

/// The maximum factor by which a transfer may slow down a message.
const SLOWDOWN_MAX: u64 = 10;
/// The interval between messages, which simulates a chat rather than a load.
const MESSAGE_INTERVAL: Duration = Duration::from_millis(20);
/// The interval between samples of the node's memory.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(50);
/// The timeout for one transfer.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(600);
/// The number of downloads, chosen so that enough messages are sent meanwhile.
const FETCHES: usize = 4;
/// The project that has the file.
const PROJECT: &str = "web_bench";

/// The benchmark's options.
#[derive(Clone, Debug)]
pub struct FileOptions {
    /// The parent of the temporary data folders.
    pub folder: PathBuf,
    /// The command that starts a full node: `nexus up`.
    pub up: Program,
    /// The number of nodes: 1 or 3.
    pub nodes: usize,
    /// The file's bytes.
    pub bytes: usize,
    /// The time for which the chat is measured without a transfer.
    pub quiet: Duration,
    /// Reports progress.
    pub progress: fn(&str),
}

/// The benchmark's results.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct FileReport {
    /// The load average before.
    pub load_before: Option<f64>,
    /// The load average after.
    pub load_after: Option<f64>,
    /// The number of nodes.
    pub nodes: usize,
    /// The file's bytes.
    pub bytes: usize,
    /// The phases: without a transfer, during the upload, and during four downloads.
    pub stretches: Vec<Phase>,
}

/// The chat latency during one phase of the benchmark.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Phase {
    /// The name of the phase.
    pub name: String,
    /// Seconds that it took.
    pub seconds: f64,
    /// Messages that were sent meanwhile.
    pub messages: u64,
    /// The median of a message, microseconds.
    pub p50_micros: u64,
    /// The 99th percentile, microseconds.
    pub p99_micros: u64,
    /// The longest, microseconds.
    pub most_micros: u64,
    /// The peak resident bytes of each node.
    pub resident_most: Vec<u64>,
}

impl FileReport {
    /// Returns whether chat latency and memory stayed within their bounds.
    #[must_use]
    pub fn meets_targets(&self) -> bool {
        let Some(quiet) = self.stretches.first() else { return false };
        let is_responsive = |phase: &Phase| {
            let within = |took: u64, quiet: u64| took <= quiet.max(1).saturating_mul(SLOWDOWN_MAX);
            within(phase.p50_micros, quiet.p50_micros) && within(phase.p99_micros, quiet.p99_micros)
        };
        let fits =
            |phase: &Phase| phase.resident_most.iter().all(|bytes| *bytes < RESIDENT_BYTES_MAX);
        self.stretches.iter().all(|phase| is_responsive(phase) && fits(phase))
    }
}

/// Runs the benchmark.
///
/// # Errors
/// If a node does not start, refuses a call, or gives other bytes back.
#[boxed]
pub async fn run_file(options: &FileOptions) -> anyhow::Result<FileReport> {
    let root = folder::data(&options.folder);
    let mut report = FileReport {
        load_before: load_average(),
        nodes: options.nodes,
        bytes: options.bytes,
        ..FileReport::default()
    };
    let members = members::start(&options.up, &root, options.nodes).await?;
    // The last node is a follower, unless it is the only one.
    let caller = members.last().context("no node")?.caller.clone();
    let chat = Chat { caller: &caller, members: &members };
    let project = json!({"manifest": {
        "id": PROJECT, "name": "Bench", "description": "", "techStack": [], "relations": [],
        "repositoryUrl": "", "localPath": "", "endpoints": [], "apiSpec": [],
    }, "internalDocs": ""});
    caller.tool("bench", "sync_project_assets", &project).await?;
    let file = random_bytes(options.bytes);
    (options.progress)("without a file");
    let quiet = async {
        tokio::time::sleep(options.quiet).await;
        Ok(())
    };
    report.stretches.push(chat.during("quiet", quiet).await?);
    (options.progress)("sending");
    report.stretches.push(chat.during("PUT", put(&caller, &file)).await?);
    (options.progress)("fetching");
    let fetches = async {
        for _ in 0..FETCHES {
            get(&caller, &file).await?;
        }
        Ok(())
    };
    report.stretches.push(chat.during(&format!("GET x {FETCHES}"), fetches).await?);
    for mut member in members {
        member.node.kill().await?;
    }
    std::fs::remove_dir_all(&root).with_context(|| root.display().to_string())?;
    report.load_after = load_average();
    Ok(report)
}

/// Returns pseudo-random bytes, which do not compress.
fn random_bytes(bytes: usize) -> Bytes {
    let mut state: u64 = 0x9e37_79b9_7f4a_7c15;
    let mut all = Vec::with_capacity(bytes.saturating_add(8));
    while all.len() < bytes {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        all.extend_from_slice(&state.to_le_bytes());
    }
    all.truncate(bytes);
    all.into()
}

fn path() -> String {
    format!("/api/projects/{PROJECT}/assets/file.bin")
}

async fn put(caller: &Caller, file: &Bytes) -> anyhow::Result<()> {
    let request = caller.request(Method::PUT, &format!("{}?instanceId=bench", path()));
    let answer = request.timeout(TRANSFER_TIMEOUT).body(file.clone()).send().await?;
    let good = answer.status().is_success();
    let text = answer.text().await?;
    ensure!(good, "PUT: {text}");
    Ok(())
}

async fn get(caller: &Caller, file: &Bytes) -> anyhow::Result<()> {
    let request = caller.request(Method::GET, &path()).timeout(TRANSFER_TIMEOUT);
    let mut answer = request.send().await?.error_for_status()?;
    let mut at: usize = 0;
    while let Some(part) = answer.chunk().await? {
        let end = at.saturating_add(part.len());
        ensure!(file.get(at..end) == Some(part.as_ref()), "GET: other bytes from {at} on");
        at = end;
    }
    ensure!(at == file.len(), "GET: {at} bytes instead of {}", file.len());
    Ok(())
}

/// A simulated chat participant.
struct Chat<'a> {
    caller: &'a Caller,
    members: &'a [Member],
}

impl Chat<'_> {
    /// Sends messages until another future completes.
    async fn during(
        &self,
        name: &str,
        other: impl Future<Output = anyhow::Result<()>>,
    ) -> anyhow::Result<Phase> {
        let begun = Instant::now();
        let mut phase = Phase { name: name.to_owned(), ..Phase::default() };
        let mut latency = Latency::default();
        let mut resident = vec![0; self.members.len()];
        {
            let mut other = pin!(other);
            let mut talk = pin!(self.talk(&mut phase, &mut latency));
            let mut watch = pin!(self.watch(&mut resident));
            tokio::select! {
                done = &mut other => done?,
                failed = &mut talk => failed?,
                failed = &mut watch => failed?,
            }
        }
        phase.seconds = begun.elapsed().as_secs_f64();
        phase.p50_micros = latency.percentile(50);
        phase.p99_micros = latency.percentile(99);
        phase.resident_most = resident;
        Ok(phase)
    }

    /// Sends messages at intervals, until one fails.
    async fn talk(&self, phase: &mut Phase, latency: &mut Latency) -> anyhow::Result<()> {
        let args = json!({"message": "m".repeat(MESSAGE_BYTES)});
        let message = body(Identity::Instance("bench-talk"), "send_message", &args);
        loop {
            let begun = Instant::now();
            self.caller.send(&message).await?;
            let took = micros(begun.elapsed());
            latency.add(took);
            phase.messages = phase.messages.saturating_add(1);
            phase.most_micros = phase.most_micros.max(took);
            tokio::time::sleep(MESSAGE_INTERVAL).await;
        }
    }

    /// Samples the peak memory of each node, until that fails.
    async fn watch(&self, most: &mut [u64]) -> anyhow::Result<()> {
        let mut samples = tokio::time::interval(SAMPLE_INTERVAL);
        samples.set_missed_tick_behavior(MissedTickBehavior::Skip);
        loop {
            samples.tick().await;
            for (member, most) in self.members.iter().zip(most.iter_mut()) {
                *most = resident_bytes(member.node.id()?)?.max(*most);
            }
        }
    }
}

impl fmt::Display for FileReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let load = |load: Option<f64>| load.map_or("?".to_owned(), |load| format!("{load:.1}"));
        let before = load(self.load_before);
        let after = load(self.load_after);
        let mebibytes = self.bytes >> 20;
        writeln!(f, "load average {before} before, {after} after")?;
        writeln!(
            f,
            "A file of {mebibytes} MiB on {} nodes, with concurrent send_message calls:",
            self.nodes
        )?;
        self.stretches.iter().try_for_each(|phase| writeln!(f, "{phase}"))?;
        let word = if self.meets_targets() { "passed" } else { "FAILED" };
        writeln!(
            f,
            "Targets (at most {SLOWDOWN_MAX} times the baseline p50 and p99, and 150 MB): {word}"
        )
    }
}

impl fmt::Display for Phase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let millis = |micros: u64| format!("{}.{:02}", micros / 1_000, micros % 1_000 / 10);
        let mega: Vec<String> =
            self.resident_most.iter().map(|bytes| (bytes / 1_000_000).to_string()).collect();
        write!(
            f,
            "{:<8} {:>6.2} s, {:>5} messages, p50 / p99 / max {} / {} / {} ms, at most {} MB",
            self.name,
            self.seconds,
            self.messages,
            millis(self.p50_micros),
            millis(self.p99_micros),
            millis(self.most_micros),
            mega.join(" ")
        )
    }
}

#[cfg(test)]
mod tests {
    use super::{FileReport, Phase, RESIDENT_BYTES_MAX, random_bytes};

    #[test]
    fn stalled_chat_and_memory_growth_are_reported() {
        let phase = |p50_micros, p99_micros, resident| Phase {
            p50_micros,
            p99_micros,
            resident_most: vec![1, resident],
            ..Phase::default()
        };
        let meets_targets = |other| {
            let stretches = vec![phase(100, 200, 1), other];
            FileReport { stretches, ..FileReport::default() }.meets_targets()
        };
        assert!(meets_targets(phase(1_000, 2_000, RESIDENT_BYTES_MAX - 1)));
        assert!(!meets_targets(phase(1_001, 2_000, 1)));
        assert!(!meets_targets(phase(1_000, 2_001, 1)));
        assert!(!meets_targets(phase(1_000, 2_000, RESIDENT_BYTES_MAX)));
        assert!(!FileReport::default().meets_targets());
    }

    #[test]
    fn generated_file_has_requested_size_and_does_not_repeat() {
        let bytes = random_bytes(20_001);
        assert_eq!(bytes.len(), 20_001);
        assert_ne!(bytes.slice(0..8), bytes.slice(8..16));
    }
}
