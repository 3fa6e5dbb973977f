//! `nexus task revert`: queues the inverse of a landed task's change as a new task.

use nexus_agents::repos::Merged;
use nexus_contract::repos::Reverted;
use nexus_contract::{ApiError, Listing};
use nexus_domain::command::landing::Change;
use nexus_domain::command::repos::RepoCommand;
use nexus_domain::limits::team::DIFF_BYTES_MAX;
use nexus_domain::tasks::{self, CodeChange, Commits, Stage, StepKind};
use nexus_domain::{Reply, TaskId};
use nexus_node_core::errors;
use nexus_rt::boxed;

use super::{COMMAND, Repos};
use crate::error::{RepoError, blocking};
use crate::landed::Landed;
use crate::log::target_of;

impl Repos {
    /// Creates and queues a task that undoes a landed one.
    ///
    /// # Errors
    /// If the task has not landed or is undone already, this machine has no clone of its
    /// repository, `by` is not a person, or no quorum answers.
    #[boxed]
    pub async fn revert(&self, task: TaskId, by: &str) -> Result<Reverted, ApiError> {
        let found = self.context.read(|view| tasks::task(view, task)).await?.value;
        let found = found
            .ok_or_else(|| errors::not_found("id", &format!("task {task}"), Listing::Tasks))?;
        let work = found.workflow.unwrap_or_default();
        let Some(code) = work.code.as_ref().filter(|it| has_landed(work.stage, it)) else {
            let why = format!("task {task} has not landed, so there is nothing to revert");
            return Err(RepoError::Conflict(why).into());
        };
        if code.is_dropped() {
            let why =
                format!("the target branch has dropped task {task}, so there is nothing to revert");
            return Err(RepoError::Conflict(why).into());
        }
        // After a round of feedback, the stored message is only that of the last fix.
        let has_fixes = code.pull.is_some() && work.submissions > 1;
        let change = if has_fixes { None } else { code.change.as_ref() };
        let subject = change.and_then(|change| change.message.lines().next());
        let subject = subject.or(found.title.as_deref()).unwrap_or_default();
        let message = format!("Revert \"{subject}\"\n\nThis reverts task {task}.");
        let Commits { base, result } = self.inverse(task, code, work.branch(), &message).await?;
        let replica = self.replicas.open(&code.repo).await?;
        let from = base.clone();
        let to = result.clone();
        let compare = move || {
            Ok((replica.change_id(&from, &to)?, replica.changes(&from, &to, DIFF_BYTES_MAX)?.files))
        };
        let (id, files) = blocking(&self.context.jobs, compare).await?;
        let result = self.replicas.publish(&code.repo, &result, None).await?;
        let command = RepoCommand::Revert { task, base, result, change: Change { id, message } };
        let Reply::Task { id, .. } = self.propose_as(by, command).await? else {
            return Err(errors::unexpected_reply(COMMAND));
        };
        Ok(Reverted { task: id.to_string(), reverts: task.to_string(), files })
    }

    /// Makes the commit that undoes a task: on the head, or after a conflict on the task's commit,
    /// so that the queue finds the conflict again and gives it to an agent.
    #[boxed]
    async fn inverse(
        &self,
        task: TaskId,
        code: &CodeChange,
        branch: Option<&str>,
        message: &str,
    ) -> Result<Commits, RepoError> {
        let repo = &code.repo;
        let jobs = &self.context.jobs;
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
        let own = code.clone();
        let head = target.head.commit.clone();
        let found = self.context.cluster.read_local(|view| tasks::task(view, task))?;
        let title = found.and_then(|it| it.title).unwrap_or_default();
        let invert = move || {
            let landed = Landed { replica: &replica, code: &own, title: &title };
            let Some(change) = landed.change(&head, was_reopened)? else {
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
        let Some(inverse) = blocking(jobs, invert).await? else {
            if code.pull.is_some() || code.landed.is_none() {
                return Err(unknown());
            }
            return Err(RepoError::Conflict(format!(
                "task {task} has added no commit to {}, which had its change already, so there is \
                 nothing to revert",
                target.branch
            )));
        };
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
fn has_landed(stage: Stage, code: &CodeChange) -> bool {
    code.landed.is_some()
        || (stage == Stage::Done && code.pull_request.is_some() && code.pull.is_none())
        || (stage == Stage::Cancelled && code.has_merged_pull_request())
}
