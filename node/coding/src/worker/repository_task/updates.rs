//! Moves a task's work to its newest base before a turn, and tells the agent what has changed.
//!
//! The log keeps the base of the last result until the next one, and each checkpoint names its own
//! base. The agent's text compares the two, so an interrupted turn gets it again.

use nexus_agents::GitError;
use nexus_agents::repos::{Moved, Replica};
use nexus_domain::tasks::{self, StepKind};
use nexus_domain::{CommitId, RepoId};
use nexus_node_repos::blocking;

use super::base::open_pull_request;
use super::{RepositoryTasks, warnings};
use crate::worker::attempt::{Attempt, TaskError};

/// The number of commits that a list for the agent names.
const SUBJECTS_MAX: usize = 10;

/// The outcome of bringing a workspace up to date.
pub(super) struct Update {
    /// True if the work is on the newest base, without conflicts.
    pub(super) is_clean: bool,
    /// The text for the agent.
    pub(super) paragraphs: Vec<String>,
}

impl RepositoryTasks {
    /// Moves the work in an existing workspace to the newest base.
    pub(super) async fn update_base(
        &self,
        attempt: &Attempt,
        repo: &RepoId,
    ) -> Result<Update, TaskError> {
        let mut paragraphs = Vec::new();
        let newest = Box::pin(self.choose_base(attempt, repo, &mut paragraphs)).await;
        if let Err(TaskError::Permanent(why)) = &newest {
            // Unlike a new task, this one has a base on which it can continue.
            paragraphs.push(format!("This folder stays on its old base, because {why}."));
            return Ok(Update { is_clean: false, paragraphs });
        }
        let newest = newest?;
        self.repos.gate.require_target(repo, attempt.branch())?;
        let logged = self.code(attempt)?.base.ok_or(TaskError::Abandoned)?.commit;
        let workspace = self.workspace(attempt, repo).await?.with_target(attempt.branch());
        let old = logged.clone();
        let new = newest.clone();
        let update = move || workspace.move_to_base(&old, &new);
        let Moved { base, conflicts } = blocking(&self.context.jobs, update).await?;
        // The earlier checkpoint stays valid, and another machine would repeat the move.
        if base != logged
            && let Err(error) = Box::pin(self.save(attempt, repo)).await
        {
            tracing::warn!(?error, "cannot checkpoint a task on its new base");
        }
        let is_clean = base == newest && conflicts.is_empty();
        paragraphs.extend(Box::pin(self.describe_move(attempt, repo, base)).await?);
        if !conflicts.is_empty() {
            paragraphs.push(format!(
                "Resolve the conflicts with the new base unless you have done so, keeping the \
                 intent of both sides. Just edit the files: no merge is in progress. Between \
                 conflict markers, this task's side comes first. A file without markers is binary, \
                 or one side has deleted it. These files conflict:\n- {}",
                conflicts.join("\n- ")
            ));
        }
        Ok(Update { is_clean, paragraphs })
    }

    /// Describes a workspace that was just created, perhaps for a task that has landed before.
    pub(super) async fn describe_new_workspace(
        &self,
        attempt: &Attempt,
        repo: &RepoId,
    ) -> Result<Update, TaskError> {
        let base = self.code(attempt)?.base.ok_or(TaskError::Abandoned)?.commit;
        let paragraphs = Box::pin(self.describe_move(attempt, repo, base)).await?;
        Ok(Update { is_clean: true, paragraphs })
    }

    /// Returns paragraphs on the difference from the base of the last result to `new`.
    async fn describe_move(
        &self,
        attempt: &Attempt,
        repo: &RepoId,
        new: CommitId,
    ) -> Result<Vec<String>, TaskError> {
        let code = attempt.assignment.workflow.code.as_ref().ok_or(TaskError::Abandoned)?;
        let old = code.base.as_ref().map(|base| base.commit.clone());
        let Some(old) = old.filter(|old| *old != new) else { return Ok(Vec::new()) };
        let source = match open_pull_request(code) {
            Some(_) => "the pull request's branch and the target branch",
            None => "the target branch and the task's dependencies",
        };
        // The base of a reopened task is the result that it has published.
        let is_reopened = code.result.is_none() && self.has_landed_before(attempt)?;
        let replica = self.repos.replicas.open(repo).await?;
        let describe = move || describe(&replica, [&old, &new], source, is_reopened);
        Ok(blocking(&self.context.jobs, describe).await?)
    }

    fn has_landed_before(&self, attempt: &Attempt) -> Result<bool, TaskError> {
        let id = attempt.assignment.task.id;
        Ok(self.context.cluster.read_local(|view| {
            Ok(tasks::steps(view, id).any(|step| step.is_ok_and(|it| it.kind == StepKind::Landed)))
        })?)
    }
}

/// Lists the files and commits in which two bases differ.
fn describe(
    replica: &Replica,
    [old, new]: [&CommitId; 2],
    source: &str,
    is_reopened: bool,
) -> Result<Vec<String>, GitError> {
    let files = if replica.has(old)? { replica.changes(old, new, 0)?.files } else { Vec::new() };
    let Some(changed) = warnings::listing("Files that this has changed", &files) else {
        return Ok(Vec::new());
    };
    let added = replica.subjects(old, new)?;
    let removed = replica.subjects(new, old)?;
    let mut paragraphs = vec![format!(
        "nexus has moved the work in this folder from {old:.7} to {new:.7}, the latest state of \
         {source}. {changed}{}{}",
        subject_list("New commits", &added, &removed),
        subject_list("Commits that were dropped or squashed", &removed, &added),
    )];
    if is_reopened && let Some(parent) = replica.parents(old)?.first() {
        let message = replica.message(old)?;
        let revert = format!("Revert \"{}", message.lines().next().unwrap_or_default());
        let has_revert = added.iter().any(|subject| subject.starts_with(&revert));
        let kept = replica.changes(parent, new, 0)?.files;
        let mut undone = replica.changes(parent, old, 0)?.files;
        undone.retain(|file| !kept.contains(file) || (has_revert && files.contains(file)));
        paragraphs.extend((!undone.is_empty()).then(|| {
            format!(
                "This task's earlier change was reverted, and this folder starts from the revert. \
                 Restore every part that the task still needs, not only the part to fix. The \
                 revert affects:\n- {}",
                undone.join("\n- ")
            )
        }));
    }
    Ok(paragraphs)
}

/// Lists the newest subjects. Those that `other` has too belong to commits that were only rebased.
fn subject_list(label: &str, subjects: &[String], other: &[String]) -> String {
    let shown = subjects.iter().rev().filter(|it| !other.contains(it)).take(SUBJECTS_MAX);
    let lines: Vec<_> = shown.map(|subject| format!("\n- {subject:.100}")).collect();
    if lines.is_empty() {
        return String::new();
    }
    format!("\n{label}, newest first:{}", lines.concat())
}
