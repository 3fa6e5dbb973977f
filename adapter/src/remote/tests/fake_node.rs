//! A server that answers like a node's listener for agent tokens, and can freeze or stop.
//!
//! Its threads end with the test's process.

use std::io::{BufRead as _, BufReader, Read, Write};
use std::net::TcpListener;
use std::ops::Range;
use std::os::unix::net::UnixListener;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Condvar, Mutex};
use std::time::Duration;

use nexus_contract::http::{AgentNodes, PATH_NODES};
use nexus_contract::{ApiError, ErrorCode};
use nexus_rt::{Clock as _, SystemClock};
use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair};
use rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer};
use rustls::{ServerConfig, ServerConnection, StreamOwned};
use serde_json::json;
use sha2::{Digest as _, Sha256};

const TIMEOUT: Duration = Duration::from_secs(60);

/// Returns the time since 1970.
pub(super) fn now() -> Duration {
    Duration::from_secs(SystemClock.wall_millis() / 1_000)
}

/// The certificate authority of a cluster.
pub(super) struct Authority {
    certificate: CertificateDer<'static>,
    issuer: Issuer<'static, KeyPair>,
}

impl Authority {
    pub(super) fn new() -> Self {
        let key = KeyPair::generate().unwrap();
        let mut params = CertificateParams::default();
        params.distinguished_name.push(rcgen::DnType::CommonName, "nexus cluster");
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let certificate = params.self_signed(&key).unwrap().der().clone();
        Self { certificate, issuer: Issuer::new(params, key) }
    }

    pub(super) fn pin(&self) -> String {
        data_encoding::HEXLOWER.encode(&Sha256::digest(&self.certificate[..]))
    }

    /// Signs a node's certificate. The node presents it, followed by that of `presented`.
    pub(super) fn issue(&self, presented: Option<&Self>, valid: Range<Duration>) -> ServerConfig {
        let key = KeyPair::generate().unwrap();
        let mut params = CertificateParams::default();
        let epoch = rcgen::date_time_ymd(1970, 1, 1);
        params.not_before = epoch + valid.start;
        params.not_after = epoch + valid.end;
        let mut chain = vec![params.signed_by(&key, &self.issuer).unwrap().der().clone()];
        chain.extend(presented.map(|authority| authority.certificate.clone()));
        ServerConfig::builder_with_provider(rustls::crypto::ring::default_provider().into())
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(chain, PrivatePkcs8KeyDer::from(key.serialize_der()).into())
            .unwrap()
    }

