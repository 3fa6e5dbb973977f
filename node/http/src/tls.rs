//! A listener for TLS connections, for phones and for the clients of agent tokens.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use axum::extract::connect_info::Connected;
use axum::serve::{IncomingStream, Listener};
use nexus_rt::{Jobs, boxed};
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::{self, ServerConfig};
use tokio_rustls::server::TlsStream;

use crate::socket::{ClientConnection, Connection, HttpListener};

/// The timeout of a TLS handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// The maximum number of connections that have finished the handshake and wait to be served.
const BACKLOG_MAX: usize = 16;

/// Yields connections once their handshake is complete.
#[derive(Debug)]
pub struct TlsListener {
    ready: mpsc::Receiver<(TlsStream<Connection>, SocketAddr)>,
    port: u16,
}

impl TlsListener {
    /// Returns the listener, and the future that accepts its connections on `port`. Dropping that
    /// future closes the port.
    ///
    /// `load_config` may block. It runs for each connection, because certificates are renewed while
    /// the node runs. It gets the local address, and its error closes the connection unanswered.
    pub fn new<F>(
        mut connections: HttpListener,
        port: u16,
        jobs: Jobs,
        load_config: F,
    ) -> (Self, impl Future<Output = ()> + Send + 'static)
    where
        F: Fn(SocketAddr) -> io::Result<Arc<ServerConfig>> + Clone + Send + 'static,
    {
        let (sender, ready) = mpsc::channel(BACKLOG_MAX);
        let accept = async move {
            loop {
                let (connection, from) = connections.accept().await;
                let local = connection.stream().local_addr();
                let load = load_config.clone();
                let config = jobs.blocking("read certificate", move || local.and_then(load));
                let handshake = async move {
                    let config = config.await.map_err(io::Error::other)??;
                    TlsAcceptor::from(config).accept(connection).await
                };
                let sender = sender.clone();
                jobs.spawn("TLS handshake", async move {
                    match tokio::time::timeout(HANDSHAKE_TIMEOUT, handshake).await {
                        Ok(Ok(stream)) => drop(sender.send((stream, from)).await),
                        // Failures are normal: port scans, and browsers that show a warning first.
                        Ok(Err(error)) => tracing::debug!(%from, %error, "TLS handshake failed"),
                        Err(_elapsed) => tracing::debug!(%from, "TLS handshake timed out"),
                    }
                });
            }
        };
        (Self { ready, port }, accept)
    }
}

impl Listener for TlsListener {
    type Io = TlsStream<Connection>;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (Self::Io, SocketAddr) {
        match self.ready.recv().await {
            Some(connection) => connection,
            // The port is closed, and the server is shutting down.
            None => std::future::pending().await,
        }
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(SocketAddr::new(Ipv6Addr::UNSPECIFIED.into(), self.port))
    }
}

impl Connected<IncomingStream<'_, TlsListener>> for ClientConnection {
    fn connect_info(stream: IncomingStream<'_, TlsListener>) -> Self {
        let (connection, _tls) = stream.io().get_ref();
        connection.client(*stream.remote_addr(), true)
    }
}

/// Returns the settings that present a certificate chain, for HTTP/1.1 over TLS 1.3.
///
/// # Errors
/// If the chain is empty, or the key does not fit it.
pub fn server_config(
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
) -> Result<Arc<ServerConfig>, rustls::Error> {
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let mut config = ServerConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&rustls::version::TLS13])?
        .with_no_client_auth()
        .with_single_cert(chain, key)?;
    config.alpn_protocols = vec![b"http/1.1".to_vec()];
    Ok(Arc::new(config))
}

/// Binds a port on all interfaces.
///
/// # Errors
/// If the port is taken, or may not be bound.
#[boxed]
pub async fn bind_everywhere(port: u16) -> io::Result<TcpListener> {
    let any = |ip: IpAddr| SocketAddr::new(ip, port);
    match TcpListener::bind(any(Ipv6Addr::UNSPECIFIED.into())).await {
        Err(error) if error.kind() != io::ErrorKind::AddrInUse => {
            TcpListener::bind(any(Ipv4Addr::UNSPECIFIED.into())).await
        }
        bound => bound,
    }
}
