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

use crate::rollout::Rollouts;
use crate::upgrade::{BinaryServer, UpgradeRequest};

/// Answers the requests of other members.
#[derive(Debug)]
pub struct PeerRequestHandler {
    binaries: BinaryServer,
    /// Weak, because `Agents` holds the cluster, which holds this. A cycle would keep the databases
    /// open.
    agents: Weak<Agents>,
    rollouts: Weak<Rollouts>,
}

impl PeerRequestHandler {
    /// Creates the dispatcher.
    pub fn new(binaries: BinaryServer, agents: &Arc<Agents>, rollouts: &Arc<Rollouts>) -> Self {
        Self { binaries, agents: Arc::downgrade(agents), rollouts: Arc::downgrade(rollouts) }
    }
}

impl AskHandler for PeerRequestHandler {
    fn answer(&self, from: NodeId, body: Bytes) -> BoxFuture<'static, Result<Bytes, AskError>> {
        let binaries = self.binaries.clone();
        let agents = self.agents.upgrade();
        let rollouts = self.rollouts.upgrade();
        let stopping = || AskError::Failed("it is stopping".to_owned());
        Box::pin(async move {
            if let Ok(request) = serde_json::from_slice(&body) {
                let answer = match request {
                    UpgradeRequest::Program => binaries.describe().await,
                    UpgradeRequest::Part { hash, from } => binaries.part(&hash, from).await,
                    UpgradeRequest::Follow { system, skipped } => {
                        let turn =
                            rollouts.ok_or_else(stopping)?.turn(from, &system, skipped).await;
                        serde_json::to_vec(&turn).map(Bytes::from).map_err(|it| it.to_string())
                    }
                    UpgradeRequest::Failed { why } => {
                        rollouts.ok_or_else(stopping)?.record_failure(from, &why);
                        Ok(Bytes::new())
                    }
                };
                return answer.map_err(AskError::Failed);
            }
            let request = serde_json::from_slice(&body)
                .map_err(|_newer| AskError::unsupported_by(VERSION))?;
            let agents = agents.ok_or_else(stopping)?;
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
