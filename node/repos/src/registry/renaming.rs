//! Moves a repository to the new name of its target branch, for `nexus repo add --branch`.

use std::path::Path;

use nexus_agents::repos::remote::Remote;
use nexus_agents::repos::{OwnerClone, ProjectFile};
use nexus_contract::ApiError;
use nexus_contract::repos::AddRequest;
use nexus_domain::command::repos::RepoCommand;
use nexus_domain::limits::repos::RENAMED_TASKS_MAX;
use nexus_domain::tasks::{self, Stage, Task};
use nexus_domain::{Fault, Read, TaskId};

use super::{Entry, Registry};
use crate::checks::read_project_file;
use crate::error::{RepoError, blocking};

/// The stages of the tasks that may still need their target branch, besides those of pull requests.
const UNFINISHED: [Stage; 7] = [
    Stage::Unconfirmed,
    Stage::Waiting,
    Stage::Ready,
    Stage::InProgress,
    Stage::Review,
    Stage::Merging,
    Stage::Escalated,
];

impl Registry {
    /// Returns whether the requested branch has taken the place of the target branch. Any other
    /// difference is left to the refusal of the request.
    pub(super) async fn is_renamed(&self, request: &AddRequest) -> Result<bool, ApiError> {
        let Some(new) = &request.branch else { return Ok(false) };
        let folder = request.folder.clone();
        let read = move || OwnerClone::open(Path::new(&folder))?.remote_url();
        let url = blocking(&self.context.jobs, read).await.ok().flatten();
        let id = url.as_deref().and_then(Remote::repo_of);
        let entry = self.current_entries().await?.into_iter().find(|it| Some(it.id.as_str()) == id);
        let node = self.context.cluster.node();
        let Some(entry) =
            entry.filter(|it| it.target.branch != *new && it.holder_on(node).is_some())
        else {
            return Ok(false);
        };
        Ok(Box::pin(self.has_replaced(&entry, new)).await?)
    }

    /// Makes another branch the target, and returns a note.
    pub(super) async fn rename_target(
        &self,
        request: &AddRequest,
        entry: &Entry,
        new: &str,
    ) -> Result<String, ApiError> {
        let named = self.context.cluster.read_local(|view| naming_the_target(view, entry));
        let named = named.map_err(RepoError::from)?;
        let rename =
            |branch, tasks| RepoCommand::RenameTarget { repo: entry.id.clone(), branch, tasks };
        for tasks in named.chunks(RENAMED_TASKS_MAX) {
            self.propose_as(&request.by, rename(None, tasks.to_vec())).await?;
        }
        self.propose_as(&request.by, rename(Some(new.to_owned()), Vec::new())).await?;
        Ok(format!("the repository and its tasks have moved from {} to {new}", entry.target.branch))
    }

    /// Returns whether a branch exists, and the target branch is gone or names it in `.nexus.toml`.
    async fn has_replaced(&self, entry: &Entry, new: &str) -> Result<bool, RepoError> {
        let repo = &entry.id;
        let old = entry.target.branch.as_str();
        let clone = self.replicas.owner_clone(repo).await?;
        let names = [old, new].map(str::to_owned);
        let in_clone = move || {
            let [old, new] = names.map(|name| clone.tip(&name));
            Ok((!clone.has_origin()?).then_some([old?, new?]))
        };
        let [old, tip] = match blocking(&self.context.jobs, in_clone).await? {
            Some(tips) => tips,
            None => [
                self.origins.fetch_branch(repo, old).await?,
                self.origins.fetch_branch(repo, new).await?,
            ],
        };
        Ok(tip.is_some()
            && (old.is_none() || self.branch_in_file(entry).await.as_deref() == Some(new)))
    }

    /// Returns the branch that `.nexus.toml` names on the head, if that is another than the target.
    async fn branch_in_file(&self, entry: &Entry) -> Option<String> {
        self.file_on_head(entry).await?.branch.filter(|named| *named != entry.target.branch)
    }

    /// Returns the head's `.nexus.toml`, unless it is invalid or cannot be read.
    pub(super) async fn file_on_head(&self, entry: &Entry) -> Option<ProjectFile> {
        let replica = self.replicas.open(&entry.id).await.ok()?;
        let head = entry.target.head.commit.clone();
        let file = blocking(&self.context.jobs, move || read_project_file(&replica, &head)).await;
        file.ok()?.ok()
    }
}

/// Returns the tasks that name the repository's own target branch, and may still need it.
fn naming_the_target(state: &dyn Read, entry: &Entry) -> Result<Vec<TaskId>, Fault> {
    let mut all: Vec<Task> = tasks::followed_pull_requests(state, &entry.id)?;
    for task in UNFINISHED.into_iter().flat_map(|stage| tasks::in_stage(state, stage)) {
        all.push(task?);
    }
    let names_it = |task: &&Task| {
        task.workflow
            .iter()
            .any(|it| it.project == entry.name && it.branch() == Some(&entry.target.branch))
    };
    Ok(all.iter().filter(names_it).map(|task| task.id).collect())
}
