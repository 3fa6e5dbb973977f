//! Creating and withdrawing invites.

use std::time::Duration;

use nexus_domain::command::{ClusterCommand, Reuse, Role};
use nexus_rt::boxed;
use rustls::pki_types::CertificateDer;

use crate::calls::propose::ProposeError;
use crate::cluster::Cluster;
use crate::identity::{Fingerprint, InviteCode, InviteRole};
use crate::transport::Directory as _;

/// A new invite. Its creator sees it only once.
#[derive(Debug)]
pub struct Invitation {
    /// The code to enter on the other machine; it is shown once and stored nowhere.
    pub code: InviteCode,
    /// The public part of the code.
    pub id: String,
    /// The expiry time, in milliseconds since 1970.
    pub expires_at_millis: u64,
}

impl Cluster {
    /// Marks an invite of this node, so that the machine that joins with it gets this machine's
    /// owner.
    ///
    /// # Errors
    /// See [`ProposeError`].
    #[boxed]
    pub async fn share_owner(&self, invite: &str) -> Result<(), ProposeError> {
        self.act(ClusterCommand::ShareOwner { invite: invite.to_owned() }).await
    }

    /// Creates an invite and returns its code.
    ///
    /// # Errors
    /// See [`ProposeError`].
    #[boxed]
    pub async fn invite(&self, role: Role, ttl: Duration) -> Result<Invitation, ProposeError> {
        let kind = match role {
            Role::Voter => InviteRole::Voter,
            Role::Learner => InviteRole::Learner,
            Role::Auto => InviteRole::Auto,
        };
        let command = |id, secret_hash, ttl| ClusterCommand::Invite { id, secret_hash, role, ttl };
        self.open_invite(kind, ttl, command).await
    }

    /// Creates an invite that admits temporary members, and returns its code.
    ///
    /// # Errors
    /// See [`ProposeError`].
    #[boxed]
    pub async fn invite_reusable(
        &self,
        reuse: Reuse,
        ttl: Duration,
    ) -> Result<Invitation, ProposeError> {
        let command =
            |id, secret_hash, ttl| ClusterCommand::InviteReusable { id, secret_hash, ttl, reuse };
        self.open_invite(InviteRole::Learner, ttl, command).await
    }

    /// Generates a code, and proposes the command for its id, its secret's hash and its validity.
    async fn open_invite(
        &self,
        role: InviteRole,
        ttl: Duration,
        command: impl FnOnce(String, Vec<u8>, u64) -> ClusterCommand,
    ) -> Result<Invitation, ProposeError> {
        let fingerprint = Fingerprint::of_certificate(&self.authority_for_invites())
            .map_err(|error| ProposeError::Fatal(error.to_string()))?;
        let code = InviteCode::generate(role, fingerprint)
            .map_err(|error| ProposeError::Fatal(error.to_string()))?;

        let id = code.id().to_owned();
        let ttl = u64::try_from(ttl.as_millis()).unwrap_or(u64::MAX);
        self.act(command(id.clone(), code.secret_hash().0.to_vec(), ttl)).await?;
        let expires_at_millis = self.core.clock.wall_millis().saturating_add(ttl);
        Ok(Invitation { code, id, expires_at_millis })
    }

    /// Returns the authority that a joining machine is to expect.
    ///
    /// That is normally the issuer of this node's certificate, so that the machine can join through
    /// this node. After a long absence, members no longer present that authority, and this node is
    /// about to renew its certificate. The current authority is returned then.
    fn authority_for_invites(&self) -> CertificateDer<'static> {
        let own = self.core.credentials.certified_by();
        let key = |certificate| Fingerprint::of_certificate(certificate).ok();
        let is_presented = self.core.peers.former_roots().iter().any(|it| key(it) == key(&own));
        if is_presented { own } else { self.core.peers.authority() }
    }

    /// Withdraws an open invite.
    ///
    /// # Errors
    /// See [`ProposeError`].
    #[boxed]
    pub async fn withdraw(&self, id: &str) -> Result<(), ProposeError> {
        self.act(ClusterCommand::Withdraw { id: id.to_owned() }).await
    }
}
