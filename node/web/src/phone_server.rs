//! Serves the web UI to phones over TLS, only while a phone has a session or a link. The hosts
//! under which phones reach it are in `phone_hosts.rs`.
//!
//! The port is bound on all interfaces, because addresses come and go. If all phones use a VPN, a
//! connection to any other address is closed before its handshake.

mod certificate;

use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use certificate::Certificate;
use nexus_discovery::{interfaces, mdns};
use nexus_node_http::socket::{ClientConnection, HttpListener};
use nexus_node_http::tls::{TlsListener, bind_everywhere};
use nexus_rt::{Jobs, next_aligned_tick};
use tokio::sync::Mutex;
use tokio_util::sync::CancellationToken;

use crate::{WebUi, phone_hosts};

/// The offset from the HTTP port. The port in between is the cluster's.
const PORT_OFFSET: u16 = 2;
/// The interval between checks for a remaining phone session.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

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
    data: PathBuf,
    jobs: Jobs,
    /// The port to bind; 0 for any.
    port: u16,
    open: Arc<Mutex<Option<Listening>>>,
}

impl PhoneServer {
    /// Creates the listener, which is not bound yet. `http` is the node's HTTP port.
    pub(crate) fn new(data: &Path, http: u16, jobs: Jobs) -> Self {
        let port = if http == 0 { 0 } else { http.saturating_add(PORT_OFFSET) };
        Self { data: data.to_owned(), jobs, port, open: Arc::default() }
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
            self.jobs.spawn("name for phones", answer);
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
        let data = self.data.clone();
        let read = self.jobs.blocking("read certificate", move || Certificate::load(&data));
        read.await.map_err(io::Error::other)?
    }

    async fn listen(&self, web: &Arc<WebUi>) -> io::Result<Listening> {
        let listener = match bind_everywhere(self.port).await {
            Err(_taken) if self.port > 0 => bind_everywhere(0).await?,
            bound => bound?,
        };
        let port = listener.local_addr()?.port();
        tracing::info!(port, "serving the web UI to phones on the LAN");
        let (jobs, data) = (&self.jobs, self.data.clone());
        let shutdown = jobs.token().child_token();
        let served = Arc::clone(web);
        let config = move |local: SocketAddr| {
            check_served(&served, local)?;
            Certificate::load(&data).map(|certificate| certificate.config)
        };
        let (listener, accept) =
            TlsListener::new(HttpListener::new(listener), port, jobs.clone(), config);
        let ends = shutdown.clone();
        jobs.spawn("greet phones", async move {
            ends.run_until_cancelled(accept).await;
        });
        let router = crate::server::router(Arc::clone(web));
        let service = router.into_make_service_with_connect_info::<ClientConnection>();
        let (stopping, ends) = (web.node.stopping.clone(), shutdown.clone());
        let served = axum::serve(listener, service);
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

/// Checks that phones may connect to a local address.
fn check_served(web: &WebUi, local: SocketAddr) -> io::Result<()> {
    // If the interfaces cannot be listed, the links still say which hosts are a VPN's.
    let own = interfaces::list().unwrap_or_default();
    if phone_hosts::is_served(local.ip(), &web.browsers.phone_routes(), &own) {
        return Ok(());
    }
    Err(io::Error::other(format!("phones use only a VPN, which {local} is not on")))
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
