//! Reads of this machine's session files.
//!
//! `/background` continues a conversation in a new session, which has no file before its first
//! message. While that session runs, the old id refers to it.

use std::ffi::OsString;
use std::fs;
use std::os::unix::ffi::{OsStrExt as _, OsStringExt as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use nexus_agents::sessions::{Answer, Origin, Sessions};
use nexus_contract::agents::{AgentKind, Session};
use nexus_contract::{ApiError, ErrorCode};
use nexus_domain::conversations;
use nexus_node_core::Context;

use super::ids::{no_session_error, session_key, without_prefix};
use crate::authors::Author;

/// The folder with a file for each session of a container. The file names its working directory.
const CONTAINER_SESSIONS: &str = "coding/containers/sessions";

/// Reads this machine's session files off the async threads.
#[derive(Debug)]
pub(crate) struct SessionStore {
    context: Context,
    sessions: Arc<Sessions>,
}

impl SessionStore {
    pub(crate) fn new(context: &Context, sessions: &Arc<Sessions>) -> Arc<Self> {
        Arc::new(Self { context: context.clone(), sessions: Arc::clone(sessions) })
    }

    /// Runs a read of the session files on a blocking thread.
    pub(crate) async fn read<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Sessions, SystemTime) -> T + Send + 'static,
    ) -> Result<T, ApiError> {
        let sessions = Arc::clone(&self.sessions);
        let now = SystemTime::UNIX_EPOCH + Duration::from_millis(self.context.clock.wall_millis());
        let read = self.context.jobs.blocking("read sessions", move || work(&sessions, now)).await;
        read.map_err(ApiError::internal)
    }

    /// Returns a session's origin, even if the session is open in a terminal.
    pub(crate) async fn origin_of(&self, agent: AgentKind, id: &str) -> Result<Origin, ApiError> {
        let wanted = id.to_owned();
        if let Some(origin) = self.read(move |all, _| all.origin(agent, &wanted)).await? {
            return Ok(origin);
        }
        let Some(home) = self.describe(agent, id).await?.other_home else {
            return Err(no_session_error(agent, id));
        };
        let text = format!(
            "session {id:?} belongs to the home {home} (setting agentHomes), so nexus only reads \
             it: resume it where it was started, or send its agent a message"
        );
        Err(ApiError::new(ErrorCode::Conflict, text))
    }

    /// Returns a session without its messages, even one that can only be read.
    pub(crate) async fn describe(&self, agent: AgentKind, id: &str) -> Result<Session, ApiError> {
        let wanted = id.to_owned();
        let found = self.read(move |all, now| all.describe(agent, &wanted, now)).await?;
        found.ok_or_else(|| no_session_error(agent, id))
    }

    /// Returns the working directory of a session's latest container, if it has had one.
    pub(crate) fn container_folder(&self, agent: AgentKind, id: &str) -> Option<PathBuf> {
        let file = self.context.data.join(CONTAINER_SESSIONS).join(session_key(agent, id));
        fs::read(file).ok().map(|path| OsString::from_vec(path).into())
    }

    /// Records that a session runs in a container, in this working directory.
    pub(crate) fn record_container(&self, agent: AgentKind, id: &str, folder: &Path) {
        if id.is_empty() || self.container_folder(agent, id).as_deref() == Some(folder) {
            return;
        }
        let parent = self.context.data.join(CONTAINER_SESSIONS);
        let file = parent.join(session_key(agent, id));
        let path = folder.as_os_str().as_bytes();
        let write = |()| nexus_rt::write_atomic(&file, path, 0o600);
        if let Err(error) = fs::create_dir_all(&parent).and_then(write) {
            tracing::warn!(%error, "cannot write {}", file.display());
        }
    }

    /// Records that a session runs in the sandbox of this workspace.
    pub(crate) fn record_sandbox(&self, id: &str, workspace: &Path) {
        if let Err(error) = self.sessions.record_workspace(id, workspace) {
            tracing::warn!(%error, session = id, "cannot record the workspace of a session");
        }
    }

    /// Refuses to move or copy a session that must not resume on the other machine's host.
    pub(crate) async fn check_movable(&self, agent: AgentKind, id: &str) -> Result<(), ApiError> {
        // The archive would also have the folder that the container has named in the transcript.
        if self.container_folder(agent, id).is_some() {
            return Err(ApiError::invalid(
                "cannot move or copy a session that ran in a container, because it would continue \
                 outside one: start a new session on the other machine",
            ));
        }

        // The folder still names the task after that has ended, or has got another agent.
        let wanted = id.to_owned();
        let folder = self.read(move |all, _| all.origin(agent, &wanted)?.folder).await?;
        let task = folder.and_then(|it| conversations::folder_task(&it.to_string_lossy()));
        let cluster = &self.context.cluster;
        if task.is_some_and(|it| Author::of_task(cluster, it, "").includes_other_person(cluster)) {
            return Err(ApiError::invalid(
                "cannot move or copy the session of another person's task, because it would \
                 continue without a sandbox: start a new session on the other machine",
            ));
        }
        Ok(())
    }

    /// Returns all model responses in a session's files.
    pub(crate) async fn model_responses(
        &self,
        agent: AgentKind,
        id: &str,
    ) -> Result<Vec<Answer>, ApiError> {
        let id = id.to_owned();
        self.read(move |all, _| all.answers(agent, &id)).await
    }

    /// Returns the background session that continues this one.
    pub(crate) fn successor(&self, agent: AgentKind, id: &str) -> Option<String> {
        let current = self.context.presence.session_of(&session_key(agent, id));
        let next = without_prefix(Some(&current));
        (next != id && self.sessions.in_background().contains_key(next)).then(|| next.to_owned())
    }

    /// Returns the id of the successor if that has a file, and otherwise `id`.
    pub(crate) fn latest_id(&self, agent: AgentKind, id: String) -> String {
        self.successor(agent, &id).filter(|next| self.has_file(next)).unwrap_or(id)
    }

    /// Resolves an agent id to the session that stores its history. Other ids are returned as is.
    pub(crate) fn resolve_agent_id(&self, id: String) -> String {
        let current = self.context.presence.session_of(&id);
        if current != id && self.has_file(without_prefix(Some(&current))) { current } else { id }
    }

    /// Returns whether a session has a file, among the agents that have background sessions.
    pub(crate) fn has_file(&self, id: &str) -> bool {
        let mut vendors = nexus_vendors::all()
            .filter(|vendor| vendor.driver().is_some_and(|it| it.background().is_some()));
        vendors.any(|vendor| self.sessions.changed(vendor.kind(), id).is_some())
    }
}
