//! The transport's TLS configuration: the certificates that this node trusts and presents.
//!
//! Only version 1.3, no early data, no resumption: each connection proves its keys again, so a
//! decision about a key takes effect with the next one.

use std::fmt;
use std::sync::{Arc, OnceLock, PoisonError, RwLock, Weak};
use std::time::Duration;

use nexus_rt::Clock;
use quinn::crypto::rustls::{QuicClientConfig, QuicServerConfig};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{ResolvesClientCert, Resumption, verify_server_cert_signed_by_trust_anchor};
use rustls::crypto::{CryptoProvider, WebPkiSupportedAlgorithms, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{ClientHello, NoServerSessionStorage, ParsedCertificate, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use rustls::time_provider::TimeProvider;
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, OtherError, RootCertStore,
    SignatureScheme,
};

use super::StartError;
use crate::identity::{
    CERTIFICATES_MAX, Fingerprint, JOIN_CERTIFICATES_MAX, NodeIdentity, Subject, lenient_time,
    with_successors,
};
use crate::{Directory, Lane, NodeId};

/// The protocol of members.
pub(super) const ALPN: &[u8] = b"nexus/1";
/// The protocol of machines that are not members yet.
pub(super) const ALPN_JOIN: &[u8] = b"nexus-join/1";
/// The server name that a joining machine asks for, because it does not know the cluster's id.
pub(super) const SERVER_NAME: &str = "nexus";

/// The prefix and suffix that rustls adds to our own error messages.
const RUSTLS_ERROR_WRAPPER: (&str, &str) = ("OtherError(", "))");

/// The inputs for building the members' TLS configurations.
#[derive(Clone)]
pub(super) struct Tls {
    provider: Arc<CryptoProvider>,
    time: Arc<dyn TimeProvider>,
    credentials: Arc<Credentials>,
    trust: Trust,
}

impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Tls(..)")
    }
}

impl Tls {
    pub(super) fn new(
        identity: &NodeIdentity,
        clock: Arc<dyn Clock>,
        directory: &Arc<dyn Directory>,
    ) -> Result<Self, StartError> {
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let algorithms = provider.signature_verification_algorithms;
        let key = certified(identity, &authorities(directory.as_ref()), &provider)?;
        Ok(Self {
            provider,
            time: Arc::new(ClockTime(clock)),
            credentials: Arc::new(Credentials {
                current: RwLock::new(key),
                former: OnceLock::new(),
                directory: Arc::downgrade(directory),
            }),
            trust: Trust { directory: Arc::downgrade(directory), algorithms },
        })
    }

    /// Presents another certificate from the next connection on.
    pub(super) fn renew(
        &self,
        identity: &NodeIdentity,
        directory: &dyn Directory,
    ) -> Result<(), StartError> {
        let authorities = authorities(directory);
        let key = certified(identity, &authorities, &self.provider)?;
        *self.credentials.current.write().unwrap_or_else(PoisonError::into_inner) = key;
        Ok(())
    }

    /// Presents this node's certificate from its former cluster to peers that ask for that cluster,
    /// and accepts their certificates, so that they can be told about the recovery.
    pub(super) fn present_former(&self, identity: &NodeIdentity) -> Result<(), StartError> {
        let roots = Vec::from_iter(identity.chain().last().cloned());
        let cluster = identity.subject().cluster.clone();
        let key = certified(identity, &[], &self.provider)?;
        let former = Former { cluster, key, roots };
        let once = "a former identity was given before";
        self.credentials.former.set(former).map_err(|_again| StartError::tls(once))
    }

    /// Returns whether an accepted certificate belongs to the cluster from before a recovery.
    pub(super) fn is_former(&self, subject: &Subject) -> bool {
        self.credentials.former_of(&subject.cluster).is_some()
    }

    /// Returns the configuration of the accepting side, for both protocols.
    ///
    /// Client certificates are requested but not required, since a joining machine has none. The
    /// accept loop closes a member's connection that came without one.
    pub(super) fn server(&self) -> Result<QuicServerConfig, StartError> {
        let credentials = Arc::clone(&self.credentials);
        let verifier = ClientVerifier { trust: self.trust.clone(), credentials };
        let builder = rustls::ServerConfig::builder_with_details(
            Arc::clone(&self.provider),
            Arc::clone(&self.time),
        );
        let mut config = builder
            .with_protocol_versions(&[&rustls::version::TLS13])
            .map_err(StartError::tls)?
            .with_client_cert_verifier(Arc::new(verifier))
            .with_cert_resolver(Arc::<Credentials>::clone(&self.credentials));
        config.alpn_protocols = vec![ALPN.to_vec(), ALPN_JOIN.to_vec()];
        config.session_storage = Arc::new(NoServerSessionStorage {});
        config.send_tls13_tickets = 0;
        QuicServerConfig::try_from(config).map_err(StartError::tls)
    }

