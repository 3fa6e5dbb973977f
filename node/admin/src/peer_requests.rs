//! Dispatches requests between members that do not go through the log.
//!
//! They use the cluster's authenticated connections, so only members can send or answer them.

use std::sync::{Arc, Weak};

use bytes::Bytes;
use futures::future::BoxFuture;
use nexus_domain::NodeId;
use nexus_node_coding::{Agents, PeerRequest};
use nexus_node_config::VERSION;
use nexus_raft::{AskError, AskHandler};

use crate::upgrade::{BinaryServer, UpgradeRequest};

/// Answers the requests of other members.
#[derive(Debug)]
pub struct PeerRequestHandler {
    binaries: BinaryServer,
    /// Weak, because `Agents` holds the cluster, which holds this. A cycle would keep the databases
    /// open.
    agents: Weak<Agents>,
}

impl PeerRequestHandler {
    /// Creates the dispatcher.
    pub fn new(binaries: BinaryServer, agents: &Arc<Agents>) -> Self {
        Self { binaries, agents: Arc::downgrade(agents) }
    }
}

impl AskHandler for PeerRequestHandler {
    fn answer(&self, from: NodeId, body: Bytes) -> BoxFuture<'static, Result<Bytes, AskError>> {
        let binaries = self.binaries.clone();
        let agents = self.agents.upgrade();
        Box::pin(async move {
            if let Ok(request) = serde_json::from_slice(&body) {
                let answer = match request {
                    UpgradeRequest::Program => binaries.describe().await,
                    UpgradeRequest::Part { hash, from } => binaries.part(&hash, from).await,
                };
                return answer.map_err(AskError::Failed);
            }
            let request = serde_json::from_slice(&body)
                .map_err(|_newer| AskError::unsupported_by(VERSION))?;
            let agents = agents.ok_or_else(|| AskError::Failed("it is stopping".to_owned()))?;
            let answer = match request {
                PeerRequest::Agents(asked) => agents.router.answer_peer(from, *asked).await,
                PeerRequest::ArchivePart { ticket, offset } => {
                    agents.archives.read_part(&ticket, offset).await
                }
                PeerRequest::OwnMachines { machines } => {
                    agents.own_machines.answer_peer(from, &machines).await
                }
            };
            answer.map_err(AskError::Failed)
        })
    }
}
