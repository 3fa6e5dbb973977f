//! The resource use of a process: CPU time, flushes and memory.

use std::time::Duration;

use anyhow::Context as _;
use metrics_exporter_prometheus::PrometheusHandle;
use nexus_rt::process_table;

use super::protocol::Usage;

/// Returns this process's resource use since its start.
///
/// # Errors
/// If the operating system does not report it.
pub(crate) fn usage(metrics: &PrometheusHandle) -> anyhow::Result<Usage> {
    metrics.run_upkeep();
    let text = metrics.render();
    Ok(Usage {
        cpu_millis: cpu_millis(std::process::id())?,
        fsyncs: value(&text, "nexus_fsync_seconds_count"),
        fsync_seconds: value(&text, "nexus_fsync_seconds_sum"),
        flushed: value(&text, "nexus_fsync_group_sum"),
    })
}

/// Returns the value of a metric without labels, 0 before its first.
fn value(text: &str, name: &str) -> f64 {
    let rest = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    rest.and_then(|rest| rest.trim().parse().ok()).unwrap_or(0.0)
}

/// Returns the processor time of a process.
///
/// # Errors
/// If the operating system does not report it.
pub(crate) fn cpu_millis(process: u32) -> anyhow::Result<u64> {
    Ok(process_usage(process)?.cpu_millis)
}

/// Returns the resident memory of a process in bytes.
///
/// # Errors
/// If the operating system does not report it.
pub(crate) fn resident_bytes(process: u32) -> anyhow::Result<u64> {
    Ok(process_usage(process)?.resident_bytes)
}

fn process_usage(process: u32) -> anyhow::Result<process_table::Usage> {
    process_table::usage(process).with_context(|| format!("cannot inspect process {process}"))
}

/// Returns a duration in whole microseconds.
pub(crate) fn micros(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}
