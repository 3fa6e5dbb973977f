//! Detours around broken links: two members that do not reach each other talk through a third one
//! that reaches both (decision 34).
//!
//! At first, everything goes directly. If nothing of a node has answered for as long as a follower
//! waits for a heartbeat, the other members are asked for a circuit to it (`relay`). Then a
//! second QUIC endpoint, whose packets travel in circuits (`circuits`), takes over all lanes to
//! that node. It uses the same certificates, so the relay can neither read nor forge anything. The
//! direct route is tried every second, and used again as soon as it answers.
//!
//! # The steps of a detour
//!
//! 1. Every call passes `raft/transport/src/detour.rs` `Detours::call`, which normally takes the
//!    direct route: to `quic.rs`, or to the tests' network. If a node has not answered for as long
//!    as a follower waits for a heartbeat, `record_direct` starts the job `detour/route_watch.rs`
//!    `Watch::run` for it.
//! 2. The job tries the node once more (`probe`) and, at the same time, asks the other members for
//!    a circuit (`find`): `detour/relay.rs` `open` sends each of them a stream that names the node.
//! 3. A member that is asked (`relay`) opens a stream to that node directly and names the asking
//!    node on it (`far_end`); the node accepts (`relayed`). From then on the member passes frames
//!    on in both directions, until one side ends (`pass`).
//! 4. Each end keeps its half in `detour/circuits.rs`, which acts as the socket of a second QUIC
//!    endpoint: a packet is a frame, and an address stands for a node. `Watch::begin` sends all
//!    calls and streams to that node there. Handshake, certificates and lanes are the same as on
//!    the direct route, so the relay can neither read nor forge anything.
//! 5. The job tries the direct route every second, and goes back to it as soon as it answers
//!    (`resume_direct`). A circuit that ends, or through which nothing comes (`record_relayed`), is
//!    replaced by one through another relay, if there is one.
//!
//! # Rationale (decision 34)
//!
//! The relay carries QUIC packets in a stream, so the handshake, mutual TLS and limits are those of
//! a direct connection, and Raft does not notice. Relaying single messages would need a signature
//! on each, and would still let the relay read them. A relay can only drop or delay packets. It
//! must reach the far end directly, which rules out loops and also paths over two relays.

mod circuits;
mod relay;
mod route_watch;
#[cfg(feature = "testing")]
mod testing;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use futures::stream::{FuturesUnordered, StreamExt as _};
use nexus_rt::{Backoff, Clock, Jobs, lock};
use rustls::pki_types::CertificateDer;
use tokio::sync::{Semaphore, watch};
use tokio::time::Instant;

use self::circuits::{Circuits, address};
use self::relay::{CircuitError, KIND_RELAY, KIND_RELAYED, RELAYED_MAX};
use self::route_watch::{NoRelay, Watch};
use super::quic::{QuicConfig, QuicTransport, StartError};
use super::{
    CallError, ChannelBinding, Directory, Duplex, Handler, Hello, Lane, NodeId, Peer, Refusal,
    Transport,
};
use crate::identity::NodeIdentity;

/// The number of members that are asked for a circuit at once.
const ASKED_MAX: usize = 8;
/// The time for which a relay that delivered nothing is skipped, as long as there are others.
const FAILED_RELAY_TTL: Duration = Duration::from_secs(30);
/// The initial pause between searches for a relay to an unreachable node. A sleeping machine needs
/// no more searches: when it wakes, its own search ends the pause.
const SEARCH_PAUSE_MIN: Duration = Duration::from_millis(500);
/// The longest pause.
const SEARCH_PAUSE_MAX: Duration = Duration::from_secs(30);

/// The configuration of the detour transport.
#[derive(Debug)]
pub struct DetourConfig {
    /// This node.
    pub node: NodeId,
    /// The direct transport.
    pub direct: Arc<dyn Transport>,
    /// The node's key and certificate, which the far end checks.
    pub identity: NodeIdentity,
    /// The spawner for its jobs.
    pub jobs: Jobs,
    /// The clock of this machine.
    pub clock: Arc<dyn Clock>,
    /// The silence of a node after which a relay is searched for.
    pub silence: watch::Receiver<Duration>,
}

