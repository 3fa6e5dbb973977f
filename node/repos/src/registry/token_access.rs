//! Fetches and pushes of agent tokens.
//!
//! A token reads only the target branch and the result of a task that it has in progress, and
//! writes only that result. git's own servers would offer every object of the replica, including
//! sessions, so a token exchanges plain packs. This machine need not hold the repository.

use std::fs::File;
use std::io::Seek as _;

use nexus_agents::repos::{Replica, Wanted, is_object_id};
use nexus_contract::tokens::{PackRequest, TaskBranches};
use nexus_contract::{ApiError, Reason};
use nexus_domain::command::repos::Stored;
use nexus_domain::rejection::EntityKind;
use nexus_domain::repos::{Repository, Target};
use nexus_domain::{CommitId, Rejection, TaskId, tasks, tokens};
use nexus_git::{GitError, at, check_space};
use nexus_node_core::errors;
use nexus_raft::View;
use nexus_rt::boxed;

use super::Registry;
use crate::error::{RepoError, blocking};
use crate::log::propose;

/// The maximum number of commits in each list of a request. Each costs a few git processes.
const COMMITS_MAX: usize = 8;

/// The code of a task that a token has in progress.
struct Claimed {
    repo: Repository,
    target: Target,
    result: Option<Stored>,
}

impl Registry {
    /// Returns the branches that a token may fetch for a task.
    ///
    /// # Errors
    /// If the token has no access to the repository, or does not have the task in progress.
    #[boxed]
    pub async fn token_branches(&self, token: &str, id: TaskId) -> Result<TaskBranches, ApiError> {
        let Claimed { repo, target, result } = Box::pin(self.claimed(token, id)).await?;
        Ok(TaskBranches {
            repository: repo.name,
            target: target.branch,
            head: target.head.commit.0,
            result: result.map(|result| result.commit.0),
        })
    }

    /// Returns a temporary file with a pack of commits of those branches, and its size.
    ///
    /// # Errors
    /// As for [`Self::token_branches`], and if a commit is on neither branch.
    #[boxed]
    pub async fn token_fetch(
        &self,
        token: &str,
        task: TaskId,
        request: PackRequest,
    ) -> Result<(File, u64), ApiError> {
        let claimed = Box::pin(self.claimed(token, task)).await?;
        let _relaying = self.replicas.begin_relay(&claimed.repo.id).await?;
        let (replica, tips) = self.fetch_claimed(&claimed).await?;
        let cancel = self.context.jobs.token().child_token();
        let replica = replica.until(cancel.clone());
        let _cancel = cancel.drop_guard();
        Ok(blocking(&self.context.jobs, move || write_pack(&replica, &tips, &request)).await?)
    }

    /// Stores a token's pack, and makes a commit the result of its task.
    ///
    /// # Errors
    /// As for [`Self::token_branches`], and if the pack or the push is refused.
    #[boxed]
    pub async fn token_push(
        &self,
        token: &str,
        task: TaskId,
        commit: CommitId,
        pack: bytes::Bytes,
    ) -> Result<(), ApiError> {
        let claimed = Box::pin(self.claimed(token, task)).await?;
        let _relaying = self.replicas.begin_relay(&claimed.repo.id).await?;
        let (replica, tips) = self.fetch_claimed(&claimed).await?;
        let pushed = commit.clone();
        let store = move || {
            let incoming = replica.receive_restricted(&pushed, &tips, &pack)?;
            if incoming.large_files().is_empty() {
                return incoming.accept();
            }
            let why = "an agent token cannot push Git LFS files: leave them out of the commits";
            Err(GitError::Rejected(why.to_owned()))
        };
        blocking(&self.context.jobs, store).await?;
        let entry = self.current_entry(claimed.repo.id.as_str()).await?;
        self.check_pushed(&entry.id, &commit).await?;
        let command = Box::pin(self.result_command(&entry, task, &commit, Some(token.to_owned())));
        let command = command.await?;
        Ok(propose(&self.context.cluster, command).await?)
    }

    /// Deletes the replicas that only tokens have used, once no task needs them. Never returns.
    pub(crate) async fn delete_relay_copies(&self) {
        self.replicas.delete_relay_copies(&self.changes).await;
    }

    async fn claimed(&self, token: &str, task: TaskId) -> Result<Claimed, ApiError> {
        let query = |view: &View<'_>| {
            let Some(found) = tasks::task(view, task)? else { return Ok(None) };
            // The refusals below would name the task's repository.
            if !tokens::Scope::of_token(view, token)?.sees_task(view, &found)? {
                let what = format!(
                    "token {token}: has no access to task {task}; ask a person for a token with \
                     --repo NAME"
                );
                return Ok(Some((Err(Rejection::Forbidden { what }), tasks::Workflow::default())));
            }
            let work = found.workflow.unwrap_or_default();
            Ok(Some((tokens::claimed_repository(view, token, &work)?, work)))
        };
        let found = self.context.cluster.read_local(query).map_err(errors::read_failed)?;
        let (repo, work) = found.ok_or_else(|| errors::missing(EntityKind::Task, task))?;
        let repo = repo.map_err(|why| ApiError::because(Reason::NotAllowed, why.to_string()))?;
        let target = self.origins.ensure_target(&repo.id, work.branch()).await?;
        let result = work.code.filter(|code| !code.is_offered).and_then(|code| code.result);
        Ok(Claimed { repo, target, result })
    }

    /// Brings a task's branches into this machine's replica, and returns it with their tips.
    async fn fetch_claimed(&self, task: &Claimed) -> Result<(Replica, Vec<CommitId>), RepoError> {
        let mut tips = vec![task.target.head.commit.clone()];
        self.replicas.fetch_stored(&task.repo.id, &task.target.head).await?;
        if let Some(result) = &task.result {
            self.replicas.fetch_stored(&task.repo.id, result).await?;
            tips.push(result.commit.clone());
        }
        Ok((self.replicas.open(&task.repo.id).await?, tips))
    }
}

fn write_pack(
    replica: &Replica,
    tips: &[CommitId],
    request: &PackRequest,
) -> Result<(File, u64), GitError> {
    let readable = |listed: &[String]| -> Vec<CommitId> {
        let ids = listed.iter().take(COMMITS_MAX).filter(|id| is_object_id(id));
        ids.map(|id| CommitId(id.clone()))
            .filter(|id| tips.iter().any(|tip| replica.is_ancestor(id, tip).unwrap_or(false)))
            .collect()
    };
    let commits = readable(&request.commits);
    let haves = readable(&request.haves);
    if commits.len() != request.commits.len() {
        let why = "a requested commit is not on the task's branches: fetch again";
        return Err(GitError::Rejected(why.to_owned()));
    }
    let folder = replica.folder();
    check_space(folder, if haves.is_empty() { replica.disk_bytes() } else { 0 })?;
    let mut file = tempfile::tempfile_in(folder).map_err(at(folder))?;
    replica.write_pack(&Wanted { commits, haves, ancestors: Vec::new() }, &mut file)?;
    let bytes = file.stream_position().map_err(at(folder))?;
    file.rewind().map_err(at(folder))?;
    Ok((file, bytes))
}
