//! The lower layers of this crate, assembled for the constructors of the upper ones.

use std::sync::Arc;

use nexus_agents::programs::Programs;
use nexus_agents::runs::{McpServer, Runs};
use nexus_agents::sessions::Sessions;
use nexus_node_config::{AgentPaths, AgentRules};
use nexus_node_core::Context;
use nexus_node_repos::Repos;

use crate::access::audit::AuditLog;
use crate::access::control::AccessControl;
use crate::access::remote_approval::RemoteApproval;
use crate::approvals::pending::Approvals;
use crate::approvals::repository_rules::RepositoryRules;
use crate::models::Models;
use crate::peers::Peers;
use crate::profiles::Profiles;
use crate::remote_agents::RemoteAgents;
use crate::sessions::arrivals::Arrivals;
use crate::sessions::owners::SessionOwners;
use crate::sessions::status::LiveStatus;
use crate::sessions::store::SessionStore;
use crate::sessions::terminals::Terminals;
use crate::usage::Usage;

/// The components that request handlers are built from. A handler clones the ones that it needs,
/// and does not keep this struct.
#[derive(Debug)]
pub(crate) struct Components {
    pub(crate) context: Context,
    pub(crate) runs: Runs,
    pub(crate) programs: Arc<Programs>,
    pub(crate) sessions: Arc<Sessions>,
    pub(crate) peers: Arc<Peers>,
    pub(crate) control: Arc<AccessControl>,
    pub(crate) audit: Arc<AuditLog>,
    pub(crate) remote: Arc<RemoteAgents>,
    pub(crate) remote_approval: Arc<RemoteApproval>,
    pub(crate) store: Arc<SessionStore>,
    pub(crate) arrivals: Arc<Arrivals>,
    pub(crate) owners: Arc<SessionOwners>,
    pub(crate) terminals: Arc<Terminals>,
    pub(crate) status: Arc<LiveStatus>,
    pub(crate) approvals: Arc<Approvals>,
    pub(crate) models: Arc<Models>,
    pub(crate) profiles: Arc<Profiles>,
    pub(crate) usage: Arc<Usage>,
    pub(crate) repos: Arc<Repos>,
}

impl Components {
    /// Loads this machine's stored state. Agents' files are not read until a request needs them.
    pub(crate) fn new(context: &Context, rules: &AgentRules, paths: AgentPaths) -> Self {
        let folder = context.data.join("coding");
        let AgentPaths { homes, home, search_path } = paths;
        let homes = homes.with_transcripts(folder.join("transcripts"));
        let sessions = Sessions::new(homes.clone());
        let sessions = Arc::new(sessions.with_workspaces_in(folder.join("sandboxed-sessions")));
        let repos = Repos::new(context, &homes);
        let programs = Arc::new(Programs::new(homes, Some(search_path), &home));
        let runs = Runs::with_limits(
            folder.clone(),
            Arc::clone(&programs),
            context.jobs.clone(),
            Arc::clone(&context.clock),
            rules.limits(),
        );
        if let Ok(program) = nexus_rt::platform::installed_executable() {
            let variables = vec![("NEXUS_ROOT".to_owned(), context.data.display().to_string())];
            runs.set_mcp_server(McpServer { program: program.to_owned(), variables });
        }
        let peers = Peers::new(context);
        let control =
            Arc::new(AccessControl::new(context, &peers, &programs, rules.rights.clone()));
        let audit = AuditLog::new(context);
        let remote = RemoteAgents::new(&peers, &audit);
        let remote_approval = RemoteApproval::new(&peers, &control);
        let arrivals = Arc::new(Arrivals::open(&folder));
        sessions.restore_folders(arrivals.folders());
        sessions.set_history_only(arrivals.history_only());
        let store = SessionStore::new(context, &sessions);
        let owners = SessionOwners::new(context, &arrivals, &peers);
        let terminals = Terminals::new(context, &sessions, &runs, &store, &owners);
        let status = LiveStatus::new(context, &runs, &store, &owners, &terminals);
        let approvals = Approvals::new(context, &sessions, &runs, &terminals);
        let models = Models::new(context, &runs, &programs, &peers);
        let profiles = Profiles::new(context, &peers, &control);
        let usage = Usage::new(context, &arrivals, &peers, &store);
        runs.set_approval_handler(Arc::new(RepositoryRules::new(
            &context.cluster,
            &repos,
            &approvals,
        )));
        Self {
            context: context.clone(),
            runs,
            programs,
            sessions,
            peers,
            control,
            audit,
            remote,
            remote_approval,
            store,
            arrivals,
            owners,
            terminals,
            status,
            approvals,
            models,
            profiles,
            usage,
            repos,
        }
    }
}
