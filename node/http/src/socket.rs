//! HTTP connections that track which responses have been written.
//!
//! A response counts as written once hyper has flushed its last byte to the kernel. If the
//! connection closes earlier, the response counts as lost.

pub(crate) mod limits;
mod slots;

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::pin::Pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use axum::extract::connect_info::Connected;
use axum::serve::{IncomingStream, Listener};
use limits::{API_CONNECTIONS_DEFAULT, ConnectionLimits};
use nexus_adapter::streamable::DeliveryGuard;
use slots::{Admission, Slot, Slots};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream, UnixListener, UnixStream, unix};
use tokio::time::{Instant, Sleep};

/// The idle timeout of a connection without an active request. Without it, idle clients could
/// occupy all connections.
const IDLE_TIMEOUT: Duration = Duration::from_secs(120);

/// The HTTP listener. Connections beyond its limit wait in the kernel.
#[derive(Debug)]
pub struct HttpListener {
    listener: TcpListener,
    slots: Slots,
}

impl HttpListener {
    /// Wraps a bound listener.
    pub fn new(listener: TcpListener) -> Self {
        Self::with_limit(listener, API_CONNECTIONS_DEFAULT)
    }

    /// Wraps the listener of the main API, on which each waiting agent holds a connection.
    pub fn for_api(listener: TcpListener) -> Self {
        Self::with_limit(listener, ConnectionLimits::current().api)
    }

    /// Wraps a bound listener, with a custom connection limit.
    pub fn with_limit(listener: TcpListener, connections_max: usize) -> Self {
        Self { listener, slots: Slots::new(connections_max) }
    }

    /// Like [`Self::with_limit`], but connections that show no token make room for new ones.
    pub(super) fn for_tokens(listener: TcpListener, connections_max: usize) -> Self {
        Self { listener, slots: Slots::evicting(connections_max) }
    }
}

impl Listener for HttpListener {
    type Io = Connection;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (Connection, SocketAddr) {
        let (stream, address) = Listener::accept(&mut self.listener).await;
        if let Err(error) = stream.set_nodelay(true) {
            tracing::debug!(%error, "TCP_NODELAY cannot be set");
        }
        let slot = self.slots.take().await;
        (Connection::new(stream, slot), address)
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }
}

/// The HTTP listener on a Unix socket.
#[derive(Debug)]
pub(crate) struct SocketListener {
    listener: UnixListener,
    slots: Slots,
}

impl SocketListener {
    /// Wraps a bound listener. Connections that show no token make room for new ones.
    pub(crate) fn new(listener: UnixListener, connections_max: usize) -> Self {
        Self { listener, slots: Slots::evicting(connections_max) }
    }
}

impl Listener for SocketListener {
    type Io = Connection<UnixStream>;
    type Addr = unix::SocketAddr;

    async fn accept(&mut self) -> (Self::Io, Self::Addr) {
        let (stream, address) = Listener::accept(&mut self.listener).await;
        let slot = self.slots.take().await;
        (Connection::new(stream, slot), address)
    }

    fn local_addr(&self) -> io::Result<Self::Addr> {
        self.listener.local_addr()
    }
}

/// An HTTP connection.
#[derive(Debug)]
pub struct Connection<S = TcpStream> {
    stream: S,
    unwritten: UnwrittenResponses,
    active: ActiveRequests,
    /// Fires when the connection has been idle for too long.
    idle_timer: Pin<Box<Sleep>>,
    slot: Slot,
}

impl<S> Connection<S> {
    fn new(stream: S, slot: Slot) -> Self {
        let idle_timer = Box::pin(tokio::time::sleep(IDLE_TIMEOUT));
        Self {
            stream,
            unwritten: UnwrittenResponses::default(),
            active: ActiveRequests::default(),
            idle_timer,
            slot,
        }
    }

    /// Returns its socket.
    pub fn stream(&self) -> &S {
        &self.stream
    }

    /// Returns the connection info for handlers.
    pub fn client(&self, address: SocketAddr, is_phone: bool) -> ClientConnection {
        let unwritten = self.unwritten.clone();
        let active = self.active.clone();
        ClientConnection { address, unwritten, active, admission: self.slot.admission(), is_phone }
    }

