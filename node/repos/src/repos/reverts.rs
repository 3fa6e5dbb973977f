//! `nexus task revert`: queues the inverse of a landed task's change as a new task.
//!
//! The change is read from the task, not from the branch: the commit that landed may be a merge by
//! an older release, a squash, or the commit of a colleague who made the same change.

use nexus_agents::GitError;
use nexus_agents::repos::{Merged, Replica};
use nexus_contract::{ApiError, Listing};
use nexus_domain::command::landing::Change;
use nexus_domain::command::repos::RepoCommand;
use nexus_domain::tasks::{self, Code, Commits, Stage, StepKind};
use nexus_domain::{CommitId, Reply, TaskId};
use nexus_node_core::errors;
use nexus_rt::boxed;

use super::{COMMAND, Repos};
use crate::error::{RepoError, blocking};
use crate::log::target_of;

impl Repos {
    /// Creates and queues a task that undoes a landed one, and returns its id.
    ///
    /// # Errors
    /// If the task has not landed or is undone already, this machine has no clone of its
    /// repository, `by` is not a person, or no quorum answers.
    #[boxed]
    pub async fn revert(&self, task: TaskId, by: &str) -> Result<TaskId, ApiError> {
        let found = self.context.read(|view| tasks::task(view, task)).await?.value;
        let found = found
            .ok_or_else(|| errors::not_found("id", &format!("task {task}"), Listing::Tasks))?;
        let work = found.work.unwrap_or_default();
        let Some(code) = work.code.as_ref().filter(|it| has_landed(work.stage, it)) else {
            let why = format!("task {task} has not landed, so there is nothing to revert");
            return Err(RepoError::Conflict(why).into());
        };
        if code.is_dropped() {
            let why =
                format!("the target branch has dropped task {task}, so there is nothing to revert");
            return Err(RepoError::Conflict(why).into());
        }
        let subject = code.change.as_ref().and_then(|change| change.message.lines().next());
        let subject = subject.or(found.title.as_deref()).unwrap_or_default();
        let message = format!("Revert \"{subject}\"\n\nThis reverts task {task}.");
        let Commits { base, result } = self.inverse(task, code, work.branch(), &message).await?;
        let replica = self.replicas.open(&code.repo).await?;
        let (from, to) = (base.clone(), result.clone());
        let id = blocking(&self.context.jobs, move || replica.change_id(&from, &to)).await?;
        let result = self.replicas.publish(&code.repo, &result, None).await?;
        let command = RepoCommand::Revert { task, base, result, change: Change { id, message } };
        let Reply::Task { id, .. } = self.propose_as(by, command).await? else {
            return Err(errors::unexpected_reply(COMMAND));
        };
        Ok(id)
    }

    /// Makes the commit that undoes a task: on the head, or after a conflict on the task's result,
    /// so that the queue finds the conflict again and gives it to an agent.
    #[boxed]
    async fn inverse(
        &self,
        task: TaskId,
        code: &Code,
        branch: Option<&str>,
        message: &str,
    ) -> Result<Commits, RepoError> {
        let (repo, jobs) = (&code.repo, &self.context.jobs);
        let owner = self.replicas.owner_clone(repo).await?;
        self.origins.follow(repo, branch).await;
        let target = target_of(&self.context.cluster, repo, branch)?;
        let mut needed = vec![target.head.commit.clone()];
        needed.extend(code.base.iter().chain(&code.result).map(|it| it.commit.clone()));
        needed.extend(code.pull.as_ref().map(|pull| pull.tip.commit.clone()));
        self.replicas.fetch(repo, &needed, &target.head.copies).await?;
        let was_reopened = self.context.cluster.read_local(|view| {
            Ok(tasks::steps(view, task).flatten().any(|step| step.kind == StepKind::Reopened))
        })?;
        let replica = self.replicas.open(repo).await?;
        let (own, head) = (code.clone(), target.head.commit.clone());
        let invert = move || {
            let Some(change) = landed_change(&replica, &own, &head, was_reopened)? else {
                return Ok(None);
            };
            let result = replica.commit_files_of(&change.base, &owner)?;
            Ok(Some(Commits { base: change.result, result }))
        };
        let unknown = || {
            RepoError::Conflict(format!(
                "cannot tell which commits of {} belong to task {task}: use `git revert`",
                target.branch
            ))
        };
        let inverse = blocking(jobs, invert).await?.ok_or_else(unknown)?;
        for onto in [&target.head.commit, &inverse.base] {
            match Box::pin(self.checks.apply(repo, None, onto, &inverse, Some(message))).await? {
                Merged::Commit(result) if result == *onto => {
                    return Err(RepoError::Conflict(format!(
                        "{} does not have the change of task {task}, so there is nothing to revert",
                        target.branch
                    )));
                }
                Merged::Commit(result) => return Ok(Commits { base: onto.clone(), result }),
                Merged::Conflict(_) => {}
            }
        }
        Err(unknown())
    }
}

