//! An in-process network with faults, for tests and simulation.
//!
//! It keeps the contract of the real transport, including the hello, and injects every fault that
//! the contract allows: messages are lost, delayed, reordered and handled twice, and links are cut
//! one way or both. Each link has its own random numbers, derived from the seed, so the same calls
//! in the same order get the same faults. It uses tokio's time: with a paused clock, a run is fast
//! and repeatable.

mod faults;
mod link;
mod stream;

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv6Addr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use nexus_rt::{CancellationToken, Clock, Jobs, lock};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout_at};

use self::link::Link;
pub use self::link::LinkRule;
pub(crate) use self::stream::{MemoryReceiver, MemorySender};
use super::frame::{Duplex, check_length};
use super::{CallError, Directory, Handler, Hello, Lane, NodeId, Peer, Refusal, Transport, hello};

/// A network of nodes in one process; clones share it.
#[derive(Clone)]
pub struct MemoryNet {
    net: Arc<Net>,
}

struct Net {
    seed: u64,
    time: SharedTime,
    state: Mutex<State>,
}

/// The time on which the sender and the receiver of a stream agree.
enum SharedTime {
    /// All nodes share one runtime, whose time counts from this instant.
    Runtime(Instant),
    /// Each node has a runtime of its own.
    Clock(Arc<dyn Clock>),
}

#[derive(Default)]
struct State {
    nodes: BTreeMap<NodeId, Node>,
    links: BTreeMap<(NodeId, NodeId), Link>,
    rule: LinkRule,
    cuts: BTreeSet<(NodeId, NodeId)>,
    firewalls: BTreeSet<(NodeId, NodeId)>,
    frozen: BTreeSet<NodeId>,
    /// The addresses of the nodes that have left their first one.
    moved: BTreeMap<NodeId, SocketAddr>,
    connections: BTreeMap<(NodeId, NodeId, Lane), Arc<Connection>>,
}

/// A node as the network knows it.
#[derive(Clone)]
struct Node {
    directory: Arc<dyn Directory>,
    key: Vec<u8>,
    handler: Option<Arc<dyn Handler>>,
    jobs: Jobs,
    stop: CancellationToken,
}

/// The connection between two nodes on one lane.
struct Connection {
    /// Cancelled when the connection ends.
    over: CancellationToken,
    /// The dialling side, as the accepting one sees it.
    dialler: Peer,
}

impl std::fmt::Debug for MemoryNet {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let nodes: Vec<_> = self.net.lock().nodes.keys().copied().collect();
        f.debug_struct("MemoryNet").field("seed", &self.net.seed).field("nodes", &nodes).finish()
    }
}

impl MemoryNet {
    /// Creates a network without nodes and without faults.
    #[must_use]
    pub fn new(seed: u64) -> Self {
        let time = SharedTime::Runtime(Instant::now());
        Self { net: Arc::new(Net { seed, time, state: Mutex::default() }) }
    }

    /// Creates a network for nodes on different runtimes, whose monotonic clocks differ.
    #[must_use]
    pub fn with_clock(seed: u64, clock: Arc<dyn Clock>) -> Self {
        let time = SharedTime::Clock(clock);
        Self { net: Arc::new(Net { seed, time, state: Mutex::default() }) }
    }

    /// Adds a node; one that already has this id is removed, with its connections.
    #[must_use]
    pub fn attach(
        &self,
        node: NodeId,
        directory: Arc<dyn Directory>,
        jobs: Jobs,
    ) -> MemoryTransport {
        self.attach_with_key(node, directory, jobs, Self::public_key(node))
    }

    /// Adds a node that proves this public key, as [`MemoryNet::attach`] does.
    #[must_use]
    pub fn attach_with_key(
        &self,
        node: NodeId,
        directory: Arc<dyn Directory>,
        jobs: Jobs,
        key: Vec<u8>,
    ) -> MemoryTransport {
        let stop = jobs.token().child_token();
        self.detach(node);
        let entry = Node { directory, key, handler: None, jobs, stop: stop.clone() };
        self.net.lock().nodes.insert(node, entry);
        MemoryTransport { net: Arc::clone(&self.net), node, stop }
    }

    /// Removes a node as a crash does: connections break, and calls to it fail.
    pub fn detach(&self, node: NodeId) {
        let mut state = self.net.lock();
        if let Some(entry) = state.nodes.remove(&node) {
            entry.stop.cancel();
        }
        state.break_connections(|from, to| from == node || to == node);
    }

    /// Returns the synthetic address at which a node starts.
    #[must_use]
    pub fn address(node: NodeId) -> SocketAddr {
        let [a, b, c, d] = [node.0 >> 48, node.0 >> 32, node.0 >> 16, node.0]
            .map(|part| u16::try_from(part & 0xffff).unwrap_or_default());
        SocketAddr::from((Ipv6Addr::new(0xfd00, 0, 0, 0, a, b, c, d), 1))
    }