/// A transport that goes directly where it can, and through a relay where it cannot; clones share
/// it.
#[derive(Clone)]
pub struct Detours {
    shared: Arc<Shared>,
}

impl std::fmt::Debug for Detours {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let routes = lock(&self.shared.routes);
        let detours: Vec<_> =
            routes.iter().filter(|(_, route)| route.detour).map(|(node, _)| *node).collect();
        f.debug_struct("Detours").field("to", &detours).finish_non_exhaustive()
    }
}

/// The state shared by all parts of the detour transport.
pub(super) struct Shared {
    node: NodeId,
    direct: Arc<dyn Transport>,
    /// The endpoint whose packets travel in circuits.
    tunnel: QuicTransport,
    circuits: Arc<Circuits>,
    directory: Arc<dyn Directory>,
    jobs: Jobs,
    silence: watch::Receiver<Duration>,
    routes: Mutex<BTreeMap<NodeId, Route>>,
    /// Changes whenever a detour begins.
    begun: watch::Sender<u64>,
    relaying: Arc<Semaphore>,
}

/// The state of the route to a node.
#[derive(Debug)]
struct Route {
    /// The time of the node's last direct answer.
    answered: Option<Instant>,
    /// The time of the node's last answer through a relay, or of the start of the detour.
    carried: Option<Instant>,
    /// The time of the last call to the node.
    used: Option<Instant>,
    /// True if calls go through a relay.
    detour: bool,
    /// True if a job watches this route.
    watched: bool,
    /// No relay is searched for before this time, unless a silent node answers again.
    search_after: Option<Instant>,
    /// True if the current relay should be replaced.
    suspect: bool,
    pause: Backoff,
    /// Relays through which nothing came, and when that was.
    failed: BTreeMap<NodeId, Instant>,
}

impl Default for Route {
    fn default() -> Self {
        Self {
            answered: None,
            carried: None,
            used: None,
            detour: false,
            watched: false,
            search_after: None,
            suspect: false,
            pause: Backoff::new(SEARCH_PAUSE_MIN, SEARCH_PAUSE_MAX),
            failed: BTreeMap::new(),
        }
    }
}

/// Returns whether an error means that the node did not respond.
fn is_silence(error: &CallError) -> bool {
    match error {
        CallError::Unreachable { .. } | CallError::TimedOut { .. } | CallError::Broken { .. } => {
            true
        }
        CallError::Refused { .. } | CallError::TooLarge { .. } => false,
    }
}

/// The error of a direct call that was still waiting when a detour began.
fn switched_to_relay(node: NodeId, sent: bool) -> CallError {
    CallError::Broken { node, sent, cause: "the route switched to a relay".to_owned() }
}

fn silent_for(at: Option<Instant>, limit: Duration) -> bool {
    at.is_none_or(|at| at.elapsed() >= limit)
}

impl Detours {
    /// Creates the endpoint for detours; it uses no port.
    ///
    /// # Errors
    /// Fails if the identity cannot be used.
    pub fn new(config: DetourConfig, directory: Arc<dyn Directory>) -> Result<Self, StartError> {
        let DetourConfig { node, direct, identity, jobs, clock, silence } = config;
        let circuits = Arc::new(Circuits::new(node));
        let tunnel_directory = Arc::new(TunnelDirectory { directory: Arc::clone(&directory) });
        let quic = QuicConfig { bind: address(node), identity, jobs: jobs.clone(), clock };
        let tunnel =
            QuicTransport::with_socket(Arc::clone(&circuits) as _, quic, tunnel_directory)?;
        let relaying = Arc::new(Semaphore::new(RELAYED_MAX));
        let shared = Shared {
            node,
            direct,
            tunnel,
            circuits,
            directory,
            jobs,
            silence,
            routes: Mutex::default(),
            begun: watch::Sender::new(0),
            relaying,
        };
        Ok(Self { shared: Arc::new(shared) })
    }

