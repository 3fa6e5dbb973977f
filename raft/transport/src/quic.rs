//! The transport over QUIC with mutual TLS.
//!
//! One UDP socket serves both directions. Each (node, lane) has a connection of its own, which is
//! dialled when it is first needed; short calls are streams with one frame each way. Two protocols
//! share the port: `nexus/1` for members, and `nexus-join/1` for machines that are not members yet.
//!
//! The wire format, after the TLS handshake of `nexus/1`: the first stream carries the dialler's
//! greeting (lane and hello) and the acceptor's hello. Every later stream begins with a byte that
//! tells a call from a long stream. The side that refuses closes the connection with the code and
//! the text of its [`Refusal`].

mod accept;
mod dial;
mod failure_log;
mod ids;
mod join;
mod pool;
mod port_probe;
mod rate;
mod rebind;
mod runtime;
mod socket;
mod stream;
mod tls;

use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use nexus_rt::{CancellationToken, Clock, Jobs, lock};
use quinn::congestion::CubicConfig;
use quinn::{AckFrequencyConfig, TransportConfig, VarInt};
use quinn::{Connection, ConnectionError, Endpoint, EndpointConfig, IdleTimeout, ServerConfig};
use tokio::time::{Instant, timeout, timeout_at};

use self::accept::{Acceptor, Inbound};
use self::failure_log::FailureLog;
use self::pool::{Link, Pool};
use self::runtime::QuicRuntime;
use self::tls::Tls;
use super::frame::{Duplex, FrameReceiver, FrameSender, StreamError, check_length};
use super::{CallError, Directory, Handler, Lane, NodeId, Refusal, Transport, hello};
use crate::identity::NodeIdentity;

pub use self::join::{JoinError, check_address, join};
pub(crate) use self::stream::{QuicReceiver, QuicSender};

/// The interval of keep-alive packets on a connection that is otherwise idle.
const KEEP_ALIVE: Duration = Duration::from_secs(2);
/// The silence after which a connection is closed. It leaves time to retransmit an unanswered
/// keep-alive several times.
const IDLE_TIMEOUT: Duration = Duration::from_secs(5);
/// The assumed round-trip time before the first measurement: an upper bound for most LANs. With
/// quinn's default of 333 ms, one lost handshake packet costs a second.
const INITIAL_RTT: Duration = Duration::from_millis(50);
/// The maximum number of open streams per peer: all pending proposals of a node (4,096), with room
/// for reads and pings. Without that room, a live leader would count as silent.
const STREAMS_MAX: u32 = 5 * 1024;
/// The maximum bytes in flight on one stream.
const STREAM_WINDOW: u32 = 4 * 1024 * 1024;
/// The maximum bytes in flight on all streams of a connection. It is large enough that a stream
/// with a stuck reader does not block the others.
const CONNECTION_WINDOW: u32 = 32 * 1024 * 1024;
/// The bytes queued for a peer before senders wait: enough for a fast LAN, and at most a second's
/// worth on slow Wi-Fi.
const SEND_WINDOW: u64 = 4 * 1024 * 1024;

/// The largest hello.
const HELLO_BYTES_MAX: usize = 16 * 1024;
/// The longest text of a refusal, so that it fits into one packet.
const REASON_BYTES_MAX: usize = 800;

/// Short calls overtake long streams on the same connection.
const PRIORITY_CALL: i32 = 1;

/// First byte of a stream that carries a call.
const STREAM_CALL: u8 = 0;
/// First byte of a long stream; its kind follows.
const STREAM_LONG: u8 = 1;
/// First byte of an answer.
const ANSWER_DONE: u8 = 0;
/// First byte of a refusal.
const ANSWER_REFUSED: u8 = 1;

/// The longest wait for the peers to be notified when the transport closes.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// A failure to start the transport.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The address could not be bound.
    #[error("cannot listen on {address} (udp)")]
    Bind {
        /// The address.
        address: SocketAddr,
        /// The operating system's error.
        source: io::Error,
    },
    /// The key or the certificate cannot be used.
    #[error("TLS cannot be set up: {0}")]
    Tls(String),
}

impl StartError {
    fn tls(error: impl ToString) -> Self {
        Self::Tls(error.to_string())
    }
}

/// The configuration of the QUIC transport.
#[derive(Debug)]
pub struct QuicConfig {
    /// The address to listen on; a wildcard address means IPv4 and IPv6.
    pub bind: SocketAddr,
    /// This node's key and certificate.
    pub identity: NodeIdentity,
    /// The spawner for its jobs.
    pub jobs: Jobs,
    /// The clock that certificates are checked with.
    pub clock: Arc<dyn Clock>,
}

