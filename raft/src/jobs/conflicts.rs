//! Calls every member after a start, and while a conflict lasts, so that both compare their
//! histories. Saves the conflicts, because a restart away from the other side must not end them.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use nexus_domain::NodeId;

use crate::core::Core;
use crate::messages::Call;
use crate::peers::conflicts::Finding;
use crate::progress::Hint;
use crate::store::local::Local;

/// The time for which the first write after a start waits for a member that does not answer.
const CALL_TIMEOUT: Duration = Duration::from_secs(1);
/// The pause between two rounds of calls while a conflict lasts.
const CALL_INTERVAL: Duration = Duration::from_secs(1);
/// The file in `local/` with the conflicts that outlast a restart.
const CONFLICTS_FILE: &str = "conflicts";

/// Returns the conflicts that a folder had when it last ran.
pub(crate) fn saved(local: &Local) -> Vec<(NodeId, Finding)> {
    local.read(CONFLICTS_FILE)
}

/// Loads the saved conflicts, and makes writes wait for the first round of calls.
pub(crate) fn restore(core: &Core) {
    for (node, finding) in saved(core.peers.local()) {
        core.conflicts().record(node, finding);
    }
    core.conflicts().begin_check(core.peers.others());
}

/// Calls the members until the node stops.
pub(crate) async fn run(core: Arc<Core>) {
    let conflicts = core.conflicts();
    let mut changes = conflicts.changes();
    loop {
        changes.mark_unchanged();
        let members = core.peers.others();
        let unchecked = conflicts.unchecked();
        core.peers.history.retain_conflicts(&members);

        let has_conflict = !conflicts.is_empty();
        let mut due = unchecked.clone();

        if has_conflict {
            due.extend(members);
        }
        let calls = due.into_iter().map(|node| compare(&core, node, unchecked.contains(&node)));
        join_all(calls).await;
        if has_conflict {
            tokio::time::sleep(CALL_INTERVAL).await;
        } else if changes.changed().await.is_err() {
            return;
        }
    }
}

/// Calls a member, and ends the findings that no longer hold. `is_awaited` is true if writes wait
/// for this call.
async fn compare(core: &Core, node: NodeId, is_awaited: bool) {
    let conflicts = core.conflicts();
    if conflicts.is_quiet(node, Finding::Forked) {
        // Only a new connection compares the histories.
        core.transport.redial(node);
        let answer = core.ask(node, &Call::Ping, CALL_TIMEOUT).await;
        // The other side was a copy of this member, and has stopped.
        if answer.is_ok() && conflicts.is_quiet(node, Finding::Forked) {
            conflicts.clear(node, Finding::Forked);
        }
    } else {
        let _recorded = core.ask(node, &Call::Ping, CALL_TIMEOUT).await;
    }

    if conflicts.is_quiet(node, Finding::OutdatedThere) {
        conflicts.clear(node, Finding::OutdatedThere);
    }
    let is_accepted_by_leader = !core.leads() && core.has_leader_contact();
    if is_accepted_by_leader && conflicts.is_quiet(node, Finding::OutdatedHere) {
        conflicts.clear(node, Finding::OutdatedHere);
    }

    // Last, so that the waiting writes see any conflict that the call has found.
    if is_awaited {
        conflicts.end_check(node);
    }
}

/// Saves and announces each change of the conflicts, until the node stops.
pub(crate) async fn publish(core: Arc<Core>) {
    let conflicts = core.conflicts();
    let mut changes = conflicts.changes();
    let mut on_disk = saved(core.peers.local());
    let mut announced = Vec::new();
    loop {
        let lasting = conflicts.lasting();
        if lasting != on_disk {
            // The Inbox shows them.
            core.progress.publish(Hint::Reset);
            let local = core.peers.local().clone();
            let value = lasting.clone();
            let write = move || local.write(CONFLICTS_FILE, &value);
            match core.jobs.blocking("save conflicts", write).await {
                Ok(Ok(())) => on_disk = lasting,
                failed => tracing::warn!("local/{CONFLICTS_FILE}: cannot be written: {failed:?}"),
            }
        }

        let reported = conflicts.reported(core.node);
        if reported != announced {
            announced = reported;
            core.local_status().describe_conflicts().iter().for_each(|it| tracing::error!("{it}"));
            core.progress.publish(Hint::Reset);
        }

        tokio::select! {
            _ = changes.changed() => {}
            () = tokio::time::sleep(CALL_INTERVAL), if !conflicts.is_empty() => {}
        }
    }
}
