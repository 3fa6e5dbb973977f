//! Serves the web UI to phones over TLS on all interfaces, only while a phone has a session or a
//! link. The hosts under which phones reach it are in `phone_hosts.rs`.

mod certificate;

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use axum::serve::Listener as _;
use certificate::Certificate;
use nexus_discovery::mdns;
use nexus_node_http::socket::{ClientConnection, Connection, HttpListener};
use nexus_node_http::tls::TlsListener;
use nexus_rt::{Jobs, next_aligned_tick};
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

/// The bound listener.
#[derive(Debug)]
struct Listening {
    port: u16,
    /// Cancelled when the listener closes.
    shutdown: CancellationToken,
    /// Set once the node's `.local` name is answered for.
    has_name: bool,
}

/// The TLS listener for phones, which is bound on demand.
#[derive(Debug)]
pub(crate) struct PhoneServer {
    handshaker: Handshaker,
    /// The port to bind; 0 for any.
    port: u16,
    open: Arc<Mutex<Option<Listening>>>,
}

impl PhoneServer {
    /// Creates the listener, which is not bound yet. `http` is the node's HTTP port.
    pub(crate) fn new(data: &Path, http: u16, jobs: Jobs) -> Self {
        let port = if http == 0 { 0 } else { http.saturating_add(PORT_OFFSET) };
        Self { handshaker: Handshaker { data: data.to_owned(), jobs }, port, open: Arc::default() }
    }

    /// Starts listening if needed, and returns the port. Announces the node's `.local` name only if
    /// a phone uses it.
    ///
    /// # Errors
    /// If the port cannot be bound.
    pub(crate) async fn serve(&self, web: &Arc<WebUi>) -> io::Result<u16> {
        let mut open = self.open.lock().await;
        let listening = match open.take() {
            Some(listening) => listening,
            None => self.listen(web).await?,
        };
        let Listening { port, shutdown, has_name } = open.insert(listening);
        let is_used = |name: &String| web.browsers.phone_hosts().contains(name);
        if !*has_name && let Some(name) = web.node.lan.host_name().filter(is_used) {
            *has_name = true;
            let clock = Arc::clone(&web.node.context.clock);
            let (kind, property) = ("_https._tcp.local.", ("path", "/".to_owned()));
            let service = mdns::HostService { kind, host: name, port: *port, property };
            let answer = mdns::announce(service, clock, shutdown.clone());
            self.handshaker.jobs.spawn("name for phones", answer);
        }
        Ok(*port)
    }

    /// Returns the port while it is bound.
    pub(crate) async fn port(&self) -> Option<u16> {
        self.open.lock().await.as_ref().map(|listening| listening.port)
    }

    /// Reads the certificate that phones are shown.
    ///
    /// # Errors
    /// If it is missing or invalid.
    pub(crate) async fn certificate(&self) -> io::Result<Certificate> {
        self.handshaker.certificate().await
    }

    async fn listen(&self, web: &Arc<WebUi>) -> io::Result<Listening> {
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
        jobs.spawn("phones' end", close_when_unused(web, Arc::clone(&self.open), shutdown.clone()));
        Ok(Listening { port, shutdown, has_name: false })
    }
}

/// Closes the port once no phone has a session or a link.
fn close_when_unused(
    web: &Arc<WebUi>,
    open: Arc<Mutex<Option<Listening>>>,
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

/// Performs TLS handshakes.
#[derive(Debug, Clone)]
struct Handshaker {
    data: PathBuf,
    jobs: Jobs,
}

impl Handshaker {
    /// Reads the certificate, which is renewed while the node runs.
    async fn certificate(&self) -> io::Result<Certificate> {
        let data = self.data.clone();
        let read = self.jobs.blocking("read certificate", move || Certificate::load(&data));
        read.await.map_err(io::Error::other)?
    }

    async fn handshake(&self, connection: Connection) -> io::Result<TlsStream<Connection>> {
        TlsAcceptor::from(self.certificate().await?.config).accept(connection).await
    }
}
