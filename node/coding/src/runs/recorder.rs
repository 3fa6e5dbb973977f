//! Records the start and the end of this machine's runs.

use std::sync::Arc;

use nexus_agents::runs::Runs;
use nexus_contract::agents::{Run, RunStatus};
use nexus_contract::audit::AuditEntry;
use nexus_domain::conversations::folder_task;
use nexus_node_core::Context;

use crate::access::audit::{self, AuditLog};
use crate::components::Components;
use crate::copies::sender::CopySender;
use crate::log_entries;
use crate::peers::Peers;
use crate::protocol::Requester;
use crate::sessions::ids::session_key;

/// Follows each local run to its end.
#[derive(Debug)]
pub(crate) struct RunRecorder {
    context: Context,
    runs: Runs,
    peers: Arc<Peers>,
    audit: Arc<AuditLog>,
    copy_sender: Arc<CopySender>,
}

impl RunRecorder {
    pub(crate) fn new(components: &Components, copy_sender: &Arc<CopySender>) -> Arc<Self> {
        Arc::new(Self {
            context: components.context.clone(),
            runs: components.runs.clone(),
            peers: Arc::clone(&components.peers),
            audit: Arc::clone(&components.audit),
            copy_sender: Arc::clone(copy_sender),
        })
    }

    /// Records a run in the log and the audit, and refreshes its session's copy when it ends.
    pub(super) fn record_in_background(self: &Arc<Self>, run: Run, requester: Requester<'_>) {
        let this = Arc::clone(self);
        let from = requester.node;
        let author = requester.author.cloned();
        self.context.jobs.spawn("log run", async move {
            let token = this.context.jobs.token();
            let id = run.id.clone();
            let log = log_entries::record_run(this.context.cluster.clone(), this.runs.clone(), run);
            let audit = async {
                let mut changes = this.runs.changes();
                let is_live = || this.runs.get(&id).is_some_and(|run| run.ended_at.is_none());
                while is_live() && changes.changed().await.is_ok() {}
                if let Some(run) = this.runs.get(&id) {
                    let entry = AuditEntry {
                        from: this.peers.name_of(from),
                        on: this.peers.own_name(),
                        ..audit::run_end_entry(&run)
                    };
                    this.audit.record_as(author.as_ref(), entry);
                }
            };
            Box::pin(token.run_until_cancelled(async { tokio::join!(log, audit) })).await;
            if let Some(run) = this.runs.get(&id) {
                this.copy_sender.refresh_in_background(run.agent, &run.session_id);
                this.end_task_agent(&run);
            }
        });
    }

    /// Takes the agents of tasks offline whose runs have ended with this node's last process.
    pub(crate) fn end_earlier_task_agents(&self) {
        for run in self.runs.list(usize::MAX) {
            self.end_task_agent(&run);
        }
    }

    /// Takes a task's agent offline if its run was cut short. A killed agent runs no hook, and the
    /// node cannot see a process in a sandbox.
    fn end_task_agent(&self, run: &Run) {
        let is_cut_short = matches!(run.status, RunStatus::Stopped | RunStatus::Failed);
        if !is_cut_short || folder_task(&run.workspace).is_none() {
            return;
        }

        // Another run, or a person's terminal, may have the session now.
        let presence = &self.context.presence;
        let id = presence.conversation_of_session(&session_key(run.agent, &run.session_id));
        if !self.runs.is_live(run.agent, &run.session_id) && !presence.has_running_client(&id) {
            presence.record_end(&id);
        }
    }
}
