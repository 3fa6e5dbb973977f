//! Carries queued messages over from a cluster that this machine has left.

use std::path::Path;
use std::time::Duration;

use nexus_domain::events;
use nexus_node_cli::out::Out;
use nexus_node_core::outbox;
use nexus_raft::Cluster;

/// The time to wait for the new cluster's log.
pub(super) const READY_TIMEOUT: Duration = Duration::from_secs(10);
/// The maximum number of recovery events to scan.
const RECOVERIES_MAX: usize = 64;

/// Copies the outbox if the new cluster continues the old one. An unrelated cluster must not get
/// the messages, so they then stay in the old folder, and the user is told where.
pub(super) async fn carry_over(
    cluster: &Cluster,
    before: &str,
    aside: &Path,
    data: &Path,
    out: &mut Out,
) {
    let left = outbox::read_messages(aside);
    let actions = outbox::count_actions(aside);
    if left.is_empty() && actions == 0 {
        return;
    }
    let count = left.iter().filter(|message| message.is_queued()).count() + actions;
    if continues(cluster, before).await {
        // Finished messages are copied too: their senders may not have been notified yet.
        match outbox::copy(aside, data) {
            Ok(()) if count == 0 => {}
            Ok(()) => out.note("Sending the messages that were queued on this machine."),
            Err(error) => {
                out.warning(&format!("queued messages remain in the old data folder: {error}"));
            }
        }
        return;
    }
    if count == 0 {
        return;
    }
    out.warning(&format!(
        "{count} messages queued for the old cluster will not be sent: their texts are in {}",
        outbox::folder(aside).display()
    ));
}

/// Returns whether a cluster is the one with this id, or was founded with its data.
pub(super) async fn continues(cluster: &Cluster, before: &str) -> bool {
    if cluster.cluster_id() == before {
        return true;
    }
    cluster.ready(READY_TIMEOUT).await;
    let from = format!("from cluster {before} with ");
    let founded = cluster.read(|view| {
        let recovered = events::list(view, Some("cluster.recover"), RECOVERIES_MAX)?;
        let restored = events::list(view, Some("cluster.restore"), RECOVERIES_MAX)?;
        let mut details = recovered.iter().chain(&restored).filter_map(|row| row.detail.as_ref());
        Ok(details.any(|detail| detail.starts_with(&from)))
    });
    founded.await.is_ok_and(|found| found.value)
}
