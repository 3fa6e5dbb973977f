//! Chooses the commit from which a task starts: the head, with all approved dependencies.

use nexus_agents::repos::Merged;
use nexus_domain::{CommitId, RepoId};
use nexus_node_repos::{RepoError, blocking, repository};

use super::RepositoryTasks;
use crate::worker::assignments::Assignment;
use crate::worker::attempt::TaskError;
use crate::worker::dependencies::{self, Dependency};

impl RepositoryTasks {
    /// Returns the base, which is in the replica. Adds a note for each thing that it lacks.
    pub(super) async fn choose_base(
        &self,
        assignment: &Assignment,
        repo: &RepoId,
        notes: &mut Vec<String>,
    ) -> Result<CommitId, TaskError> {
        let cluster = &self.context.cluster;
        notes.extend(self.repos.origins.follow(repo).await);
        // Read before the head, which then contains every dependency that has landed.
        let earlier = cluster.read_local(|view| dependencies::of(view, &assignment.work))?;
        let (project, mut base) = (repository(cluster, repo)?.name, self.head(repo).await?);
        for dependency in earlier {
            if let Some(note) = dependency.exclusion(Some(repo), &project) {
                notes.push(note);
            } else if dependency.result_in(repo).is_some() {
                base = Box::pin(self.add_dependency(repo, base, &dependency)).await?;
            } else {
                notes.push(format!(
                    "The changes of {} may be missing, because they were not submitted as a commit \
                     of this repository. `nexus task show {} --diff` prints them.",
                    dependency.name(),
                    dependency.task.id,
                ));
            }
        }
        Ok(base)
    }

    /// Returns the head of the target branch, once the replica has it.
    pub(super) async fn head(&self, repo: &RepoId) -> Result<CommitId, RepoError> {
        let repository = repository(&self.context.cluster, repo)?;
        let removed = || RepoError::Invalid(format!("{} was removed", repository.name));
        let head = &repository.target.as_ref().ok_or_else(removed)?.head;
        self.repos.replicas.fetch_stored(repo, head).await?;
        Ok(head.commit.clone())
    }

    /// Returns a commit that contains both `base` and the dependency's result.
    async fn add_dependency(
        &self,
        repo: &RepoId,
        base: CommitId,
        dependency: &Dependency,
    ) -> Result<CommitId, TaskError> {
        let has_landed = dependency.work.code.as_ref().is_some_and(|code| code.landed.is_some());
        let Some(result) = dependency.result_in(repo).filter(|_| !has_landed) else {
            return Ok(base);
        };
        let name = dependency.name();
        self.repos.replicas.fetch_stored(repo, result).await.map_err(|error| {
            TaskError::from(error).context(&format!("cannot fetch the result of {name}"))
        })?;
        let replica = self.repos.replicas.open(repo).await?;
        let (ours, theirs) = (base.clone(), result.commit.clone());
        let common = blocking(&self.context.jobs, move || replica.merge_base(&ours, &theirs));
        match common.await? {
            Some(common) if common == result.commit => return Ok(base),
            Some(common) if common == base => return Ok(result.commit.clone()),
            Some(_) | None => {}
        }
        let message = format!("Merge {name}");
        match self.repos.checks.merge(repo, &base, &result.commit, &message).await? {
            Merged::Commit(merged) => Ok(merged),
            Merged::Conflict(files) => Err(TaskError::Permanent(format!(
                "{name} conflicts with the target branch or another dependency in {:.500}. Reopen \
                 that task to resolve the conflict or remove the dependency, then reassign \
                 this one",
                files.join(", ")
            ))),
        }
    }
}