/// Older releases did not follow pull requests, so theirs may have been merged.
fn has_landed(stage: Stage, code: &Code) -> bool {
    code.landed.is_some()
        || (stage == Stage::Done && code.pull_request.is_some() && code.pull.is_none())
        || (stage == Stage::Cancelled && code.has_merged_pull_request())
}

/// Returns the commits before and after a task's whole change; `None` if they are unknown.
fn landed_change(
    replica: &Replica,
    code: &Code,
    head: &CommitId,
    was_reopened: bool,
) -> Result<Option<Commits>, GitError> {
    let Some(pull) = &code.pull else { return Ok(code.commits()) };
    let tip = &pull.tip.commit;
    // A merge commit also has the commits that reviewers added to the pull request.
    if let Some(landed) = &code.landed
        && replica.has(landed)?
        && let [before, merged] = replica.parents(landed)?.as_slice()
        && replica.is_ancestor(tip, merged)?
        && !replica.is_ancestor(tip, before)?
    {
        return Ok(Some(Commits { base: before.clone(), result: landed.clone() }));
    }
    if !was_reopened {
        return Ok(code.commits());
    }
    // The task's result is only the last round. A fast-forward hides where the first one began.
    let base = replica.merge_base(head, tip)?.filter(|base| base != tip);
    Ok(base.map(|base| Commits { base, result: tip.clone() }))
}

#[cfg(test)]
mod tests {
    use nexus_domain::command::repos::Stored;
    use nexus_domain::tasks::PullRequest;

    use super::*;
    use crate::fixture::Fixture;

    #[test]
    fn revert_covers_the_whole_task_and_nothing_else() {
        let git = Fixture::new();
        let stored = |commit: &CommitId| Stored { commit: commit.clone(), copies: Vec::new() };
        let first = git.commit(&git.root, "cart", "one");
        let second = git.commit(&first, "cart", "two");
        let colleague = git.commit(&git.root, "tax", "tax");
        let (merge, squash) =
            (git.merge(&colleague, &second), git.commit(&colleague, "cart", "two"));
        let change = |landed: &CommitId, has_pull: bool| {
            let pull = PullRequest { tip: stored(&second), ..PullRequest::default() };
            let code = Code {
                base: Some(stored(&first)),
                result: Some(stored(&second)),
                landed: Some(landed.clone()),
                pull: has_pull.then_some(pull),
                ..Code::default()
            };
            landed_change(&git.replica, &code, landed, true).unwrap().map(|it| [it.base, it.result])
        };
        // A merge by an older release, and a head that had the change already.
        for landed in [&merge, &squash] {
            assert_eq!(change(landed, false).unwrap().each_ref(), [&first, &second]);
        }
        assert_eq!(change(&merge, true).unwrap().each_ref(), [&colleague, &merge]);
        assert_eq!(change(&squash, true).unwrap().each_ref(), [&git.root, &second]);
        assert_eq!(change(&second, true), None);
    }
}
