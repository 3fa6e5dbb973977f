//! `nexus task purge`: records a purge in the log, and erases a repository's part of it here.

use std::time::Duration;

use nexus_contract::ApiError;
use nexus_contract::repos::Purged;
use nexus_domain::command::ProjectCommand;
use nexus_domain::command::presence::NodeState;
use nexus_domain::command::repos::RepoCommand;
use nexus_domain::{
    Command, Event, Fault, Read, RepoId, TaskId, cluster, conversations, repos, tasks,
};
use nexus_node_core::caller::{CallerState, person_caller};
use nexus_node_core::{Call, errors};
use nexus_node_format::attachments::PROJECT;
use nexus_rt::boxed;
use tokio::time::timeout;

use super::attachments::Attachments;
use super::{COMMAND, Repos};
use crate::error::RepoError;
use crate::log::wait_for_event;

/// The longest wait for the merge queue, whose commits have no ref until they pass the check.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(600);
/// The copies that no purge reaches.
const OUT_OF_REACH: [&str; 5] = [
    "clones that fetched the task's branch, earlier backups, and copies from `nexus repo remove`",
    "the agents' own session files and run output, and what they sent to their model's provider",
    "the task's description, messages about it, and earlier entries of the replicated log",
    "the old text of its history in the state database's files, until they are compacted",
    "the package caches that a repository's sandboxes share",
];

impl Repos {
    /// Cancels a task that has not landed, and makes every machine erase its work and its
    /// attachments.
    ///
    /// # Errors
    /// If `by` is not a person, the task has landed or has no repository, or no quorum answers.
    #[boxed]
    pub async fn purge(&self, task: TaskId, by: &str) -> Result<Purged, ApiError> {
        let mut before = self.context.read(|view| not_erased(view, task)).await?.value;
        let attachments = self.context.read(|view| Attachments::read(view, task)).await?.value;
        self.propose_as(by, RepoCommand::Purge { task }).await?;
        before.extend(Box::pin(self.delete_attachments(attachments, by)).await);

        let offline = self.context.cluster.read_local(|view| offline_machines(view));
        let offline = offline.map_err(errors::read_failed)?;
        Ok(Purged { task: task.to_string(), offline, not_erased: before })
    }

    /// Deletes the attachments of a purged task, and describes those that remain.
    async fn delete_attachments(&self, attachments: Attachments, by: &str) -> Vec<String> {
        let mut remaining = Vec::new();
        for (name, other) in attachments.shared {
            remaining.push(format!("the file {PROJECT}/{name}, which task {other} attaches too"));
        }

        let call = Call::new(COMMAND, CallerState::Known(person_caller(by)));
        for name in attachments.own {
            let project = PROJECT.to_owned();
            let delete = ProjectCommand::DeleteAsset { project, name: name.clone() };
            if let Err(error) = self.context.propose(&call, Command::Project(delete)).await {
                let error = ApiError::from(error);
                remaining
                    .push(format!("the file {PROJECT}/{name}, so delete it yourself ({error})"));
            }
        }
        remaining
    }

    /// Erases what this machine's replica and checks have of purged tasks. The caller has deleted
    /// their workspaces, which would keep their objects.
    ///
    /// # Errors
    /// If no quorum answers, or git or the disk fails.
    #[boxed]
    pub async fn erase_purged(&self, repo: &RepoId) -> Result<(), RepoError> {
        let cluster = &self.context.cluster;
        let mut hints = cluster.background_hints();
        let queue_is_idle = async {
            while cluster.read_local(|view| is_merging(view, repo)).unwrap_or(false) {
                wait_for_event(&mut hints, |event| matches!(event, Event::Task { .. })).await;
            }
        };
        timeout(QUEUE_TIMEOUT, queue_is_idle).await.ok();
        self.checks.delete_workspaces(repo).await?;
        let aside = self.context.data.join("coding/set-aside");
        let parents = [self.folders.tasks.clone(), self.folders.checks.clone(), aside];
        self.replicas.erase_garbage(repo, parents).await
    }
}

fn is_merging(state: &dyn Read, repo: &RepoId) -> Result<bool, Fault> {
    for target in repos::repository(state, repo)?.unwrap_or_default().targets() {
        if target.problem.is_none() && !tasks::mergeable(state, &target)?.is_empty() {
            return Ok(true);
        }
    }
    Ok(false)
}

fn offline_machines(state: &dyn Read) -> Result<Vec<String>, Fault> {
    let mut names = Vec::new();
    for member in cluster::members(state)? {
        if conversations::node_state(state, member.id)? != NodeState::Up {
            names.push(member.name);
        }
    }
    Ok(names)
}

/// Lists the places that may still have a task's work after its purge.
fn not_erased(state: &dyn Read, task: TaskId) -> Result<Vec<String>, Fault> {
    let mut places = Vec::new();
    if let Some(code) = tasks::task(state, task)?.and_then(|task| task.workflow?.code) {
        if code.is_dropped() {
            let kept = "its dropped commit, while a rescued branch or a later task is based on it";
            places.push(kept.to_owned());
        }
        places.extend(code.pull_request.map(|url| format!("{url}, and its branch on origin")));
        if let Some(branch) = code.unrecorded_branch {
            places.push(format!("origin's branch {branch} and its pull request, if they exist"));
        }
        if code.is_offered {
            places.push("the task's branch in the folder of `task offer`".to_owned());
        }
    }
    places.extend(OUT_OF_REACH.map(str::to_owned));
    Ok(places)
}
