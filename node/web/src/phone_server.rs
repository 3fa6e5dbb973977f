//! Serves the web UI to phones over TLS, only while a phone has a session or a link. The hosts
//! under which phones reach it are in `phone_hosts.rs`.
//!
//! The port is bound only on the addresses in the phones' links, unless a link has a name or a
//! forwarded address. An address that is missing, such as that of a VPN that is down, is bound once
//! it appears, and never replaced by another.

mod certificate;

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use certificate::Certificate;
use nexus_discovery::{interfaces, mdns};
use nexus_node_http::socket::HttpListener;
use nexus_node_http::tls::{TlsListener, bind_everywhere};
use nexus_rt::{Jobs, next_aligned_tick};
use tokio::net::TcpListener;
use tokio::sync::Mutex;
use tokio_util::sync::CancellationToken;

use crate::{WebUi, phone_hosts};

/// The offset from the HTTP port. The port in between is the cluster's.
const PORT_OFFSET: u16 = 2;
/// The interval between checks for the remaining phones and their addresses.
const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// The maximum number of open connections on one socket. Several sockets share the node's limit of
/// open files.
const CONNECTIONS_MAX: usize = 128;

/// The state of the listener while a phone has a session or a link.
#[derive(Debug)]
struct Listening {
    /// The port of all sockets; `None` until the first is bound.
    port: Option<u16>,
    /// The sockets by their address; `None` stands for all interfaces.
    sockets: BTreeMap<Option<IpAddr>, Socket>,
    /// Cancelled when the listener closes.
    shutdown: CancellationToken,
    /// Set once the node's `.local` name is answered for.
    has_name: bool,
}

/// A socket that is being served.
#[derive(Debug)]
struct Socket {
    /// Closes the socket.
    shutdown: CancellationToken,
    /// Cancelled once its port is free again.
    closed: CancellationToken,
}

/// The TLS listener for phones, which is bound on demand.
#[derive(Debug)]
pub(crate) struct PhoneServer {
    data: PathBuf,
    jobs: Jobs,
    /// The port to bind; 0 for any.
    port: u16,
    open: Mutex<Option<Listening>>,
}

impl PhoneServer {
    /// Creates the listener, which is not bound yet. `http` is the node's HTTP port.
    pub(crate) fn new(data: &Path, http: u16, jobs: Jobs) -> Self {
        let port = if http == 0 { 0 } else { http.saturating_add(PORT_OFFSET) };
        Self { data: data.to_owned(), jobs, port, open: Mutex::default() }
    }

    /// Starts listening if needed, and returns the port. Announces the node's `.local` name only if
    /// a phone uses it.
    ///
    /// # Errors
    /// If the port cannot be bound.
    pub(crate) async fn serve(&self, web: &Arc<WebUi>) -> io::Result<u16> {
        let mut open = self.open.lock().await;
        let listening = open.get_or_insert_with(|| {
            let shutdown = self.jobs.token().child_token();
            self.jobs.spawn("phones' sockets", follow_phones(Arc::clone(web), shutdown.clone()));
            Listening { port: None, sockets: BTreeMap::new(), shutdown, has_name: false }
        });
        self.update_sockets(web, listening).await?;
        let Listening { port, shutdown, has_name, .. } = listening;
        let port = port.unwrap_or(self.port);
        let is_used = |name: &String| web.browsers.phone_hosts().contains(name);
        if !*has_name && let Some(name) = web.node.lan.host_name().filter(is_used) {
            *has_name = true;
            let clock = Arc::clone(&web.node.context.clock);
            let kind = "_https._tcp.local.";
            let property = ("path", "/".to_owned());
            let service = mdns::HostService { kind, host: name, port, property };
            let answer = mdns::announce(service, clock, shutdown.clone());
            self.jobs.spawn("name for phones", answer);
        }
        Ok(port)
    }