    /// Serves relayed calls, and returns the handler that the direct transport must serve.
    pub fn serve(&self, handler: Arc<dyn Handler>) -> Arc<dyn Handler> {
        self.shared.tunnel.serve(Arc::clone(&handler));
        Arc::new(CircuitHandler { shared: Arc::clone(&self.shared), handler })
    }

    /// Returns the endpoint whose packets travel in circuits.
    pub fn tunnel(&self) -> &QuicTransport {
        &self.shared.tunnel
    }
}

impl Shared {
    /// Returns how long a node may give no sign of life before a relay is searched for.
    fn silence(&self) -> Duration {
        *self.silence.borrow()
    }

    fn is_on_detour(&self, node: NodeId) -> bool {
        lock(&self.routes).get(&node).is_some_and(|route| route.detour)
    }

    /// Waits until calls to a node take a detour.
    async fn detour_begins(&self, node: NodeId) {
        let mut begun = self.begun.subscribe();
        while !self.is_on_detour(node) {
            if begun.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }

    /// Records a call, and returns whether it takes a detour.
    fn takes_detour(&self, node: NodeId) -> bool {
        let mut routes = lock(&self.routes);
        let route = routes.entry(node).or_default();
        route.used = Some(Instant::now());
        route.detour
    }

    /// Updates the route from the result of a direct call.
    fn record_direct<T>(self: &Arc<Self>, node: NodeId, result: &Result<T, CallError>) {
        let mut routes = lock(&self.routes);
        let route = routes.entry(node).or_default();
        match result {
            Err(error) if is_silence(error) => {
                let early = route.search_after.is_some_and(|after| Instant::now() < after);
                if route.watched || early || !silent_for(route.answered, self.silence()) {
                    return;
                }
                route.watched = true;
            }
            Ok(_) | Err(_) => {
                let is_back = silent_for(route.answered, self.silence());
                route.answered = Some(Instant::now());
                if is_back {
                    // The node that is back may be a relay to others, so end all search pauses.
                    routes.values_mut().for_each(|route| route.search_after = None);
                }
                return;
            }
        }
        drop(routes);
        self.jobs.spawn("detour", Watch::new(Arc::clone(self), node).run());
    }

    /// Updates the relay's standing from the result of a relayed call.
    fn record_relayed<T>(&self, node: NodeId, result: &Result<T, CallError>) {
        let answered = !result.as_ref().is_err_and(is_silence);
        let newest = self.circuits.newest(node);
        let mut routes = lock(&self.routes);
        let route = routes.entry(node).or_default();
        if answered {
            route.carried = Some(Instant::now());
            return;
        }

        // A relay is suspect only after twice the silence that starts a detour.
        if !silent_for(route.carried, self.silence().saturating_mul(2)) {
            return;
        }
        // Restart the timer, or the next relay would be suspect at its first failure.
        route.carried = Some(Instant::now());
        if let Some((_, by)) = newest {
            // Keep the circuit until another one replaces it: its relay may only be busy.
            route.failed.insert(by, Instant::now());
            route.suspect = true;
            drop(routes);
            tracing::debug!(node = node.0, by = by.0, "no response through this relay");
            self.circuits.notify();
        }
    }

    /// Adds to an error that it happened on a detour.
    fn describe_relay(&self, error: CallError) -> CallError {
        let CallError::Unreachable { node, cause } = error else { return error };
        let cause = match self.circuits.newest(node) {
            Some((_, by)) => format!("through node {by}: {cause}"),
            None => format!("neither directly nor through another member: {cause}"),
        };
        CallError::Unreachable { node, cause }
    }

    /// Finds a circuit to a node: the current one unless it is suspect, or else the first that a
    /// member opens.
    async fn find(self: &Arc<Self>, node: NodeId) -> Result<(), NoRelay> {
        let newest = self.circuits.newest(node);
        let members = self.relays(node);
        if newest.is_some() && members.is_none() {
            return Ok(());
        }

        let found = self.ask(node, members.unwrap_or_default()).await;
        let Some((old, _)) = newest else { return found };
        // Close the old circuit only if a new one has replaced it.
        if found.is_ok() {
            self.circuits.end(node, old);
        }
        Ok(())
    }

    /// Returns the members to ask for a circuit to a node, the most promising first; `None` if a
    /// working circuit exists.
    fn relays(&self, node: NodeId) -> Option<Vec<NodeId>> {
        let has_one = self.circuits.newest(node).is_some();
        let mut members = self.directory.members();
        members.retain(|member| *member != node && *member != self.node);

        let mut routes = lock(&self.routes);
        let answered = |member: &NodeId| routes.get(member).and_then(|route| route.answered);
        members.sort_by_key(|member| std::cmp::Reverse(answered(member)));

        let route = routes.entry(node).or_default();
        if has_one && !std::mem::take(&mut route.suspect) {
            return None;
        }

        route.failed.retain(|_, at| at.elapsed() < FAILED_RELAY_TTL);
        let failed = |member: &NodeId| route.failed.contains_key(member);
        // Failed relays are asked only if there are no others, and no circuit to lose.
        if has_one || !members.iter().all(failed) {
            members.retain(|member| !failed(member));
        }
        members.truncate(ASKED_MAX);
        Some(members)
    }

    /// Asks members for a circuit to a node, and takes the first one.
    async fn ask(self: &Arc<Self>, node: NodeId, members: Vec<NodeId>) -> Result<(), NoRelay> {
        let mut asking: FuturesUnordered<_> =
            members
                .into_iter()
                .map(|by| async move {
                    (by, relay::open(self, by, KIND_RELAY, node, self.silence()).await)
                })
                .collect();

        let mut refusals = Vec::new();
        while let Some((by, opened)) = asking.next().await {
            match opened {
                Ok(duplex) => {
                    let circuit = self.circuits.add(node, by, true);
                    if self.is_on_detour(node) {
                        tracing::info!(node = node.0, by = by.0, "reached through another relay");
                    }
                    self.jobs.spawn("detour circuit", circuit.carry(duplex));
                    return Ok(());
                }
                Err(error) => refusals.push((by, error)),
            }
        }
        if refusals.is_empty() {
            return Err(NoRelay::NoOtherMember);
        }
        Err(NoRelay::AllFailed(refusals))
    }

    /// Records that a node has opened a circuit, so that it is worth searching for a relay to it
    /// again.
    fn record_alive(&self, node: NodeId) {
        if let Some(route) = lock(&self.routes).get_mut(&node) {
            route.search_after = None;
        }
    }

    /// Checks whether a node responds on the direct route.
    async fn probe(&self, node: NodeId) -> Result<(), CircuitError> {
        relay::open(self, node, KIND_RELAY, node, self.silence()).await.map(drop)
    }
}

impl Transport for Detours {
    fn call(
        &self,
        to: NodeId,
        lane: Lane,
        request: Bytes,
        limit: Duration,
    ) -> BoxFuture<'static, Result<Bytes, CallError>> {
        let shared = Arc::clone(&self.shared);
        async move {
            if shared.takes_detour(to) {
                let result = shared.tunnel.call(to, lane, request, limit).await;
                shared.record_relayed(to, &result);
                return result.map_err(|error| shared.describe_relay(error));
            }

            let result = tokio::select! {
                biased;
                result = shared.direct.call(to, lane, request, limit) => result,
                // Without this, a call on the broken direct route would wait until its timeout.
                () = shared.detour_begins(to) => return Err(switched_to_relay(to, true)),
            };
            shared.record_direct(to, &result);
            result
        }
        .boxed()
    }

