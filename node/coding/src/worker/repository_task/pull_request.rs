//! A turn on an open pull request: its base is a test merge with the target branch, and its prompt
//! has the feedback.

use nexus_agents::repos::TestMerge;
use nexus_domain::command::repos::LandMode;
use nexus_domain::{CommitId, RepoId};
use nexus_node_repos::{blocking, target_of};

use super::{Commit, RepositoryTasks, warnings};
use crate::worker::attempt::{Attempt, TaskError};

impl RepositoryTasks {
    /// Returns the base for work on the tip of a pull request: its merge with the target branch,
    /// which is also what CI tests.
    pub(super) async fn with_target_branch(
        &self,
        attempt: &Attempt,
        repo: &RepoId,
        tip: CommitId,
    ) -> Result<CommitId, TaskError> {
        let head = self.head(attempt, repo).await?;
        let workspace = self.workspace(attempt, repo).await?;
        let replica = self.repos.replicas.open(repo).await?;
        let merge = move || {
            let current =
                workspace.recorded_base().ok().and_then(|it| replica.as_test_merge(&it).ok()?);
            let merge = match current.filter(|it| it.tip == tip && it.head == head) {
                None => replica.test_merge(&tip, &head)?,
                current => current,
            };
            Ok(merge.map_or(tip, |merge| merge.commit))
        };
        Ok(blocking(&self.context.jobs, merge).await?)
    }

    /// Returns the test merge that a base is, if it has conflicts.
    pub(super) async fn conflict_in(
        &self,
        attempt: &Attempt,
        repo: &RepoId,
        base: &CommitId,
    ) -> Result<Option<TestMerge>, TaskError> {
        if self.code(attempt)?.pull.is_none() {
            return Ok(None);
        }
        let replica = self.repos.replicas.open(repo).await?;
        let base = base.clone();
        let merge = blocking(&self.context.jobs, move || replica.as_test_merge(&base)).await?;
        Ok(merge.filter(|merge| !merge.conflicts.is_empty()))
    }

    /// Attaches the threads and logs of a pull request, and returns the paragraphs on them and on
    /// its conflicts. For a task that has yet to open one, names the template.
    pub(super) async fn brief_on_pull_request(
        &self,
        attempt: &Attempt,
        repo: &RepoId,
    ) -> Result<Vec<String>, TaskError> {
        let pulls = &self.repos.pull_requests;
        let code = self.code(attempt)?;
        let task = self
            .context
            .cluster
            .read_local(|view| nexus_domain::tasks::task(view, attempt.assignment.task.id))?;
        let task = task.ok_or(TaskError::Abandoned)?;
        let land = target_of(&self.context.cluster, repo, None)?.settings.land;
        if land == LandMode::PullRequest && code.pull.is_none() {
            return Ok(Vec::from_iter(pulls.template(repo, &task).await?.map(|(path, _)| {
                format!(
                    "Your final answer goes into a pull request, so follow the template in {path}."
                )
            })));
        } else if code.pull.is_none() {
            return Ok(Vec::new());
        }
        let briefing = self.steps.while_assigned(attempt, pulls.briefing(repo, &task)).await??;
        let workspace = self.workspace(attempt, repo).await?;
        let files = briefing.files;
        let mut paragraphs = briefing.paragraphs;
        let attach = move || {
            files
                .iter()
                .try_for_each(|(name, text)| workspace.attach(name, text.as_bytes()).map(drop))?;
            workspace.recorded_base()
        };
        let base = blocking(&self.context.jobs, attach).await?;
        if let Some(merge) = self.conflict_in(attempt, repo, &base).await? {
            let text = format!(
                "This folder has the pull request merged with its target branch. Resolve the \
                 conflicts unless you have done so, keeping the intent of both sides. Just edit \
                 the files: no merge is in progress. A file without markers is binary, or one side \
                 has deleted it. These files conflict:\n- {}",
                merge.conflicts.join("\n- ")
            );
            paragraphs.insert(0, text);
        }
        Ok(paragraphs)
    }

    /// Completes a commit on a test merge with conflicts. Returns the reason to refuse it, if
    /// markers remain.
    pub(super) async fn check_resolution(
        &self,
        attempt: &Attempt,
        repo: &RepoId,
        commit: &Commit,
    ) -> Result<Result<Commit, String>, TaskError> {
        let mut commit = commit.clone();
        let Some(merge) = self.conflict_in(attempt, repo, &commit.base).await? else {
            return Ok(Ok(commit));
        };
        let replica = self.repos.replicas.open(repo).await?;
        let check = move || {
            let unresolved = replica.unresolved_in(&merge, &commit.id)?;
            if !unresolved.is_empty() {
                return Ok(Err(format!(
                    "these files still have conflict markers: {}",
                    unresolved.join(", ")
                )));
            }
            let changed = replica.changes(&commit.base, &commit.id, 0)?.files;
            let kept =
                Vec::from_iter(merge.conflicts.iter().filter(|it| !changed.contains(it)).cloned());
            commit.notes.extend(warnings::listing(warnings::ONE_SIDED, &kept));
            if commit.id == commit.base {
                // The merge has to be published all the same.
                commit.id = replica.accept_test_merge(&merge)?;
            }
            Ok(Ok(commit))
        };
        Ok(blocking(&self.context.jobs, check).await?)
    }
}
