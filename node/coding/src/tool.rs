//! The `coding_agents` tool, which gives agents a compact view of sessions and runs.

mod actions;
mod confirmation;

use std::sync::Arc;

use actions::Actions;
use confirmation::Confirmations;
use nexus_contract::ReadMarks;
use nexus_contract::coding_tool::CodingAgentsInput;
use nexus_node_config::AgentRules;
use nexus_node_core::{Call, ToolResult};
use nexus_rt::boxed;

use crate::components::Components;
use crate::lists::ClusterLists;
use crate::router::Router;
use crate::runs::control::RunControl;

/// Serves the `coding_agents` tool.
#[derive(Debug)]
pub struct CodingTool {
    run_control: Arc<RunControl>,
    actions: Arc<Actions>,
    /// `None` unless `confirmOrders` is set.
    confirmations: Option<Confirmations>,
}

impl CodingTool {
    pub(crate) fn new(
        components: &Components,
        rules: &AgentRules,
        router: &Arc<Router>,
        lists: &Arc<ClusterLists>,
        run_control: &Arc<RunControl>,
    ) -> Arc<Self> {
        let actions = Actions::new(router, lists);
        let confirmations = rules.confirms_runs.then(|| Confirmations::new(components, &actions));
        Arc::new(Self { run_control: Arc::clone(run_control), actions, confirmations })
    }

    /// Serves one call.
    ///
    /// # Errors
    /// If the caller lacks permission, or the machine refuses or does not answer.
    #[boxed]
    pub async fn call(&self, call: &Call<'_>, input: CodingAgentsInput) -> ToolResult {
        let by = call.require_caller()?.id.clone();
        self.run_control.check_not_delegated(&by)?;
        let output = match &self.confirmations {
            Some(confirmations) => {
                Box::pin(confirmations.execute(&by, call.request_id, input)).await?
            }
            None => Box::pin(self.actions.execute(&by, call.request_id, input)).await?,
        };
        ReadMarks::default().stamp(&output)
    }
}
