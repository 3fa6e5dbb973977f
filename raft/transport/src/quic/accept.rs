//! Accepting connections: members by their certificate, new machines by their invite code.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use nexus_rt::{lock, next_aligned_tick};
use quinn::crypto::rustls::HandshakeData;
use quinn::{Connection, Incoming, RecvStream, SendStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::dial::{peer_subject, refusal_of};
use super::join::BINDING_LABEL;
use super::rate::JoinRate;
use super::socket::canonical;
use super::stream::{QuicReceiver, QuicSender};
use super::tls::{ALPN, ALPN_JOIN};
use super::{
    ANSWER_DONE, ANSWER_REFUSED, HELLO_BYTES_MAX, PRIORITY_CALL, STREAM_CALL, STREAM_LONG, Shared,
    close, describe, ids,
};
use crate::frame::{Duplex, FrameReceiver, FrameSender, StreamError, pieces};
use crate::{Handler, JOIN_BYTES_MAX, Lane, NodeId, Peer, Refusal, code, hello};

/// The maximum number of open connections: five lanes for two hundred members, with room for old
/// connections that are closing.
const CONNECTIONS_MAX: usize = 1280;
/// The maximum number of open connections whose peer is not authenticated yet.
const HANDSHAKES_MAX: usize = 128;
/// With more pending handshakes than this, a source must first prove that it owns its address.
const UNVALIDATED_HANDSHAKES_MAX: usize = 32;
/// The maximum number of concurrent joins.
const JOINS_MAX: usize = 16;
/// The maximum number of connections per node and lane: the attempts of a race, and one whose end
/// has not been noticed yet.
const CONNECTIONS_OF_LANE_MAX: usize = 4;

/// The interval between checks for members that changed their address without making a call. Their
/// connections migrate to the new address, but ours still point to the old one.
const ADDRESS_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The timeout for the TLS handshake and the hello together.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// The timeout for receiving a request, and for sending an answer.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(30);
/// The timeout for a whole join, which the leader must commit.
const JOIN_TIMEOUT: Duration = Duration::from_secs(60);
/// The time that the side that has finished waits for the other side to close.
const LINGER: Duration = Duration::from_secs(3);

/// Accepted connections of members, by node and lane, oldest first.
#[derive(Debug, Default)]
pub(super) struct Inbound {
    connections: BTreeMap<(NodeId, Lane), Vec<InboundConnection>>,
    /// Each member's address after its last move.
    moved_to: BTreeMap<NodeId, SocketAddr>,
}

/// An accepted connection, and the last source address that was seen on it.
#[derive(Debug)]
struct InboundConnection {
    connection: Connection,
    from: SocketAddr,
}

impl Inbound {
    /// Closes all connections of some nodes.
    pub(super) fn disconnect(&mut self, concerns: impl Fn(NodeId) -> bool, reason: &str) {
        self.connections.retain(|&(node, _), connections| {
            if !concerns(node) {
                return true;
            }
            for arrived in connections {
                close(&arrived.connection, code::REDIAL, reason);
            }
            false
        });
    }

    /// Adds a connection, and closes the oldest one if there are too many.
    fn add(&mut self, key: (NodeId, Lane), connection: &Connection, from: SocketAddr) {
        let list = self.connections.entry(key).or_default();
        list.push(InboundConnection { connection: connection.clone(), from });
        if list.len() > CONNECTIONS_OF_LANE_MAX {
            let oldest = list.remove(0).connection;
            close(&oldest, code::SUPERSEDED, "replaced by newer connections");
        }
    }

    /// Returns the members whose source address has changed, with the new address. A member's
    /// connections migrate one after the other, and only the first is reported.
    fn moved(&mut self) -> BTreeMap<NodeId, SocketAddr> {
        let mut moved = BTreeMap::new();
        for (&(node, _), list) in &mut self.connections {
            for arrived in list {
                let now = canonical(arrived.connection.remote_address());
                if std::mem::replace(&mut arrived.from, now) != now
                    && self.moved_to.insert(node, now) != Some(now)
                {
                    moved.insert(node, now);
                }
            }
        }
        moved
    }

    fn remove(&mut self, key: (NodeId, Lane), connection: &Connection) {
        if let Some(list) = self.connections.get_mut(&key) {
            list.retain(|other| other.connection.stable_id() != connection.stable_id());
            if list.is_empty() {
                self.connections.remove(&key);
            }
        }
    }
}

/// The accept loop, and the state that its connections share.
pub(super) struct Acceptor {
    shared: Arc<Shared>,
    handler: Arc<dyn Handler>,
    handshakes: Arc<Semaphore>,
    joins: Arc<Semaphore>,
    rate: Arc<Mutex<JoinRate>>,
}

impl Acceptor {
    pub(super) fn new(shared: Arc<Shared>, handler: Arc<dyn Handler>) -> Self {
        Self {
            shared,
            handler,
            handshakes: Arc::new(Semaphore::new(HANDSHAKES_MAX)),
            joins: Arc::new(Semaphore::new(JOINS_MAX)),
            rate: Arc::default(),
        }
    }

    /// Runs until the transport is closed. Ended connections are counted before new ones are
    /// accepted, so that a stale count does not refuse a connection.
    pub(super) async fn run(self) {
        let acceptor = Arc::new(self);
        let (ended, mut ends) = mpsc::unbounded_channel::<()>();
        let mut open = 0_usize;
        loop {
            tokio::select! {
                biased;
                () = acceptor.shared.stop.cancelled() => break,
                Some(()) = ends.recv() => open = open.saturating_sub(1),
                () = sleep_until(next_aligned_tick(ADDRESS_POLL_INTERVAL)), if open > 0 => {
                    acceptor.follow_moves();
                }
                incoming = acceptor.shared.endpoint.accept() => {
                    let Some(incoming) = incoming else { break };
                    if acceptor.take(incoming, open, &ended) {
                        open += 1;
                    }
                }
            }
        }

        // Has no effect if the owner has closed the endpoint with a reason of its own.
        acceptor.shared.endpoint.close(quinn::VarInt::from_u32(code::SHUTDOWN), b"stopping");
    }

    /// Records the new addresses of members that have moved, and drops the connections to their old
    /// ones.
    fn follow_moves(&self) {
        let moved = self.with_inbound(Inbound::moved);
        for (&node, &address) in &moved {
            tracing::info!(node = node.0, %address, "a member has moved");
            self.shared.directory.reached(node, address);
        }
        if !moved.is_empty() {
            self.shared.pool.disconnect(|node| moved.contains_key(&node), "the node has moved");
        }
    }

    /// Starts the job of a connection, unless there are too many. Returns whether it started one.
    fn take(
        self: &Arc<Self>,
        incoming: Incoming,
        open: usize,
        ended: &mpsc::UnboundedSender<()>,
    ) -> bool {
        let from = canonical(incoming.remote_address());
        let permit = Arc::clone(&self.handshakes).try_acquire_owned();
        let (Ok(permit), true) = (permit, open < CONNECTIONS_MAX) else {
            tracing::debug!(%from, open, "too many connections, one is refused");
            incoming.refuse();
            return false;
        };

        // Under load, make the source prove its address, so that spoofed packets cannot use up the
        // handshake permits.
        let waiting = HANDSHAKES_MAX - self.handshakes.available_permits();
        if waiting > UNVALIDATED_HANDSHAKES_MAX && !incoming.remote_address_validated() {
            // This fails only for a source that is validated already.
            incoming.retry().ok();
            return false;
        }

        let acceptor = Arc::clone(self);
        let ended = Ended(ended.clone());
        self.shared.jobs.spawn("transport connection", async move {
            let _ended = ended;
            acceptor.connection(incoming, from, permit).await;
        });
        true
    }

    /// Serves a connection to its end.
    async fn connection(
        self: Arc<Self>,
        incoming: Incoming,
        from: SocketAddr,
        permit: OwnedSemaphorePermit,
    ) {
        let connecting = if ids::is_of_log_lane(incoming.orig_dst_cid()) {
            incoming.accept_with(Arc::clone(&self.shared.log_server))
        } else {
            incoming.accept()
        };
        let handshake = timeout(HANDSHAKE_TIMEOUT, async { connecting?.await });
        let connection = match handshake.await {
            Ok(Ok(connection)) => connection,
            Ok(Err(error)) => {
                if let Some(refusal) = refusal_of(&error) {
                    self.shared.failures.refused_peer(from.ip(), None, &refusal);
                } else {
                    tracing::debug!(%from, "handshake failed: {}", describe(&error));
                }
                return;
            }
            Err(_elapsed) => {
                tracing::debug!(%from, "handshake was not finished in time");
                return;
            }
        };

        match protocol(&connection).as_deref() {
            Some(ALPN) => self.member(connection, from, permit).await,
            Some(ALPN_JOIN) => {
                // Joins have their own limit, so that slow ones cannot keep members out.
                drop(permit);
                self.newcomer(connection, from).await;
            }
            _ => close(&connection, code::PROTOCOL, "no such protocol"),
        }
    }

    /// Serves a member: hello, then calls and streams.
    async fn member(
        self: Arc<Self>,
        connection: Connection,
        from: SocketAddr,
        permit: OwnedSemaphorePermit,
    ) {
        // Dropping a stream ends it, so this one must outlive the close that carries a refusal.
        // Otherwise the dialler may see the end first, and treat this node as unreachable.
        let mut answer = None;
        let greeting = self.greet(&connection, from, &mut answer);
        let greeted = match timeout(HANDSHAKE_TIMEOUT, greeting).await {
            Ok(greeted) => greeted,
            Err(_elapsed) => Err(Refusal::new(code::MALFORMED, "timed out waiting for the hello")),
        };
        // The permit limits unauthenticated peers, so it is held until the hello is checked.
        drop(permit);
        let (peer, lane, spki) = match greeted {
            Ok(greeted) => greeted,
            Err(refusal) => {
                let node = peer_subject(&connection).ok().map(|subject| subject.node);
                self.shared.failures.refused_peer(from.ip(), node, &refusal);
                close(&connection, refusal.code, &refusal.text);
                return;
            }
        };
        drop(answer);

        let key = (peer.node, lane);
        self.with_inbound(|inbound| inbound.add(key, &connection, from));
        self.shared.pool.record_hello(&peer.hello);
        self.shared.directory.connected_from(peer.node, from);
        tracing::debug!(node = peer.node.0, %lane, %from, boot = peer.hello.boot, "peer connected");

        let reason = self.streams(&connection, peer, lane, &spki).await;
        tracing::debug!(node = u64::from(key.0), %lane, %from, "peer is gone: {reason}");
        self.with_inbound(|inbound| inbound.remove(key, &connection));
    }

    /// Reads the greeting, checks it, and sends our hello on a stream that stays in `answer`.
    async fn greet(
        &self,
        connection: &Connection,
        from: SocketAddr,
        answer: &mut Option<QuicSender>,
    ) -> Result<(Arc<Peer>, Lane, Vec<u8>), Refusal> {
        // Reject a peer without a certificate before reading from it.
        let subject = peer_subject(connection)?;
        if self.shared.tls.is_former(&subject) {
            let text = "this machine has founded a new cluster: join it with a new invite code";
            return Err(Refusal::new(code::MOVED_ON, text));
        }

        // A peer that dials several addresses abandons all connections but one, at any moment.
        let broken = |error: StreamError| {
            let is_abandoned = matches!(error, StreamError::Broken(_) | StreamError::Truncated);
            Refusal::new(if is_abandoned { code::DONE } else { code::MALFORMED }, error.to_string())
        };
        let (sender, receiver) = connection.accept_bi().await.map_err(|error| {
            refusal_of(&error).unwrap_or_else(|| Refusal::new(code::DONE, describe(&error)))
        })?;
        let sender = answer.insert(QuicSender::new(sender));
        sender.set_priority(PRIORITY_CALL);
        let greeting =
            QuicReceiver::new(receiver, HELLO_BYTES_MAX).only_frame().await.map_err(broken)?;
        let (lane, theirs) = hello::decode_greeting(&greeting)?;

        // Send our hello only after all checks: the dialler takes it as acceptance.
        let directory = &self.shared.directory;
        let ours = directory.hello();
        hello::check(&ours, &theirs, subject.node)?;
        directory.check_known(subject.node)?;
        directory.admit(subject.node, &subject.spki, lane)?;
        directory.check_hello(&theirs)?;
        sender.write(&mut pieces(&[], &[hello::encode_hello(&ours)])).await.map_err(broken)?;
        sender.finish();

        let peer = Peer { node: subject.node, hello: theirs, address: from };
        Ok((Arc::new(peer), lane, subject.spki))
    }

    /// Serves the streams of a member until the connection ends, and returns why it did.
    async fn streams(
        self: &Arc<Self>,
        connection: &Connection,
        peer: Arc<Peer>,
        lane: Lane,
        spki: &[u8],
    ) -> String {
        let mut from = peer.address;
        loop {
            let accepted = tokio::select! {
                biased;
                () = self.shared.stop.cancelled() => {
                    let reason = "the node is stopping";
                    close(connection, code::SHUTDOWN, reason);
                    return reason.to_owned();
                }
                accepted = connection.accept_bi() => accepted,
            };
            let (sender, receiver) = match accepted {
                Ok(stream) => stream,
                Err(error) => return describe(&error),
            };

            let comes_from = canonical(connection.remote_address());
            if std::mem::replace(&mut from, comes_from) != comes_from {
                self.follow_moves();
            }

            // Membership may have changed since the hello; a removal takes effect at once.
            if let Err(refusal) = self.shared.directory.admit(peer.node, spki, lane) {
                self.shared.failures.refused_peer(peer.address.ip(), Some(peer.node), &refusal);
                close(connection, refusal.code, &refusal.text);
                return refusal.text;
            }

            let acceptor = Arc::clone(self);
            let peer = Arc::clone(&peer);
            self.shared.jobs.spawn("transport stream", async move {
                let node = peer.node;
                let served = tokio::select! {
                    biased;
                    () = acceptor.shared.stop.cancelled() => Ok(()),
                    served = acceptor.stream(sender, receiver, &peer, lane) => served,
                };
                if let Err(error) = served {
                    tracing::debug!(node = node.0, %lane, "stream ended: {error}");
                }
            });
        }
    }

    /// Serves one stream: a call or a long one.
    async fn stream(
        &self,
        sender: SendStream,
        receiver: RecvStream,
        peer: &Peer,
        lane: Lane,
    ) -> Result<(), StreamError> {
        let limit = lane.frame_bytes_max();
        let mut sender = QuicSender::new(sender);
        let mut receiver = QuicReceiver::new(receiver, limit);
        match with_timeout(receiver.read_byte()).await? {
            STREAM_CALL => {
                sender.set_priority(PRIORITY_CALL);
                let request = with_timeout(receiver.only_frame()).await;
                let answer = match request {
                    Ok(request) => self.handler.call(peer, lane, request).await,
                    Err(error @ StreamError::TooLarge { .. }) => {
                        Err(Refusal::new(code::TOO_LARGE, error.to_string()))
                    }
                    Err(error) => return Err(error),
                };

                let (kind, answer) = match answer {
                    Ok(answer) if answer.len() > limit => {
                        let text = format!("answer of {} bytes, limit {limit}", answer.len());
                        (ANSWER_REFUSED, hello::encode_refusal(Refusal::new(code::TOO_LARGE, text)))
                    }
                    Ok(answer) => (ANSWER_DONE, answer),
                    Err(refusal) => (ANSWER_REFUSED, hello::encode_refusal(refusal)),
                };
                with_timeout(sender.write_last(kind, answer)).await
            }
            STREAM_LONG => {
                let kind = with_timeout(receiver.read_byte()).await?;
                let duplex = Duplex {
                    sender: FrameSender::quic(sender, limit),
                    receiver: FrameReceiver::quic(receiver),
                };
                self.handler.stream(peer, lane, kind, duplex).await;
                Ok(())
            }
            other => Err(StreamError::Broken(format!("no stream begins with byte {other}"))),
        }
    }

    /// Answers the one request of a machine that wants to join.
    async fn newcomer(&self, connection: Connection, from: SocketAddr) {
        let Ok(_permit) = self.joins.try_acquire() else {
            close(&connection, code::BUSY, "too many machines are joining at once, try again");
            return;
        };

        let delay = {
            let mut rate = lock(&self.rate);
            rate.count(from.ip(), Instant::now())
        };
        let Some(delay) = delay else {
            tracing::warn!(%from, "too many attempts to join from one address, one is refused");
            close(&connection, code::BUSY, "too many attempts from this address, wait a minute");
            return;
        };

        let exchange = async {
            sleep(delay).await;
            self.join(&connection, from).await
        };
        let served = tokio::select! {
            biased;
            () = self.shared.stop.cancelled() => return,
            served = timeout(JOIN_TIMEOUT, exchange) => served,
        };

        match served {
            Ok(Ok(())) => {
                // Closing now could discard the answer. The joiner closes when it has read it.
                timeout(LINGER, connection.closed()).await.ok();
                close(&connection, code::DONE, "done");
            }
            Ok(Err(refusal)) => {
                tracing::debug!(%from, "join was not answered: {refusal}");
                close(&connection, refusal.code, &refusal.text);
            }
            Err(_elapsed) => close(&connection, code::BUSY, "the join took too long"),
        }
    }

    async fn join(&self, connection: &Connection, from: SocketAddr) -> Result<(), Refusal> {
        let malformed = |error: StreamError| Refusal::new(code::MALFORMED, error.to_string());
        let (sender, receiver) = connection
            .accept_bi()
            .await
            .map_err(|error| Refusal::new(code::MALFORMED, describe(&error)))?;
        let request =
            QuicReceiver::new(receiver, JOIN_BYTES_MAX).only_frame().await.map_err(malformed)?;

        let mut binding = [0; 32];
        if connection.export_keying_material(&mut binding, BINDING_LABEL, b"").is_err() {
            return Err(Refusal::new(code::MALFORMED, "no channel binding"));
        }

        let answer = self.handler.join(from, binding, request).await;
        let mut sender = QuicSender::new(sender);
        sender.write(&mut pieces(&[], &[answer])).await.map_err(malformed)?;
        sender.finish();
        Ok(())
    }

    fn with_inbound<T>(&self, change: impl FnOnce(&mut Inbound) -> T) -> T {
        change(&mut lock(&self.shared.inbound))
    }
}

/// Tells the accept loop that a connection has ended, however that happens.
struct Ended(mpsc::UnboundedSender<()>);

impl Drop for Ended {
    fn drop(&mut self) {
        // The loop may already have ended, and then the count no longer matters.
        self.0.send(()).ok();
    }
}

/// Returns the protocol that both sides agreed on.
fn protocol(connection: &Connection) -> Option<Vec<u8>> {
    connection.handshake_data()?.downcast::<HandshakeData>().ok()?.protocol
}

/// Runs an exchange with [`TRANSFER_TIMEOUT`].
async fn with_timeout<T>(
    exchange: impl Future<Output = Result<T, StreamError>>,
) -> Result<T, StreamError> {
    match timeout(TRANSFER_TIMEOUT, exchange).await {
        Ok(result) => result,
        Err(_elapsed) => Err(StreamError::Broken("the peer stopped responding".to_owned())),
    }
}
