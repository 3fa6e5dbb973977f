//! Finds out whether this machine's agents start, so that no task is blamed for one that does not.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use nexus_agents::containers::Variables;
use nexus_agents::programs::Programs;
use nexus_agents::repos::Isolation;
use nexus_agents::runs::{HostRules, Place, RunSandbox, Runs};
use nexus_contract::agents::{AgentKind, PermissionMode};
use nexus_contract::repos::AgentTrial;
use nexus_domain::RepoId;
use nexus_domain::command::repos::WorkerProblem;
use nexus_domain::tasks::Offer;
use nexus_node_repos::Environments;
use nexus_rt::lock;
use nexus_vendors::driver::task_sandbox::ENV_MCP_TOKEN;
use tokio::time::Instant;

use crate::components::Components;
use crate::models::Models;

/// The agents' working folder, relative to the data folder. Claude Code keeps a folder for each.
const FOLDER: &str = "coding/agent-trial";
/// The time after which a failed trial is repeated, because the cause may lie in any file.
const RETRY_INTERVAL: Duration = Duration::from_secs(60);
/// The settings files of the agents, in their folders.
const SETTINGS: [&str; 2] = ["settings.json", "config.toml"];

/// The last trial of one agent for one repository.
#[derive(Debug, Clone)]
struct Tried {
    /// The description of the agent's version, its settings and its place; `None` for an agent
    /// that cannot be tried.
    inputs: Option<String>,
    error: Option<String>,
    at: Instant,
}

/// Starts agents without a prompt, and remembers the results until a restart.
#[derive(Debug)]
pub(crate) struct AgentTrials {
    runs: Runs,
    programs: Arc<Programs>,
    models: Arc<Models>,
    environments: Arc<Environments>,
    folder: PathBuf,
    tried: Mutex<BTreeMap<(RepoId, String), Tried>>,
    /// Lets one trial at a time use the folder.
    turn: tokio::sync::Mutex<()>,
}

impl AgentTrials {
    pub(crate) fn new(components: &Components) -> Self {
        Self {
            runs: components.runs.clone(),
            programs: Arc::clone(&components.programs),
            models: Arc::clone(&components.models),
            environments: Arc::clone(&components.repos.environments),
            folder: components.context.data.join(FOLDER),
            tried: Mutex::default(),
            turn: tokio::sync::Mutex::default(),
        }
    }

    /// Tries an agent now; `None` if that needs a prompt, or the agent is in a container.
    pub(crate) async fn run(
        &self,
        repo: &RepoId,
        offer: &Offer,
        agent: &str,
    ) -> Option<AgentTrial> {
        let _turn = self.turn.lock().await;
        let (kind, inputs) = self.inputs(repo, agent)?;
        let permission_mode =
            if offer.skips_approvals { PermissionMode::Full } else { PermissionMode::Edit };
        let (place, folder) = self.place(repo)?;
        let error = self.runs.probe(kind, permission_mode, place, folder).await.err();
        self.record(repo, agent, Some(inputs), error.clone());
        Some(AgentTrial { name: agent.to_owned(), error })
    }

    /// Counts a task's failure before the model's first answer as a failed trial.
    pub(crate) fn record_failure(&self, repo: &RepoId, agent: &str, error: String) {
        self.record(repo, agent, self.inputs(repo, agent).map(|(_, it)| it), Some(error));
    }

    fn record(&self, repo: &RepoId, agent: &str, inputs: Option<String>, error: Option<String>) {
        let tried = Tried { inputs, error: error.clone(), at: Instant::now() };
        let earlier = lock(&self.tried).insert((repo.clone(), agent.to_owned()), tried);
        if earlier.and_then(|earlier| earlier.error) != error {
            self.environments.changed.notify_one();
        }
    }

    /// Returns an agent that does not start, after the trials that are due. In the sandbox, the
    /// worker's usual agent is tried before any failure.
    pub(crate) async fn problem(&self, repo: &RepoId, offer: &Offer) -> Option<WorkerProblem> {
        let is_sandboxed = self.environments.isolation(repo, None).ok()? == Isolation::Sandbox;
        let known = lock(&self.tried).clone().into_iter().filter(|((own, _), _)| own == repo);
        let mut known = BTreeMap::from_iter(known.map(|((_, agent), tried)| (agent, Some(tried))));
        known.retain(|_, tried| is_sandboxed || tried.iter().any(|it| it.error.is_some()));
        if is_sandboxed {
            known.entry(offer.agent.clone()).or_default();
        }
        let mut problems = Vec::new();
        for (agent, tried) in known {
            let inputs = self.inputs(repo, &agent).map(|(_, inputs)| inputs);
            let is_current = |it: &Tried| {
                it.inputs == inputs && (it.error.is_none() || it.at.elapsed() < RETRY_INTERVAL)
            };
            let error = match tried.filter(is_current) {
                Some(tried) => tried.error,
                None => self.run(repo, offer, &agent).await.and_then(|trial| trial.error),
            };
            problems.extend(error.map(|error| WorkerProblem {
                why: format!("{agent} does not start: {error}"),
                agent: Some(agent),
            }));
        }
        problems.into_iter().min_by_key(|problem| problem.agent.as_ref() != Some(&offer.agent))
    }

    /// Returns the kind of an installed agent that can be tried, and what the result depends on.
    fn inputs(&self, repo: &RepoId, agent: &str) -> Option<(AgentKind, String)> {
        let (kind, _) = self.models.resolve(agent).ok()?;
        let program = self.programs.cli(kind)?;
        if !nexus_vendors::takes_sandbox(kind) {
            return None;
        }
        let isolation = self.environments.isolation(repo, None).ok()?;
        if matches!(isolation, Isolation::Container { .. }) {
            return None;
        }
        let settings = SETTINGS.map(|name| self.programs.homes().of(kind).join(name));
        // npm gives the files of every version the same time of modification.
        let changes = settings.iter().chain([&program]).map(|file| {
            let found = file.metadata().ok()?;
            Some((found.ino(), found.ctime(), found.ctime_nsec()))
        });
        let sandbox = self.environments.sandbox(repo).ok()?;
        Some((kind, format!("{:?}", (Vec::from_iter(changes), isolation, sandbox))))
    }

    /// Returns the place of a repository's agents, with an empty folder as the workspace.
    fn place(&self, repo: &RepoId) -> Option<(Place, PathBuf)> {
        fs::create_dir_all(&self.folder).ok()?;
        let folder = self.folder.canonicalize().ok()?;
        let sandbox = self.environments.sandbox(repo).ok()?;
        if self.environments.isolation(repo, None).ok()? != Isolation::Sandbox {
            let rules = HostRules { path: Some(sandbox.path), passed: sandbox.rules.variables };
            return Some((Place::Host(rules), folder));
        }
        let project = Arc::new(nexus_git::scratch_folder().ok()?);
        // Nothing listens there, so the agent reaches no node.
        let socket = project.path().join("socket");
        let variables = Variables([(ENV_MCP_TOKEN.to_owned(), "none".to_owned())].into());
        let run = RunSandbox { sandbox, folder: folder.clone(), project, socket, variables };
        Some((Place::Sandbox(Box::new(run)), folder))
    }
}
