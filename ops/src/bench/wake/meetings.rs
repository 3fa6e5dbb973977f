//! Measures the time until an invitation reaches its agents, and the cost of a post while many
//! agents wait for other news.

use std::process::Stdio;

use anyhow::{Context as _, ensure};
use futures::StreamExt as _;
use futures::future::try_join_all;
use futures::stream::FuturesUnordered;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::process::Command;
use tokio::time::{Instant, sleep};

use super::{POLL_INTERVAL, POLL_TIMEOUT, Percentiles, WakeOptions, event, get, post};
use crate::harness::full_node::{Caller, Identity, body};
use crate::harness::latency::Latency;
use crate::harness::members::Member;
use crate::harness::usage::micros;

/// The maximum median time from the command to the last invitation.
const INVITATION_MICROS_MAX: u64 = 100_000;
/// The maximum time of a post beside waiting agents, in percent of the time without them.
pub(super) const CROWDED_PERCENT_MAX: u64 = 120;
/// The number of waiting agents on each of the three nodes.
const WAITERS_PER_NODE: usize = 100;
/// The most meetings that are started.
const MEETINGS_MAX: usize = 20;
/// The number of times that posts are measured without and then with waiting agents.
pub(super) const ALTERNATIONS: usize = 3;

/// The latencies of meetings.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct MeetingReport {
    /// From the start of `nexus meeting start` to the invitation at an agent on each node.
    pub invitation: Percentiles,
    /// A post in a meeting while no agent waits.
    pub post: Percentiles,
    /// The same post while 300 agents wait that are not members.
    pub post_crowded: Percentiles,
}

impl MeetingReport {
    pub(super) fn meets_targets(&self) -> bool {
        self.invitation.p50_micros <= INVITATION_MICROS_MAX
            && self.post_crowded.p50_micros * 100 <= self.post.p50_micros * CROWDED_PERCENT_MAX
    }
}

pub(super) async fn measure(
    options: &WakeOptions,
    members: &[Member],
) -> anyhow::Result<MeetingReport> {
    let first = members.first().context("three nodes are needed")?;
    let mut invitation = Latency::default();
    for round in 0..options.rounds.min(MEETINGS_MAX) {
        let agents = Agents::start(members, &format!("invited-{round}"), 1).await?;
        let mut start = Command::new(&options.up.path);
        start.args(["meeting", "start", "bench", "--as", "bench", "--data"]).arg(&first.data);
        start.args(agents.all.iter().map(|(_, session)| format!("--with=claude:{session}")));
        start.stdin(Stdio::null());
        invitation.add(agents.time_until_told(&mut start).await?);

        // Its reminders would be counted as writes of the agents that are measured later.
        first.caller.tool_as(Identity::Other("person:bench"), "end_meeting", &json!({})).await?;
    }

    let start = body(Identity::Codex("bench-sender"), "start_meeting", &json!({"topic": "posts"}));
    first.caller.send(&start).await?;
    let crowd = Agents::start(members, "crowd", WAITERS_PER_NODE).await?;
    let mut alone = Latency::default();
    let mut crowded = Latency::default();
    for _ in 0..ALTERNATIONS {
        crowd.wait_for_status("idle").await?;
        posts(&first.caller, options.rounds, &mut alone).await?;
        let measure = async {
            crowd.wait_for_status("listening").await?;
            posts(&first.caller, options.rounds, &mut crowded).await
        };
        // This polls only the waits that are ready, so that they cost the measurement nothing.
        let mut waits: FuturesUnordered<_> = crowd.waits().collect();
        tokio::select! {
            told = waits.next() => {
                anyhow::bail!("an agent outside the meeting was woken: {told:?}");
            }
            measured = measure => measured?,
        }
    }
    let [invitation, post, post_crowded] = [&invitation, &alone, &crowded].map(Percentiles::of);
    Ok(MeetingReport { invitation, post, post_crowded })
}

/// Measures posts in the sender's current meeting, or else in the general chat.
pub(super) async fn posts(
    caller: &Caller,
    count: usize,
    latency: &mut Latency,
) -> anyhow::Result<()> {
    let message = body(Identity::Codex("bench-sender"), "send_message", &json!({"message": "m"}));
    for _ in 0..count {
        let begun = Instant::now();
        caller.send(&message).await?;
        latency.add(micros(begun.elapsed()));
    }
    Ok(())
}

/// Idle agents, each with its node and its session.
struct Agents<'a> {
    all: Vec<(&'a Caller, String)>,
}

impl<'a> Agents<'a> {
    async fn start(members: &'a [Member], group: &str, per_node: usize) -> anyhow::Result<Self> {
        let mut all = Vec::new();
        for member in members.iter().flat_map(|member| std::iter::repeat_n(member, per_node)) {
            let session = format!("bench-{group}-{}", all.len());
            for name in ["SessionStart", "Stop"] {
                let hook = json!({"client": "claude", "input": event(&session, name)});
                post(&member.caller, "/api/hook", &hook).await?;
            }
            all.push((&member.caller, session));
        }
        Ok(Self { all })
    }

    /// Returns a future for each agent, which ends when the agent gets news.
    fn waits(&self) -> impl Iterator<Item = impl Future<Output = anyhow::Result<()>> + Send> {
        let waits = self.all.iter().map(|(caller, session)| wait_for_news(caller, session));
        waits.collect::<Vec<_>>().into_iter()
    }

    /// Returns the microseconds from the start of a command until every agent has news.
    async fn time_until_told(&self, command: &mut Command) -> anyhow::Result<u64> {
        let told = async { try_join_all(self.waits()).await.map(|_| Instant::now()) };
        let run = async {
            self.wait_for_status("listening").await?;
            let begun = Instant::now();
            let output = command.output().await?;
            ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
            Ok(begun)
        };
        let (told, begun) = tokio::try_join!(told, run)?;
        Ok(micros(told - begun))
    }

    /// Waits until the log has this status for every agent, so that their reports have ended.
    async fn wait_for_status(&self, status: &str) -> anyhow::Result<()> {
        let Some((caller, _)) = self.all.first() else { return Ok(()) };
        let deadline = Instant::now() + 6 * POLL_TIMEOUT;
        loop {
            let list = get(caller, "/api/peers").await?;
            let peers = list.get("peers").and_then(Value::as_array).context("a list of peers")?;
            let ready = |session: &str| {
                let id = json!(format!("claude:{session}"));
                let peer = peers.iter().find(|peer| peer.get("id") == Some(&id));
                peer.and_then(|peer| peer.get("status")).is_some_and(|own| own == status)
            };
            if self.all.iter().all(|(_, session)| ready(session)) {
                return Ok(());
            }
            ensure!(Instant::now() < deadline, "the agents do not become {status}");
            sleep(10 * POLL_INTERVAL).await;
        }
    }
}

async fn wait_for_news(caller: &Caller, session: &str) -> anyhow::Result<()> {
    let wait =
        json!({"client": "claude", "sessionId": session, "kind": "monitor", "waiter": "bench"});
    while post(caller, "/api/wait", &wait).await?.get("text").is_none_or(Value::is_null) {}
    Ok(())
}
