//! Renewal of this node's certificate, long before it expires.
//!
//! A certificate is valid for a year. From half of its lifetime on, the node asks a signer for a
//! new one every hour until it succeeds, and presents it on new connections. The key stays the
//! same. Members accept a recorded key with any certificate, so a machine can be off for years.
//! Only a joining machine, or one that has missed this node's admission, needs a current
//! certificate. Failures are logged once a day, and `status` shows them when expiry is near.
//!
//! When the cluster's authority has been replaced, a node requests a certificate from the new one
//! immediately, because newly joined machines trust only that authority.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use nexus_domain::{Fault, NodeId};
use nexus_rt::{JobError, error_chain};
use rustls::pki_types::CertificateDer;

use crate::core::Core;
use crate::core::credentials::CertificateStatus;
use crate::identity::{IdentityError, NodeIdentity, has_signed};
use crate::membership::join::CertifyError;
use crate::transport::quic::{QuicTransport, StartError};

/// The interval between checks whether the certificate is due for renewal.
const CHECK_INTERVAL: Duration =
    if cfg!(test) { Duration::from_millis(100) } else { Duration::from_secs(60 * 60) };
/// The interval between checks for a replaced authority, and between requests for a certificate
/// from the new one.
const AUTHORITY_POLL_INTERVAL: Duration =
    if cfg!(test) { Duration::from_millis(100) } else { Duration::from_secs(5) };
/// The length of a day; failures are logged once in each.
const DAY_MILLIS: u64 = 24 * 60 * 60 * 1000;

