//! A UDP proxy between the nodes of one machine, for network partitions without root.
//!
//! Each node advertises an address of the proxy (`advertise` in its settings). The proxy forwards
//! packets in both directions, except between partitioned nodes. HTTP does not pass through it, so
//! clients can always reach their node.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket as StdUdpSocket};
use std::ops::Range;
use std::sync::{Arc, Mutex, PoisonError};

use nexus_rt::Jobs;
use serde_json::json;
use tokio::net::UdpSocket;

use crate::process::Setup;

/// The receive buffer size, which fits any UDP packet.
const PACKET_BYTES_MAX: usize = 64 * 1024;

/// The ports of the nodes. They are below those that the system gives to sockets with port 0.
const NODE_PORTS: Range<u16> = 20_000..30_000;

/// The proxy for all nodes of a cluster.
#[derive(Debug)]
pub struct UdpProxy {
    addresses: Vec<Addresses>,
    blocked: Arc<Mutex<BTreeSet<[usize; 2]>>>,
    jobs: Jobs,
    _claims: Vec<TcpListener>,
}

/// The address that a node listens on, and the proxy address that it advertises.
#[derive(Debug, Clone, Copy)]
struct Addresses {
    node: SocketAddr,
    advertised: SocketAddr,
}

impl UdpProxy {
    /// Starts a proxy for this many nodes.
    ///
    /// # Panics
    /// When no port is free.
    pub fn new(nodes: usize) -> Self {
        let free = || StdUdpSocket::bind("127.0.0.1:0").expect("a port is free");
        let address = |socket: &StdUdpSocket| socket.local_addr().expect("it is bound");
        let fronts: Vec<StdUdpSocket> = (0..nodes).map(|_| free()).collect();
        let (places, _claims) = claim_ports(nodes);
        let addresses = fronts.iter().zip(places);
        let addresses =
            addresses.map(|(front, node)| Addresses { node, advertised: address(front) }).collect();
        let proxy = Self { addresses, blocked: Arc::default(), jobs: Jobs::new(), _claims };
        for (index, front) in fronts.into_iter().enumerate() {
            front.set_nonblocking(true).expect("a socket can be so");
            let front = UdpSocket::from_std(front).expect("there is a runtime");
            let front = Forwarder {
                index,
                addresses: proxy.addresses.clone(),
                socket: Arc::new(front),
                blocked: Arc::clone(&proxy.blocked),
                jobs: proxy.jobs.clone(),
            };
            proxy.jobs.spawn("cable", front.serve());
        }
        proxy
    }

    /// Returns the setup that makes a node reachable only through the proxy.
    pub fn setup(&self, index: usize) -> Setup {
        let Addresses { node, advertised } = self.addresses[index];
        let settings =
            json!({"timing": "wired", "rateLimit": 0, "advertise": [advertised.to_string()]});
        Setup { settings, cluster: Some(node.to_string()), ..Setup::default() }
    }

    /// Blocks traffic between two nodes.
    pub fn partition(&self, one: usize, other: usize) {
        let mut blocked = self.blocked.lock().unwrap_or_else(PoisonError::into_inner);
        blocked.insert([one.min(other), one.max(other)]);
    }

    /// Blocks traffic between a node and all others.
    pub fn isolate(&self, index: usize) {
        for other in (0..self.addresses.len()).filter(|other| *other != index) {
            self.partition(index, other);
        }
    }

    /// Removes all partitions.
    pub fn heal(&self) {
        self.blocked.lock().unwrap_or_else(PoisonError::into_inner).clear();
    }
}

/// Claims free UDP ports for nodes that start later, until the listeners are dropped.
///
/// # Panics
/// When no port is free.
pub fn claim_ports(count: usize) -> (Vec<SocketAddr>, Vec<TcpListener>) {
    // The peers of an ended test may still send to its ports for a moment.
    let ports = NODE_PORTS.cycle().skip(std::process::id() as usize * 7 % NODE_PORTS.len());
    let ports = ports.take(NODE_PORTS.len());
    let (addresses, claims): (Vec<_>, Vec<_>) = ports.filter_map(claim).take(count).unzip();
    assert_eq!(addresses.len(), count, "no port is free");
    (addresses, claims)
}

