//! Measures agents that wait inside `read`: the time until a message ends the wait, and the cost of
//! a thousand such agents to everybody else.

use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::meetings::{ALTERNATIONS, CROWDED_PERCENT_MAX, posts};
use super::{POLL_INTERVAL, POLL_TIMEOUT, Percentiles, WakeOptions, applied, get};
use crate::harness::full_node::{Caller, Identity};
use crate::harness::latency::Latency;
use crate::harness::members::Member;
use crate::harness::usage::micros;

/// The maximum median time from a `send` to the result of the waiting `read`.
const WAKE_MICROS_MAX: u64 = 10_000;
/// The number of waiting agents, on all nodes together.
const WAITERS: usize = 1_000;
/// The `waitSeconds` of each read.
const WAIT_SECONDS: u32 = 45;
/// The time without a log entry after which no status reports are left. Nodes write one a second.
const QUIET_TIME: Duration = Duration::from_millis(1_500);
/// The time that a read needs to begin its wait, with a wide margin.
const HEAD_START: Duration = Duration::from_millis(25);
/// The start of the ids of the waiting agents. A number follows, so that each has its own name.
const WAITER_PREFIX: &str = "waiter-";

/// The latencies and the cost of waiting reads.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct ReadReport {
    /// From `send` on one node to the result of the waiting `read` on another.
    pub wake: Percentiles,
    /// A post while no agent waits.
    pub post: Percentiles,
    /// The same post while a thousand agents wait.
    pub post_crowded: Percentiles,
    /// The number of log entries while those agents were idle, if that was measured.
    pub idle_entries: Option<u64>,
}

impl ReadReport {
    pub(super) fn meets_targets(&self) -> bool {
        self.wake.p50_micros <= WAKE_MICROS_MAX
            && self.post_crowded.p50_micros * 100 <= self.post.p50_micros * CROWDED_PERCENT_MAX
            && self.idle_entries.is_none_or(|entries| entries == 0)
    }
}

pub(super) async fn measure(
    options: &WakeOptions,
    members: &[Member],
) -> anyhow::Result<ReadReport> {
    let [first, .., last] = members else { bail!("three nodes are needed") };
    let sender = &first.caller;
    let wake = wakes(sender, &last.caller, options.rounds).await?;

    let mut alone = Latency::default();
    let mut crowded = Latency::default();
    let mut idle_entries = None;
    for alternation in 0..ALTERNATIONS {
        wait_for_status(sender, "idle").await?;
        posts(sender, options.rounds, &mut alone).await?;

        let measure = async {
            wait_for_status(sender, "listening").await?;
            posts(sender, options.rounds, &mut crowded).await?;
            if alternation == 0 && !options.idle.is_zero() {
                idle_entries = Some(entries_during(sender, options.idle).await?);
            }
            anyhow::Ok(())
        };
        let nodes = members.iter().cycle().take(WAITERS).enumerate();
        let waits: Vec<_> = nodes.map(|(number, node)| wait(&node.caller, number)).collect();
        let mut waits = FuturesUnordered::from_iter(waits);
        tokio::select! {
            Some(error) = waits.next() => return Err(error),
            measured = measure => measured?,
        }
    }

    let post = Percentiles::of(&alone);
    Ok(ReadReport { wake, post, post_crowded: Percentiles::of(&crowded), idle_entries })
}

/// Measures the time from a `send` to the result of a waiting `read` on another node.
async fn wakes(sender: &Caller, node: &Caller, rounds: usize) -> anyhow::Result<Percentiles> {
    let reader = "bench:reader";
    node.tool_as(Identity::Other(reader), "peers", &json!({})).await?;

    let message = json!({"to": reader, "text": "wake up", "expectsReply": false});
    let mut latency = Latency::default();
    let mut last = None;
    for _ in 0..rounds {
        let receive = async {
            last = read(node, reader, last.as_ref()).await?;
            ensure!(last.is_some(), "the read has ended without the message");
            Ok(Instant::now())
        };
        let send = async {
            sleep(HEAD_START).await;
            let begun = Instant::now();
            sender.tool_as(Identity::Codex("bench-sender"), "send", &message).await?;
            Ok(begun)
        };
        let (received, begun) = tokio::try_join!(receive, send)?;
        latency.add(micros(received - begun));
    }
    Ok(Percentiles::of(&latency))
}

/// Confirms a message and waits once. Returns the id of the next message, if one has arrived.
async fn read(
    node: &Caller,
    reader: &str,
    confirm: Option<&Value>,
) -> anyhow::Result<Option<Value>> {
    let arguments = json!({"waitSeconds": WAIT_SECONDS, "confirm": confirm});
    let result = node.tool_as(Identity::Other(reader), "read", &arguments).await?;
    Ok(result.pointer("/messages/0/messageId").cloned())
}

/// Waits again and again as an agent that gets no messages, until that fails.
async fn wait(node: &Caller, number: usize) -> anyhow::Error {
    let id = format!("{WAITER_PREFIX}{number}:bench");
    loop {
        match read(node, &id, None).await {
            Ok(None) => {}
            Ok(Some(_)) => return anyhow::anyhow!("{id} has got a message that nobody sent"),
            Err(error) => return error,
        }
    }
}

/// Waits until the waiting agents have a status, and their nodes have stopped reporting.
async fn wait_for_status(node: &Caller, status: &str) -> anyhow::Result<()> {
    let deadline = Instant::now() + 12 * POLL_TIMEOUT;
    loop {
        // The list ends after a thousand agents, so it can lack a few.
        let is_quiet = entries_during(node, QUIET_TIME).await? == 0;
        let list = get(node, "/api/peers").await?;
        let peers = list.get("peers").and_then(Value::as_array).context("a list of peers")?;
        let is_waiter = |peer: &&Value| {
            peer.get("id").and_then(Value::as_str).is_some_and(|id| id.starts_with(WAITER_PREFIX))
        };
        let mut waiters = peers.iter().filter(is_waiter);
        if is_quiet && waiters.all(|peer| peer.get("status").is_some_and(|own| own == status)) {
            return Ok(());
        }
        ensure!(Instant::now() < deadline, "the waiting agents do not become {status}");
        sleep(POLL_INTERVAL).await;
    }
}

/// Returns the number of entries that a node applies within a time.
async fn entries_during(node: &Caller, time: Duration) -> anyhow::Result<u64> {
    let before = applied(node).await?;
    sleep(time).await;
    Ok(applied(node).await?.saturating_sub(before))
}
