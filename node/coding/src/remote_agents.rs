//! Audited requests to the coding agents of other machines.

use std::sync::Arc;

use nexus_contract::ApiError;
use nexus_contract::audit::AuditEntry;
use nexus_raft::MemberStatus;
use serde_json::Value;

use crate::access::audit::{self, AuditLog};
use crate::peers::Peers;
use crate::protocol::RequestEnvelope;

/// Sends callers' requests to other machines, and records them in this machine's audit log.
#[derive(Debug)]
pub(crate) struct RemoteAgents {
    peers: Arc<Peers>,
    audit: Arc<AuditLog>,
}

impl RemoteAgents {
    pub(crate) fn new(peers: &Arc<Peers>, audit: &Arc<AuditLog>) -> Arc<Self> {
        Arc::new(Self { peers: Arc::clone(peers), audit: Arc::clone(audit) })
    }

    /// Sends a request to another machine, and audits its outcome.
    pub(crate) async fn send(
        &self,
        member: &MemberStatus,
        envelope: RequestEnvelope,
    ) -> Result<Value, ApiError> {
        let entry = audit::request_entry(&envelope.request);
        let by = envelope.by.clone();
        let answer = self.peers.send(member, envelope).await;
        if let Some(entry) = entry {
            let entry = AuditEntry { by, ..audit::with_outcome(entry, &answer) };
            self.audit.record(entry, self.peers.own_name(), member.name.clone());
        }
        answer
    }
}
