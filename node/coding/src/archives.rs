//! Session archives: a session and its folder, packed for another machine to fetch in parts.
//!
//! An archive is fetched by its ticket, which only callers with the `steer` permission receive.
//! [`SessionArchives::read_part`] checks that permission again for each part.

pub(crate) mod store;

use std::collections::VecDeque;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use nexus_agents::sessions::Sessions;
use nexus_agents::transfer::{self, Offer};
use nexus_contract::ApiError;
use nexus_contract::agents::AgentKind;
use nexus_contract::rights::Access;
use nexus_node_core::Context;
use nexus_rt::boxed;
use store::ArchiveStore;

use crate::access::control::AccessControl;
use crate::components::Components;
use crate::protocol::{Requester, Sender, SessionArchive, internal_error, push_recent};
use crate::sessions::ids::session_key;
use crate::sessions::store::SessionStore;

/// Packs sessions for other machines, and checks who fetches them.
#[derive(Debug)]
pub struct SessionArchives {
    context: Context,
    sessions: Arc<Sessions>,
    control: Arc<AccessControl>,
    store: Arc<SessionStore>,
    files: ArchiveStore,
    /// The tickets of the latest archives, each with the caller that it was packed for.
    tickets: Mutex<VecDeque<(String, Sender)>>,
}

impl SessionArchives {
    pub(crate) fn new(components: &Components) -> Arc<Self> {
        let context = &components.context;
        Arc::new(Self {
            context: context.clone(),
            sessions: Arc::clone(&components.sessions),
            control: Arc::clone(&components.control),
            store: Arc::clone(&components.store),
            files: ArchiveStore::new(context.data.join("coding/parcels"), context.jobs.clone()),
            tickets: Mutex::default(),
        })
    }

    /// Returns the repository and commits of a session's folder, for comparison on another machine.
    pub(crate) async fn describe_folder(
        &self,
        agent: AgentKind,
        id: &str,
    ) -> Result<Offer, ApiError> {
        self.store.check_movable(agent, id).await?;
        let folder = self.store.origin_of(agent, id).await?.folder;
        let sessions = Arc::clone(&self.sessions);
        let offer = move || {
            let homes = sessions.homes();
            transfer::offer(homes, folder.as_deref().unwrap_or(&homes.user)).map_err(internal_error)
        };
        self.context.jobs.blocking("inspect folder", offer).await.map_err(internal_error).flatten()
    }

    /// Returns the commits of another machine's folder that this machine already has.
    pub(crate) async fn known_commits(&self, offer: Offer) -> Result<Vec<String>, ApiError> {
        let sessions = Arc::clone(&self.sessions);
        let read =
            move || transfer::known_commits(&offer.destination(sessions.homes()), &offer.commits);
        self.context.jobs.blocking("inspect folder", read).await.map_err(internal_error)
    }

    /// Packs a session. The archive can be fetched while `owner` may steer this machine.
    pub(crate) async fn pack(
        &self,
        owner: Requester<'_>,
        agent: AgentKind,
        id: String,
        known_commits: Vec<String>,
    ) -> Result<SessionArchive, ApiError> {
        self.store.check_movable(agent, &id).await?;
        let conversation = self.context.presence.conversation_of_session(&session_key(agent, &id));
        let archive = self
            .files
            .pack(Arc::clone(&self.sessions), (agent, id), conversation, known_commits)
            .await?;
        let owner = Sender { node: owner.node, by: owner.by.to_owned() };
        push_recent(&mut nexus_rt::lock(&self.tickets), (archive.ticket.clone(), owner));
        Ok(archive)
    }

    /// Returns a part of a session archive while the caller it was packed for may still steer.
    ///
    /// # Errors
    /// If the ticket is unknown, or its permission was revoked.
    #[boxed]
    pub async fn read_part(&self, ticket: &str, offset: u64) -> Result<Bytes, String> {
        let owner = nexus_rt::lock(&self.tickets).iter().find(|it| it.0 == ticket).cloned();
        let (_, owner) = owner.ok_or("the session archive is gone: try the move again")?;
        self.control
            .check(owner.requester(), &[Access::Steer])
            .map_err(|error| error.to_string())?;
        self.files.part(ticket, offset).await
    }

    /// Returns the temporary path for an incoming archive.
    pub(crate) fn incoming_path(&self, archive: &SessionArchive) -> PathBuf {
        self.files.incoming_path(archive)
    }
}

/// Returns the error for a transfer from this machine to itself.
pub(crate) fn same_machine_error() -> ApiError {
    ApiError::invalid("cannot transfer a session from a machine to itself: choose another one")
}
