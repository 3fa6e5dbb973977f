//! The running node, as its HTTP handlers see it.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use metrics_exporter_prometheus::PrometheusHandle;
use nexus_contract::{ApiError, ErrorCode};
use nexus_node_admin::lan::{Lan, own_name};
use nexus_node_admin::rollout::Rollouts;
use nexus_node_coding::Agents;
use nexus_node_config::Config;
use nexus_node_core::Context;
use nexus_node_core::presence::Presence;
use nexus_node_format::health::stale_cause;
use nexus_node_format::to_u64;
use nexus_node_notify::Notifier;
use nexus_node_tools::dispatch::Tools;
use nexus_node_tools::messaging::delivery::Delivery;
use nexus_node_tools::messaging::gates;
use nexus_node_tools::visitors::Visitors;
use nexus_raft::{Cluster, ReadError};
use nexus_rt::boxed;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

/// The timeout of one attempt at the first linearizable read.
const FIRST_READ_TIMEOUT: Duration = Duration::from_secs(5);
/// The pause between two attempts.
const RETRY_DELAY: Duration = Duration::from_millis(100);
/// The minimum interval between checks for a leader that readiness requests trigger.
const LEADER_CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// The time that a start waits for this node's name, which a new cluster has to record first.
const NAME_TIMEOUT: Duration = Duration::from_secs(3);

/// The services of a running node.
pub struct Node {
    /// The log and the state.
    pub cluster: Cluster,
    /// The handles that every handler needs.
    pub context: Context,
    /// Serves tool calls.
    pub tools: Tools,
    /// The coding agents.
    pub agents: Arc<Agents>,
    /// The people who have the web UI open.
    pub visitors: Visitors,
    /// Notifies people of new items in their Inbox.
    pub notifier: Notifier,
    /// The status of this machine's conversations.
    pub presence: Arc<Presence>,
    /// Announces news to those conversations.
    pub delivery: Arc<Delivery>,
    /// This node on the LAN.
    pub lan: Arc<Lan>,
    /// The upgrades of the owner's machines.
    pub rollouts: Arc<Rollouts>,
    /// The metrics.
    pub metrics: PrometheusHandle,
    /// This node's name in the cluster.
    name: Mutex<String>,
    /// Set once a linearizable read has succeeded.
    pub ready: AtomicBool,
    /// The time of the last check for a leader.
    last_check: Mutex<Option<Instant>>,
    /// Cancelled to request a stop.
    pub stop: CancellationToken,
    /// Set if the node should restart after stopping.
    pub restart_requested: AtomicBool,
    /// Cancelled once the stop has begun.
    pub stopping: CancellationToken,
}

impl std::fmt::Debug for Node {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.debug_struct("Node").field("name", &self.name()).finish_non_exhaustive()
    }
}

impl Node {
    /// Assembles the parts of a node. Cancelling `stop` asks it to stop.
    pub fn new(
        context: Context,
        config: &Config,
        (name, lan): (String, Arc<Lan>),
        metrics: PrometheusHandle,
        stop: CancellationToken,
    ) -> Self {
        let agents = Agents::new(&context, &config.agents, config.agent_paths.clone());
        let stopping = CancellationToken::new();
        let delivery = Arc::new(Delivery::new(&context, config.max_auto_turns, stopping.clone()));
        Self {
            tools: Tools::new(context.clone(), &agents, Arc::clone(&delivery)),
            visitors: Visitors::new(context.clone()),
            notifier: Notifier::new(&context, &agents, config),
            rollouts: Rollouts::new(&context, &agents),
            delivery,
            cluster: context.cluster.clone(),
            presence: Arc::clone(&context.presence),
            context,
            agents,
            lan,
            metrics,
            name: Mutex::new(name),
            ready: AtomicBool::new(false),
            last_check: Mutex::default(),
            stop,
            restart_requested: AtomicBool::new(false),
            stopping,
        }
    }

    /// Returns this node's name in the cluster.
    pub fn name(&self) -> String {
        nexus_rt::lock(&self.name).clone()
    }

    /// Returns the error for `/ready`, or `None` if this node can read and write.
    pub fn readiness_error(&self) -> Option<ApiError> {
        if let Some(progress) = nexus_node_core::problems::catching_up(&self.cluster) {
            let text = format!("{}; reads may be out of date", stale_cause(Some(progress)));
            return Some(ApiError::new(ErrorCode::Starting, text).with_retry_after(1));
        }
        if !self.ready.load(Ordering::Acquire) {
            let text = "the node has not reached a majority of the machines since it started; \
                        reads may be out of date";
            return Some(ApiError::new(ErrorCode::Starting, text).with_retry_after(1));
        }
        let reason = self.cluster.unavailable_reason()?;
        self.check_for_leader();
        let text = format!("writes are blocked because {reason}; reads may be out of date");
        Some(ApiError::new(ErrorCode::NoQuorum, text).with_retry_after(1))
    }

