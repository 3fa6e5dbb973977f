//! Wiring: builds the components of this crate, and exposes those that other crates call.

use std::sync::Arc;

use nexus_agents::programs::Programs;
use nexus_agents::runs::Runs;
use nexus_node_config::{AgentPaths, AgentRules};
use nexus_node_core::Context;
use nexus_node_repos::Repos;
use nexus_rt::boxed;

use crate::access::audit::AuditLog;
use crate::approvals::pending::Approvals;
use crate::approvals::repository_rules::RepositoryRules;
use crate::approver::Approver;
use crate::archives::SessionArchives;
use crate::components::Components;
use crate::copies::sender::CopySender;
use crate::copies::store::CopyStore;
use crate::events::RunEvents;
use crate::grants::Grants;
use crate::grants::enforcement::GrantEnforcer;
use crate::grants::own_machines::OwnMachines;
use crate::grants::writer::GrantWriter;
use crate::hooks::HookObserver;
use crate::lists::ClusterLists;
use crate::meeting_turns::MeetingTurns;
use crate::mentions::Mentions;
use crate::models::Models;
use crate::mover::Mover;
use crate::peers::Peers;
use crate::profiles::Profiles;
use crate::replies::Replies;
use crate::router::Router;
use crate::router::dispatch::Dispatcher;
use crate::runs::control::RunControl;
use crate::runs::launcher::RunLauncher;
use crate::runs::pauses::RunPauses;
use crate::runs::recorder::RunRecorder;
use crate::runs::remote::RemoteRuns;
use crate::runs::shared_home::Claims;
use crate::search::ClusterSearch;
use crate::sessions::terminals::Terminals;
use crate::tool::CodingTool;
use crate::usage::Usage;
use crate::usage_reports::UsageReports;
use crate::watch::Watcher;
use crate::worker::Worker;

/// The components for coding agents that other crates call. No component holds this struct.
#[derive(Debug)]
pub struct Agents {
    /// Sends a request to one machine, and answers the requests of other machines.
    pub router: Arc<Router>,
    /// Session lists and searches across machines.
    pub lists: Arc<ClusterLists>,
    /// The ranked search of the replicated content and of all sessions.
    pub search: Arc<ClusterSearch>,
    /// The `coding_agents` tool.
    pub tool: Arc<CodingTool>,
    /// The event stream of runs.
    pub events: Arc<RunEvents>,
    /// Long polls for the web UI.
    pub watcher: Watcher,
    /// The receiver of hook events.
    pub hooks: HookObserver,
    /// The permissions for this machine's agents.
    pub grants: Arc<Grants>,
    /// The job that expires and enforces grants.
    pub grant_enforcer: Arc<GrantEnforcer>,
    /// The automatic grants between one person's machines.
    pub own_machines: Arc<OwnMachines>,
    /// The audit log.
    pub audit: Arc<AuditLog>,
    /// The open permission prompts of this machine.
    pub approvals: Arc<Approvals>,
    /// Lists and answers the approvals of all machines.
    pub approver: Approver,
    /// Moves sessions between machines.
    pub mover: Mover,
    /// The session archives that other machines fetch.
    pub archives: Arc<SessionArchives>,
    /// The standby copies of sessions.
    pub copies: Arc<CopyStore>,
    /// Starts agents for tasks.
    pub worker: Arc<Worker>,
    /// The profiles of agents.
    pub profiles: Arc<Profiles>,
    /// Starts profiles for their mentions.
    pub mentions: Arc<Mentions>,
    /// Starts profiles, and resumes agents, for their turns in meetings.
    pub meeting_turns: Arc<MeetingTurns>,
    /// Starts the runs of those two.
    pub replies: Arc<Replies>,
    /// The cluster's machines.
    pub peers: Arc<Peers>,
    /// The sessions that are open in terminals.
    pub terminals: Arc<Terminals>,
    /// The added models and ACP agents.
    pub models: Arc<Models>,
    /// The runs that were started from here on other machines.
    pub remote_runs: Arc<RemoteRuns>,
    /// The job that pauses runs.
    pub run_pauses: Arc<RunPauses>,
    /// The tokens and time that were used on this machine.
    pub usage: Arc<Usage>,
    /// Usage reports across machines.
    pub usage_reports: UsageReports,
    /// The replicated repositories.
    pub repos: Arc<Repos>,
    /// Widens what the tasks of a repository may do on this machine.
    pub repository_rules: RepositoryRules,
    /// The installed agents.
    pub programs: Arc<Programs>,
    runs: Runs,
}

impl Agents {
    /// Builds the components. Agents' files are not read until a request needs them.
    pub fn new(context: &Context, rules: &AgentRules, paths: AgentPaths) -> Arc<Self> {
        let components = Components::new(context, rules, paths);
        let archives = SessionArchives::new(&components);
        let copies = CopyStore::new(&components);
        let copy_sender = CopySender::new(&components, &archives, &copies);
        let claims = Claims::new(context, &components.runs, &components.peers, &components.owners);
        let recorder = RunRecorder::new(&components, &copy_sender);
        recorder.end_earlier_task_agents();
        let launcher = RunLauncher::new(&components, &claims, &recorder);
        let run_control = RunControl::new(&components, launcher);
        let remote_runs = RemoteRuns::new(context, &components.peers, &components.audit);
        let dispatcher =
            Dispatcher::new(&components, &run_control, &claims, &archives, &copies, &copy_sender);
        let router = Router::new(&components, &remote_runs, dispatcher);
        let lists = ClusterLists::new(&components, &router, &copies);
        let writer = GrantWriter::new(&components);
        let own_machines = OwnMachines::new(&components, &writer);
        let grants =
            Grants::new(&components, &router, &writer, &own_machines, &run_control, &copy_sender);
        let replies = Replies::new(&components, rules, &router);
        Arc::new(Self {
            tool: CodingTool::new(&components, rules, &router, &lists, &run_control),
            events: RunEvents::new(&components, &router, &remote_runs),
            watcher: Watcher::new(&components, &router),
            hooks: HookObserver::new(&components, &copy_sender),
            grant_enforcer: GrantEnforcer::new(&components, &grants, &writer, &copy_sender),
            run_pauses: RunPauses::new(&components, &run_control),
            approver: Approver::new(&components, &router),
            mover: Mover::new(&components, &router),
            worker: Worker::new(&components, &router),
            mentions: Mentions::new(&components, &replies),
            meeting_turns: MeetingTurns::new(&components, &replies),
            replies,
            programs: Arc::clone(&components.programs),
            usage_reports: UsageReports::new(&components, &router),
            search: Arc::new(ClusterSearch::new(&components, &router)),
            repository_rules: RepositoryRules::new(
                &context.cluster,
                &components.repos,
                &components.approvals,
            ),
            router,
            lists,
            grants,
            own_machines,
            archives,
            copies,
            remote_runs,
            audit: components.audit,
            approvals: components.approvals,
            peers: components.peers,
            terminals: components.terminals,
            models: components.models,
            profiles: components.profiles,
            usage: components.usage,
            repos: components.repos,
            runs: components.runs,
        })
    }

    /// Stops every run when the node shuts down.
    #[boxed]
    pub async fn shutdown(&self) {
        self.runs.shutdown().await;
    }
}
