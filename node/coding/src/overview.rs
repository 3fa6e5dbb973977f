//! The overview of this machine: its agents, added models, runs and access requests.

use std::sync::Arc;

use nexus_agents::programs::Programs;
use nexus_agents::runs::Runs;
use nexus_contract::coding::AgentsView;
use nexus_contract::rights::Access;
use nexus_raft::Cluster;

use crate::access::permissions::Permissions;
use crate::access::remote_approval::RemoteApproval;
use crate::components::Components;
use crate::models::Models;
use crate::protocol::{LISTED_RUNS_MAX, Requester, with_short_output};
use crate::unprompted;

/// Builds the overview that a requester may see.
#[derive(Debug)]
pub(crate) struct Overview {
    cluster: Cluster,
    runs: Runs,
    programs: Arc<Programs>,
    remote_approval: Arc<RemoteApproval>,
    models: Arc<Models>,
}

impl Overview {
    pub(crate) fn new(components: &Components) -> Self {
        Self {
            cluster: components.context.cluster.clone(),
            runs: components.runs.clone(),
            programs: Arc::clone(&components.programs),
            remote_approval: Arc::clone(&components.remote_approval),
            models: Arc::clone(&components.models),
        }
    }

    /// Returns the overview. With `fresh`, searches for installed agents again.
    pub(crate) async fn view(
        &self,
        requester: Requester<'_>,
        permissions: Permissions,
        fresh: bool,
    ) -> AgentsView {
        let runs = self.runs.list(usize::MAX).into_iter();
        let runs = runs.filter(|run| permissions.covers_run(requester, Access::Read, run));
        let runs = runs.take(LISTED_RUNS_MAX).map(with_short_output).collect();
        let agents = self.programs.agents(fresh).await;
        let endpoints = self.models.endpoint_views();
        let mut unprompted = unprompted::find(&self.cluster, self.programs.user_home()).await;
        unprompted.retain(|open| permissions.covers(Access::Read, open.agent, &open.folder));
        let requests = self.remote_approval.decidable_requests(requester);
        let acp_agents = self.models.acp_names();
        let may = permissions.0;
        AgentsView { agents, endpoints, acp_agents, runs, unprompted, may, requests, device: None }
    }
}
