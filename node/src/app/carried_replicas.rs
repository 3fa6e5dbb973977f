//! Carries replicas of repositories over from a cluster that this machine has left.

use std::path::Path;
use std::time::Duration;

use nexus_domain::repos;
use nexus_node_cli::out::Out;
use nexus_node_repos::backups::{has_replicas, link_replicas};
use nexus_raft::Cluster;

/// The time to wait for the new cluster's log.
const READY_TIMEOUT: Duration = Duration::from_secs(10);

/// Copies the replicas of the repositories that the new cluster has too. After a restore or a
/// recovery, they may be the only copies of its commits.
pub(super) async fn carry_replicas(cluster: &Cluster, aside: &Path, data: &Path, out: &mut Out) {
    if !has_replicas(aside) {
        return;
    }
    cluster.ready(READY_TIMEOUT).await;
    let known = cluster.read(|view| repos::all(view)).await.map(|fresh| fresh.value);
    match link_replicas(aside, data, &known.unwrap_or_default()) {
        Ok(names) => {
            for name in names {
                out.note(&format!(
                    "Kept the commits of repository {name}. Run `nexus repo add` in its clone to \
                     use it again."
                ));
            }
        }
        Err(error) => {
            out.warning(&format!("the repositories remain in the old data folder: {error}"));
        }
    }
}
