//! Measures nexus and etcd from the outside. `ops/benchmark` builds and runs this program.
//!
//! Both systems are three processes on loopback, with their data on the same disk. One driver in
//! this process calls both through their public APIs. The figures that have no counterpart in etcd
//! come from `nexus bench`.

mod cluster;
mod comparison;
mod counts;
mod etcd;
mod failover;
mod figures;
mod flags;
mod load;
mod machine;
mod nexus;
mod nexus_only;
mod plot;
mod report;
mod stats;
mod sustained;
mod workspace;

use std::io::Write as _;
use std::process::ExitCode;

use anyhow::{Context as _, bail};
use clap::Parser as _;
use flags::{Flags, Part};
use report::Report;
use tokio::signal::unix::{SignalKind, signal};
use workspace::Workspace;

/// The driver gets one thread for this many cores, which leaves the others to the three nodes.
const CORES_PER_THREAD: usize = 4;

fn main() -> anyhow::Result<ExitCode> {
    let flags = Flags::parse();
    if flags.check_options {
        return Ok(ExitCode::SUCCESS);
    }
    let threads = (machine::cores() / CORES_PER_THREAD).max(1);
    let mut runtime = tokio::runtime::Builder::new_multi_thread();
    let report = runtime.worker_threads(threads).enable_all().build()?.block_on(run(&flags))?;
    let text = if flags.json { serde_json::to_string_pretty(&report)? } else { report.text() };
    writeln!(std::io::stdout(), "{text}")?;
    let path = report.save(&flags.report)?;
    progress(&format!("The report with plots is {}", path.display()));
    Ok(if report.failures.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Measures until the report is complete, or until a signal arrives.
async fn run(flags: &Flags) -> anyhow::Result<Report> {
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let workspace = Workspace::create(flags)?;
    let report = tokio::select! {
        report = Box::pin(measure(flags, &workspace)) => Some(report),
        _ = interrupt.recv() => None,
        _ = terminate.recv() => None,
    };
    workspace.remove().await?;
    let Some(report) = report else { bail!("interrupted: the nodes were stopped and removed") };
    report
}

/// Runs the selected parts. A part that fails is recorded, and the others still run.
async fn measure(flags: &Flags, workspace: &Workspace) -> anyhow::Result<Report> {
    let machine = machine::inspect(flags, workspace).await.context("cannot start the benchmark")?;
    let mut report = Report::new(machine, flags);
    if flags.has(Part::Writes) || flags.has(Part::Reads) {
        let result = comparison::loads(flags, workspace, &mut report).await;
        report.record_error("writes and reads", result);
    }
    if flags.has(Part::Sustained) {
        let result = sustained::measure(flags, workspace, &mut report).await;
        report.record_error("sustained writes", result);
    }
    if flags.has(Part::Failover) {
        let result = failover::measure(flags, workspace, &mut report).await;
        report.record_error("failover", result);
    }
    if flags.has(Part::Wake) {
        let result = nexus_only::wake(flags, workspace, &mut report).await;
        report.record_error("wake", result);
    }
    if flags.has(Part::Idle) {
        let result = nexus_only::idle(flags, workspace, &mut report).await;
        report.record_error("idle", result);
    }
    if flags.has(Part::Scale) {
        let result = nexus_only::scale(flags, workspace, &mut report).await;
        report.record_error("scale", result);
    }
    if flags.has(Part::Counts) {
        let result = counts::measure(flags, workspace, &mut report).await;
        report.record_error("counts", result);
    }
    report.machine.load_after = nexus_rt::process_table::load_average();
    Ok(report)
}

/// Prints a progress line to standard error.
fn progress(line: &str) {
    // A closed terminal must not end a measurement.
    drop(writeln!(std::io::stderr(), "{line}"));
}