    /// Returns a placeholder public key for a node that was attached without one.
    #[must_use]
    pub fn public_key(node: NodeId) -> Vec<u8> {
        format!("key of node {node}").into_bytes()
    }
}

impl Net {
    fn lock(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }

    fn now(&self) -> Duration {
        match &self.time {
            SharedTime::Runtime(origin) => origin.elapsed(),
            SharedTime::Clock(clock) => Duration::from_millis(clock.boot_millis()),
        }
    }

    fn address(&self, node: NodeId) -> SocketAddr {
        self.lock().moved.get(&node).copied().unwrap_or_else(|| MemoryNet::address(node))
    }

    fn link<'a>(&self, state: &'a mut State, from: NodeId, to: NodeId) -> &'a mut Link {
        state.links.entry((from, to)).or_insert_with(|| Link::new(self.seed, from, to))
    }

    /// Draws the faults of one message: its arrival time, or its loss.
    fn draw(&self, from: NodeId, to: NodeId) -> MessageFaults {
        let mut state = self.lock();
        let is_cut = state.cuts.contains(&(from, to));
        let rule = state.rule;
        let link = self.link(&mut state, from, to);
        let rule = link.rule.unwrap_or(rule);
        let delay = link.delay(&rule);
        let again = link.chance(rule.duplicate).then(|| link.delay(&rule));
        let lost = link.chance(rule.loss) || is_cut;
        MessageFaults { delay, again, lost }
    }

    /// Returns the time that a message of this size takes at the link's rate.
    fn transfer_time(&self, from: NodeId, to: NodeId, bytes: usize) -> Duration {
        let state = self.lock();
        let rule = state.links.get(&(from, to)).and_then(|link| link.rule).unwrap_or(state.rule);
        let bytes = u64::try_from(bytes).unwrap_or_default();
        Duration::from_secs(bytes).checked_div(rule.bytes_per_second).unwrap_or_default()
    }

    fn is_cut(&self, from: NodeId, to: NodeId) -> bool {
        self.lock().cuts.contains(&(from, to))
    }

    fn cannot_dial(&self, from: NodeId, dialler: &Node, to: NodeId) -> bool {
        let state = self.lock();
        let blocked = state.firewalls.contains(&(from, to)) || state.frozen.contains(&to);
        let moved = state.moved.get(&to).copied();
        drop(state);
        let is_lost = moved.is_some_and(|at| !dialler.directory.addresses(to).contains(&at));
        blocked || is_lost || self.is_cut(from, to) || self.is_cut(to, from)
    }
}

impl State {
    fn break_connections(&mut self, concerns: impl Fn(NodeId, NodeId) -> bool) {
        self.connections.retain(|&(from, to, _), connection| {
            let breaks = concerns(from, to);
            if breaks {
                connection.over.cancel();
            }
            !breaks
        });
    }
}

/// The faults that are applied to one message.
#[derive(Debug, Clone, Copy)]
struct MessageFaults {
    delay: Duration,
    /// The delay of a second arrival, if there is one.
    again: Option<Duration>,
    lost: bool,
}

/// The transport of one node in a [`MemoryNet`].
#[derive(Clone)]
pub struct MemoryTransport {
    net: Arc<Net>,
    node: NodeId,
    stop: CancellationToken,
}

impl std::fmt::Debug for MemoryTransport {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("MemoryTransport").field("node", &self.node).finish_non_exhaustive()
    }
}

impl MemoryTransport {
    /// Begins to accept calls and streams.
    pub fn serve(&self, handler: Arc<dyn Handler>) {
        if let Some(node) = self.net.lock().nodes.get_mut(&self.node) {
            node.handler = Some(handler);
        }
    }

    fn unreachable(node: NodeId, cause: impl Into<String>) -> CallError {
        CallError::Unreachable { node, cause: cause.into() }
    }

