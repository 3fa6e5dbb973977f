//! The session of a task: saves it with each checkpoint, and makes it resumable on this machine.
//!
//! The files matter more, so a session that cannot be saved or placed fails no checkpoint or task.

use std::path::Path;
use std::sync::Arc;

use nexus_agents::repos::Replica;
use nexus_agents::repos::session::{self, Manifest};
use nexus_agents::sessions::Sessions;
use nexus_agents::transfer::MoveError;
use nexus_contract::ApiError;
use nexus_contract::agents::AgentKind;
use nexus_domain::{CommitId, NodeId, RepoId};
use nexus_node_repos::{Replicas, RepoError};
use nexus_rt::error_chain;

use crate::components::Components;
use crate::models::Models;
use crate::protocol::internal_error;
use crate::sessions::ids::parse_session_key;
use crate::sessions::owners::SessionOwners;
use crate::sessions::store::SessionStore;
use crate::transfer::installer::Installer;

/// A session's snapshot, and the machines that have it.
#[derive(Debug, Clone, Copy)]
pub(super) struct Snapshot<'a> {
    pub(super) repo: &'a RepoId,
    pub(super) commit: &'a CommitId,
    pub(super) copies: &'a [NodeId],
}

/// Moves the sessions of tasks between this machine's agents and the replicas.
#[derive(Debug)]
pub(super) struct TaskSessions {
    replicas: Arc<Replicas>,
    store: Arc<SessionStore>,
    owners: Arc<SessionOwners>,
    models: Arc<Models>,
    installer: Installer,
}

impl TaskSessions {
    pub(super) fn new(components: &Components) -> Self {
        Self {
            replicas: Arc::clone(&components.repos.replicas),
            store: Arc::clone(&components.store),
            owners: Arc::clone(&components.owners),
            models: Arc::clone(&components.models),
            installer: Installer::new(components),
        }
    }

    /// Stores the session of `owner`, and returns its commit. If that fails, returns `previous`,
    /// provided that this machine has it.
    pub(super) async fn snapshot(
        &self,
        repo: &RepoId,
        owner: Option<&str>,
        previous: Option<CommitId>,
    ) -> Result<Option<CommitId>, RepoError> {
        let replica = self.replicas.open(repo).await?;
        let owner = owner.and_then(parse_session_key);
        let saved = self.store.read(move |sessions, _| {
            let saved = owner.map(|(agent, id)| {
                session::snapshot(&replica, sessions, (agent, id.as_str()), previous.as_ref())
            });
            match saved {
                Some(Ok(commit)) => return Some(commit),
                // The agent has no file yet, or nothing to summarize.
                None | Some(Err(MoveError::Session { .. } | MoveError::Agent(_))) => {}
                Some(Err(error)) => {
                    tracing::warn!("cannot save a task's session: {}", error_chain(&error));
                }
            }
            previous.filter(|commit| Manifest::read(&replica, commit).is_ok())
        });
        saved.await.map_err(|error| RepoError::Unavailable(error.to_string()))
    }

    /// Fails while a person is moving the session of `owner` to this machine.
    pub(super) fn check_arrived(&self, owner: Option<&str>) -> Result<(), RepoError> {
        let session = owner.and_then(parse_session_key);
        let why = session.and_then(|(agent, id)| self.owners.closed_by_move(agent, &id));
        why.map_or(Ok(()), |why| Err(RepoError::Unavailable(why)))
    }

    /// Returns whether the agent or added model with this name resumes sessions of this kind.
    pub(super) fn can_resume(&self, name: &str, kind: AgentKind) -> bool {
        self.models.resolve(name).is_ok_and(|(agent, _)| agent == kind)
    }

    pub(super) async fn is_here(&self, agent: AgentKind, id: &str) -> bool {
        self.store.origin_of(agent, id).await.is_ok()
    }

    /// Puts a session from its snapshot where its agent finds it when it runs in `folder`.
    pub(super) async fn restore(
        &self,
        (agent, id): (AgentKind, &str),
        snapshot: Snapshot<'_>,
        folder: &Path,
    ) -> Result<(), ApiError> {
        let (replica, commit) = self.fetch(snapshot).await?;
        let own = replica.clone();
        let wanted = commit.clone();
        let manifest = self.store.read(move |_, _| Manifest::read(&own, &wanted)).await?;
        let manifest = manifest.map_err(internal_error)?;
        if manifest.agent != agent || manifest.session != id {
            return Err(ApiError::internal("the checkpoint has an earlier session of the task"));
        }
        let folder = folder.to_owned();
        let place = move |sessions: &Sessions, aside: &Path| {
            session::restore(&replica, sessions, &commit, &folder, aside)
        };
        let placed = self.installer.place_files((agent, id), manifest.parents(), place).await?;
        if let Some(aside) = placed.set_aside {
            tracing::info!(session = id, "turns after the checkpoint are in {}", aside.display());
        }
        Ok(())
    }

    /// Summarizes a session from its snapshot, or without one from this machine's copy.
    pub(super) async fn summarize(
        &self,
        (agent, id): (AgentKind, &str),
        snapshot: Option<Snapshot<'_>>,
    ) -> Result<Option<String>, ApiError> {
        let Some(snapshot) = snapshot else {
            let id = id.to_owned();
            return self.store.read(move |all, _| session::summarize(all, agent, &id)).await;
        };
        let (replica, commit) = self.fetch(snapshot).await?;
        let summary = self.store.read(move |_, _| session::summarize_snapshot(&replica, &commit));
        summary.await?.map_err(internal_error)
    }

    async fn fetch(&self, snapshot: Snapshot<'_>) -> Result<(Replica, CommitId), RepoError> {
        let commit = snapshot.commit.to_owned();
        self.replicas.fetch(snapshot.repo, std::slice::from_ref(&commit), snapshot.copies).await?;
        Ok((self.replicas.open(snapshot.repo).await?, commit))
    }
}
