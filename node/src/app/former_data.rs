//! Exports the writes that only a folder has which this machine has just given up.

use std::path::Path;

use nexus_node_admin::export::difference;
use nexus_node_cli::out::Out;
use nexus_node_core::keyring::Keyring;
use nexus_raft::Cluster;
use nexus_rt::Jobs;

use super::carried_messages::READY_TIMEOUT;

/// The subfolder of the old data folder that gets the export.
const EXPORT_FOLDER: &str = "export";

/// Exports them, and says where they are. If this node has not caught up in time, the export also
/// has data that the cluster has.
pub(super) async fn export(cluster: &Cluster, aside: &Path, jobs: &Jobs, out: &mut Out) {
    cluster.ready(READY_TIMEOUT).await;
    let folder = aside.join(EXPORT_FOLDER);
    let cluster = cluster.clone();
    let data = aside.to_owned();
    let target = folder.clone();
    let work = jobs.blocking("export former data", move || {
        let keyring = Keyring::load(&data);
        let written = cluster.compare_with_folder(&data, |old, kept| {
            difference::write(&keyring.over(old), &keyring.over(kept), &target)
        });
        anyhow::Ok(written?.transpose()?)
    });
    match async { work.await? }.await {
        Ok(None) => out.note("The cluster has every write of the old data folder."),
        Ok(Some(counts)) => {
            out.warning(&format!(
                "the old data folder has another history: what the cluster lacks is exported to {}",
                folder.display()
            ));
            counts.iter().for_each(|(file, count)| out.note(&format!("  {count} in {file}")));
        }
        Err(error) => out.warning(&format!(
            "cannot export what only the old data folder has, so do not delete it: {error:#}"
        )),
    }
}
