//! Measures the overhead that conversations see: a hook compared with an empty program, the latency
//! of waking a conversation on another machine, and the cost of fifty idle conversations.
//!
//! Hooks and waiting programs are processes of their own, as clients start them.

mod meetings;
mod reads;

use std::fmt;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use futures::future::select_all;
use nexus_rt::boxed;
use nexus_rt::process_table::load_average;
use reqwest::Method;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::process::Command;
use tokio::time::{Instant, MissedTickBehavior};

use super::folder;
use crate::harness::full_node::{Caller, Identity, Program, body};
use crate::harness::latency::Latency;
use crate::harness::members::{self, Member};
use crate::harness::usage::micros;

/// The maximum median overhead of a hook over an empty program.
const HOOK_MICROS_MAX: u64 = 2_000;
/// The maximum 99th percentile of a hook's latency under write load.
const BUSY_MICROS_MAX: u64 = 15_000;
/// The maximum wake latency: median and 99th percentile.
const WAKE_MICROS_MAX: (u64, u64) = (9_000, 20_000);
/// The background write load: the number of clients, and each one's pause between writes.
const WRITERS: (usize, Duration) = (10, Duration::from_millis(20));
/// The number of idle conversations.
const IDLE_CONVERSATIONS: usize = 50;
/// The time after a conversation's last event from which it counts as idle.
const SETTLE_TIME: Duration = Duration::from_secs(5);
/// The interval between checks whether the waiter has registered.
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// The timeout for the waiter to register.
const POLL_TIMEOUT: Duration = Duration::from_secs(10);
/// The session of the conversation that is woken.
const SESSION: &str = "bench-woken";

/// The benchmark's options.
#[derive(Clone, Debug)]
pub struct WakeOptions {
    /// The parent of the temporary data folders.
    pub folder: PathBuf,
    /// The command that starts a full node: `nexus up`.
    pub up: Program,
    /// The command of a Claude Code hook.
    pub hook: Program,
    /// The number of repetitions of each measurement.
    pub rounds: usize,
    /// The idle time of the fifty conversations; zero skips that measurement.
    pub idle: Duration,
    /// Reports progress.
    pub progress: fn(&str),
}

/// The benchmark's results.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct WakeReport {
    /// The load average before.
    pub load_before: Option<f64>,
    /// The load average after.
    pub load_after: Option<f64>,
    /// An empty program, `/bin/true`.
    pub empty: Percentiles,
    /// `nexus hook claude` after the use of a tool, with nothing new.
    pub hook: Percentiles,
    /// The empty program beside many writes.
    pub empty_busy: Percentiles,
    /// The hook beside many writes.
    pub hook_busy: Percentiles,
    /// The background writes per second.
    pub writes: f64,
    /// From `send` on one node to the exit of the waiting hook on another.
    pub wake: Percentiles,
    /// The cost of idle conversations, if it was measured.
    pub idle: Option<IdleReport>,
    /// Invitations and posts in meetings.
    #[serde(default)]
    pub meetings: meetings::MeetingReport,
    /// Agents that wait inside `read`.
    #[serde(default)]
    pub reads: reads::ReadReport,
}

/// Latency percentiles, in microseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Percentiles {
    /// The median.
    pub p50_micros: u64,
    /// The 99th percentile.
    pub p99_micros: u64,
}

impl Percentiles {
    /// Returns the percentiles of a histogram.
    pub(crate) fn of(latency: &Latency) -> Self {
        Self { p50_micros: latency.percentile(50), p99_micros: latency.percentile(99) }
    }
}

/// The cost of idle conversations.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct IdleReport {
    /// The number of conversations.
    pub conversations: usize,
    /// The duration, in seconds.
    pub seconds: u64,
    /// The number of notifications delivered to them.
    pub told: u64,
    /// The number of entries appended to the log.
    pub entries: u64,
}

impl WakeReport {
    /// Returns whether all targets are met.
    #[must_use]
    pub fn meets_targets(&self) -> bool {
        let hook = self.hook.p50_micros <= self.empty.p50_micros.saturating_add(HOOK_MICROS_MAX)
            && self.hook_busy.p99_micros <= BUSY_MICROS_MAX;
        let (median, most) = WAKE_MICROS_MAX;
        let wake = self.wake.p50_micros <= median && self.wake.p99_micros <= most;
        let is_quiet = |idle: IdleReport| idle.told == 0 && idle.entries == 0;
        let waits = self.meetings.meets_targets() && self.reads.meets_targets();
        hook && wake && waits && self.idle.is_none_or(is_quiet)
    }
}