    /// Returns the configuration for dialling one node, whose certificate must have that id, and a
    /// cell that receives the id of any other node that answers.
    pub(super) fn client(
        &self,
        node: NodeId,
    ) -> Result<(QuicClientConfig, Arc<OnceLock<NodeId>>), StartError> {
        let other = Arc::new(OnceLock::new());
        let trust = self.trust.clone();
        let noted = Arc::clone(&other);
        let verifier = ServerVerifier { trust, expected: node, other: noted };
        let credentials = Arc::<Credentials>::clone(&self.credentials);
        let builder = client_builder(&self.provider, &self.time, Arc::new(verifier))?;
        Ok((finish_client(builder.with_client_cert_resolver(credentials), ALPN)?, other))
    }
}

/// The authority of the cluster that answered, if it was another one.
pub(super) type Foreign = RwLock<Option<Fingerprint>>;

/// Returns the configuration for dialling a cluster by its authority's fingerprint, and a cell that
/// receives the fingerprint of any other authority.
pub(super) fn joining_client(
    authority: Fingerprint,
    clock: Arc<dyn Clock>,
) -> Result<(QuicClientConfig, Arc<Foreign>), StartError> {
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let time: Arc<dyn TimeProvider> = Arc::new(ClockTime(clock));
    let algorithms = provider.signature_verification_algorithms;
    let foreign = Arc::new(RwLock::new(None));
    let verifier = JoinVerifier { authority, algorithms, foreign: Arc::clone(&foreign) };
    let builder = client_builder(&provider, &time, Arc::new(verifier))?;
    Ok((finish_client(builder.with_no_client_auth(), ALPN_JOIN)?, foreign))
}

/// Returns the server name to ask a member for: the cluster's id. A member that has since founded
/// another cluster then presents its former certificate, and can report the recovery.
pub(super) fn server_name(cluster: &str) -> &str {
    if ServerName::try_from(cluster).is_ok() { cluster } else { SERVER_NAME }
}

/// Returns the text of an error without rustls's wrapper.
pub(super) fn plain_text(text: &str) -> String {
    let (before, after) = RUSTLS_ERROR_WRAPPER;
    let inner = text.split_once(before).and_then(|(_, rest)| rest.strip_suffix(after));
    inner.unwrap_or(text).to_owned()
}

type ClientBuilder = rustls::ConfigBuilder<rustls::ClientConfig, rustls::client::WantsClientCert>;

fn client_builder(
    provider: &Arc<CryptoProvider>,
    time: &Arc<dyn TimeProvider>,
    verifier: Arc<dyn ServerCertVerifier>,
) -> Result<ClientBuilder, StartError> {
    let builder =
        rustls::ClientConfig::builder_with_details(Arc::clone(provider), Arc::clone(time))
            .with_protocol_versions(&[&rustls::version::TLS13])
            .map_err(StartError::tls)?;
    Ok(builder.dangerous().with_custom_certificate_verifier(verifier))
}

fn finish_client(
    mut config: rustls::ClientConfig,
    protocol: &[u8],
) -> Result<QuicClientConfig, StartError> {
    config.alpn_protocols = vec![protocol.to_vec()];
    config.resumption = Resumption::disabled();
    config.enable_early_data = false;
    QuicClientConfig::try_from(config).map_err(StartError::tls)
}

/// Returns the authorities that peers may know, the current one first.
fn authorities(directory: &dyn Directory) -> Vec<CertificateDer<'static>> {
    directory.roots().into_iter().chain(directory.former_roots()).collect()
}

