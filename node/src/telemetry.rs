//! The log on standard error, and metrics.
//!
//! Message texts never appear in the log, at any level: entries are logged by their kind and
//! request id, calls by their tool.

use std::backtrace::{Backtrace, BacktraceStatus};
use std::sync::atomic::{AtomicBool, Ordering};

use metrics_exporter_prometheus::{BuildError, Matcher, PrometheusBuilder, PrometheusHandle};
use nexus_rt::console;
use tracing::{Level, Metadata};
use tracing_subscriber::EnvFilter;
use tracing_subscriber::fmt::writer::MakeWriterExt as _;

/// Histogram buckets in seconds, from the flush of a fast disk to the timeout of a write.
const LATENCY_BUCKETS: &[f64] = &[
    0.000_1, 0.000_25, 0.000_5, 0.001, 0.002_5, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5,
    5.0, 10.0,
];

/// The format of log lines.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, clap::ValueEnum)]
pub(crate) enum LogFormat {
    /// For people.
    #[default]
    Text,
    /// One JSON object per line.
    Json,
}

/// Filters that always apply: rmcp is off, because it logs message texts, and warnings about lost
/// log lines are on.
const FIXED_FILTERS: &str = "rmcp=off,nexus_log=warn";

/// The modules that log failed connections to other members.
const CONNECTION_TARGETS: [&str; 2] = ["nexus_transport", "nexus_raft::peers"];

/// True while a [`QuietConnections`] exists.
static IS_QUIET: AtomicBool = AtomicBool::new(false);

/// Keeps expected connection failures out of the log until it is dropped.
#[derive(Debug)]
pub(crate) struct QuietConnections(());

impl QuietConnections {
    pub(crate) fn begin() -> Self {
        IS_QUIET.store(true, Ordering::Relaxed);
        Self(())
    }
}

impl Drop for QuietConnections {
    fn drop(&mut self) {
        IS_QUIET.store(false, Ordering::Relaxed);
    }
}

fn is_shown(event: &Metadata<'_>) -> bool {
    let is_hidden = IS_QUIET.load(Ordering::Relaxed)
        && [Level::WARN, Level::INFO].contains(event.level())
        && CONNECTION_TARGETS.iter().any(|target| event.target().starts_with(target));
    !is_hidden
}

/// Starts the log on standard error. If the given filter is invalid, that is logged, and the
/// default is used.
pub(crate) fn start_log(format: LogFormat, default: &str) {
    let given = nexus_node_config::log_filter();
    // Errors about requests that arrive after Raft has stopped are only noise.
    let raft = match default {
        "off" => "openraft=off",
        _ => "openraft=error,openraft::raft::raft_inner=off",
    };
    let default_filter = format!("{default},{raft},quinn_udp=error,mdns_sd=error,{FIXED_FILTERS}");
    let parsed = given.map(|given| {
        // It logs every heartbeat, so it is enabled only if the filter names openraft.
        let raft = if given.contains("openraft") { "" } else { "openraft::core::raft_core=warn," };
        EnvFilter::try_new(format!("{given},{raft}{FIXED_FILTERS}"))
    });
    let (filter, invalid) = match parsed {
        None => (EnvFilter::new(default_filter), None),
        Some(Ok(filter)) => (filter, None),
        Some(Err(error)) => (EnvFilter::new(default_filter), Some(error)),
    };
    let builder = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(console::stderr.with_filter(is_shown))
        .log_internal_errors(false);
    // If it is started again in the same process, as in tests, the first log stays.
    match format {
        LogFormat::Text => builder.with_ansi(false).try_init().ok(),
        LogFormat::Json => builder.json().flatten_event(true).try_init().ok(),
    };
    if let Some(error) = invalid {
        tracing::error!(%error, "NEXUS_LOG is not a valid filter: give a level such as info");
    }
}

/// Sends panic messages through the log's queue. The default hook would block on a slow reader.
pub(crate) fn log_panics() {
    std::panic::set_hook(Box::new(|panic| {
        let thread = std::thread::current();
        let mut text = format!("thread {:?} {panic}\n", thread.name().unwrap_or("without a name"));
        let trace = Backtrace::capture();
        if trace.status() == BacktraceStatus::Captured {
            text.push_str(&format!("{trace}\n"));
        }
        console::stderr().send(text.as_bytes());
        // The process may be about to exit.
        console::stderr().finish();
    }));
}

/// Starts collecting metrics.
pub(crate) fn start_metrics() -> Result<PrometheusHandle, BuildError> {
    let handle = PrometheusBuilder::new()
        .set_buckets_for_metric(Matcher::Suffix("_seconds".to_owned()), LATENCY_BUCKETS)?
        .install_recorder()?;
    describe();
    Ok(handle)
}

/// Describes the metrics. Those of the log are recorded in its crate.
fn describe() {
    use metrics::{describe_counter, describe_gauge, describe_histogram};
    describe_counter!("nexus_http_requests_total", "HTTP requests by path and status");
    describe_counter!("nexus_tool_calls_total", "calls by tool and outcome");
    describe_histogram!("nexus_tool_call_seconds", "time of calls by tool");
    describe_histogram!("nexus_hook_seconds", "time of hooks by event");
    describe_counter!("nexus_leader_changes_total", "leaders that this node has seen come");
    describe_counter!("nexus_proposals_total", "writes that were proposed through this node");
    describe_counter!("nexus_detours_total", "times that this node called another through a relay");
    describe_counter!("nexus_detour_circuits_relayed_total", "circuits carried for other members");
    describe_counter!(
        "nexus_detour_packets_lost_total",
        "packets that found a circuit's queue full"
    );
    describe_histogram!("nexus_commit_seconds", "time from proposal to its answer here");
    describe_histogram!("nexus_fsync_seconds", "time of one flush of the log to disk");
    describe_histogram!("nexus_fsync_group", "writes to the log that one flush covered");
    describe_histogram!("nexus_checkpoint_seconds", "time for which a checkpoint held applying");
    describe_gauge!("nexus_applied_index", "index up to which the log is applied here");
    describe_gauge!("nexus_member_lag_entries", "entries that each member is behind");
    describe_gauge!("nexus_members_differing", "members whose state differs, as the leader found");
    describe_gauge!("nexus_tolerance", "voters that may fail before writes stop");
    describe_gauge!("nexus_log_last_index", "last index of the log here");
    describe_gauge!("nexus_log_purged_index", "index up to which entries are gone from the log");
    describe_gauge!("nexus_log_bytes", "bytes of the entries that the log keeps here");
    describe_gauge!("nexus_snapshot_index", "index of the newest snapshot here");
    describe_gauge!("nexus_snapshot_bytes", "bytes of the newest snapshot here");
}