/// A failure to renew this node's certificate.
#[derive(Debug, thiserror::Error)]
enum RenewalError {
    #[error("the signer uses an authority that this node has yet to learn of")]
    UnknownAuthority,
    #[error("the signer named node {node} of {cluster}")]
    OtherSubject { node: NodeId, cluster: String },
    #[error("the signer's clock is behind: the new certificate would not expire later")]
    SignerClockBehind,
    /// This node's key cannot be copied.
    #[error(transparent)]
    Key(IdentityError),
    /// The new certificate is invalid, or cannot be saved.
    #[error("{}", error_chain(.0))]
    Certificate(IdentityError),
    #[error(transparent)]
    Certify(#[from] CertifyError),
    #[error(transparent)]
    Transport(#[from] StartError),
    #[error(transparent)]
    State(#[from] Fault),
    #[error(transparent)]
    Job(#[from] JobError),
}

/// Runs until the node stops.
pub(crate) async fn run(
    core: Arc<Core>,
    quic: [QuicTransport; 2],
    data: PathBuf,
    mut identity: NodeIdentity,
) {
    let mut warned: Option<u64> = None;
    loop {
        let mut renewal_error = None;
        let is_due = identity.subject().due_for_renewal(core.clock.wall_millis());
        if is_due || !is_issued_by(&identity, &core.peers.authority()) {
            match core.renew_certificate(&identity, &quic, &data).await {
                Ok(renewed) => identity = renewed,
                Err(error) => renewal_error = Some(error.to_string()),
            }
        }

        let ends_at = identity.subject().not_after.saturating_mul(1000);
        let days_left = ends_at.saturating_sub(core.clock.wall_millis()) / DAY_MILLIS;
        if let Some(text) = &renewal_error {
            let now = core.clock.boot_millis();
            if warned.is_none_or(|last| now.saturating_sub(last) >= DAY_MILLIS) {
                warned = Some(now);
                tracing::warn!(days_left, "certificate: renewal failed: {text}");
            }
        }
        core.credentials.set_status(CertificateStatus { days_left, renewal_error });

        // A replaced authority ends the long pause early. While this node lacks a certificate from
        // the current authority, it retries after the short one.
        let is_current = is_issued_by(&identity, &core.peers.authority());
        let pause = if is_current { CHECK_INTERVAL } else { AUTHORITY_POLL_INTERVAL };
        let replaced = async {
            while !is_current || is_issued_by(&identity, &core.peers.authority()) {
                tokio::time::sleep(AUTHORITY_POLL_INTERVAL).await;
            }
        };
        let _earlier = tokio::time::timeout(pause, replaced).await;
    }
}

impl Core {
    /// Gets the next certificate, saves it, and presents it from the next connection on.
    async fn renew_certificate(
        &self,
        old: &NodeIdentity,
        quic: &[QuicTransport],
        data: &std::path::Path,
    ) -> Result<NodeIdentity, RenewalError> {
        let members = self.state.view(|view| nexus_domain::cluster::members(view))?;
        let certificate = self.certificate_for(self.node, &members).await?;
        let authority = self.peers.authority();
        let renewed = renewed_identity(old, CertificateDer::from(certificate), authority)?;

        // The certificate is saved before it is presented.
        let folder = data.to_owned();
        let save = move || renewed.save_certificate(&folder).map(|()| renewed);
        let renewed = self.jobs.blocking("save certificate", save).await?;
        let renewed = renewed.map_err(RenewalError::Certificate)?;
        for quic in quic {
            quic.renew(&renewed)?;
        }

        if let Some(authority) = renewed.chain().get(1) {
            self.credentials.set_certified_by(authority.clone());
        }
        tracing::info!(ends = renewed.subject().not_after, "certificate: renewed");
        Ok(renewed)
    }
}

/// Returns whether an identity is certified by this authority.
fn is_issued_by(identity: &NodeIdentity, authority: &CertificateDer<'_>) -> bool {
    identity.chain().get(1) == Some(authority)
}

/// Pairs the key with its new certificate. The certificate must name the same node, and must expire
/// later unless it comes from another authority.
fn renewed_identity(
    old: &NodeIdentity,
    certificate: CertificateDer<'static>,
    authority: CertificateDer<'static>,
) -> Result<NodeIdentity, RenewalError> {
    // Invites name the authority in this node's chain, so a wrong one would make them useless.
    if !has_signed(&authority, &certificate) {
        return Err(RenewalError::UnknownAuthority);
    }

    let key = old.key().duplicate().map_err(RenewalError::Key)?;
    let is_same = is_issued_by(old, &authority);
    let renewed = NodeIdentity::new(key, vec![certificate, authority]);
    let renewed = renewed.map_err(RenewalError::Certificate)?;

    let before = old.subject();
    let after = renewed.subject();
    if (&before.cluster, before.node) != (&after.cluster, after.node) {
        return Err(RenewalError::OtherSubject {
            node: after.node,
            cluster: after.cluster.clone(),
        });
    }
    if is_same && after.not_after <= before.not_after {
        return Err(RenewalError::SignerClockBehind);
    }
    Ok(renewed)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::identity::{Authority, NodeKey};

    const NOW: u64 = 1_780_000_000_000;
    const DAY: u64 = 24 * 60 * 60 * 1000;

    #[test]
    fn only_a_later_certificate_of_the_same_node_and_key_is_taken() {
        let authority = Authority::generate("c1", NOW).unwrap();
        let key = NodeKey::generate().unwrap();
        let issue =
            |node, key: &NodeKey, at| authority.issue(node, "c1", &key.public_key(), at).unwrap();
        let chain = vec![issue(NodeId(3), &key, NOW), authority.certificate().clone()];
        let old = NodeIdentity::new(key.duplicate().unwrap(), chain).unwrap();
        let renew =
            |certificate| renewed_identity(&old, certificate, authority.certificate().clone());
        let renewed = renew(issue(NodeId(3), &key, NOW + 200 * DAY)).unwrap();
        assert_eq!(renewed.chain()[1..], old.chain()[1..]);
        assert_eq!(renewed.subject().not_after, old.subject().not_after + 200 * DAY / 1000);
        let refused = |certificate| renew(certificate).unwrap_err().to_string();
        let other = refused(issue(NodeId(4), &key, NOW + DAY));
        assert!(other.contains("node 4"), "{other}");
        let foreign = refused(issue(NodeId(3), &NodeKey::generate().unwrap(), NOW + DAY));
        assert!(foreign.contains("another key"), "{foreign}");
        let early = refused(issue(NodeId(3), &key, NOW - DAY));
        assert!(early.contains("clock"), "{early}");

        // A new authority may have been made in the same second.
        let next = Authority::generate("c1", NOW).unwrap();
        let certificate = next.issue(NodeId(3), "c1", &key.public_key(), NOW).unwrap();
        assert!(refused(certificate.clone()).contains("yet to learn"));
        let renewed = renewed_identity(&old, certificate, next.certificate().clone()).unwrap();
        assert!(
            is_issued_by(&renewed, next.certificate()) && !is_issued_by(&old, next.certificate())
        );
    }
}
