//! The figures that have no counterpart in etcd.
//!
//! `nexus bench wake`, `failover` and `scale` measure them. Each starts its own clusters with
//! `nexus up`, and calls them over HTTP from another process.

use std::process::Stdio;

use anyhow::{Context as _, ensure};
use serde::Serialize;
use serde_json::Value;

use crate::figures::{Figure, Target};
use crate::flags::Flags;
use crate::progress;
use crate::report::Report;
use crate::stats::Summary;
use crate::workspace::Workspace;

/// The number of wake-ups in one round.
const WAKES: u32 = 100;
/// The maximum median time to a wake-up.
const WAKE_MILLIS_MAX: f64 = 3.0;
/// The limit of an idle node's processor use, in percent of a core.
const IDLE_PERCENT_MAX: f64 = 0.3;
/// The limit of a nearly empty node's resident memory.
const EMPTY_MEGABYTES_MAX: f64 = 35.0;
/// The limit of a full node's resident memory.
const FULL_MEGABYTES_MAX: f64 = 100.0;
/// The number of messages in the cluster that the full one is compared with.
pub(crate) const BASELINE_MESSAGES: u64 = 10_000;
/// The maximum latency of a frequent call in the full cluster, as a multiple of the baseline.
const SLOWDOWN_MAX: f64 = 1.3;
/// The title of the memory figures.
const MEMORY: &str = "Resident memory of the largest node";

/// The median latency of a call in both clusters.
#[derive(Debug, Serialize)]
pub(crate) struct Call {
    pub(crate) name: String,
    /// False for searches, the whole topology and web pages, whose work grows with the data.
    pub(crate) is_frequent: bool,
    pub(crate) baseline_micros: f64,
    pub(crate) full_micros: f64,
}

impl Call {
    /// Returns the latency in the full cluster as a multiple of the baseline.
    pub(crate) fn slowdown(&self) -> f64 {
        self.full_micros / self.baseline_micros
    }

    /// Returns the target of the slowdown.
    pub(crate) fn target(&self) -> Option<Target> {
        self.is_frequent.then_some(Target::AtMost(SLOWDOWN_MAX))
    }
}

/// Measures the time from sending a message to the exit of a waiting hook on another node.
pub(crate) async fn wake(
    flags: &Flags,
    workspace: &Workspace,
    report: &mut Report,
) -> anyhow::Result<()> {
    let mut medians = Vec::new();
    let mut p99s = Vec::new();
    for round in 1..=flags.rounds {
        progress(&format!("wake-ups, round {round} of {}", flags.rounds));
        let result = bench(flags, workspace, &format!("wake --rounds {WAKES} --idle 0")).await?;
        medians.push(field(&result, "/wake/p50_micros")? / 1e3);
        p99s.push(field(&result, "/wake/p99_micros")? / 1e3);
    }
    let (median, p99) = Summary::of(medians).zip(Summary::of(p99s)).context("no round")?;
    let title = "Message sent, to the wake-up on another node";
    let figure = |name: &str, summary| Figure::new(title, "ms", name.to_owned(), summary);
    let median = figure("median", median).with_target(Target::AtMost(WAKE_MILLIS_MAX));
    report.figures.extend([median, figure("p99", p99)]);
    Ok(())
}

/// Measures the processor use and memory of a new cluster without clients.
pub(crate) async fn idle(
    flags: &Flags,
    workspace: &Workspace,
    report: &mut Report,
) -> anyhow::Result<()> {
    progress(&format!("an idle cluster, for {} s", flags.idle));
    let line = format!("failover --kills 0 --stops 0 --sleeps 0 --idle {}", flags.idle);
    let result = bench(flags, workspace, &line).await?;
    let percent = field(&result, "/idle/cpu_millis")? / 10.0 / f64::from(flags.idle);
    let name = format!("busiest node, {} s", flags.idle);
    let cpu = single("Idle cluster", "% of a core", name, percent)?;
    let megabytes = field(&result, "/idle/resident_bytes")? / 1e6;
    let memory = single(MEMORY, "MB", "nearly empty".to_owned(), megabytes)?;
    report.figures.push(cpu.with_target(Target::Below(IDLE_PERCENT_MAX)));
    report.figures.push(memory.with_target(Target::Below(EMPTY_MEGABYTES_MAX)));
    Ok(())
}

/// Measures the latency of calls and the memory in a full cluster and in a small one.
pub(crate) async fn scale(
    flags: &Flags,
    workspace: &Workspace,
    report: &mut Report,
) -> anyhow::Result<()> {
    let Flags { messages, rounds, idle, .. } = flags;
    progress(&format!("a cluster with {messages} messages, and one with {BASELINE_MESSAGES}"));
    let line = format!(
        "scale --three --messages {messages} --baseline-messages {BASELINE_MESSAGES} \
         --rounds {rounds} --idle {idle}"
    );
    let result = bench(flags, workspace, &line).await?;
    let limit = Some(Target::Below(FULL_MEGABYTES_MAX));
    for (key, name, target) in [
        ("near_empty_idle", format!("{BASELINE_MESSAGES} messages, idle"), None),
        ("filled", format!("{messages} messages, just written"), limit),
        ("idle", format!("{messages} messages, idle"), limit),
        ("called", format!("{messages} messages, after reads"), limit),
    ] {
        let figure = single(MEMORY, "MB", name, field(&result, &format!("/memory/{key}"))? / 1e6)?;
        report.figures.push(target.into_iter().fold(figure, Figure::with_target));
    }
    for call in result.get("calls").and_then(Value::as_array).context("no calls in the report")? {
        report.calls.push(Call {
            name: call.get("name").and_then(Value::as_str).unwrap_or_default().to_owned(),
            is_frequent: call.pointer("/target/ratio").is_some(),
            baseline_micros: field(call, "/near_empty/p50_micros")?,
            full_micros: field(call, "/full/p50_micros")?,
        });
    }
    let frequent = report.calls.iter().filter(|call| call.is_frequent);
    let worst = frequent.max_by(|one, other| one.slowdown().total_cmp(&other.slowdown()));
    let worst = worst.context("no frequent call in the report")?;
    let title = format!("Frequent calls, {messages} messages against {BASELINE_MESSAGES}");
    let figure = single(&title, "times", format!("worst: {}", worst.name), worst.slowdown())?;
    report.figures.push(figure.with_target(Target::AtMost(SLOWDOWN_MAX)));
    Ok(())
}

fn single(title: &str, unit: &'static str, name: String, value: f64) -> anyhow::Result<Figure> {
    Ok(Figure::new(title, unit, name, Summary::of([value]).context("no value")?))
}

/// Runs `nexus bench` and returns its report. Its progress and errors go to standard error.
async fn bench(flags: &Flags, workspace: &Workspace, line: &str) -> anyhow::Result<Value> {
    let mut command = workspace.command(&flags.nexus);
    command.arg("bench").args(line.split(' ')).args(["--json", "--folder"]).arg(workspace.root());
    let output = command.stdout(Stdio::piped()).spawn()?.wait_with_output().await?;
    let text = String::from_utf8_lossy(&output.stdout);
    ensure!(output.status.success(), "nexus bench {line}: {}: {}", output.status, text.trim());
    serde_json::from_str(&text).with_context(|| format!("nexus bench {line}: invalid JSON"))
}

fn field(report: &Value, pointer: &str) -> anyhow::Result<f64> {
    let value = report.pointer(pointer).and_then(Value::as_f64);
    value.with_context(|| format!("nexus bench did not report {pointer}: use a newer binary"))
}
