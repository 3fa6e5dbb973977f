//! The resource use of a process: CPU time, flushes and memory.

use std::time::Duration;

use anyhow::Context as _;
use nexus_rt::process_table;

use super::members::Member;

/// A node's resource use since its start.
pub(crate) struct Usage {
    pub(crate) cpu_millis: u64,
    pub(crate) fsyncs: f64,
    pub(crate) fsync_seconds: f64,
}

impl Usage {
    pub(crate) async fn of(member: &Member) -> anyhow::Result<Self> {
        let text = member.caller.get("/metrics").await?.text().await?;
        Ok(Self {
            cpu_millis: cpu_millis(member.node.id()?)?,
            fsyncs: value(&text, "nexus_fsync_seconds_count"),
            fsync_seconds: value(&text, "nexus_fsync_seconds_sum"),
        })
    }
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