/// The state shared by all parts of the transport.
pub(crate) struct Shared {
    endpoint: Endpoint,
    /// The settings with which connections of the log lane are accepted.
    log_server: Arc<ServerConfig>,
    directory: Arc<dyn Directory>,
    jobs: Jobs,
    tls: Tls,
    pool: Pool,
    inbound: Mutex<Inbound>,
    failures: FailureLog,
    stop: CancellationToken,
}

impl Shared {
    /// Ends the connections to and from some nodes and forgets failed dials.
    fn disconnect(&self, concerns: impl Fn(NodeId) -> bool, reason: &str) {
        self.pool.disconnect(&concerns, reason);
        let mut inbound = lock(&self.inbound);
        inbound.disconnect(&concerns, reason);
    }
}

/// The QUIC transport of one node; clones share it.
#[derive(Clone)]
pub struct QuicTransport {
    shared: Arc<Shared>,
}

impl std::fmt::Debug for QuicTransport {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let address = self.shared.endpoint.local_addr().ok();
        f.debug_struct("QuicTransport").field("address", &address).finish_non_exhaustive()
    }
}

impl QuicTransport {
    /// Binds the socket. Calls can be made at once; [`QuicTransport::serve`] accepts them.
    ///
    /// # Errors
    ///
    /// [`StartError`] when the address cannot be bound or the identity cannot be used.
    pub fn bind(config: QuicConfig, directory: Arc<dyn Directory>) -> Result<Self, StartError> {
        let address = config.bind;
        let bind = |endpoint, server| {
            Endpoint::new(endpoint, server, socket::bind(address)?, Arc::new(QuicRuntime))
        };
        Self::start(config, directory, bind)
    }

    /// Uses the given socket instead of binding one.
    ///
    /// # Errors
    ///
    /// As [`QuicTransport::bind`]; the address in the configuration is not used.
    pub(super) fn with_socket(
        socket: Arc<dyn quinn::AsyncUdpSocket>,
        config: QuicConfig,
        directory: Arc<dyn Directory>,
    ) -> Result<Self, StartError> {
        let bind = |endpoint, server| {
            Endpoint::new_with_abstract_socket(endpoint, server, socket, Arc::new(QuicRuntime))
        };
        Self::start(config, directory, bind)
    }

    fn start(
        config: QuicConfig,
        directory: Arc<dyn Directory>,
        bind: impl FnOnce(EndpointConfig, Option<ServerConfig>) -> io::Result<Endpoint>,
    ) -> Result<Self, StartError> {
        let QuicConfig { bind: address, identity, jobs, clock } = config;
        let tls = Tls::new(&identity, clock, &directory)?;
        let mut server = ServerConfig::with_crypto(Arc::new(tls.server()?));
        server.transport_config(member_transport());
        let log_server = Arc::new(server.clone());
        server.transport_config(answering_transport());
        let endpoint = bind(ids::endpoint_config(identity.key()), Some(server))
            .map_err(|source| StartError::Bind { address, source })?;

        let stop = jobs.token().child_token();
        let shared = Shared {
            endpoint,
            log_server,
            directory,
            jobs,
            tls,
            pool: Pool::default(),
            inbound: Mutex::default(),
            failures: FailureLog::default(),
            stop,
        };
        Ok(Self { shared: Arc::new(shared) })
    }

    /// Starts to accept connections; until then they wait. Called once.
    pub fn serve(&self, handler: Arc<dyn Handler>) {
        let acceptor = Acceptor::new(Arc::clone(&self.shared), handler);
        self.shared.jobs.spawn_core("transport accept", acceptor.run());
    }

    /// Listens on another address from now on; all connections end and are dialled again.
    ///
    /// If both addresses have the same port, the old one is released first, since a wildcard
    /// address and a specific one cannot share a port.
    ///
    /// # Errors
    ///
    /// [`StartError::Bind`] when the address cannot be bound; the old one is then bound again.
    pub async fn rebind(&self, address: SocketAddr) -> Result<SocketAddr, StartError> {
        rebind::rebind(&self.shared, address).await
    }

    /// Uses this node's identity from before a recovery to tell the old members about the new
    /// cluster ([`crate::code::MOVED_ON`]). Called once.
    ///
    /// # Errors
    ///
    /// [`StartError::Tls`] when the identity cannot be used.
    pub fn present_former(&self, identity: &NodeIdentity) -> Result<(), StartError> {
        self.shared.tls.present_former(identity)
    }