/// Claims a UDP port. The TCP listener on the same number keeps other tests from choosing it.
fn claim(port: u16) -> Option<(SocketAddr, TcpListener)> {
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
    let listener = TcpListener::bind(address).ok()?;
    StdUdpSocket::bind(address).ok().map(|_| (address, listener))
}

/// Listens on one node's advertised address.
struct Forwarder {
    index: usize,
    addresses: Vec<Addresses>,
    socket: Arc<UdpSocket>,
    blocked: Arc<Mutex<BTreeSet<[usize; 2]>>>,
    jobs: Jobs,
}

impl Forwarder {
    /// Forwards packets to the node, through one socket per sender, which receives the replies.
    async fn serve(self) {
        let mut upstreams: BTreeMap<SocketAddr, Arc<UdpSocket>> = BTreeMap::new();
        let mut packet = vec![0; PACKET_BYTES_MAX];
        while let Some((length, from)) = self.next(&mut packet).await {
            let upstream = match upstreams.get(&from) {
                Some(upstream) => Arc::clone(upstream),
                None => {
                    let Some(upstream) = self.upstream(from).await else { continue };
                    upstreams.insert(from, Arc::clone(&upstream));
                    upstream
                }
            };
            if let Some(bytes) = packet.get(..length)
                && self.is_allowed(from)
            {
                // QUIC tolerates a lost packet.
                upstream.send(bytes).await.ok();
            }
        }
    }

    async fn next(&self, packet: &mut [u8]) -> Option<(usize, SocketAddr)> {
        let token = self.jobs.token();
        loop {
            match token.run_until_cancelled(self.socket.recv_from(packet)).await? {
                Ok(received) => return Some(received),
                // The error is about an earlier packet that could not be delivered.
                Err(_unreachable) => {}
            }
        }
    }

    /// Opens the upstream socket for the sender `from`, and starts forwarding its replies.
    async fn upstream(&self, from: SocketAddr) -> Option<Arc<UdpSocket>> {
        let upstream = Arc::new(UdpSocket::bind("127.0.0.1:0").await.ok()?);
        upstream.connect(self.addresses[self.index].node).await.ok()?;
        let back = ReturnPath {
            upstream: Arc::clone(&upstream),
            front: Arc::clone(&self.socket),
            from,
            pair: self.pair(from),
            blocked: Arc::clone(&self.blocked),
        };
        let token = self.jobs.token();
        self.jobs.spawn("cable back", async move {
            token.run_until_cancelled(back.serve()).await;
        });
        Some(upstream)
    }

    /// Returns the indexes of the sender and this node, or `None` if the sender is not a node.
    fn pair(&self, from: SocketAddr) -> Option<[usize; 2]> {
        let other = self.addresses.iter().position(|end| end.node == from)?;
        Some([self.index.min(other), self.index.max(other)])
    }

    fn is_allowed(&self, from: SocketAddr) -> bool {
        is_allowed(&self.blocked, self.pair(from))
    }
}

/// Forwards a node's replies to one sender.
struct ReturnPath {
    upstream: Arc<UdpSocket>,
    front: Arc<UdpSocket>,
    from: SocketAddr,
    pair: Option<[usize; 2]>,
    blocked: Arc<Mutex<BTreeSet<[usize; 2]>>>,
}

impl ReturnPath {
    async fn serve(self) {
        let mut packet = vec![0; PACKET_BYTES_MAX];
        loop {
            let Ok(length) = self.upstream.recv(&mut packet).await else { continue };
            if let Some(bytes) = packet.get(..length)
                && is_allowed(&self.blocked, self.pair)
            {
                self.front.send_to(bytes, self.from).await.ok();
            }
        }
    }
}

fn is_allowed(blocked: &Mutex<BTreeSet<[usize; 2]>>, pair: Option<[usize; 2]>) -> bool {
    let blocked = blocked.lock().unwrap_or_else(PoisonError::into_inner);
    pair.is_none_or(|pair| !blocked.contains(&pair))
}
