//! The job that expires grants, enforces changes, and applies remote approvals.

use std::sync::Arc;
use std::time::Duration;

use nexus_domain::Event;
use nexus_raft::Hint;
use nexus_rt::{CancellationToken, next_beat};
use tokio::sync::Notify;

use super::Grants;
use crate::agents::remote_approval::AccessDecision;

/// The interval of checks without a trigger: a write or a request may have failed.
const RETRY_INTERVAL: Duration = Duration::from_secs(30);

impl Grants {
    /// Enforces every change of this machine's grants, and writes remote approvals to the log.
    /// Sessions that were taken over are checked at the same time, so an idle machine wakes once.
    pub async fn run_enforcement(self, token: CancellationToken) {
        let (agents, cleanup) = (Arc::clone(&self.agents), Notify::new());
        let enforce = async {
            let mut hints = self.context.cluster.hints();
            loop {
                let deadline = agents.control.next_deadline();
                agents.enforce_grants().await;
                agents.mark_taken_over();
                cleanup.notify_one();
                let changed =
                    async { while hints.recv().await.is_ok_and(|it| !affects_grants(&it)) {} };
                tokio::select! {
                    () = changed => {}
                    () = agents.control.expiries.changed.notified() => {}
                    () = agents.expiry(deadline) => {}
                    () = tokio::time::sleep_until(next_beat(RETRY_INTERVAL)) => {}
                }
                tokio::task::yield_now().await;
            }
        };
        // These wait for other machines, and must not delay the enforcement.
        let clean_up = async {
            loop {
                cleanup.notified().await;
                Box::pin(self.reconcile_local_expiries()).await;
                Box::pin(agents.delete_revoked_copies()).await;
            }
        };
        let all = async { tokio::join!(enforce, clean_up, self.write_remote_decisions()) };
        Box::pin(token.run_until_cancelled(all)).await;
    }

    /// Writes the decisions of remote approvers until the node stops.
    pub(crate) async fn write_remote_decisions(&self) {
        let receiver = nexus_rt::lock(&self.agents.access_decisions.receiver).take();
        let Some(mut receiver) = receiver else { return };
        while let Some(AccessDecision { by, request, done }) = receiver.recv().await {
            let list = match request {
                Some(request) => Box::pin(self.grant_locally(&by, &request, None)).await,
                None => self.list(),
            };
            // The approver may have disconnected.
            done.send(list).ok();
        }
    }
}

fn affects_grants(hint: &Hint) -> bool {
    let Hint::Applied { events, .. } = hint else { return true };
    events
        .iter()
        .any(|it| matches!(it, Event::Agents { .. } | Event::Members { .. } | Event::Version))
}
