//! TLS that trusts one cluster: the authority whose certificate has the pinned hash.
//!
//! A node presents its own certificate, then the authority's. Host names are not checked, because
//! addresses change and every member is as good as another.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::Duration;

use data_encoding::HEXLOWER;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{Resumption, verify_server_cert_signed_by_trust_anchor};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{
    CertificateError, ClientConnection, DigitallySignedStruct, Error, RootCertStore,
    SignatureScheme,
};
use sha2::{Digest as _, Sha256};

/// The time after its expiry for which a certificate is still accepted, as between nodes.
const GRACE_PERIOD: Duration = Duration::from_secs(90 * 24 * 3600);

/// Returns the client's side of a connection to `HOST:PORT`.
pub(super) fn client(pin: &str, address: &str) -> std::io::Result<ClientConnection> {
    let algorithms = rustls::crypto::ring::default_provider().signature_verification_algorithms;
    let verifier = Arc::new(Verifier { pin: pin.to_owned(), algorithms });
    let config = nexus_rt::http::tls_config().dangerous();
    let mut config = config.with_custom_certificate_verifier(verifier).with_no_client_auth();
    config.resumption = Resumption::disabled();
    // Some proxies compare this name with the one in `CONNECT`. An IP address is not sent.
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    let name = ServerName::try_from(host.to_owned())
        .unwrap_or_else(|_| ServerName::from(IpAddr::V4(Ipv4Addr::UNSPECIFIED)));
    ClientConnection::new(Arc::new(config), name).map_err(std::io::Error::other)
}

/// Returns the reason if a handshake has failed because of the server's certificate.
pub(super) fn rejection(error: &std::io::Error) -> Option<&'static str> {
    let Error::InvalidCertificate(problem) = error.get_ref()?.downcast_ref::<Error>()? else {
        return None;
    };
    Some(if matches!(problem, CertificateError::ExpiredContext { .. }) {
        "its certificate has expired, or the clock here is wrong"
    } else {
        "its certificate is not from the cluster of this token, so the token was not sent"
    })
}

#[derive(Debug)]
struct Verifier {
    /// The SHA-256 of the authority's certificate, in hex.
    pin: String,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        _name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let is_pinned =
            |it: &&CertificateDer<'_>| HEXLOWER.encode(&Sha256::digest(&it[..])) == self.pin;
        let authority = chain.last().filter(is_pinned).ok_or(CertificateError::UnknownIssuer)?;
        let mut roots = RootCertStore::empty();
        roots.add(authority.clone())?;
        let parsed = ParsedCertificate::try_from(certificate)?;
        let verify = |time| {
            let algorithms = self.algorithms.all;
            verify_server_cert_signed_by_trust_anchor(&parsed, &roots, &[], time, algorithms)
        };
        // The clocks of virtual machines drift, and a node may have slept through its renewal.
        let verified = match verify(now) {
            Err(Error::InvalidCertificate(CertificateError::NotValidYetContext {
                not_before,
                ..
            })) => verify(not_before),
            Err(Error::InvalidCertificate(CertificateError::ExpiredContext {
                not_after, ..
            })) if now.as_secs().saturating_sub(not_after.as_secs()) <= GRACE_PERIOD.as_secs() => {
                verify(not_after)
            }
            other => other,
        };
        verified.map(|()| ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
