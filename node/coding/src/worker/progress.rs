//! Renews an agent's task leases when hooks report that it uses tools.

use std::collections::BTreeMap;
use std::sync::Mutex;

use nexus_domain::command::board::Sighting;
use nexus_domain::tasks;
use nexus_node_core::hook::{Kind, ParsedHook};

use super::assignments::{Assignment, Worker};

/// Flags for tool use since the last check, keyed by owner, task and epoch.
#[derive(Debug, Default)]
pub(crate) struct Progress(Mutex<BTreeMap<(String, u64, u64), bool>>);

impl Worker {
    /// Records an agent's tool use from a hook event.
    pub fn on_hook(&self, event: &ParsedHook) {
        if matches!(event.kind(), Kind::BeforeTool | Kind::AfterTool | Kind::AfterTools) {
            let id = self.context.presence.speaks_for(&event.id);
            let own = (id.clone(), 0, 0)..=(id, u64::MAX, u64::MAX);
            nexus_rt::lock(&self.progress.0).range_mut(own).for_each(|(_, used)| *used = true);
        }
    }

    /// Renews the lease of an assignment while its owner uses tools, until it is over.
    pub(crate) async fn renew_lease(&self, assignment: &Assignment) {
        let owner = assignment.work.owner.clone().unwrap_or_default();
        let key = (owner.clone(), assignment.task.id, assignment.work.epoch);
        let mut is_unreported = false;
        while self.is_current(assignment) {
            is_unreported |=
                nexus_rt::lock(&self.progress.0).insert(key.clone(), false) == Some(true);
            if is_unreported {
                let tokens = self.tokens_used(assignment, &owner).await;
                let reported = self.report(assignment, tokens, Sighting::Progress).await;
                is_unreported = reported
                    .is_err_and(|error| !matches!(error, nexus_raft::ProposeError::Rejected(_)));
            }
            tokio::time::sleep(assignment.report_interval()).await;
        }
        nexus_rt::lock(&self.progress.0).remove(&key);
    }

    /// Writes a task's cost to the log before its owner releases it.
    pub async fn report_cost(&self, task: u64) {
        let found = self.context.cluster.read_local(|view| {
            tasks::task(view, task)?.map_or(Ok(None), |task| self.assignment_of(view, task))
        });
        let Ok(Some(assignment)) = found else { return };
        let tokens = self
            .tokens_used(&assignment, assignment.work.owner.as_deref().unwrap_or_default())
            .await;
        // If this write fails, the caller's next write fails too and reports the error.
        if tokens > assignment.work.latest_tokens {
            self.report(&assignment, tokens, Sighting::Cost).await.ok();
        }
        self.check_daily_limit().await;
    }

    /// Returns the tokens that an agent has used since an assignment began.
    pub(crate) async fn tokens_used(
        &self,
        assignment: &Assignment,
        conversation: &str,
    ) -> Option<u64> {
        // Use ticks, because the cluster's clock may differ from this machine's.
        let age = self.context.cluster.tick().saturating_sub(assignment.work.began_tick);
        self.usage
            .tokens_since(conversation, self.context.clock.wall_millis().saturating_sub(age))
            .await
    }
}
