//! Enforcement of revoked, expired and narrowed grants on work that was started earlier.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use nexus_contract::rights::Access;
use nexus_domain::{Event, NodeId};
use nexus_raft::Hint;
use nexus_rt::{CancellationToken, next_beat};
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;

use super::grants::Grants;
use crate::{Agents, Asker};

/// The interval of checks without a trigger: a write or a request may have failed.
const RETRY_INTERVAL: Duration = Duration::from_secs(30);
/// The interval for reading the clock while a grant is due to expire: timers stop during sleep.
const CLOCK_INTERVAL: Duration = Duration::from_secs(1);

/// A caller whose permissions are checked again after the call.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sender {
    pub node: NodeId,
    pub by: String,
}

impl Sender {
    pub(crate) fn asker(&self) -> Asker<'_> {
        Asker { node: self.node, by: &self.by, insists: false }
    }
}

impl Agents {
    /// Stops the runs and ends the session copies that the current grants do not cover.
    pub(super) async fn enforce_grants(&self) {
        self.end_forbidden_copies();
        self.stop_forbidden().await;
    }

    /// Returns a part of a session archive while the caller it was packed for may still steer.
    ///
    /// # Errors
    /// If the ticket is unknown, or its permission was revoked.
    pub async fn archive_part(&self, ticket: &str, from: u64) -> Result<Bytes, String> {
        let owner = nexus_rt::lock(&self.archives).iter().find(|it| it.0 == ticket).cloned();
        let (_, owner) = owner.ok_or("the session archive is gone: pack the session again")?;
        self.door.check(owner.asker(), &[Access::Steer]).map_err(|error| error.to_string())?;
        self.parcels.part(ticket, from).await
    }

    /// Returns when the next temporary grant has expired; never if there is none.
    async fn expiry(&self, deadline: Option<u64>) {
        let Some(deadline) = deadline else { return std::future::pending().await };
        while let rest @ 1.. = deadline.saturating_sub(self.clock.wall_millis()) {
            tokio::time::sleep(Duration::from_millis(rest).min(CLOCK_INTERVAL)).await;
        }
    }
}

impl Grants {
    /// Enforces every change of this machine's grants, and writes remote approvals to the log.
    /// Sessions that were taken over are checked at the same time, so an idle machine wakes once.
    pub async fn keep_rights(self, token: CancellationToken) {
        let (agents, cleanup) = (Arc::clone(&self.agents), Notify::new());
        let enforce = async {
            let mut hints = self.context.cluster.hints();
            loop {
                let deadline = agents.door.next_deadline();
                agents.enforce_grants().await;
                agents.mark_taken_over();
                cleanup.notify_one();
                let changed =
                    async { while hints.recv().await.is_ok_and(|it| !affects_grants(&it)) {} };
                tokio::select! {
                    () = changed => {}
                    () = agents.door.lent.changed.notified() => {}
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
                Box::pin(self.settle_local_expiries()).await;
                Box::pin(agents.delete_revoked_copies()).await;
            }
        };
        let all = async { tokio::join!(enforce, clean_up, self.write_admissions()) };
        Box::pin(token.run_until_cancelled(all)).await;
    }
}

fn affects_grants(hint: &Hint) -> bool {
    let Hint::Applied { events, .. } = hint else { return true };
    events
        .iter()
        .any(|it| matches!(it, Event::Agents { .. } | Event::Members { .. } | Event::Version))
}
