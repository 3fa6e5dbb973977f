//! The join protocol, which gives a new machine its id and certificate.
//!
//! Any member answers a joining machine, and passes its request on to the leader, which checks the
//! secret and proposes `Admit`. A signer then issues a certificate for exactly the (id, key) in the
//! state. The same key gets the same id if it asks again, so a lost answer costs only a repeat.
//!
//! # The steps of a join
//!
//! 1. Member: `nexus invite` → `node/http/src/invites.rs` `create` → `node/admin/src/invites.rs`
//!    `create`: opens the LAN (`lan.rs` `open`), tells the cluster how to reach this node
//!    (`describe`), and has `Cluster::invite` propose the *hash* of a new secret. The code holds
//!    version, role, fingerprint of the authority, public id, and secret.
//! 2. Newcomer: `nexus up --join` → `app/entry.rs` `plan` and `Parts::join`, which looks for the id
//!    on the LAN and at the seeds → `Cluster::open` → `raft/src/start/open.rs` `join`: writes its
//!    key and `joining` first, then dials; `joining` notes when the secret is about to leave. If
//!    the node is told to stop before that (`app/signals.rs`), the join is undone
//!    (`raft/src/start/open.rs` `abandon_join`).
//! 3. `raft/transport/src/quic/join.rs` `join` speaks `nexus-join/1`. It checks that the server's
//!    chain ends in the authority of the code *before* it sends the secret. Then it sends the
//!    secret, its public key, a proof bound to this connection, its name, and the addresses at
//!    which it listens.
//! 4. Any member: `quic/accept.rs` `newcomer` (attempts are counted by source, `quic/rate.rs`) →
//!    `raft/src/membership/join.rs` `answer_join` → `join_machine`, which asks the
//!    leader (`Call::Admit`) unless it leads itself.
//! 5. Leader: `admit_machine` confirms that it leads, checks the secret, and proposes `Admit`.
//!    `raft/domain/src/cluster.rs` `admit` uses up the invite, and makes the node id from the
//!    entry's index. The same key gets the same id if it asks again.
//! 6. `welcome` has a signer make the certificate (`certify`), for exactly the id and key in the
//!    state. `membership/signers.rs` chooses the signers.
//! 7. Newcomer: saves its identity and, last of all, the file `member`; opens its stores; announces
//!    itself (`duties.rs` `announce`: `Started`, `Describe`). Leader: `membership/runner.rs` `run`
//!    asks `plan.rs` `plan` twice a second. The newcomer becomes a learner first and later, in odd
//!    steps, a voter; each change is noted in the state (`record_voters`), where people can see it.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use nexus_domain::command::ClusterCommand;
use nexus_domain::{Actor, Command, Fault, NodeId, Rejection, Reply};

use crate::calls::propose::{ProposeError, Request};
use crate::core::Core;
use crate::identity::{AuthorityError, SecretHash, join_proof_is_valid};
use crate::membership::signers::SignerError;
use crate::messages::{Answer, Call, JoinAnswer, JoinRequest, KnownMember, Versioned};
use crate::transport::{ChannelBinding, Lane};
use crate::wire::{decode, encode};

/// The number of wrong secrets that invalidates an invite.
const WRONG_SECRETS_MAX: u32 = 5;
/// The timeout for forwarding a join to the leader and receiving its answer.
pub(crate) const FORWARD_TIMEOUT: Duration = Duration::from_secs(12);

