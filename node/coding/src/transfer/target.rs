//! The steps of a move on the machine that a session moves to.

use std::sync::Arc;

use nexus_agents::transfer::Placed;
use nexus_contract::ApiError;
use nexus_contract::agents::AgentKind;
use nexus_domain::NodeId;
use nexus_raft::Cluster;

use super::installer::Installer;
use crate::archives::store::fetch;
use crate::archives::{SessionArchives, same_machine_error};
use crate::components::Components;
use crate::copies::store::CopyStore;
use crate::peers::Peers;
use crate::protocol::SessionArchive;
use crate::sessions::arrivals::Arrivals;
use crate::sessions::ids::no_session_error;
use crate::sessions::owners::SessionOwners;
use crate::sessions::terminals::Terminals;

/// Receives a session from its machine, or from a copy that is kept here.
#[derive(Debug)]
pub(crate) struct MoveTarget {
    cluster: Cluster,
    peers: Arc<Peers>,
    arrivals: Arc<Arrivals>,
    owners: Arc<SessionOwners>,
    terminals: Arc<Terminals>,
    archives: Arc<SessionArchives>,
    copies: Arc<CopyStore>,
    installer: Installer,
}

impl MoveTarget {
    pub(crate) fn new(
        components: &Components,
        archives: &Arc<SessionArchives>,
        copies: &Arc<CopyStore>,
    ) -> Self {
        Self {
            cluster: components.context.cluster.clone(),
            peers: Arc::clone(&components.peers),
            arrivals: Arc::clone(&components.arrivals),
            owners: Arc::clone(&components.owners),
            terminals: Arc::clone(&components.terminals),
            archives: Arc::clone(archives),
            copies: Arc::clone(copies),
            installer: Installer::new(components),
        }
    }

    /// Keeps the local files of a session closed until the session arrives. Also closes any agent
    /// that has had the session open since it moved away, because that would block the arrival.
    pub(crate) async fn expect_session(
        &self,
        agent: AgentKind,
        id: &str,
        from: NodeId,
    ) -> Result<(), ApiError> {
        self.peers.catch_up().await?;
        if self.owners.closed_reason(agent, id).is_some() {
            self.terminals.close(agent, id).await;
        }
        if self.owners.owner(agent, id) != Some(self.cluster.node()) {
            self.arrivals.record_expected(agent, id, from)?;
        }
        Ok(())
    }

    /// Returns the machine from which a session is still expected.
    pub(crate) fn expected_from(&self, agent: AgentKind, id: &str) -> Option<NodeId> {
        self.arrivals.expected_from(agent, id)
    }

    /// Fetches a session archive and installs it.
    pub(crate) async fn install(
        &self,
        from: &str,
        archive: &SessionArchive,
        folder: Option<String>,
    ) -> Result<Placed, ApiError> {
        let member = self.peers.find_remote(Some(from))?.ok_or_else(same_machine_error)?;
        let file = self.archives.incoming_path(archive);
        fetch(&self.cluster, member.id, archive, &file).await?;
        let session = (archive.manifest.agent, archive.manifest.session.as_str());
        let placed =
            self.installer.install(session, file.clone(), folder, &archive.conversation).await;
        std::fs::remove_file(file).ok();
        placed.inspect(|placed| self.copies.delete(placed.agent, &placed.session))
    }

    /// Installs a copy, so that its session can resume here.
    pub(crate) async fn install_copy(
        &self,
        (agent, id): (AgentKind, &str),
        folder: Option<String>,
    ) -> Result<Placed, ApiError> {
        let (file, conversation) =
            self.copies.find(agent, id).ok_or_else(|| no_session_error(agent, id))?;
        let placed = self.installer.install((agent, id), file, folder, &conversation).await?;
        self.copies.delete(agent, id);
        Ok(placed)
    }
}
