//! Reads of this machine's session files.
//!
//! `/background` continues a conversation in a new session, which has no file before its first
//! message. While that session runs, the old id refers to it.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use nexus_agents::sessions::{Answer, Origin, Sessions};
use nexus_contract::ApiError;
use nexus_contract::agents::AgentKind;
use nexus_node_core::Context;

use super::ids::{key, no_session, own_part};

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

    /// Reads what the programs have written down.
    pub(crate) async fn look<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Sessions, SystemTime) -> T + Send + 'static,
    ) -> Result<T, ApiError> {
        let sessions = Arc::clone(&self.sessions);
        let now = SystemTime::UNIX_EPOCH + Duration::from_millis(self.context.clock.wall_millis());
        let read = self.context.jobs.blocking("read sessions", move || work(&sessions, now)).await;
        read.map_err(ApiError::internal)
    }

    /// Returns where a session comes from, whoever has it open.
    pub(crate) async fn origin_of(&self, agent: AgentKind, id: &str) -> Result<Origin, ApiError> {
        let wanted = id.to_owned();
        let found = self.look(move |all, _| all.origin(agent, &wanted)).await?;
        found.ok_or_else(|| no_session(agent, id))
    }

    /// Returns all answers in the files of a session.
    pub(crate) async fn answers_in(
        &self,
        agent: AgentKind,
        id: &str,
    ) -> Result<Vec<Answer>, ApiError> {
        let id = id.to_owned();
        self.look(move |all, _| all.answers(agent, &id)).await
    }

    /// Returns the session in the background that has taken over from this one.
    pub(crate) fn successor(&self, agent: AgentKind, id: &str) -> Option<String> {
        let speaker = self.context.presence.session_of(&key(agent, id));
        let next = own_part(Some(&speaker));
        (next != id && self.sessions.in_background().contains_key(next)).then(|| next.to_owned())
    }

    /// Returns the session that has the last words of this one.
    pub(crate) fn latest(&self, agent: AgentKind, id: String) -> String {
        self.successor(agent, &id).filter(|next| self.is_written(next)).unwrap_or(id)
    }

    /// Returns the session in which a conversation is written down; any other id stays as it is.
    pub(crate) fn written_as(&self, id: String) -> String {
        let speaker = self.context.presence.session_of(&id);
        if speaker != id && self.is_written(own_part(Some(&speaker))) { speaker } else { id }
    }

    pub(crate) fn is_written(&self, id: &str) -> bool {
        let mut vendors = nexus_vendors::all().filter(|it| it.driver().background().is_some());
        vendors.any(|vendor| self.sessions.changed(vendor.kind(), id).is_some())
    }
}