    /// Presents a renewed certificate from the next connection on.
    ///
    /// # Errors
    ///
    /// [`StartError::Tls`] when the identity cannot be used.
    pub fn renew(&self, identity: &NodeIdentity) -> Result<(), StartError> {
        self.shared.tls.renew(identity, self.shared.directory.as_ref())
    }
}

impl Transport for QuicTransport {
    fn call(
        &self,
        to: NodeId,
        lane: Lane,
        request: Bytes,
        limit: Duration,
    ) -> BoxFuture<'static, Result<Bytes, CallError>> {
        call(Arc::clone(&self.shared), to, lane, request, limit).boxed()
    }

    fn open(
        &self,
        to: NodeId,
        lane: Lane,
        kind: u8,
        limit: Duration,
    ) -> BoxFuture<'static, Result<Duplex, CallError>> {
        open(Arc::clone(&self.shared), to, lane, kind, limit).boxed()
    }

    fn disconnect(&self, to: NodeId) {
        self.shared.disconnect(|node| node == to, "disconnected");
    }

    fn redial(&self, to: NodeId) {
        self.shared.pool.disconnect(|node| node == to, "dialling again");
    }

    fn is_port_closed(&self, to: NodeId) -> BoxFuture<'static, bool> {
        // Only an address that this node has dialled counts. The source address of an accepted
        // connection may be behind a NAT or firewall that refuses probes while the node runs.
        match self.shared.pool.connected_address(to) {
            Some(address) => port_probe::is_closed(socket::canonical(address)).boxed(),
            None => std::future::ready(false).boxed(),
        }
    }

    fn local_address(&self) -> Option<SocketAddr> {
        self.shared.endpoint.local_addr().ok().map(socket::canonical)
    }

    fn close(&self, code: u32, reason: &str) -> BoxFuture<'static, ()> {
        let endpoint = self.shared.endpoint.clone();
        // Close before cancelling: cancelled jobs drop their connections without this reason.
        endpoint.close(VarInt::from_u32(code), truncated(reason));
        self.shared.stop.cancel();
        async move {
            if timeout(CLOSE_TIMEOUT, endpoint.wait_idle()).await.is_err() {
                tracing::debug!("not every peer was notified of the shutdown");
            }
        }
        .boxed()
    }
}

/// Sends one request and returns its answer.
async fn call(
    shared: Arc<Shared>,
    to: NodeId,
    lane: Lane,
    request: Bytes,
    limit: Duration,
) -> Result<Bytes, CallError> {
    let deadline = Instant::now() + limit;
    let bytes = request.len();
    if check_length(bytes, lane.frame_bytes_max()).is_err() {
        let limit = lane.frame_bytes_max();
        return Err(CallError::TooLarge { node: to, bytes, limit, sent: false });
    }

    let (link, sender, receiver) = start(&shared, to, lane, deadline).await?;
    sender.set_priority(PRIORITY_CALL).ok();
    // A timeout compares this count, to tell a slow handler from a dead connection.
    let packets = link.packets();
    let mut sender = QuicSender::new(sender);
    let mut receiver = QuicReceiver::new(receiver, lane.frame_bytes_max());
    let exchange = async {
        sender.write_last(STREAM_CALL, request).await?;
        let kind = receiver.read_byte().await?;
        Ok((kind, receiver.only_frame().await?))
    };

    match timeout_at(deadline, exchange).await {
        Err(_elapsed) => {
            link.record_timeout(lane, packets);
            Err(CallError::TimedOut { node: to, sent: true })
        }
        Ok(Err(error)) => Err(after_sending(to, &link.connection, error)),
        Ok(Ok((ANSWER_DONE, answer))) => {
            link.record_answer();
            Ok(answer)
        }
        Ok(Ok((_refused, answer))) => {
            link.record_answer();
            let Refusal { code, text } = hello::decode_refusal(&answer);
            Err(CallError::Refused { node: to, code, text, sent: true })
        }
    }
}

/// Opens a long stream.
async fn open(
    shared: Arc<Shared>,
    to: NodeId,
    lane: Lane,
    kind: u8,
    limit: Duration,
) -> Result<Duplex, CallError> {
    let deadline = Instant::now() + limit;
    let (link, sender, receiver) = start(&shared, to, lane, deadline).await?;
    let mut sender = QuicSender::new(sender);

    // The peer learns of a stream only from its first byte, so send that before any frame.
    let mut first = [Bytes::copy_from_slice(&[STREAM_LONG, kind])];
    match timeout_at(deadline, sender.write(&mut first)).await {
        Err(_elapsed) => Err(CallError::TimedOut { node: to, sent: true }),
        Ok(Err(error)) => Err(after_sending(to, &link.connection, error)),
        Ok(Ok(())) => {
            let limit = lane.frame_bytes_max();
            let receiver = QuicReceiver::new(receiver, limit);
            Ok(Duplex {
                sender: FrameSender::quic(sender, limit),
                receiver: FrameReceiver::quic(receiver),
            })
        }
    }
}