    /// Returns the port, once it has been bound for the current phones.
    pub(crate) async fn port(&self) -> Option<u16> {
        self.open.lock().await.as_ref().and_then(|listening| listening.port)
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

    /// Closes the sockets that no phone uses, and binds the missing ones whose address exists.
    async fn update_sockets(&self, web: &Arc<WebUi>, listening: &mut Listening) -> io::Result<()> {
        // If the interfaces cannot be listed, the links still say which hosts are this machine's.
        let own = interfaces::list().unwrap_or_default();
        let wanted: Vec<Option<IpAddr>> =
            match phone_hosts::addresses(&web.browsers.phone_routes(), &own) {
                Some(addresses) => addresses.into_iter().map(Some).collect(),
                None => vec![None],
            };
        // Closing comes first, because a port cannot be bound on one address and on all at once.
        for (address, socket) in std::mem::take(&mut listening.sockets) {
            if wanted.contains(&address) {
                listening.sockets.insert(address, socket);
            } else {
                socket.shutdown.cancel();
                socket.closed.cancelled().await;
            }
        }
        let mut outcome = Ok(());
        for address in wanted {
            if !listening.sockets.contains_key(&address)
                && let Err(error) = self.listen(web, listening, address).await
                && error.kind() != io::ErrorKind::AddrNotAvailable
            {
                outcome = Err(error);
            }
        }
        outcome
    }

    /// Binds and serves one socket. Only the first may choose another port, which links then have.
    async fn listen(
        &self,
        web: &Arc<WebUi>,
        listening: &mut Listening,
        address: Option<IpAddr>,
    ) -> io::Result<()> {
        let listener = match bind(address, listening.port.unwrap_or(self.port)).await {
            Err(error)
                if listening.port.is_none() && error.kind() != io::ErrorKind::AddrNotAvailable =>
            {
                bind(address, 0).await?
            }
            bound => bound?,
        };
        let local = listener.local_addr()?;
        let port = local.port();
        tracing::info!(address = %local.ip(), port, "serving the web UI to phones");
        let jobs = &self.jobs;
        let data = self.data.clone();
        let shutdown = listening.shutdown.child_token();
        let closed = CancellationToken::new();
        let served = Arc::clone(web);
        let config = move |local: SocketAddr| {
            check_served(&served, local)?;
            Certificate::load(&data).map(|certificate| certificate.config)
        };
        let connections = HttpListener::with_limit(listener, CONNECTIONS_MAX);
        let (listener, accept) = TlsListener::new(connections, port, jobs.clone(), config);
        let ends = shutdown.clone();
        let is_open = closed.clone().drop_guard();
        jobs.spawn("greet phones", async move {
            ends.run_until_cancelled(accept).await;
            drop(is_open);
        });
        let service = crate::server::Server::new(Arc::clone(web)).for_listener();
        let stopping = web.node.stopping.clone();
        let ends = shutdown.clone();
        let served = axum::serve(listener, service);
        jobs.spawn("phones", async move {
            let ends = async move {
                tokio::select! { () = ends.cancelled() => {} () = stopping.cancelled() => {} }
            };
            if let Err(error) = served.with_graceful_shutdown(ends).await {
                tracing::warn!(%error, "phones are not served any more");
            }
        });
        listening.port = Some(port);
        listening.sockets.insert(address, Socket { shutdown, closed });
        Ok(())
    }
}

/// Binds a port on one address, or on all interfaces.
async fn bind(address: Option<IpAddr>, port: u16) -> io::Result<TcpListener> {
    match address {
        Some(address) => TcpListener::bind(SocketAddr::new(address, port)).await,
        None => bind_everywhere(port).await,
    }
}

/// Checks that phones may connect to a local address. Its socket closes only at the next poll.
fn check_served(web: &WebUi, local: SocketAddr) -> io::Result<()> {
    let own = interfaces::list().unwrap_or_default();
    if phone_hosts::is_served(local.ip(), &web.browsers.phone_routes(), &own) {
        return Ok(());
    }
    Err(io::Error::other(format!("no phone uses the address {local}")))
}

/// Keeps the sockets in line with the phones' addresses, until no phone has a session or a link.
async fn follow_phones(web: Arc<WebUi>, shutdown: CancellationToken) {
    let follow = async {
        loop {
            tokio::time::sleep_until(next_aligned_tick(POLL_INTERVAL)).await;
            let mut open = web.phones.open.lock().await;
            let Some(listening) = open.as_mut() else { return };
            // Without phones, this closes all sockets before a new link can bind the port again.
            if let Err(error) = web.phones.update_sockets(&web, listening).await {
                tracing::debug!(%error, "cannot bind the port for phones yet");
            }
            if listening.sockets.is_empty() && !web.browsers.has_phones() {
                *open = None;
                return;
            }
        }
    };
    if shutdown.run_until_cancelled(follow).await.is_some() {
        tracing::info!("no phone is signed in: closing the phone listener");
    }
    shutdown.cancel();
}
