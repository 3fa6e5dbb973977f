//! The job that expires grants, enforces changes, and applies remote approvals.

use std::sync::Arc;
use std::time::Duration;

use nexus_domain::Event;
use nexus_node_core::{Context, owner};
use nexus_raft::Hint;
use nexus_rt::{CancellationToken, boxed, next_aligned_tick};
use tokio::sync::Notify;

use super::Grants;
use super::writer::GrantWriter;
use crate::access::control::AccessControl;
use crate::access::remote_approval::{AccessDecision, RemoteApproval};
use crate::components::Components;
use crate::copies::sender::CopySender;

/// The interval of checks without a trigger: a write or a request may have failed.
const RETRY_INTERVAL: Duration = Duration::from_secs(30);
/// The interval for reading the clock while a grant is due to expire: timers stop during sleep.
const CLOCK_INTERVAL: Duration = Duration::from_secs(1);

/// Applies revoked, expired and narrowed grants to work that was started earlier.
#[derive(Debug)]
pub struct GrantEnforcer {
    context: Context,
    control: Arc<AccessControl>,
    remote_approval: Arc<RemoteApproval>,
    grants: Arc<Grants>,
    writer: Arc<GrantWriter>,
    copy_sender: Arc<CopySender>,
}

impl GrantEnforcer {
    pub(crate) fn new(
        components: &Components,
        grants: &Arc<Grants>,
        writer: &Arc<GrantWriter>,
        copy_sender: &Arc<CopySender>,
    ) -> Arc<Self> {
        Arc::new(Self {
            context: components.context.clone(),
            control: Arc::clone(&components.control),
            remote_approval: Arc::clone(&components.remote_approval),
            grants: Arc::clone(grants),
            writer: Arc::clone(writer),
            copy_sender: Arc::clone(copy_sender),
        })
    }

    /// Enforces every change of this machine's grants, and writes remote approvals to the log.
    /// Sessions that were taken over are checked at the same time, so an idle machine wakes once.
    #[boxed]
    pub async fn run(self: Arc<Self>, token: CancellationToken) {
        let cleanup = Notify::new();
        let enforce = async {
            let mut hints = self.context.cluster.background_hints();
            loop {
                let deadline = self.control.next_deadline();
                self.grants.enforce().await;
                self.copy_sender.mark_taken_over();
                cleanup.notify_one();
                let changed =
                    async { while hints.recv().await.is_ok_and(|it| !affects_grants(&it)) {} };
                tokio::select! {
                    () = changed => {}
                    () = self.wait_until(deadline) => {}
                    () = tokio::time::sleep_until(next_aligned_tick(RETRY_INTERVAL)) => {}
                }
                tokio::task::yield_now().await;
            }
        };
        // These wait for other machines, and must not delay the enforcement.
        let clean_up = async {
            loop {
                cleanup.notified().await;
                Box::pin(self.writer.try_import()).await;
                Box::pin(self.copy_sender.delete_revoked()).await;
            }
        };
        let all = async { tokio::join!(enforce, clean_up, self.write_remote_decisions()) };
        Box::pin(token.run_until_cancelled(all)).await;
    }

    /// Writes the decisions of remote approvers until the node stops.
    async fn write_remote_decisions(&self) {
        let Some(mut receiver) = self.remote_approval.take_decisions() else { return };
        while let Some(AccessDecision { by, request, done }) = receiver.recv().await {
            // This machine writes the grant, and cannot act as a colleague. Its own audit log has
            // their request.
            let by = owner::own_or_owner(&self.context, by);
            let list = match request {
                Some(request) => Box::pin(self.grants.approve_locally(&by, &request, None)).await,
                None => self.grants.list(),
            };
            // The approver may have disconnected.
            done.send(list).ok();
        }
    }

    /// Waits until a grant's deadline has passed; never returns if there is none.
    async fn wait_until(&self, deadline: Option<u64>) {
        let Some(deadline) = deadline else { return std::future::pending().await };
        while let remaining @ 1.. = deadline.saturating_sub(self.context.clock.wall_millis()) {
            tokio::time::sleep(Duration::from_millis(remaining).min(CLOCK_INTERVAL)).await;
        }
    }
}

fn affects_grants(hint: &Hint) -> bool {
    let Hint::Applied { events, .. } = hint else { return true };
    events.iter().any(|it| matches!(it, Event::Agents { .. } | Event::Members { .. }))
}