/// Opens a stream on a connection to the node, dialling if there is none.
///
/// A connection that turns out to be dead is replaced once: nothing has been sent on it yet.
async fn start(
    shared: &Arc<Shared>,
    to: NodeId,
    lane: Lane,
    deadline: Instant,
) -> Result<(Arc<Link>, quinn::SendStream, quinn::RecvStream), CallError> {
    let mut tries = 0;
    loop {
        tries += 1;
        let link = shared.pool.get(shared, (to, lane), deadline).await?;
        match timeout_at(deadline, link.connection.open_bi()).await {
            Ok(Ok((sender, receiver))) => return Ok((link, sender, receiver)),
            Ok(Err(error)) => {
                shared.pool.remove((to, lane), &link);
                if tries > 1 {
                    let cause = describe(&error);
                    return Err(CallError::Broken { node: to, sent: false, cause });
                }
            }
            Err(_elapsed) => return Err(CallError::TimedOut { node: to, sent: false }),
        }
    }
}

/// Converts a broken exchange into the caller's error.
fn after_sending(node: NodeId, connection: &Connection, error: StreamError) -> CallError {
    if let StreamError::TooLarge { bytes, limit } = error {
        return CallError::TooLarge { node, bytes, limit, sent: true };
    }
    let reason = connection.close_reason();
    if let Some(Refusal { code, text }) = reason.as_ref().and_then(dial::refusal_of) {
        return CallError::Refused { node, code, text, sent: true };
    }
    let cause = reason.map_or_else(|| error.to_string(), |reason| describe(&reason));
    CallError::Broken { node, sent: true, cause }
}

/// Closes a connection; nothing happens if it is closed already.
fn close(connection: &Connection, code: u32, reason: &str) {
    connection.close(VarInt::from_u32(code), truncated(reason));
}

/// Returns the part of a text that fits into a packet, cut between characters.
fn truncated(text: &str) -> &[u8] {
    text.get(..text.floor_char_boundary(REASON_BYTES_MAX)).unwrap_or_default().as_bytes()
}

/// Describes why a connection ended.
fn describe(error: &ConnectionError) -> String {
    if let ConnectionError::ApplicationClosed(closed) = error {
        let reason = String::from_utf8_lossy(&closed.reason);
        let reason = if reason.is_empty() { "no reason given" } else { &*reason };
        return format!("closed by the other side: {reason}");
    }
    error.to_string()
}

/// Returns the settings of the log lane and of dialled connections, which are made once.
fn member_transport() -> Arc<TransportConfig> {
    static CONFIG: OnceLock<Arc<TransportConfig>> = OnceLock::new();
    Arc::clone(CONFIG.get_or_init(|| Arc::new(transport())))
}

/// Returns the settings of connections that this node accepts, which are made once.
///
/// The dialling side is asked to acknowledge answers immediately. It is awake when an answer
/// arrives, and otherwise both machines would wake again 25 ms later just for the acknowledgement.
/// A request does not need this, because its answer acknowledges it.
///
/// The log lane is accepted without this. It is silent in an idle cluster, and in a busy one the
/// next request carries the acknowledgement, which saves a third of a write's packets.
fn answering_transport() -> Arc<TransportConfig> {
    static CONFIG: OnceLock<Arc<TransportConfig>> = OnceLock::new();
    Arc::clone(CONFIG.get_or_init(|| {
        let mut at_once = AckFrequencyConfig::default();
        at_once.ack_eliciting_threshold(VarInt::from_u32(0));
        let mut config = transport();
        config.ack_frequency_config(Some(at_once));
        Arc::new(config)
    }))
}

fn transport() -> TransportConfig {
    let mut config = TransportConfig::default();
    config
        .keep_alive_interval(Some(KEEP_ALIVE))
        .max_idle_timeout(IdleTimeout::try_from(IDLE_TIMEOUT).ok())
        .initial_rtt(INITIAL_RTT)
        .max_concurrent_bidi_streams(VarInt::from_u32(STREAMS_MAX))
        .max_concurrent_uni_streams(VarInt::from_u32(0))
        .stream_receive_window(VarInt::from_u32(STREAM_WINDOW))
        .receive_window(VarInt::from_u32(CONNECTION_WINDOW))
        .send_window(SEND_WINDOW)
        .datagram_receive_buffer_size(None)
        .congestion_controller_factory(Arc::new(CubicConfig::default()));
    config
}
