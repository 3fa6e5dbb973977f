//! The keys and certificates of a running node. `membership/signers.rs` replaces the authority, and
//! `jobs/renewal.rs` the certificate.

use std::sync::{Arc, Mutex};

use nexus_rt::lock;
use rustls::pki_types::CertificateDer;

use crate::identity::Authority;

/// The state of this node's certificate.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CertificateStatus {
    /// The whole days until expiry, not counting the grace period.
    pub days_left: u64,
    /// The reason why a due renewal has not succeeded.
    pub renewal_error: Option<String>,
}

/// This node's credentials.
#[derive(Debug)]
pub(crate) struct Credentials {
    public_key: Vec<u8>,
    authority: Mutex<Option<Arc<Authority>>>,
    certified_by: Mutex<CertificateDer<'static>>,
    status: Mutex<CertificateStatus>,
}

impl Credentials {
    /// Creates the credentials from the contents of the data folder.
    pub(crate) fn new(
        public_key: Vec<u8>,
        authority: Option<Authority>,
        certified_by: CertificateDer<'static>,
    ) -> Self {
        Self {
            public_key,
            authority: Mutex::new(authority.map(Arc::new)),
            certified_by: Mutex::new(certified_by),
            status: Mutex::default(),
        }
    }

    /// Returns this node's public key (SPKI DER).
    pub(crate) fn public_key(&self) -> &[u8] {
        &self.public_key
    }

    /// Returns the authority whose key this node holds, on a signer only. The cluster may have
    /// replaced that authority since.
    pub(crate) fn authority(&self) -> Option<Arc<Authority>> {
        lock(&self.authority).clone()
    }

    /// Replaces the authority whose key this node holds.
    pub(crate) fn set_authority(&self, authority: Authority) {
        *lock(&self.authority) = Some(Arc::new(authority));
    }

    /// Returns the authority that issued this node's certificate.
    pub(crate) fn certified_by(&self) -> CertificateDer<'static> {
        lock(&self.certified_by).clone()
    }

    /// Records the authority that issued a renewed certificate.
    pub(crate) fn set_certified_by(&self, authority: CertificateDer<'static>) {
        *lock(&self.certified_by) = authority;
    }

    /// Returns the state of this node's certificate, as of the last check.
    pub(crate) fn status(&self) -> CertificateStatus {
        lock(&self.status).clone()
    }

    /// Records the result of a check of this node's certificate.
    pub(crate) fn set_status(&self, status: CertificateStatus) {
        *lock(&self.status) = status;
    }
}
