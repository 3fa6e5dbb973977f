//! The subject of a certificate, and fingerprints of public keys.

use std::fmt;
use std::time::Duration;

use rustls::pki_types::{CertificateDer, UnixTime};
use sha2::{Digest as _, Sha256};
use x509_parser::extensions::GeneralName;
use x509_parser::prelude::{FromDer as _, X509Certificate};

use super::invite::base32;
use crate::NodeId;

/// The time after expiry during which a certificate still opens connections to a node that has not
/// recorded its key. A recorded key is accepted at any time.
const GRACE_PERIOD: Duration = Duration::from_secs(90 * 24 * 3600);

/// The scheme of the URI in a node's certificate.
const SCHEME: &str = "nexus://";

/// The reason why a certificate does not identify a node.
#[derive(Debug, thiserror::Error)]
pub enum SubjectError {
    /// The bytes are not an X.509 certificate.
    #[error("certificate cannot be read: {0}")]
    Unreadable(String),
    /// The certificate has no name of our form.
    #[error("certificate names no node, expected one name nexus://<cluster>/<node id>")]
    NoName,
    /// The certificate has more than one name of our form.
    #[error("certificate names more than one node")]
    TwoNames,
}

/// SHA-256 of a public key in its SPKI form.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Fingerprint(pub [u8; 32]);

impl Fingerprint {
    /// Returns the fingerprint of a public key given as SPKI DER.
    #[must_use]
    pub fn of(spki: &[u8]) -> Self {
        Self(Sha256::digest(spki).into())
    }

    /// Returns the fingerprint of the key in a certificate.
    ///
    /// # Errors
    ///
    /// [`SubjectError::Unreadable`] when the bytes are not a certificate.
    pub fn of_certificate(certificate: &CertificateDer<'_>) -> Result<Self, SubjectError> {
        Ok(Self::of(parse(certificate)?.tbs_certificate.subject_pki.raw))
    }
}

impl fmt::Display for Fingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&base32(&self.0))
    }
}

impl fmt::Debug for Fingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Fingerprint({self})")
    }
}

/// The contents of a node's certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Subject {
    /// The cluster that the node belongs to.
    pub cluster: String,
    /// The node's id.
    pub node: NodeId,
    /// The node's public key, SPKI DER.
    pub spki: Vec<u8>,
    /// Start of validity, seconds since 1970.
    pub not_before: u64,
    /// End of validity, seconds since 1970.
    pub not_after: u64,
}

impl Subject {
    /// Reads the certificate of a node; signatures are not checked here.
    ///
    /// # Errors
    ///
    /// [`SubjectError`] when it is not a certificate, or does not name exactly one node.
    pub fn read(certificate: &CertificateDer<'_>) -> Result<Self, SubjectError> {
        let parsed = parse(certificate)?;
        let (cluster, node) = name(&parsed)?;
        let validity = parsed.validity();
        Ok(Self {
            cluster,
            node: NodeId(node),
            spki: parsed.tbs_certificate.subject_pki.raw.to_vec(),
            not_before: u64::try_from(validity.not_before.timestamp()).unwrap_or(0),
            not_after: u64::try_from(validity.not_after.timestamp()).unwrap_or(0),
        })
    }

    /// Returns whether half of the certificate's life is over, so that it should be renewed.
    #[must_use]
    pub fn due_for_renewal(&self, wall_millis: u64) -> bool {
        let half = self.not_before.midpoint(self.not_after);
        wall_millis / 1000 >= half
    }
}

/// Returns the URI by which a certificate names its node.
pub(super) fn node_uri(cluster: &str, node: NodeId) -> String {
    format!("{SCHEME}{cluster}/{node}")
}

/// Returns the time with which to check a certificate, given that it is `now`.
///
/// Until the grace period ends, this is the nearest moment at which the certificate is valid, so
/// that rustls accepts it. After that it is `now`, and rustls refuses it.
///
/// A certificate is also accepted before its validity begins, since its key is what identifies the
/// node. Otherwise, one issued while a clock was a month ahead would lock the node out for a month.
pub(crate) fn lenient_time(subject: &Subject, now: UnixTime) -> UnixTime {
    let seconds = now.as_secs();
    let late = subject.not_after.saturating_add(GRACE_PERIOD.as_secs());
    if subject.not_before > subject.not_after || seconds > late {
        return now;
    }
    let nearest = seconds.clamp(subject.not_before, subject.not_after);
    UnixTime::since_unix_epoch(Duration::from_secs(nearest))
}

pub(super) fn parse<'a>(
    certificate: &'a CertificateDer<'_>,
) -> Result<X509Certificate<'a>, SubjectError> {
    let (rest, parsed) = X509Certificate::from_der(certificate)
        .map_err(|error| SubjectError::Unreadable(error.to_string()))?;
    if rest.is_empty() {
        Ok(parsed)
    } else {
        Err(SubjectError::Unreadable("bytes follow its end".to_owned()))
    }
}

fn name(certificate: &X509Certificate<'_>) -> Result<(String, u64), SubjectError> {
    let names = certificate
        .subject_alternative_name()
        .map_err(|error| SubjectError::Unreadable(error.to_string()))?;
    let mut found = None;
    for name in names.iter().flat_map(|extension| &extension.value.general_names) {
        let GeneralName::URI(uri) = name else { continue };
        let Some(rest) = uri.strip_prefix(SCHEME) else { continue };
        let (cluster, node) = rest.split_once('/').ok_or(SubjectError::NoName)?;
        // Only the canonical form counts; otherwise a node could have several names.
        let id = node.parse::<u64>().map_err(|_error| SubjectError::NoName)?;
        if cluster.is_empty() || id.to_string() != node {
            return Err(SubjectError::NoName);
        }
        if found.replace((cluster.to_owned(), id)).is_some() {
            return Err(SubjectError::TwoNames);
        }
    }
    found.ok_or(SubjectError::NoName)
}
