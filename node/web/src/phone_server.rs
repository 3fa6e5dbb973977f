//! Serves the web UI to phones over TLS on the LAN, only while a phone has a session or a link.
//!
//! The node's certificate is signed by the cluster's authority, which browsers do not trust, so
//! each phone warns once. `nexus open --phone` says so, and prints the fingerprint.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use axum::serve::Listener as _;
use data_encoding::HEXUPPER;
use nexus_discovery::interfaces;
use nexus_node_http::socket::{ClientConnection, Connection, HttpListener};
use nexus_node_http::tls::TlsListener;
use nexus_raft::identity::NodeIdentity;
use nexus_rt::{Jobs, next_aligned_tick};
use rustls::ServerConfig;
use sha2::{Digest as _, Sha256};
use tokio::net::TcpListener;
use tokio::sync::{Mutex, mpsc};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;
use tokio_util::sync::CancellationToken;

use crate::WebUi;

/// The offset from the HTTP port. The port in between is the cluster's.
const PORT_OFFSET: u16 = 2;
/// The timeout of a TLS handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// The interval between checks for a remaining phone session.
const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// The maximum number of connections that have finished the handshake and wait to be served.
const BACKLOG_MAX: usize = 16;

/// The address and the certificate of the listener for phones.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct PhoneEndpoint {
    /// `https://ADDRESS:PORT`.
    pub(super) url: String,
    /// The SHA-256 of the certificate, as browsers show it.
    pub(super) certificate: String,
}

/// The TLS listener for phones, which is bound on demand.
#[derive(Debug)]
pub(crate) struct PhoneServer {
    handshaker: Handshaker,
    /// The port to bind; 0 for any.
    port: u16,
    open: Arc<Mutex<Option<u16>>>,
}

impl PhoneServer {
    /// Creates the listener, which is not bound yet. `http` is the node's HTTP port.
    pub(crate) fn new(data: &Path, http: u16, jobs: Jobs) -> Self {
        let port = if http == 0 { 0 } else { http.saturating_add(PORT_OFFSET) };
        Self { handshaker: Handshaker { data: data.to_owned(), jobs }, port, open: Arc::default() }
    }

    /// Starts listening if needed, and returns the port.
    ///
    /// # Errors
    /// If the port cannot be bound.
    pub(crate) async fn serve(&self, web: &Arc<WebUi>) -> io::Result<u16> {
        let mut open = self.open.lock().await;
        match *open {
            Some(port) => Ok(port),
            None => Ok(*open.insert(self.listen(web).await?)),
        }
    }

    /// Like [`Self::serve`], but returns the URL and the certificate's fingerprint.
    ///
    /// # Errors
    /// If there is no network or certificate, or the port cannot be bound.
    pub(super) async fn open(&self, web: &Arc<WebUi>) -> io::Result<PhoneEndpoint> {
        let certificate = fingerprint(&self.handshaker.identity().await?);
        let address = interfaces::advertised()?;
        let ip = address.iter().find(|address| address.is_ipv4()).or(address.first());
        let ip =
            ip.ok_or_else(|| io::Error::other("this machine is not connected to a network"))?;
        let port = self.serve(web).await?;
        Ok(PhoneEndpoint { url: format!("https://{}", SocketAddr::new(*ip, port)), certificate })
    }