    /// Returns the connection of a lane, dialling if there is none.
    async fn connect(
        &self,
        to: NodeId,
        lane: Lane,
        deadline: Instant,
    ) -> Result<(Arc<Connection>, Node), CallError> {
        if self.stop.is_cancelled() {
            return Err(Self::unreachable(to, "this node is stopping"));
        }

        let (ours, theirs, known) = {
            let state = self.net.lock();
            let known = state.connections.get(&(self.node, to, lane)).cloned();
            let find = |node| state.nodes.get(&node).cloned();
            (find(self.node), find(to), known)
        };
        let Some(ours) = ours else {
            return Err(Self::unreachable(to, "this node is stopping"));
        };
        let Some(theirs) = theirs.filter(|node| node.handler.is_some()) else {
            return Err(Self::unreachable(
                to,
                format!("no node listens at {}", MemoryNet::address(to)),
            ));
        };
        if let Some(connection) = known {
            return Ok((connection, theirs));
        }

        let there = self.net.draw(self.node, to);
        let back = self.net.draw(to, self.node);
        // A lost packet of a handshake is sent again, but a cut lets none through.
        let silent = self.net.cannot_dial(self.node, &ours, to);
        let arrives = Instant::now() + there.delay + back.delay;
        if silent || arrives > deadline {
            tokio::time::sleep_until(deadline).await;
            return Err(CallError::TimedOut { node: to, sent: false });
        }
        tokio::time::sleep_until(arrives).await;
        if theirs.stop.is_cancelled() {
            return Err(Self::unreachable(to, "it stopped during the handshake"));
        }

        let connection = self.greet(to, lane, &ours, &theirs).map_err(|refusal| {
            tracing::warn!(from = self.node.0, to = to.0, %lane, "connection refused: {refusal}");
            let Refusal { code, text } = refusal;
            CallError::Refused { node: to, code, text, sent: false }
        })?;

        // A cut during the handshake found no connection to break, so check again.
        if self.net.cannot_dial(self.node, &ours, to) {
            self.redial(to);
            return Err(Self::unreachable(to, "the link was cut during the handshake"));
        }
        Ok((connection, theirs))
    }

    /// Runs both sides' checks of the hello, and records the connection.
    fn greet(
        &self,
        to: NodeId,
        lane: Lane,
        ours: &Node,
        theirs: &Node,
    ) -> Result<Arc<Connection>, Refusal> {
        let hello: Hello = ours.directory.hello();
        let answer: Hello = theirs.directory.hello();

        ours.directory.admit(to, &theirs.key, lane)?;
        hello::check(&answer, &hello, self.node)?;
        let report = |refusal: &Refusal| ours.directory.refused_by(to, refusal);
        theirs.directory.check_known(self.node).inspect_err(report)?;
        theirs.directory.admit(self.node, &ours.key, lane)?;
        theirs.directory.check_hello(&hello).inspect_err(report)?;
        hello::check(&hello, &answer, to)?;
        ours.directory.check_hello(&answer)?;

        ours.directory.reached(to, self.net.address(to));
        let address = self.net.address(self.node);
        theirs.directory.connected_from(self.node, address);
        let dialler = Peer { node: self.node, hello, address };
        let connection = Arc::new(Connection { over: CancellationToken::new(), dialler });

        // Overlapping dials share the first connection, because a cut breaks only recorded ones.
        let mut state = self.net.lock();
        Ok(Arc::clone(state.connections.entry((self.node, to, lane)).or_insert(connection)))
    }

    /// Asks the accepting side whether the connection may still be used.
    fn admitted(
        &self,
        to: NodeId,
        lane: Lane,
        connection: &Connection,
        theirs: &Node,
    ) -> Result<(), CallError> {
        let ours = self.net.lock().nodes.get(&self.node).map(|node| node.key.clone());
        let key = ours.unwrap_or_default();
        theirs.directory.admit(self.node, &key, lane).map_err(|Refusal { code, text }| {
            connection.over.cancel();
            self.net.lock().connections.remove(&(self.node, to, lane));
            CallError::Refused { node: to, code, text, sent: true }
        })
    }

    async fn call_within(
        self,
        to: NodeId,
        lane: Lane,
        request: Bytes,
        deadline: Instant,
    ) -> Result<Bytes, CallError> {
        let limit = lane.frame_bytes_max();
        if check_length(request.len(), limit).is_err() {
            let bytes = request.len();
            return Err(CallError::TooLarge { node: to, bytes, limit, sent: false });
        }

        let (connection, theirs) = self.connect(to, lane, deadline).await?;
        self.admitted(to, lane, &connection, &theirs)?;

        let faults = self.net.draw(self.node, to);
        let (answers, mut answer) = mpsc::channel(2);
        let again = if lane != Lane::Rpc { faults.again } else { None };
        let delays = [(!faults.lost).then_some(faults.delay), again];
        for delay in delays.into_iter().flatten() {
            let delay = delay + self.net.transfer_time(self.node, to, request.len());
            let delivery = Delivery {
                net: Arc::clone(&self.net),
                connection: Arc::clone(&connection),
                to,
                lane,
                node: theirs.clone(),
            };
            theirs.jobs.spawn("memory call", delivery.run(delay, request.clone(), answers.clone()));
        }

        // Keep a sender alive, so that a lost answer ends in a timeout, not in a closed channel.
        let _answers = answers;
        let waiting = async {
            tokio::select! {
                biased;
                () = connection.over.cancelled() => None,
                answer = answer.recv() => answer,
            }
        };
        match timeout_at(deadline, waiting).await {
            Err(_elapsed) => Err(CallError::TimedOut { node: to, sent: true }),
            Ok(Some(Ok(answer))) if answer.len() > limit => {
                Err(CallError::TooLarge { node: to, bytes: answer.len(), limit, sent: true })
            }
            Ok(Some(Ok(answer))) => Ok(answer),
            Ok(Some(Err(Refusal { code, text }))) => {
                Err(CallError::Refused { node: to, code, text, sent: true })
            }
            Ok(None) => {
                let cause = "the connection was cut".to_owned();
                Err(CallError::Broken { node: to, sent: true, cause })
            }
        }
    }

