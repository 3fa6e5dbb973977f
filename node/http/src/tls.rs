//! A listener for TLS connections, whose handshakes are done elsewhere.

use std::io;
use std::net::{Ipv6Addr, SocketAddr};

use axum::extract::connect_info::Connected;
use axum::serve::{IncomingStream, Listener};
use tokio::sync::mpsc;
use tokio_rustls::server::TlsStream;

use crate::socket::{ClientConnection, Connection};

/// Yields the connections of phones once their handshake is complete.
#[derive(Debug)]
pub struct TlsListener {
    /// The connections.
    pub ready: mpsc::Receiver<(TlsStream<Connection>, SocketAddr)>,
    /// The port on which they arrived.
    pub port: u16,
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