    /// Checks whether a leader is back. Without calls, this node would not find out otherwise.
    fn check_for_leader(&self) {
        let mut last_check = nexus_rt::lock(&self.last_check);
        // Throttled, because any local process can trigger it.
        if last_check.is_none_or(|at| at.elapsed() >= LEADER_CHECK_INTERVAL) {
            *last_check = Some(Instant::now());
            self.cluster.probe_leader();
        }
    }

    /// Returns whether the stop has begun.
    pub fn is_stopping(&self) -> bool {
        self.stopping.is_cancelled()
    }

    /// Waits until the stop begins.
    #[boxed]
    pub async fn wait_for_stop(&self) {
        self.stopping.cancelled().await;
    }

    /// Asks the node to stop.
    pub(crate) fn request_stop(&self) {
        self.stop.cancel();
    }

    /// Requests a restart of the node.
    pub(crate) fn request_restart(&self) {
        self.restart_requested.store(true, Ordering::Release);
        self.stop.cancel();
    }

    /// Returns the metrics in Prometheus' text form, gauges as of now.
    pub(crate) fn metrics_text(&self) -> String {
        let status = self.cluster.local_status();
        metrics::gauge!("nexus_applied_index").set(number(status.applied));
        metrics::gauge!("nexus_tolerance").set(number(to_u64(status.tolerance)));
        let storage = self.cluster.storage();
        metrics::gauge!("nexus_log_last_index").set(number(storage.last));
        metrics::gauge!("nexus_log_purged_index").set(number(storage.purged));
        metrics::gauge!("nexus_log_bytes").set(number(storage.log_bytes));
        metrics::gauge!("nexus_snapshot_index").set(number(storage.snapshot));
        metrics::gauge!("nexus_snapshot_bytes").set(number(storage.snapshot_bytes));
        for (what, count) in gates::tally(&self.context) {
            metrics::counter!("nexus_team_total", "what" => what).absolute(count);
        }
        self.metrics.render()
    }

    /// Retries a linearizable read until it succeeds, so that `/ready` is accurate before any call.
    #[boxed]
    pub async fn first_read(self: Arc<Self>, token: CancellationToken) {
        let work = async {
            while !self.cluster.ready(FIRST_READ_TIMEOUT).await {
                tokio::time::sleep(RETRY_DELAY).await;
            }
            self.ready.store(true, Ordering::Release);
        };
        token.run_until_cancelled(work).await;
    }

    /// Keeps this node's name the same as in the cluster.
    #[boxed]
    pub async fn sync_name(self: Arc<Self>, token: CancellationToken) {
        let mut members = self.cluster.members_changed();
        let work = async {
            loop {
                members.mark_unchanged();
                match own_name(&self.cluster) {
                    Ok(Some(name)) => {
                        *nexus_rt::lock(&self.name) = name;
                    }
                    Ok(None) => {}
                    Err(error) => tracing::warn!(
                        error = &error as &dyn std::error::Error,
                        "this node's own name cannot be read"
                    ),
                }
                if members.changed().await.is_err() {
                    return;
                }
            }
        };
        token.run_until_cancelled(work).await;
    }
}

/// Returns this node's name: from the state, or from the folder as long as the state has none.
///
/// # Errors
/// If the local state cannot be read.
#[boxed]
pub async fn initial_name(handle: &Cluster, data: &Path) -> Result<String, ReadError> {
    let mut members = handle.members_changed();
    let from_state = async {
        loop {
            if let Some(name) = own_name(handle)? {
                return Ok(Some(name));
            }
            if members.changed().await.is_err() {
                return Ok(None);
            }
        }
    };
    match tokio::time::timeout(NAME_TIMEOUT, from_state).await {
        Ok(Ok(Some(name))) => Ok(name),
        Ok(Err(error)) => Err(error),
        Ok(Ok(None)) | Err(_) => Ok(match nexus_raft::inspect(data) {
            Ok(nexus_raft::Folder::Member { name, .. }) => name,
            Ok(_) | Err(_) => format!("node-{}", handle.node()),
        }),
    }
}

/// Converts a count for a gauge. Above 2^53 the last digits are lost, which does no harm.
#[expect(clippy::cast_precision_loss, clippy::as_conversions, reason = "gauges are floats")]
fn number(value: u64) -> f64 {
    value as f64
}