    fn open(
        &self,
        to: NodeId,
        lane: Lane,
        kind: u8,
        limit: Duration,
    ) -> BoxFuture<'static, Result<Duplex, CallError>> {
        let shared = Arc::clone(&self.shared);
        async move {
            let detour = shared.takes_detour(to);
            let result = if detour {
                shared.tunnel.open(to, lane, kind, limit).await
            } else {
                tokio::select! {
                    biased;
                    result = shared.direct.open(to, lane, kind, limit) => result,
                    () = shared.detour_begins(to) => Err(switched_to_relay(to, false)),
                }
            };

            // Only failures are recorded. An opened stream proves nothing: no answer has arrived.
            if result.is_err() && detour {
                shared.record_relayed(to, &result);
            } else if result.is_err() {
                shared.record_direct(to, &result);
            }
            result.map_err(|error| if detour { shared.describe_relay(error) } else { error })
        }
        .boxed()
    }

    fn disconnect(&self, to: NodeId) {
        {
            let mut routes = lock(&self.shared.routes);
            // A running `Watch` may add the entry again. That job ends when no relay is left.
            routes.remove(&to);
        }
        self.shared.tunnel.disconnect(to);
        self.shared.direct.disconnect(to);
    }

    fn redial(&self, to: NodeId) {
        self.shared.tunnel.redial(to);
        self.shared.direct.redial(to);
    }

    fn is_port_closed(&self, to: NodeId) -> BoxFuture<'static, bool> {
        self.shared.direct.is_port_closed(to)
    }

    fn local_address(&self) -> Option<SocketAddr> {
        self.shared.direct.local_address()
    }

    fn close(&self, code: u32, reason: &str) -> BoxFuture<'static, ()> {
        let tunnel = self.shared.tunnel.close(code, reason);
        let direct = Arc::clone(&self.shared.direct);
        let reason = reason.to_owned();
        async move {
            // Close the tunnel first, because its closing packets travel over the direct transport.
            tunnel.await;
            direct.close(code, &reason).await;
        }
        .boxed()
    }
}