/// A failure to get a certificate for a member. A retry may succeed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CertifyError {
    #[error(
        "no signer is online: start a machine that holds the cluster's key (asked: {})",
        asked.join(", ")
    )]
    NoSignerOnline { asked: Vec<String> },
    #[error("node {0} is not a member, as far as this signer knows")]
    NotAMember(NodeId),
    #[error(transparent)]
    Signer(#[from] SignerError),
    #[error(transparent)]
    Issue(#[from] AuthorityError),
    #[error(transparent)]
    State(#[from] Fault),
}

impl Core {
    /// Answers a machine that has no certificate yet.
    pub(crate) async fn answer_join(
        self: &Arc<Self>,
        from: SocketAddr,
        binding: ChannelBinding,
        request: &[u8],
    ) -> Bytes {
        let state_version = self.state.version();
        let other_version = || {
            JoinAnswer::Refused(format!(
                "the cluster runs nexus {}, whose data differs from that of this nexus: install \
                 the same version on both machines, then use the invite again",
                self.peers.this_node().software
            ))
        };
        // A release that sends no version can read only an answer without one.
        let Ok(request) = decode::<Versioned<JoinRequest>>(request) else {
            return encode(&other_version());
        };

        let message = if request.state_version == state_version {
            self.serve_join(from, binding, request.message).await
        } else {
            other_version()
        };
        encode(&Versioned { state_version, message })
    }

    /// Checks that a joining machine holds its key, and has it admitted.
    async fn serve_join(
        self: &Arc<Self>,
        from: SocketAddr,
        binding: ChannelBinding,
        request: JoinRequest,
    ) -> JoinAnswer {
        if !join_proof_is_valid(&request.public_key, &binding, &request.proof) {
            return JoinAnswer::Refused(
                "join request: does not prove that the sender holds its key".to_owned(),
            );
        }

        let invite = &request.invite;
        let name = &request.name;
        tracing::info!(%from, invite, name, "a machine wants to join");
        self.join_machine(JoinRequest { proof: Vec::new(), ..request }).await
    }

    /// Answers a joining machine, as the leader or by asking it.
    pub(crate) async fn join_machine(self: &Arc<Self>, request: JoinRequest) -> JoinAnswer {
        if self.leads() {
            return self.admit_machine(request).await;
        }
        match self.ask_leader(&Call::Admit(request), FORWARD_TIMEOUT).await {
            Ok(Answer::Joined(answer)) => answer,
            Ok(_) => JoinAnswer::Later("the leader sent an unexpected answer".to_owned()),
            Err(error) if self.leader().is_none() => {
                JoinAnswer::Later(format!("no leader: {} ({error})", self.outage_reason()))
            }
            Err(error) => JoinAnswer::Later(error.to_string()),
        }
    }

    /// The leader's part: checks the secret, proposes the admission, and gets the certificate.
    pub(crate) async fn admit_machine(self: &Arc<Self>, request: JoinRequest) -> JoinAnswer {
        if !self.leads() {
            return JoinAnswer::Later("the leader has just changed".to_owned());
        }
        // Without a current state, an invite that was just created could be refused as unknown.
        if !self.confirm().await {
            return JoinAnswer::Later(format!("no quorum: {}", self.outage_reason()));
        }

        let found = self.state.view(|view| nexus_domain::cluster::invite(view, &request.invite));
        let invite = match found {
            Ok(Some(invite)) => invite,
            Ok(None) => {
                return JoinAnswer::Refused(
                    "invite code: is not known to this cluster (revoked, long expired, or from \
                     another cluster); create a new one with `nexus invite`"
                        .to_owned(),
                );
            }
            Err(fault) => return JoinAnswer::Later(fault.to_string()),
        };

        let hash: [u8; 32] = invite.secret_hash.as_slice().try_into().unwrap_or_default();
        if !SecretHash(hash).matches(&request.secret) {
            // The id of a reusable invite is public for weeks, so burning it would let anybody on
            // the LAN stop all workers from joining.
            if invite.reusable.is_none() {
                self.count_wrong_secret(&request.invite).await;
            }
            return JoinAnswer::Refused(
                "invite code: its secret is wrong; copy the whole code, or make a new one with \
                 `nexus invite`"
                    .to_owned(),
            );
        }

        let listens: Vec<SocketAddr> =
            request.addresses.iter().filter_map(|address| address.parse().ok()).collect();
        let command = Command::Cluster(ClusterCommand::Admit {
            invite: request.invite,
            public_key: request.public_key.clone(),
            name: request.name,
            host: request.host,
        });
        let admitted = self.propose(Request { actor: Actor::Node, id: None, command }).await;
        match admitted.map(|committed| committed.reply) {
            Ok(Reply::Admitted { node, name }) => {
                // Replication starts before the new member can write its addresses to the log.
                self.peers.add_addresses(Some(node), &listens);
                self.welcome(node, name).await
            }
            Ok(_) => JoinAnswer::Later("the state machine gave an unexpected answer".to_owned()),
            Err(ProposeError::Rejected(Rejection::Impossible { what })) => JoinAnswer::Later(what),
            Err(ProposeError::Rejected(rejection)) => JoinAnswer::Refused(rejection.to_string()),
            Err(error) => JoinAnswer::Later(error.to_string()),
        }
    }

    /// Counts a wrong secret, and invalidates the invite after [`WRONG_SECRETS_MAX`] of them.
    async fn count_wrong_secret(self: &Arc<Self>, invite: &str) {
        let wrong = self.wrong_secrets.record(invite);
        tracing::warn!(invite, wrong, "wrong secret for an invite");
        if wrong >= WRONG_SECRETS_MAX {
            let command = Command::Cluster(ClusterCommand::Burn { id: invite.to_owned() });
            let burned = self.propose(Request { actor: Actor::Node, id: None, command }).await;
            if let Err(error) = burned {
                tracing::warn!(invite, "invite could not be burned: {error}");
            }
        }
    }

    /// Returns the answer to an admitted machine: its certificate, and the members to dial.
    async fn welcome(self: &Arc<Self>, node: NodeId, name: String) -> JoinAnswer {
        let rows = match self.state.view(|view| nexus_domain::cluster::members(view)) {
            Ok(rows) => rows,
            Err(fault) => return JoinAnswer::Later(fault.to_string()),
        };
        let certificate = match self.certificate_for(node, &rows).await {
            Ok(certificate) => certificate,
            Err(error) => return JoinAnswer::Later(error.to_string()),
        };

        let members = rows
            .into_iter()
            .map(|row| KnownMember {
                node: row.id,
                public_key: row.public_key,
                addresses: row.addresses,
                name: row.name,
            })
            .collect();
        let this_node = self.peers.this_node();
        JoinAnswer::Welcome {
            node,
            name,
            cluster: this_node.cluster.clone(),
            certificate,
            authority: self.peers.authority().to_vec(),
            members,
        }
    }

    /// Gets a certificate from this node if it is a signer, otherwise from a member that is one.
    pub(crate) async fn certificate_for(
        &self,
        node: NodeId,
        members: &[nexus_domain::cluster::Member],
    ) -> Result<Vec<u8>, CertifyError> {
        if self.signing_authority().is_ok() {
            return self.certify(node);
        }

        // The recorded signers are asked first, and then all other members.
        let signers = self.state.view(|view| nexus_domain::cluster::signers(view))?.holders;
        let others = members.iter().filter(|member| member.id != self.node && member.id != node);
        let mut others: Vec<&nexus_domain::cluster::Member> = others.collect();
        others.sort_by_key(|member| !signers.contains(&member.id));

        let mut asked = Vec::new();
        for member in others {
            let call = encode(&Call::Certify { node });
            let answer =
                self.transport.call(member.id, Lane::Rpc, call, Duration::from_secs(3)).await;
            if let Ok(bytes) = answer
                && let Ok(Answer::Certificate(certificate)) = decode::<Answer>(&bytes)
            {
                return Ok(certificate);
            }
            asked.push(member.name.clone());
        }
        Err(CertifyError::NoSignerOnline { asked })
    }

    /// The signer's part: issues a certificate for exactly the (id, key) in the state.
    ///
    /// # Errors
    /// Returns the reason why no certificate can be issued now. A retry may succeed.
    pub(crate) fn certify(&self, node: NodeId) -> Result<Vec<u8>, CertifyError> {
        let authority = self.signing_authority()?;
        let row = self.state.view(|view| nexus_domain::cluster::member(view, node))?;
        let row = row.ok_or(CertifyError::NotAMember(node))?;
        let cluster = &self.peers.this_node().cluster;
        let issued = authority.issue(node, cluster, &row.public_key, self.clock.wall_millis())?;
        Ok(issued.to_vec())
    }
}