/// Runs the benchmark.
///
/// # Errors
/// If a node does not start or refuses a call, or a program does not end as it should.
#[boxed]
pub async fn run_wake(options: &WakeOptions) -> anyhow::Result<WakeReport> {
    let root = folder::data(&options.folder);
    let mut report = WakeReport { load_before: load_average(), ..WakeReport::default() };
    let members = members::start(&options.up, &root, 3).await?;
    let [first, .., last] = members.as_slice() else { anyhow::bail!("three nodes are needed") };
    let bench = Bench { hook: &options.hook, sender: &first.caller, woken: last };
    bench.send_event("SessionStart").await?;
    (options.progress)("hooks");
    let event = event_file(&root, "PostToolUse")?;
    (report.empty, report.hook) = bench.hooks(&event, options.rounds).await?;
    (options.progress)("hooks during writes");
    let (busy, writes) = bench.busy_hooks(&event, options.rounds).await?;
    (report.empty_busy, report.hook_busy) = busy;
    report.writes = writes;
    (options.progress)("wakes");
    report.wake = bench.wakes(&event_file(&root, "Stop")?, options.rounds).await?;
    if !options.idle.is_zero() {
        (options.progress)("idle conversations");
        report.idle = Some(bench.idle(options.idle).await?);
    }
    (options.progress)("meetings");
    report.meetings = meetings::measure(options, &members).await?;
    (options.progress)("waiting reads");
    report.reads = reads::measure(options, &members).await?;
    for mut member in members {
        member.node.kill().await?;
    }
    std::fs::remove_dir_all(&root).with_context(|| root.display().to_string())?;
    report.load_after = load_average();
    Ok(report)
}

/// Returns the input that Claude Code gives its hook.
fn event(session: &str, name: &str) -> Value {
    json!({
        "session_id": session, "hook_event_name": name, "cwd": "/bench", "tool_name": "Bash",
        "tool_use_id": "toolu_bench",
    })
}

fn event_file(root: &Path, name: &str) -> anyhow::Result<PathBuf> {
    let path = root.join(format!("{name}.json"));
    std::fs::write(&path, event(SESSION, name).to_string())?;
    Ok(path)
}

struct Bench<'a> {
    /// The command of a hook.
    hook: &'a Program,
    /// Calls the node from which messages come.
    sender: &'a Caller,
    /// The node of the conversation that is woken.
    woken: &'a Member,
}

