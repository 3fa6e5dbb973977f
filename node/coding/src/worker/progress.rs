//! Renews an agent's task leases when hooks report that it uses tools.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use nexus_domain::command::board::Observation;
use nexus_domain::{Epoch, TaskId};
use nexus_node_core::hook::{Kind, ParsedHook};
use nexus_node_core::presence::Presence;

use super::assignments::{Assignment, Assignments};
use crate::components::Components;

/// Tracks the tool use of task owners that the worker did not start.
#[derive(Debug)]
pub struct Progress {
    presence: Arc<Presence>,
    assignments: Arc<Assignments>,
    /// Flags for tool use since the last check, keyed by owner, task and epoch.
    used_tools: Mutex<BTreeMap<(String, TaskId, Epoch), bool>>,
}

impl Progress {
    pub(crate) fn new(components: &Components, assignments: &Arc<Assignments>) -> Self {
        Self {
            presence: Arc::clone(&components.context.presence),
            assignments: Arc::clone(assignments),
            used_tools: Mutex::default(),
        }
    }

    /// Records an agent's tool use from a hook event.
    pub fn on_hook(&self, event: &ParsedHook) {
        if matches!(event.kind(), Kind::BeforeTool | Kind::AfterTool | Kind::AfterTools) {
            let id = self.presence.conversation_of_session(&event.id);
            let own = (id.clone(), TaskId(0), Epoch(0))..=(id, TaskId(u64::MAX), Epoch(u64::MAX));
            nexus_rt::lock(&self.used_tools).range_mut(own).for_each(|(_, used)| *used = true);
        }
    }

    /// Renews the lease of an assignment while its owner uses tools, until it is over.
    pub(crate) async fn renew_lease(&self, assignment: &Assignment) {
        let owner = assignment.workflow.owner.clone().unwrap_or_default();
        let key = (owner.clone(), assignment.task.id, assignment.workflow.epoch);
        let mut is_unreported = false;
        while self.assignments.is_current(assignment) {
            is_unreported |=
                nexus_rt::lock(&self.used_tools).insert(key.clone(), false) == Some(true);
            if is_unreported {
                let used = Some(self.assignments.costs.so_far(assignment, &owner).await);
                let reported =
                    self.assignments.report(assignment, used, Observation::Progress).await;
                is_unreported = reported
                    .is_err_and(|error| !matches!(error, nexus_raft::ProposeError::Rejected(_)));
            }
            tokio::time::sleep(assignment.report_interval()).await;
        }
        nexus_rt::lock(&self.used_tools).remove(&key);
    }
}
