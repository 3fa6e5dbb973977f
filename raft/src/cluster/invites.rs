//! Creating and withdrawing invites.

use std::time::Duration;

use nexus_domain::command::{ClusterCommand, Role};
use nexus_rt::lock;

use crate::calls::propose::ProposeError;
use crate::cluster::Cluster;
use crate::identity::{Fingerprint, InviteCode, InviteRole};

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
    /// Creates an invite and returns its code.
    ///
    /// # Errors
    /// See [`ProposeError`].
    pub async fn invite(&self, role: Role, ttl: Duration) -> Result<Invitation, ProposeError> {
        let fingerprint = Fingerprint::of_certificate(&lock(&self.core.certified_by))
            .map_err(|error| ProposeError::Fatal(error.to_string()))?;
        let kind = match role {
            Role::Voter => InviteRole::Voter,
            Role::Learner => InviteRole::Learner,
            Role::Auto => InviteRole::Auto,
        };
        let code = InviteCode::generate(kind, fingerprint)
            .map_err(|error| ProposeError::Fatal(error.to_string()))?;
        let id = code.id().to_owned();
        let ttl = u64::try_from(ttl.as_millis()).unwrap_or(u64::MAX);
        let secret_hash = code.secret_hash().0.to_vec();
        self.act(ClusterCommand::Invite { id: id.clone(), secret_hash, role, ttl }).await?;
        let expires_at_millis = self.core.clock.wall_millis().saturating_add(ttl);
        Ok(Invitation { code, id, expires_at_millis })
    }

    /// Withdraws an open invite.
    ///
    /// # Errors
    /// See [`ProposeError`].
    pub async fn withdraw(&self, id: &str) -> Result<(), ProposeError> {
        self.act(ClusterCommand::Withdraw { id: id.to_owned() }).await
    }
}