    /// Starts a member.
    pub(super) fn node(&self) -> FakeNode {
        FakeNode::with_tls(self.issue(Some(self), now()..now() + 60 * TIMEOUT))
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Mode {
    #[default]
    Answering,
    /// Holds each `POST` like a long poll, and answers other requests.
    Holding,
    /// Accepts connections, and sends nothing.
    Frozen,
    /// Refuses each request with this code.
    Refusing(ErrorCode),
    /// Closes the connection after reading a request.
    Crashing,
}

#[derive(Default)]
struct State {
    mode: Mode,
    connections: usize,
    requests: Vec<String>,
    listed: AgentNodes,
}

#[derive(Default)]
struct Shared {
    state: Mutex<State>,
    changed: Condvar,
}

impl Shared {
    fn change(&self, change: impl FnOnce(&mut State)) {
        change(&mut self.state.lock().unwrap());
        self.changed.notify_all();
    }

    /// Waits until `read` returns a value; `None` on timeout.
    fn wait<T>(&self, read: impl Fn(&State) -> Option<T>) -> Option<T> {
        let state = self.state.lock().unwrap();
        let waited = self.changed.wait_timeout_while(state, TIMEOUT, |state| read(state).is_none());
        read(&waited.unwrap().0)
    }

    fn serve(&self, stream: impl Read + Write) -> Option<()> {
        self.change(|state| state.connections += 1);
        self.wait(|state| (state.mode != Mode::Frozen).then_some(()))?;
        let mut stream = BufReader::new(stream);
        loop {
            let request = read_request(&mut stream)?;
            self.change(|state| state.requests.push(request.clone()));
            let is_held = |mode: Mode| {
                mode == Mode::Frozen || (mode == Mode::Holding && request.starts_with("POST"))
            };
            let (mode, listed) = self
                .wait(|state| (!is_held(state.mode)).then(|| (state.mode, state.listed.clone())))?;
            let (status, body) = match mode {
                Mode::Crashing => return None,
                Mode::Refusing(code) => (code.status(), ApiError::new(code, "refused").to_json()),
                Mode::Answering | Mode::Holding | Mode::Frozen => {
                    let is_list = request.contains(PATH_NODES);
                    (200, if is_list { json!(listed) } else { json!({}) })
                }
            };
            let body = body.to_string();
            let response =
                format!("HTTP/1.1 {status} -\r\ncontent-length: {}\r\n\r\n{body}", body.len());
            stream.get_mut().write_all(response.as_bytes()).ok()?;
            stream.get_mut().flush().ok()?;
        }
    }
}

fn read_request(stream: &mut BufReader<impl Read>) -> Option<String> {
    let mut request = String::new();
    while !request.ends_with("\r\n\r\n") {
        stream.read_line(&mut request).ok().filter(|count| *count > 0)?;
    }
    let length = request.lines().find_map(|line| line.strip_prefix("content-length: "));
    let length = length.map_or(0, |length| length.parse().unwrap());
    stream.take(length).read_to_string(&mut request).ok()?;
    Some(request)
}

pub(super) struct FakeNode {
    pub(super) address: Option<String>,
    pub(super) socket: Option<PathBuf>,
    shared: Arc<Shared>,
}

impl FakeNode {
    pub(super) fn with_tls(config: ServerConfig) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let config = Arc::new(config);
        let address = Some(listener.local_addr().unwrap().to_string());
        let shared = listen(move || {
            let (stream, _) = listener.accept().unwrap();
            StreamOwned::new(ServerConnection::new(Arc::clone(&config)).unwrap(), stream)
        });
        Self { address, socket: None, shared }
    }

    pub(super) fn on_socket(folder: &Path) -> Self {
        let socket = folder.join("agent.sock");
        let listener = UnixListener::bind(&socket).unwrap();
        let shared = listen(move || listener.accept().unwrap().0);
        Self { address: None, socket: Some(socket), shared }
    }

    pub(super) fn set(&self, mode: Mode) {
        self.shared.change(|state| state.mode = mode);
    }

    /// Sets the nodes that this one lists.
    pub(super) fn list(&self, nodes: &[&Self]) {
        let addresses = nodes.iter().filter_map(|node| node.address.clone());
        self.shared.change(|state| state.listed.addresses = addresses.collect());
    }

    /// Sets the node that this one relays to.
    pub(super) fn prefer(&self, node: &Self) {
        self.shared.change(|state| state.listed.preferred.clone_from(&node.address));
    }

    pub(super) fn requests(&self) -> Vec<String> {
        self.shared.state.lock().unwrap().requests.clone()
    }

    /// Waits for a request that contains a text, and returns it.
    pub(super) fn wait_for(&self, text: &str) -> String {
        let find = |state: &State| state.requests.iter().find(|it| it.contains(text)).cloned();
        self.shared.wait(find).unwrap()
    }

    pub(super) fn wait_for_connection(&self) {
        self.shared.wait(|state| (state.connections > 0).then_some(())).unwrap();
    }
}

/// Serves each connection that `accept` returns on a thread of its own.
fn listen<S>(accept: impl Fn() -> S + Send + 'static) -> Arc<Shared>
where
    S: Read + Write + Send + 'static,
{
    let shared = Arc::new(Shared::default());
    let served = Arc::clone(&shared);
    std::thread::spawn(move || {
        loop {
            let stream = accept();
            let served = Arc::clone(&served);
            std::thread::spawn(move || served.serve(stream));
        }
    });
    shared
}