impl Bench<'_> {
    /// Sends a hook event to the node.
    async fn send_event(&self, name: &str) -> anyhow::Result<()> {
        post(
            &self.woken.caller,
            "/api/hook",
            &json!({
                "client": "claude", "input": event(SESSION, name),
            }),
        )
        .await?;
        Ok(())
    }

    /// Returns a hook as Claude Code starts it.
    fn hook(&self, event: &Path, mode: Option<&str>) -> anyhow::Result<Command> {
        let mut command = Command::new(&self.hook.path);
        command.args(&self.hook.arguments).args(mode).arg("--data").arg(&self.woken.data);
        isolate(&mut command, event)?;
        Ok(command)
    }

    /// Runs an empty program and a hook in turn.
    async fn hooks(
        &self,
        event: &Path,
        rounds: usize,
    ) -> anyhow::Result<(Percentiles, Percentiles)> {
        let mut empty = Latency::default();
        let mut hook = Latency::default();
        // macOS has only the second path.
        let program = if Path::new("/bin/true").exists() { "/bin/true" } else { "/usr/bin/true" };
        for _ in 0..rounds {
            let mut command = Command::new(program);
            isolate(&mut command, event)?;
            empty.add(time(command).await?);
            hook.add(time(self.hook(event, None)?).await?);
        }
        Ok((Percentiles::of(&empty), Percentiles::of(&hook)))
    }

    /// Runs [`Self::hooks`] under write load. Also returns the writes per second.
    async fn busy_hooks(
        &self,
        event: &Path,
        rounds: usize,
    ) -> anyhow::Result<((Percentiles, Percentiles), f64)> {
        let written = AtomicU64::new(0);
        let writers = (0..WRITERS.0).map(|number| Box::pin(self.write(number, &written)));
        let count = || u32::try_from(written.load(Ordering::Relaxed)).unwrap_or(u32::MAX);
        let measure = async {
            // Waits for the first write, which registers its writer and takes longer than a hook.
            while count() == 0 {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
            let before = count();
            let begun = Instant::now();
            let measured = self.hooks(event, rounds).await?;
            let written = count().saturating_sub(before);
            let passed = begun.elapsed();
            Ok((measured, f64::from(written) / passed.as_secs_f64().max(f64::EPSILON)))
        };
        tokio::select! {
            (error, ..) = select_all(writers) => Err(error),
            measured = measure => measured,
        }
    }

    /// Writes at intervals, until a write fails.
    async fn write(&self, number: usize, written: &AtomicU64) -> anyhow::Error {
        let args = json!({"message": "m".repeat(crate::harness::MESSAGE_BYTES)});
        let message = body(Identity::Instance(&format!("bench-{number}")), "send_message", &args);
        let mut interval = tokio::time::interval(WRITERS.1);
        interval.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            interval.tick().await;
            if let Err(error) = self.sender.send(&message).await {
                return error;
            }
            written.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Measures the wake latency of a conversation on another node.
    async fn wakes(&self, event: &Path, rounds: usize) -> anyhow::Result<Percentiles> {
        let mut latency = Latency::default();
        for _ in 0..rounds {
            // The turn that the last message opened has ended.
            self.send_event("UserPromptSubmit").await?;
            self.send_event("Stop").await?;
            let mut command = self.hook(event, Some("--wait"))?;
            let mut waiting = command.stderr(Stdio::null()).kill_on_drop(true).spawn()?;
            self.wait_for_waiter().await?;
            // A question would continue the next turn with its reminder.
            let to = format!("claude:{SESSION}");
            let args = json!({"to": to, "text": "wake up", "expectsReply": false});
            let begun = Instant::now();
            let message = body(Identity::Codex("bench-sender"), "send", &args);
            let (sent, ended) = tokio::join!(self.sender.send(&message), waiting.wait());
            latency.add(micros(begun.elapsed()));
            sent?;
            ensure!(ended?.code() == Some(2), "the program that waited was not told to wake");
        }
        Ok(Percentiles::of(&latency))
    }

    /// Waits until the conversation has a waiter for its news.
    async fn wait_for_waiter(&self) -> anyhow::Result<()> {
        let deadline = Instant::now() + POLL_TIMEOUT;
        loop {
            let status = get(&self.woken.caller, "/api/hook").await?;
            let all = status.get("conversations").and_then(Value::as_array);
            if all.is_some_and(|all| all.iter().any(|one| one.get("waits") == Some(&json!("idle"))))
            {
                return Ok(());
            }
            ensure!(Instant::now() < deadline, "nothing waits for the conversation: {status}");
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Leaves waiting conversations idle, and counts their activity.
    async fn idle(&self, duration: Duration) -> anyhow::Result<IdleReport> {
        let caller = &self.woken.caller;
        for number in 0..IDLE_CONVERSATIONS {
            for name in ["SessionStart", "Stop"] {
                let input = event(&session(number), name);
                post(caller, "/api/hook", &json!({"client": "claude", "input": input})).await?;
            }
        }
        let told = AtomicU64::new(0);
        let waits = (0..IDLE_CONVERSATIONS).map(|number| Box::pin(self.wait(number, &told)));
        let counted = async {
            tokio::time::sleep(SETTLE_TIME).await;
            let before = applied(caller).await?;
            tokio::time::sleep(duration).await;
            anyhow::Ok(applied(caller).await?.saturating_sub(before))
        };
        let entries = tokio::select! {
            (error, ..) = select_all(waits) => return Err(error),
            entries = counted => entries?,
        };
        let seconds = duration.as_secs();
        let told = told.load(Ordering::Relaxed);
        Ok(IdleReport { conversations: IDLE_CONVERSATIONS, seconds, told, entries })
    }

    /// Waits for news of an idle conversation, and counts it, until that fails.
    async fn wait(&self, number: usize, told: &AtomicU64) -> anyhow::Error {
        let wait = json!({
            "client": "claude", "sessionId": session(number), "kind": "monitor", "waiter": "bench",
        });
        loop {
            match post(&self.woken.caller, "/api/wait", &wait).await {
                Ok(answer) if answer.get("text").is_some() => {
                    told.fetch_add(1, Ordering::Relaxed);
                }
                Ok(_nothing_new) => {}
                Err(error) => return error,
            }
        }
    }
}

/// Returns the index of the last entry that a node has applied.
async fn applied(node: &Caller) -> anyhow::Result<u64> {
    let view = get(node, "/api/cluster").await?;
    view.get("applied").and_then(Value::as_u64).context("/api/cluster: has no applied")
}

/// Returns the session of an idle conversation.
fn session(number: usize) -> String {
    format!("bench-idle-{number}")
}

/// Gives a program the event as its only input, and discards its output.
fn isolate(command: &mut Command, event: &Path) -> anyhow::Result<()> {
    command.stdin(File::open(event)?).stdout(Stdio::null());
    for other in ["CLAUDE_PID", "CLAUDE_CODE_SESSION_ATTENDED", "NEXUS_ENDPOINT", "NEXUS_TOKEN"] {
        command.env_remove(other);
    }
    Ok(())
}

/// Returns how many microseconds a program takes from its start to its end.
async fn time(mut command: Command) -> anyhow::Result<u64> {
    let begun = Instant::now();
    let ended = command.status().await?;
    let took = micros(begun.elapsed());
    ensure!(ended.success(), "{command:?}: {ended}");
    Ok(took)
}

async fn post(caller: &Caller, path: &str, body: &Value) -> anyhow::Result<Value> {
    let request = caller.request(Method::POST, path).json(body);
    Ok(request.send().await?.error_for_status()?.json().await?)
}

async fn get(caller: &Caller, path: &str) -> anyhow::Result<Value> {
    Ok(caller.request(Method::GET, path).send().await?.error_for_status()?.json().await?)
}

impl fmt::Display for WakeReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let load = |load: Option<f64>| load.map_or("?".to_owned(), |load| format!("{load:.1}"));
        let before = load(self.load_before);
        let after = load(self.load_after);
        writeln!(f, "load average {before} before, {after} after")?;
        writeln!(f, "{:<28} {:>9} {:>9}", "", "p50", "p99")?;
        for (name, spread) in [
            ("/bin/true", self.empty),
            ("nexus hook", self.hook),
            ("/bin/true during writes", self.empty_busy),
            ("nexus hook during writes", self.hook_busy),
            ("from send to the wake", self.wake),
            ("meeting start to invitation", self.meetings.invitation),
            ("post in a meeting", self.meetings.post),
            ("post while 300 agents wait", self.meetings.post_crowded),
            ("from send to a waiting read", self.reads.wake),
            ("post while no read waits", self.reads.post),
            ("post while 1,000 reads wait", self.reads.post_crowded),
        ] {
            let millis = |micros: u64| format!("{}.{:02} ms", micros / 1_000, micros % 1_000 / 10);
            let median = millis(spread.p50_micros);
            let most = millis(spread.p99_micros);
            writeln!(f, "{name:<28} {median:>9} {most:>9}")?;
        }
        writeln!(f, "concurrent writes per second: {:.0}", self.writes)?;
        if let Some(idle) = self.idle {
            writeln!(
                f,
                "{} agents, idle for {} s: notified {} times, {} entries in the log",
                idle.conversations, idle.seconds, idle.told, idle.entries
            )?;
        }
        if let Some(entries) = self.reads.idle_entries {
            writeln!(f, "1,000 waiting reads, idle for as long: {entries} entries in the log")?;
        }
        let word = if self.meets_targets() { "passed" } else { "FAILED" };
        writeln!(
            f,
            "Targets (hook: p50 of /bin/true + 2 ms, p99 15 ms during writes; wake: 9 and 20 ms; \
             invitation: 100 ms; waiting read: 10 ms; post while agents wait: 1.2 times; idle: \
             nothing): {word}"
        )
    }
}

#[cfg(test)]
mod tests {
    use super::reads::ReadReport;
    use super::{IdleReport, Percentiles, WakeReport};

    #[test]
    fn every_missed_target_is_reported() {
        let spread = |p50_micros, p99_micros| Percentiles { p50_micros, p99_micros };
        let good = WakeReport {
            empty: spread(600, 900),
            hook: spread(2_600, 9_000),
            hook_busy: spread(9_000, 15_000),
            wake: spread(9_000, 20_000),
            idle: Some(IdleReport::default()),
            ..WakeReport::default()
        };
        assert!(good.meets_targets());
        let told = IdleReport { told: 1, ..IdleReport::default() };
        let logged = IdleReport { entries: 1, ..IdleReport::default() };
        let with_reads = |reads| WakeReport { reads, ..good.clone() };
        for bad in [
            with_reads(ReadReport { wake: spread(10_001, 0), ..good.reads }),
            with_reads(ReadReport { post_crowded: spread(1, 0), ..good.reads }),
            with_reads(ReadReport { idle_entries: Some(1), ..good.reads }),
            WakeReport { hook: spread(2_601, 0), ..good.clone() },
            WakeReport { hook_busy: spread(0, 15_001), ..good.clone() },
            WakeReport { wake: spread(9_001, 0), ..good.clone() },
            WakeReport { wake: spread(0, 20_001), ..good.clone() },
            WakeReport { idle: Some(told), ..good.clone() },
            WakeReport { idle: Some(logged), ..good },
        ] {
            assert!(!bad.meets_targets(), "{bad}");
        }
    }
}
