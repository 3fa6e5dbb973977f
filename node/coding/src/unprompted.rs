//! Finds the agents that are open on this machine, but cannot be addressed before a first prompt.

use std::path::{Path, PathBuf};

use nexus_agents::programs::open_terminals;
use nexus_contract::CallerId as _;
use nexus_contract::coding::UnpromptedAgent;
use nexus_domain::conversations;
use nexus_raft::Cluster;
use nexus_rt::process_table;
use nexus_vendors::VendorRef;
use nexus_vendors::install::is_connected;

/// Returns the terminals of the user with this home that have no registered session.
pub(crate) async fn find(cluster: &Cluster, home: &Path) -> Vec<UnpromptedAgent> {
    let is_wanted = |vendor: &VendorRef| {
        vendor.info().process.silent_terminal.is_some() && is_connected(*vendor, home)
    };
    let connected: Vec<_> = nexus_vendors::all().filter(is_wanted).collect();
    if connected.is_empty() {
        return Vec::new();
    }

    let mut processes =
        process_table::own_processes(Some(format!("HOME={}", home.display()))).await;
    processes.retain(|process| process.is_marked);

    let mut found = Vec::new();
    for vendor in connected {
        let mut registered = session_folders(cluster, vendor);
        for folder in open_terminals::folders(vendor, &processes).into_iter().flatten() {
            if let Some(at) = registered.iter().position(|it| *it == folder) {
                registered.swap_remove(at);
            } else {
                let folder = folder.display().to_string();
                found.push(UnpromptedAgent { agent: vendor.kind(), folder });
            }
        }
    }
    found
}

/// Returns the folder of each session of an agent that is online on this machine.
fn session_folders(cluster: &Cluster, vendor: VendorRef) -> Vec<PathBuf> {
    let online = cluster.read_local(|view| conversations::peers(view, None, usize::MAX));
    let mut own = online.unwrap_or_default();
    own.retain(|row| {
        row.home == cluster.node() && row.id.caller_kind().program() == Some(vendor.id())
    });
    own.iter().filter_map(|row| Path::new(&row.cwd).canonicalize().ok()).collect()
}
