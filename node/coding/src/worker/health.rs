//! Tells the log when this machine cannot start the tasks of a repository, so that they go to other
//! workers, and every machine can show the reason.

use std::sync::Arc;
use std::time::Duration;

use nexus_agents::GitError;
use nexus_agents::programs::Programs;
use nexus_domain::command::repos::{RepoCommand, WorkerProblem};
use nexus_domain::tasks::Offer;
use nexus_domain::{Event, RepoId, tasks};
use nexus_node_core::Context;
use nexus_node_repos::{
    Checks, Containers, Environments, Replicas, RepoError, blocking, propose, repository,
};
use tokio::time::timeout;

use super::assignments::wait_for_event;
use super::settings::WorkerSettings;
use crate::components::Components;
use crate::models::Models;

/// The interval for inspecting a worker without a problem.
const INTERVAL: Duration = Duration::from_secs(60);
/// The interval for noticing that a problem was fixed.
const PROBLEM_INTERVAL: Duration = Duration::from_secs(5);
/// The file that shows whether the folder of workspaces can be written.
const PROBE_FILE: &str = ".write-test";

/// Inspects this machine's clones, its folder of workspaces, its agents and their environments.
#[derive(Debug)]
pub(crate) struct Health {
    context: Context,
    replicas: Arc<Replicas>,
    checks: Arc<Checks>,
    containers: Arc<Containers>,
    environments: Arc<Environments>,
    models: Arc<Models>,
    programs: Arc<Programs>,
    settings: Arc<WorkerSettings>,
}

impl Health {
    pub(crate) fn new(components: &Components, settings: &Arc<WorkerSettings>) -> Self {
        Self {
            context: components.context.clone(),
            replicas: Arc::clone(&components.repos.replicas),
            checks: Arc::clone(&components.repos.checks),
            containers: Arc::clone(&components.repos.containers),
            environments: Arc::clone(&components.repos.environments),
            models: Arc::clone(&components.models),
            programs: Arc::clone(&components.programs),
            settings: Arc::clone(settings),
        }
    }

    /// Keeps this machine's problems in the log current. Never returns.
    pub(crate) async fn report_changes(&self) {
        let cluster = &self.context.cluster;
        let mut hints = cluster.background_hints();
        loop {
            let offers = self.settings.own().offers;
            let mut interval = Duration::MAX;
            for offer in &offers {
                let is_healthy = Box::pin(self.report(&offer.repo, offer)).await.unwrap_or(false);
                interval = interval.min(if is_healthy { INTERVAL } else { PROBLEM_INTERVAL });
            }
            let changed = wait_for_event(&mut hints, |event| matches!(event, Event::Team));
            tokio::select! {
                _elapsed = timeout(interval, changed) => {}
                () = self.environments.changed.notified() => {}
            }
        }
    }

    /// Records the problem in a repository if it has changed, and returns whether there is none.
    async fn report(&self, repo: &RepoId, offer: &Offer) -> Result<bool, RepoError> {
        let problem = match self.check_workspaces(repo).await {
            Ok(()) => {
                let problem = Box::pin(self.agent_problem(repo, offer)).await;
                problem.or_else(|| self.settings.logins.problem(&offer.agent))
            }
            Err(error) if is_lasting(&error) => {
                Some(WorkerProblem { why: error.to_string(), agent: None })
            }
            Err(error) => return Err(error),
        };
        let cluster = &self.context.cluster;
        let is_healthy = problem.is_none();
        let row = repository(cluster, repo)?;
        let logged = row.holder(cluster.node()).and_then(|holder| holder.problem.clone());
        let command = |problem| RepoCommand::SetProblem { repo: repo.to_owned(), problem };
        let wanted = command(problem).truncated();
        if wanted != command(logged) {
            propose(cluster, wanted).await?;
        }
        Ok(is_healthy)
    }

    async fn check_workspaces(&self, repo: &RepoId) -> Result<(), RepoError> {
        self.replicas.owner_clone(repo).await?;
        let folder = self.context.data.join(tasks::WORKTREES);
        let write = move || {
            let file = folder.join(PROBE_FILE);
            let written =
                std::fs::create_dir_all(&folder).and_then(|()| std::fs::write(&file, "x"));
            std::fs::remove_file(&file).ok();
            written.map_err(|source| GitError::File { path: folder, source })
        };
        blocking(&self.context.jobs, write).await
    }

    async fn agent_problem(&self, repo: &RepoId, offer: &Offer) -> Option<WorkerProblem> {
        let usable = self.environments.check_usable(repo).await;
        let plan = match usable.and_then(|()| self.containers.plan(repo, None)) {
            Ok(plan) => plan,
            Err(error) => return Some(WorkerProblem { why: error.to_string(), agent: None }),
        };
        if let Some(why) = self.checks.setup_problem(repo).await {
            return Some(WorkerProblem { why, agent: None });
        }
        if let Ok((kind, _)) = self.models.resolve(&offer.agent) {
            if let Some(plan) = plan {
                return self.containers.problem(&plan, (offer.agent.as_str(), kind)).await;
            }
            // A binary with an ambiguous name counts as installed only once it is identified.
            self.programs.find(kind).await;
        }
        let Err(error) = self.settings.check_usable(&offer.agent, offer.skips_approvals) else {
            return self.settings.trials.problem(repo, offer).await;
        };
        Some(WorkerProblem { why: error.to_string(), agent: Some(offer.agent.clone()) })
    }
}

/// Returns whether an error stays until a person acts, unlike a held lock or a timeout.
fn is_lasting(error: &RepoError) -> bool {
    !error.is_transient() || matches!(error, RepoError::Git(error) if error.is_disk_full())
}