/// The direct transport's handler. It serves circuits, and passes the rest to the node's handler.
struct CircuitHandler {
    shared: Arc<Shared>,
    handler: Arc<dyn Handler>,
}

impl Handler for CircuitHandler {
    fn call(
        &self,
        from: &Peer,
        lane: Lane,
        request: Bytes,
    ) -> BoxFuture<'static, Result<Bytes, Refusal>> {
        self.handler.call(from, lane, request)
    }

    fn stream(&self, from: &Peer, lane: Lane, kind: u8, duplex: Duplex) -> BoxFuture<'static, ()> {
        let shared = Arc::clone(&self.shared);
        let node = from.node;
        match (lane, kind) {
            (Lane::Relay, KIND_RELAY) => {
                async move { relay::relay(&shared, node, duplex).await }.boxed()
            }
            (Lane::Relay, KIND_RELAYED) => {
                async move { relay::relayed(&shared, node, duplex).await }.boxed()
            }
            _ => self.handler.stream(from, lane, kind, duplex),
        }
    }

    fn join(
        &self,
        from: SocketAddr,
        binding: ChannelBinding,
        request: Bytes,
    ) -> BoxFuture<'static, Bytes> {
        self.handler.join(from, binding, request)
    }
}

/// The directory of the tunnel endpoint, which maps each node to its synthetic address.
struct TunnelDirectory {
    directory: Arc<dyn Directory>,
}

impl Directory for TunnelDirectory {
    fn hello(&self) -> Hello {
        self.directory.hello()
    }

    fn admit(&self, node: NodeId, spki: &[u8], lane: Lane) -> Result<(), Refusal> {
        self.directory.admit(node, spki, lane)
    }

    fn check_known(&self, node: NodeId) -> Result<(), Refusal> {
        self.directory.check_known(node)
    }

    fn may_have_left(&self, node: NodeId) -> bool {
        self.directory.may_have_left(node)
    }

    fn check_hello(&self, peer: &Hello) -> Result<(), Refusal> {
        self.directory.check_hello(peer)
    }

    fn refused_by(&self, node: NodeId, refusal: &Refusal) {
        self.directory.refused_by(node, refusal);
    }

    fn members(&self) -> Vec<NodeId> {
        self.directory.members()
    }

    fn addresses(&self, node: NodeId) -> Vec<SocketAddr> {
        vec![address(node)]
    }

    // A synthetic address must not be recorded as the node's real one.
    fn reached(&self, _node: NodeId, _at: SocketAddr) {}

    fn roots(&self) -> Vec<CertificateDer<'static>> {
        self.directory.roots()
    }

    fn former_roots(&self) -> Vec<CertificateDer<'static>> {
        self.directory.former_roots()
    }

    fn has_key(&self, node: NodeId, spki: &[u8]) -> bool {
        self.directory.has_key(node, spki)
    }
}