    /// Passes on the outcome of a read or write. While it is pending, it fails once the connection
    /// is evicted or has been idle for too long.
    fn check_idle<T>(
        &mut self,
        context: &mut Context<'_>,
        outcome: Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        if outcome.is_ready() {
            self.idle_timer.as_mut().reset(Instant::now() + IDLE_TIMEOUT);
            return outcome;
        }
        if self.slot.poll_evicted(context).is_ready() {
            return Poll::Ready(Err(io::ErrorKind::ConnectionAborted.into()));
        }
        while self.idle_timer.as_mut().poll(context).is_ready() {
            if !self.active.any() {
                return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
            }
            self.idle_timer.as_mut().reset(Instant::now() + IDLE_TIMEOUT);
        }
        Poll::Pending
    }
}

impl<S> Drop for Connection<S> {
    fn drop(&mut self) {
        // Handlers may still hold the list, but its responses are lost with the connection.
        drop(self.unwritten.take());
    }
}

/// The responses of one connection that hyper has but has not written yet.
#[derive(Debug, Clone, Default)]
pub(crate) struct UnwrittenResponses(Arc<Mutex<Vec<DeliveryGuard>>>);

impl UnwrittenResponses {
    /// Adds a response whose last byte hyper has received.
    pub(crate) fn add(&self, delivery: DeliveryGuard) {
        nexus_rt::lock(&self.0).push(delivery);
    }

    /// Records that all responses so far have reached the client.
    pub(crate) fn mark_written(&self) {
        self.take().into_iter().for_each(DeliveryGuard::written);
    }

    fn take(&self) -> Vec<DeliveryGuard> {
        std::mem::take(&mut *nexus_rt::lock(&self.0))
    }
}

/// The number of active requests on one connection.
#[derive(Debug, Clone, Default)]
pub struct ActiveRequests(Arc<AtomicUsize>);

/// A guard for an active request.
#[derive(Debug)]
pub struct ActiveRequest(ActiveRequests);

impl ActiveRequests {
    /// Counts a request as active until the guard is dropped.
    pub fn begin(&self) -> ActiveRequest {
        self.0.fetch_add(1, Ordering::Relaxed);
        ActiveRequest(self.clone())
    }

    fn any(&self) -> bool {
        self.0.load(Ordering::Relaxed) > 0
    }
}

impl Drop for ActiveRequest {
    fn drop(&mut self) {
        self.0.0.fetch_sub(1, Ordering::Relaxed);
    }
}

/// The connection info that handlers receive.
#[derive(Debug, Clone)]
pub struct ClientConnection {
    /// The client's address.
    pub address: SocketAddr,
    /// The responses to the client that are not written yet.
    pub(crate) unwritten: UnwrittenResponses,
    /// The active requests on the connection.
    pub active: ActiveRequests,
    admission: Arc<Admission>,
    /// Set for TLS connections. On the main router they come from phones, which may use only the
    /// web UI.
    pub is_phone: bool,
}

impl ClientConnection {
    /// Returns the info for a request that another node has relayed, which has no socket here.
    pub(crate) fn relayed() -> Self {
        Self {
            address: SocketAddr::from((Ipv4Addr::LOCALHOST, 0)),
            unwritten: UnwrittenResponses::default(),
            active: ActiveRequests::default(),
            admission: Arc::default(),
            is_phone: false,
        }
    }

    /// Records that the client has shown a valid token, so that its connection is never evicted.
    pub(crate) fn mark_authenticated(&self) {
        self.admission.authenticate();
    }
}

impl Connected<IncomingStream<'_, HttpListener>> for ClientConnection {
    fn connect_info(stream: IncomingStream<'_, HttpListener>) -> Self {
        stream.io().client(*stream.remote_addr(), false)
    }
}

impl Connected<IncomingStream<'_, SocketListener>> for ClientConnection {
    fn connect_info(stream: IncomingStream<'_, SocketListener>) -> Self {
        // The clients of a socket are on this machine.
        stream.io().client(SocketAddr::from((Ipv4Addr::LOCALHOST, 0)), false)
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Connection<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let outcome = Pin::new(&mut self.stream).poll_read(context, buffer);
        self.check_idle(context, outcome)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Connection<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let outcome = Pin::new(&mut self.stream).poll_write(context, bytes);
        self.check_idle(context, outcome)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let outcome = Pin::new(&mut self.stream).poll_write_vectored(context, parts);
        self.check_idle(context, outcome)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(Pin::new(&mut self.stream).poll_flush(context))?;
        // hyper flushes the connection when it has written all that it holds.
        self.unwritten.mark_written();
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