/// Returns the certificates that this node presents: its chain, and then the authorities, which a
/// joining machine compares with its code.
fn certified(
    identity: &NodeIdentity,
    roots: &[CertificateDer<'static>],
    provider: &CryptoProvider,
) -> Result<Arc<CertifiedKey>, StartError> {
    let key = provider
        .key_provider
        .load_private_key(identity.key().private_der())
        .map_err(StartError::tls)?;
    Ok(with_roots(CertifiedKey::new(identity.chain().to_vec(), key), roots))
}

fn with_roots(mut key: CertifiedKey, roots: &[CertificateDer<'static>]) -> Arc<CertifiedKey> {
    for root in roots {
        if !key.cert.contains(root) {
            key.cert.push(root.clone());
        }
    }
    Arc::new(key)
}

/// The certificate that this node presents; it can be replaced while the node runs.
#[derive(Debug)]
struct Credentials {
    current: RwLock<Arc<CertifiedKey>>,
    former: OnceLock<Former>,
    /// Weak, for the same reason as in [`Trust`].
    directory: Weak<dyn Directory>,
}

/// This node's identity in the cluster from which the current one was recovered.
#[derive(Debug)]
struct Former {
    cluster: String,
    key: Arc<CertifiedKey>,
    roots: Vec<CertificateDer<'static>>,
}

impl Credentials {
    fn now(&self) -> Arc<CertifiedKey> {
        Arc::clone(&self.current.read().unwrap_or_else(PoisonError::into_inner))
    }

    /// Returns the chain for a joining machine, with every authority that its code may name.
    fn for_join(&self) -> Option<Arc<CertifiedKey>> {
        let directory = self.directory.upgrade()?;
        let roots = [authorities(directory.as_ref()), directory.roots_for_invites()].concat();
        Some(with_roots(Arc::unwrap_or_clone(self.now()), &roots))
    }

    fn former_of(&self, cluster: &str) -> Option<&Former> {
        self.former.get().filter(|former| former.cluster == cluster)
    }
}

impl ResolvesServerCert for Credentials {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        if hello.alpn().is_some_and(|mut protocols| protocols.any(|it| it == ALPN_JOIN)) {
            return self.for_join();
        }
        let former = hello.server_name().and_then(|cluster| self.former_of(cluster));
        Some(former.map_or_else(|| self.now(), |former| Arc::clone(&former.key)))
    }
}

impl ResolvesClientCert for Credentials {
    fn resolve(&self, _hints: &[&[u8]], _schemes: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        Some(self.now())
    }

    fn has_certs(&self) -> bool {
        true
    }
}

/// Our clock, in the form that rustls asks for.
#[derive(Debug)]
struct ClockTime(Arc<dyn Clock>);

impl TimeProvider for ClockTime {
    fn current_time(&self) -> Option<UnixTime> {
        Some(UnixTime::since_unix_epoch(Duration::from_millis(self.0.wall_millis())))
    }
}

/// The trust policy: recorded keys, and certificates of the accepted authorities, for our cluster.
#[derive(Clone)]
struct Trust {
    /// Weak, because the directory holds the databases, and an unanswered handshake keeps its
    /// verifier for seconds after the node has stopped.
    directory: Weak<dyn Directory>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl fmt::Debug for Trust {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Trust(..)")
    }
}

impl Trust {
    fn check(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<Subject, Error> {
        let subject = Subject::read(certificate).map_err(|error| refuse(error.to_string()))?;
        let directory = self.directory.upgrade();
        let directory = directory.ok_or_else(|| refuse("this node has stopped".to_owned()))?;
        let cluster = directory.hello().cluster;
        if subject.cluster != cluster {
            return Err(refuse(format!(
                "node {} has a certificate of cluster {}, this is cluster {cluster}",
                subject.node, subject.cluster
            )));
        }

        // The handshake proves the key. Its certificate may be years old, or from an authority
        // that only one side knows.
        if directory.has_key(subject.node, &subject.spki) {
            return Ok(subject);
        }

        let check = |roots: &[CertificateDer<'_>]| {
            check_chain(&subject, certificate, intermediates, roots, now, &self.algorithms)
        };
        let Err(error) = check(&directory.roots()) else { return Ok(subject) };

        // Let a removed node finish the handshake, so that it gets the refusal that explains its
        // removal. It may hold the key of a former authority, so such a certificate is accepted
        // only if `admit` will refuse the node afterwards.
        let refusal = directory.admit(subject.node, &subject.spki, Lane::Log).err();
        let Some(refusal) = refusal else {
            return Err(error);
        };
        if !directory.may_have_left(subject.node) {
            return Err(error);
        }
        match check(&directory.former_roots()) {
            Ok(()) => Ok(subject),
            Err(_too_old) => Err(refuse(refusal.text)),
        }
    }
}

/// Checks that one of the authorities, or a successor of one, has issued a certificate.
fn check_chain(
    subject: &Subject,
    certificate: &CertificateDer<'_>,
    intermediates: &[CertificateDer<'_>],
    authorities: &[CertificateDer<'_>],
    now: UnixTime,
    algorithms: &WebPkiSupportedAlgorithms,
) -> Result<(), Error> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(with_successors(authorities, intermediates, CERTIFICATES_MAX));

    let Subject { node, cluster, .. } = subject;
    let unacceptable =
        |error: Error| refuse(format!("certificate of node {node} is not acceptable: {error}"));
    let parsed = ParsedCertificate::try_from(certificate).map_err(unacceptable)?;
    // The check for server certificates serves both directions: ours are valid for both uses.
    let checked = verify_server_cert_signed_by_trust_anchor(
        &parsed,
        &roots,
        &[],
        lenient_time(subject, now),
        algorithms.all,
    );
    let Err(error) = checked else { return Ok(()) };

    let is_foreign = matches!(
        error,
        Error::InvalidCertificate(CertificateError::UnknownIssuer | CertificateError::BadSignature)
    );
    let is_over = matches!(
        error,
        Error::InvalidCertificate(
            CertificateError::Expired | CertificateError::ExpiredContext { .. }
        )
    );
    Err(if is_foreign {
        refuse(format!(
            "certificate of node {node} is not signed by an authority of cluster {cluster}"
        ))
    } else if is_over {
        refuse(format!(
            "certificate of node {node} expired more than 90 days ago and was not renewed, or a \
             clock is wrong: check the clocks, and run `nexus status` on that machine"
        ))
    } else {
        unacceptable(error)
    })
}

fn refuse(text: String) -> Error {
    Error::InvalidCertificate(CertificateError::Other(OtherError(Arc::new(PlainText(text)))))
}

/// A text that reads the same as `Debug` and as `Display`, since rustls prints errors with `Debug`.
#[derive(thiserror::Error)]
#[error("{0}")]
struct PlainText(String);

impl fmt::Debug for PlainText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// No configuration of ours allows TLS 1.2, so no signature for it is trusted.
fn refuse_tls12() -> Result<HandshakeSignatureValid, Error> {
    Err(refuse("TLS 1.2 is not supported".to_owned()))
}

#[derive(Debug)]
struct ServerVerifier {
    trust: Trust,
    expected: NodeId,
    /// The node that answered instead.
    other: Arc<OnceLock<NodeId>>,
}

impl ServerCertVerifier for ServerVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let subject = self.trust.check(end_entity, intermediates, now)?;
        if subject.node != self.expected {
            self.other.get_or_init(|| subject.node);
            return Err(refuse(format!(
                "node {} answered where node {} was dialled",
                subject.node, self.expected
            )));
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _message: &[u8],
        _cert: &CertificateDer<'_>,
        _dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        refuse_tls12()
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, cert, dss, &self.trust.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.trust.algorithms.supported_schemes()
    }
}

#[derive(Debug)]
struct ClientVerifier {
    trust: Trust,
    credentials: Arc<Credentials>,
}

impl ClientCertVerifier for ClientVerifier {
    fn client_auth_mandatory(&self) -> bool {
        false
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let subject = Subject::read(end_entity).map_err(|error| refuse(error.to_string()))?;
        if let Some(former) = self.credentials.former_of(&subject.cluster) {
            // Such a certificate is only good for being told about the recovery.
            let algorithms = &self.trust.algorithms;
            check_chain(&subject, end_entity, intermediates, &former.roots, now, algorithms)?;
        } else {
            self.trust.check(end_entity, intermediates, now)?;
        }
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _message: &[u8],
        _cert: &CertificateDer<'_>,
        _dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        refuse_tls12()
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, cert, dss, &self.trust.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.trust.algorithms.supported_schemes()
    }
}

/// Trusts any server that the invite code's authority has certified as a member.
#[derive(Debug)]
struct JoinVerifier {
    authority: Fingerprint,
    algorithms: WebPkiSupportedAlgorithms,
    foreign: Arc<Foreign>,
}

impl ServerCertVerifier for JoinVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let subject = Subject::read(end_entity).map_err(|error| refuse(error.to_string()))?;
        // The invite code has only a fingerprint, so the authority must be in the presented chain.
        let is_root = |certificate: &&CertificateDer<'_>| {
            Fingerprint::of_certificate(certificate).is_ok_and(|found| found == self.authority)
        };
        let Some(root) = intermediates.iter().find(is_root) else {
            let shown = intermediates.first().unwrap_or(end_entity);
            let shown = Fingerprint::of_certificate(shown).ok();
            *self.foreign.write().unwrap_or_else(PoisonError::into_inner) = shown;
            return Err(refuse(format!(
                "node {} of cluster {} does not belong to the cluster that the invite code names",
                subject.node, subject.cluster
            )));
        };

        let roots =
            with_successors(std::slice::from_ref(root), intermediates, JOIN_CERTIFICATES_MAX);
        check_chain(&subject, end_entity, &[], &roots, now, &self.algorithms)?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _message: &[u8],
        _cert: &CertificateDer<'_>,
        _dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        refuse_tls12()
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, cert, dss, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