    async fn open_within(
        self,
        to: NodeId,
        lane: Lane,
        kind: u8,
        deadline: Instant,
    ) -> Result<Duplex, CallError> {
        let (connection, theirs) = self.connect(to, lane, deadline).await?;
        self.admitted(to, lane, &connection, &theirs)?;
        let Some(handler) = theirs.handler.clone() else {
            return Err(Self::unreachable(to, "it does not serve"));
        };

        let (ours, far) = stream::pair(&self.net, self.node, to, lane, &connection.over);
        let delay = self.net.draw(self.node, to).delay;
        let stop = theirs.stop.clone();
        let peer = connection.dialler.clone();
        theirs.jobs.spawn("memory stream", async move {
            let serving = async {
                sleep(delay).await;
                handler.stream(&peer, lane, kind, far).await;
            };
            tokio::select! {
                biased;
                () = stop.cancelled() => {}
                () = serving => {}
            }
        });
        Ok(ours)
    }
}

/// One arrival of a request.
struct Delivery {
    net: Arc<Net>,
    connection: Arc<Connection>,
    to: NodeId,
    lane: Lane,
    node: Node,
}

impl Delivery {
    async fn run(
        self,
        delay: Duration,
        request: Bytes,
        answers: mpsc::Sender<Result<Bytes, Refusal>>,
    ) {
        let stop = self.node.stop.clone();
        let arriving = async {
            sleep(delay).await;
            let from = self.connection.dialler.node;
            if self.net.is_cut(from, self.to) || self.connection.over.is_cancelled() {
                return;
            }
            let Some(handler) = self.node.handler else { return };
            let answer = handler.call(&self.connection.dialler, self.lane, request).await;
            let faults = self.net.draw(self.to, from);
            sleep(faults.delay).await;
            if !faults.lost && !self.net.is_cut(self.to, from) {
                // The caller may have given up.
                answers.send(answer).await.ok();
            }
        };

        // A stopped node cancels its handler. A broken connection does not stop a handler that has
        // begun, but its answer is lost.
        tokio::select! {
            biased;
            () = stop.cancelled() => {}
            () = arriving => {}
        }
    }
}

impl Transport for MemoryTransport {
    fn call(
        &self,
        to: NodeId,
        lane: Lane,
        request: Bytes,
        limit: Duration,
    ) -> BoxFuture<'static, Result<Bytes, CallError>> {
        self.clone().call_within(to, lane, request, Instant::now() + limit).boxed()
    }

    fn open(
        &self,
        to: NodeId,
        lane: Lane,
        kind: u8,
        limit: Duration,
    ) -> BoxFuture<'static, Result<Duplex, CallError>> {
        self.clone().open_within(to, lane, kind, Instant::now() + limit).boxed()
    }

    fn disconnect(&self, to: NodeId) {
        let us = self.node;
        self.net.lock().break_connections(|a, b| (a, b) == (us, to) || (a, b) == (to, us));
    }

    fn redial(&self, to: NodeId) {
        let us = self.node;
        self.net.lock().break_connections(|a, b| (a, b) == (us, to));
    }

    fn is_port_closed(&self, to: NodeId) -> BoxFuture<'static, bool> {
        let is_gone = !self.net.lock().nodes.contains_key(&to);
        let is_cut = self.net.is_cut(self.node, to) || self.net.is_cut(to, self.node);
        futures::future::ready(is_gone && !is_cut).boxed()
    }

    fn local_address(&self) -> Option<SocketAddr> {
        Some(self.net.address(self.node))
    }

    fn close(&self, _code: u32, _reason: &str) -> BoxFuture<'static, ()> {
        let mut state = self.net.lock();
        self.stop.cancel();
        let us = self.node;
        state.break_connections(|from, to| from == us || to == us);
        // Another node may have taken over this id.
        if state.nodes.get(&us).is_some_and(|node| node.stop.is_cancelled()) {
            state.nodes.remove(&us);
        }
        futures::future::ready(()).boxed()
    }
}
