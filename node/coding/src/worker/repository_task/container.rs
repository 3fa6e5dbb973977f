//! The container of a task: that of its repository, with the image of its profile if it has one.

use nexus_agents::containers::Container;
use nexus_agents::repos::Isolation;
use nexus_node_repos::{ContainerPlan, blocking};

use super::RepositoryTasks;
use crate::worker::attempt::{Attempt, TaskError};

impl RepositoryTasks {
    /// Returns the place in which the task's agent and commands run.
    pub(super) fn isolation(&self, attempt: &Attempt, repo: &str) -> Result<Isolation, TaskError> {
        let image = attempt.image().map(str::to_owned);
        Ok(self.plan(attempt, repo)?.map_or(Isolation::Host, |_| Isolation::Container { image }))
    }

    /// Builds the image if necessary, and fails while the task's agent cannot start in it.
    pub(super) async fn require_container(
        &self,
        attempt: &Attempt,
        repo: &str,
    ) -> Result<(), TaskError> {
        if let Some((plan, agent)) = self.plan(attempt, repo)?.zip(self.agents.kind(attempt)) {
            let check = Box::pin(self.repos.containers.for_agent(&plan, agent));
            self.steps.while_assigned(attempt, check).await??;
        }
        Ok(())
    }

    /// Returns the container for setup and commit hooks; `None` for the host.
    pub(super) async fn container(
        &self,
        attempt: &Attempt,
        repo: &str,
    ) -> Result<Option<Container>, TaskError> {
        let plan = self.plan(attempt, repo)?;
        Ok(Box::pin(self.repos.containers.for_commands(plan.as_ref())).await?)
    }

    /// Prepares the workspace for the place in which the task runs, and returns its container.
    pub(super) async fn mount(
        &self,
        attempt: &Attempt,
        repo: &str,
    ) -> Result<Option<Box<Container>>, TaskError> {
        let container = self.container(attempt, repo).await?;
        let workspace = self.workspace(attempt, repo).await?;
        let mount = move || match container {
            Some(container) => workspace.mount(container).map(|it| Some(Box::new(it))),
            None => workspace.save_isolation().map(|()| None),
        };
        Ok(blocking(&self.context.jobs, mount).await?)
    }

    fn plan(&self, attempt: &Attempt, repo: &str) -> Result<Option<ContainerPlan>, TaskError> {
        Ok(self.repos.containers.plan(repo, attempt.image())?)
    }
}