    async fn listen(&self, web: &Arc<WebUi>) -> io::Result<u16> {
        let listener = match bind(self.port).await {
            Err(_taken) if self.port > 0 => bind(0).await?,
            bound => bound?,
        };
        let port = listener.local_addr()?.port();
        tracing::info!(port, "serving the web UI to phones on the LAN");
        let (sender, ready) = mpsc::channel(BACKLOG_MAX);
        let jobs = &self.handshaker.jobs;
        let shutdown = jobs.token().child_token();
        let (handshaker, mut connections) = (self.handshaker.clone(), HttpListener::new(listener));
        let ends = shutdown.clone();
        jobs.spawn("greet phones", async move {
            let handshake = async {
                loop {
                    let (connection, from) = connections.accept().await;
                    let (handshaker, sender) = (handshaker.clone(), sender.clone());
                    let jobs = handshaker.jobs.clone();
                    jobs.spawn("greet a phone", async move {
                        match tokio::time::timeout(
                            HANDSHAKE_TIMEOUT,
                            handshaker.handshake(connection),
                        )
                        .await
                        {
                            Ok(Ok(stream)) => drop(sender.send((stream, from)).await),
                            // Failures are normal: port scans, and browsers that show the warning
                            // first.
                            Ok(Err(error)) => {
                                tracing::debug!(%from, %error, "TLS handshake failed");
                            }
                            Err(_elapsed) => tracing::debug!(%from, "TLS handshake timed out"),
                        }
                    });
                }
            };
            ends.run_until_cancelled(handshake).await;
        });
        let router = crate::server::router(Arc::clone(web));
        let service = router.into_make_service_with_connect_info::<ClientConnection>();
        let (stopping, ends) = (web.node.stopping.clone(), shutdown.clone());
        let served = axum::serve(TlsListener { ready, port }, service);
        jobs.spawn("phones", async move {
            let ends = async move {
                tokio::select! { () = ends.cancelled() => {} () = stopping.cancelled() => {} }
            };
            if let Err(error) = served.with_graceful_shutdown(ends).await {
                tracing::warn!(%error, "phones are not served any more");
            }
        });
        jobs.spawn("phones' end", close_when_unused(web, Arc::clone(&self.open), shutdown));
        Ok(port)
    }
}

/// Closes the port once no phone has a session or a link.
fn close_when_unused(
    web: &Arc<WebUi>,
    open: Arc<Mutex<Option<u16>>>,
    shutdown: CancellationToken,
) -> impl Future<Output = ()> + Send + 'static {
    let web = Arc::clone(web);
    async move {
        let last = async {
            loop {
                tokio::time::sleep_until(next_aligned_tick(POLL_INTERVAL)).await;
                let mut open = open.lock().await;
                if !web.browsers.has_phones() {
                    *open = None;
                    return;
                }
            }
        };
        if shutdown.run_until_cancelled(last).await.is_some() {
            tracing::info!("no phone is signed in: closing the phone listener");
        }
        shutdown.cancel();
    }
}

/// Binds the port on all interfaces.
async fn bind(port: u16) -> io::Result<TcpListener> {
    let any = |ip: IpAddr| SocketAddr::new(ip, port);
    match TcpListener::bind(any(Ipv6Addr::UNSPECIFIED.into())).await {
        Err(error) if error.kind() != io::ErrorKind::AddrInUse => {
            TcpListener::bind(any(Ipv4Addr::UNSPECIFIED.into())).await
        }
        bound => bound,
    }
}

/// Returns the SHA-256 fingerprint of the node's certificate, as colon-separated hex pairs.
fn fingerprint(identity: &NodeIdentity) -> String {
    let first = identity.chain().first().map(|certificate| certificate.as_ref());
    let digits = HEXUPPER.encode(&Sha256::digest(first.unwrap_or_default()));
    let pairs: Vec<&str> =
        (0..digits.len()).step_by(2).filter_map(|at| digits.get(at..at + 2)).collect();
    pairs.join(":")
}

/// Performs TLS handshakes.
#[derive(Debug, Clone)]
struct Handshaker {
    data: PathBuf,
    jobs: Jobs,
}

impl Handshaker {
    /// Reads the certificate, which is renewed while the node runs.
    async fn identity(&self) -> io::Result<NodeIdentity> {
        let data = self.data.clone();
        let read = self.jobs.blocking("read certificate", move || NodeIdentity::load(&data));
        read.await.map_err(io::Error::other)?.map_err(io::Error::other)
    }

    async fn handshake(&self, connection: Connection) -> io::Result<TlsStream<Connection>> {
        let identity = self.identity().await?;
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let mut config = ServerConfig::builder_with_provider(provider)
            .with_protocol_versions(&[&rustls::version::TLS13])
            .map_err(io::Error::other)?
            .with_no_client_auth()
            .with_single_cert(identity.chain().to_vec(), identity.key().private_der())
            .map_err(io::Error::other)?;
        config.alpn_protocols = vec![b"http/1.1".to_vec()];
        TlsAcceptor::from(Arc::new(config)).accept(connection).await
    }
}
