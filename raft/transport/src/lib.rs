//! Communication between the members of a cluster: short calls and long streams of frames, on
//! lanes.
//!
//! The contract is deliberately weak. A call may be lost before or after it was handled. A stream
//! keeps its frames in order until it breaks, and then the last ones may or may not have arrived.
//! The transport guarantees that:
//!
//! - a call on [`Lane::Rpc`] is handled at most once, so that the answer "nothing was written"
//!   stays true. QUIC without early data does so on all lanes; the in-process network repeats
//!   calls on the others, which Raft must tolerate;
//! - no byte of a frame reaches a handler before the peer has proved its key, the [`Directory`] has
//!   admitted that key, and both sides have accepted each other's [`Hello`];
//! - a [`CallError`] tells whether the request may have been handled
//!   ([`CallError::certainly_not_sent`]);
//! - every wait ends at the caller's limit;
//! - lanes do not wait for one another, and the length of a frame is checked before memory is
//!   allocated for it.
//!
//! [`quic`] is the real transport, and `memory` an in-process network with faults for tests.
//! [`detour`] relays around broken links in either. [`identity`] has keys, certificates and invite
//! codes, and [`shared_key`] the cipher for texts that only some members may read.

pub mod detour;
pub mod frame;
#[cfg(feature = "testing")]
pub mod fuzzing;
mod hello;
pub mod identity;
#[cfg(feature = "testing")]
pub mod memory;
pub mod quic;
pub mod shared_key;

use std::fmt;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
pub use frame::{Duplex, FrameReceiver, FrameSender, StreamError};
use futures::future::BoxFuture;
pub use hello::{Hello, PROTOCOL};
pub use nexus_ids::NodeId;
use rustls::pki_types::CertificateDer;

/// Bytes that only the two ends of one connection know; a join proof signs them.
pub type ChannelBinding = [u8; 32];

const KIB: usize = 1024;
const MIB: usize = 1024 * KIB;

/// The largest request and answer of a join: a key, a secret, a few certificates.
pub const JOIN_BYTES_MAX: usize = 64 * KIB;

/// Separate channels to a peer. Each has a connection of its own, so that none waits for another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Lane {
    /// The append stream, votes, pre-votes and transfer of leadership.
    Log,
    /// Heartbeats, which must not queue behind entries.
    Heartbeat,
    /// Snapshots and other bulk data, which fill a link for as long as they last.
    Snapshot,
    /// Forwarded proposals, read indexes, status.
    Rpc,
    /// Circuits between two nodes, at most one of which is an end of this connection.
    Relay,
}

impl Lane {
    /// All lanes, in the order of their codes.
    pub const ALL: [Self; 5] = [Self::Log, Self::Heartbeat, Self::Snapshot, Self::Rpc, Self::Relay];

    /// Returns the size in bytes of the largest frame that the lane carries.
    ///
    /// - log: a batch of a megabyte plus one entry, with room for the batch to grow;
    /// - heartbeat: no entries, so anything larger is a mistake;
    /// - snapshot: a chunk of a file, small enough that a slow link shows progress;
    /// - rpc: many times the largest entry, and the status of a large cluster;
    /// - relay: a packet, which is at most 1,472 bytes, or the text of a refusal.
    #[must_use]
    pub const fn frame_bytes_max(self) -> usize {
        match self {
            Self::Log => 8 * MIB,
            Self::Heartbeat => 64 * KIB,
            Self::Snapshot | Self::Rpc => 4 * MIB,
            Self::Relay => 16 * KIB,
        }
    }

    /// Returns the lane's name for messages.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Log => "log",
            Self::Heartbeat => "heartbeat",
            Self::Snapshot => "snapshot",
            Self::Rpc => "rpc",
            Self::Relay => "relay",
        }
    }

    pub(crate) const fn code(self) -> u8 {
        match self {
            Self::Log => 1,
            Self::Heartbeat => 2,
            Self::Snapshot => 3,
            Self::Rpc => 4,
            Self::Relay => 5,
        }
    }

    pub(crate) fn from_code(code: u8) -> Option<Self> {
        Self::ALL.into_iter().find(|lane| lane.code() == code)
    }
}

impl fmt::Display for Lane {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// The far end of an accepted connection.
#[derive(Clone, Debug)]
pub struct Peer {
    /// The node that its certificate names.
    pub node: NodeId,
    /// The hello that the peer sent when it connected.
    pub hello: Hello,
    /// The address that it connected from.
    pub address: SocketAddr,
}

/// Codes of refusals. They are sent to peers, so their meaning never changes.
pub mod code {
    /// The node is stopping.
    pub const SHUTDOWN: u32 = 0;
    /// No client certificate on a connection that needs one.
    pub const NO_CERTIFICATE: u32 = 1;
    /// The certificate is not acceptable.
    pub const CERTIFICATE: u32 = 2;
    /// Another protocol version.
    pub const PROTOCOL: u32 = 3;
    /// Another cluster.
    pub const CLUSTER: u32 = 4;
    /// The node id in the hello, in the certificate and the one that was dialled differ.
    pub const NODE: u32 = 5;
    /// Newer connections of the same node and lane have replaced this one.
    pub const SUPERSEDED: u32 = 6;
    /// The connection seemed dead, or the transport's owner wanted a new one.
    pub const REDIAL: u32 = 7;
    /// Bytes that violate the protocol.
    pub const MALFORMED: u32 = 8;
    /// Too many at once; try later.
    pub const BUSY: u32 = 9;
    /// A frame above the limit of its lane.
    pub const TOO_LARGE: u32 = 10;
    /// The exchange is complete.
    pub const DONE: u32 = 11;
    /// This node has founded another cluster, of which the caller is not a member.
    pub const MOVED_ON: u32 = 12;
    /// The first code whose meaning is up to the owner of the transport.
    pub const OWNER: u32 = 1000;
}

/// A refusal with a code for programs and a text for people.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text} (code {code})")]
pub struct Refusal {
    /// One of [`code`], or the owner's own from [`code::OWNER`] on.
    pub code: u32,
    /// The problem and its fix.
    pub text: String,
}

impl Refusal {
    /// Makes a refusal.
    #[must_use]
    pub fn new(code: u32, text: impl Into<String>) -> Self {
        Self { code, text: text.into() }
    }
}

/// A failed call or stream.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CallError {
    /// Nothing was sent: there is no address or no connection, or the node is not dialled again
    /// yet.
    #[error("node {node} cannot be reached: {cause}")]
    Unreachable {
        /// The node that was called.
        node: NodeId,
        /// The reason.
        cause: String,
    },
    /// The time limit was reached.
    #[error("node {node} did not answer in time ({})", sent_word(*sent))]
    TimedOut {
        /// The node that was called.
        node: NodeId,
        /// True if the request may have arrived.
        sent: bool,
    },
    /// The connection broke.
    #[error("connection to node {node} broke ({}): {cause}", sent_word(*sent))]
    Broken {
        /// The node that was called.
        node: NodeId,
        /// True if the request may have arrived.
        sent: bool,
        /// The reason.
        cause: String,
    },
    /// The peer refused the connection or the request; the text is its own.
    #[error("node {node} refused: {text} (code {code})")]
    Refused {
        /// The node that was called.
        node: NodeId,
        /// The code of the refusal.
        code: u32,
        /// The peer's message.
        text: String,
        /// True if the peer refused the request itself; false if it refused the connection before
        /// that.
        sent: bool,
    },
    /// The request or the answer exceeds the limit of its lane.
    #[error("frame of {bytes} bytes for node {node} is above the limit of {limit}")]
    TooLarge {
        /// The node that was called.
        node: NodeId,
        /// The size of the frame.
        bytes: usize,
        /// The limit of the lane.
        limit: usize,
        /// True if the answer was too large, which means that the request was sent.
        sent: bool,
    },
}

impl CallError {
    /// Returns whether the request certainly never reached a handler.
    #[must_use]
    pub fn certainly_not_sent(&self) -> bool {
        match self {
            Self::Unreachable { .. } => true,
            Self::TimedOut { sent, .. }
            | Self::Broken { sent, .. }
            | Self::Refused { sent, .. }
            | Self::TooLarge { sent, .. } => !sent,
        }
    }

    /// Returns the node that was called.
    #[must_use]
    pub fn node(&self) -> NodeId {
        match self {
            Self::Unreachable { node, .. }
            | Self::TimedOut { node, .. }
            | Self::Broken { node, .. }
            | Self::Refused { node, .. }
            | Self::TooLarge { node, .. } => *node,
        }
    }
}

fn sent_word(sent: bool) -> &'static str {
    if sent { "sent" } else { "not sent" }
}

/// A client for calls and streams to other nodes.
pub trait Transport: Send + Sync + fmt::Debug + 'static {
    /// Sends one request and returns its answer, within `limit`.
    fn call(
        &self,
        to: NodeId,
        lane: Lane,
        request: Bytes,
        limit: Duration,
    ) -> BoxFuture<'static, Result<Bytes, CallError>>;

    /// Opens a long stream of frames both ways; `kind` reaches the peer's handler at once.
    ///
    /// `limit` applies only to the opening. The stream lives until both halves are dropped, or it
    /// breaks. If the peer vanishes, it breaks within the idle limit of the connection.
    fn open(
        &self,
        to: NodeId,
        lane: Lane,
        kind: u8,
        limit: Duration,
    ) -> BoxFuture<'static, Result<Duplex, CallError>>;

    /// Drops all connections to and from a node, and forgets failed dials; the next use dials
    /// again.
    fn disconnect(&self, to: NodeId);

    /// Drops the connections that this node has dialled to another; the next use dials again.
    fn redial(&self, to: NodeId);

    /// Returns whether the machine of a connected node reports that the node's port is closed.
    ///
    /// The report is not authenticated, and `false` does not mean that the node is running.
    fn is_port_closed(&self, _to: NodeId) -> BoxFuture<'static, bool> {
        Box::pin(std::future::ready(false))
    }

    /// Returns the address at which peers can reach this node, if there is one.
    fn local_address(&self) -> Option<SocketAddr>;

    /// Closes all connections, with a code and a reason for the peers, and accepts no more.
    fn close(&self, code: u32, reason: &str) -> BoxFuture<'static, ()>;
}

/// The handler for calls and streams from other nodes.
pub trait Handler: Send + Sync + 'static {
    /// Answers one request.
    fn call(
        &self,
        from: &Peer,
        lane: Lane,
        request: Bytes,
    ) -> BoxFuture<'static, Result<Bytes, Refusal>>;

    /// Serves a long stream; it ends when the returned future does.
    fn stream(&self, from: &Peer, lane: Lane, kind: u8, duplex: Duplex) -> BoxFuture<'static, ()>;

    /// Answers the one request of a machine that has no certificate yet.
    ///
    /// `binding` belongs to this connection: a valid proof over it (see
    /// [`crate::identity::join_proof_is_valid`]) shows that the sender holds the key it names.
    fn join(
        &self,
        from: SocketAddr,
        binding: ChannelBinding,
        request: Bytes,
    ) -> BoxFuture<'static, Bytes>;
}

/// The membership information that the transport needs from its owner. All methods are cheap and
/// never block.
pub trait Directory: Send + Sync + 'static {
    /// Returns this node's current hello.
    fn hello(&self) -> Hello;

    /// Checks whether a key may act as a node on a lane.
    ///
    /// Both sides ask this when a connection is made, and the accepting side again with each new
    /// call and stream.
    ///
    /// # Errors
    ///
    /// A [`Refusal`] that the peer is shown.
    fn admit(&self, node: NodeId, spki: &[u8], lane: Lane) -> Result<(), Refusal>;

    /// Checks that a node which connects with a verified certificate is part of this node's
    /// history. It is called before [`Self::admit`].
    ///
    /// # Errors
    ///
    /// A [`Refusal`] that the peer is shown.
    fn check_known(&self, _node: NodeId) -> Result<(), Refusal> {
        Ok(())
    }

    /// Returns whether a node that is not a member may have been one.
    fn may_have_left(&self, _node: NodeId) -> bool {
        true
    }

    /// Checks a peer's hello against the records about the peer. Its node id, cluster and protocol
    /// version have already been checked.
    ///
    /// # Errors
    ///
    /// A [`Refusal`] that the peer is shown.
    fn check_hello(&self, peer: &Hello) -> Result<(), Refusal>;

    /// Reports that a node has refused this node's hello. The dial may still try other addresses.
    fn refused_by(&self, _node: NodeId, _refusal: &Refusal) {}

    /// Returns the other members.
    fn members(&self) -> Vec<NodeId>;

    /// Returns the addresses of a node, best first.
    fn addresses(&self, node: NodeId) -> Vec<SocketAddr>;

    /// Reports that a node was reached at an address that was dialled.
    fn reached(&self, node: NodeId, at: SocketAddr);

    /// Reports that a node has connected from an address, which is a hint where it listens.
    fn connected_from(&self, _node: NodeId, _from: SocketAddr) {}

    /// Returns the certificates of the authorities that are accepted now.
    fn roots(&self) -> Vec<CertificateDer<'static>>;

    /// Returns the former authorities, and their cross-signatures of their successors. These let a
    /// node that has not heard of the change accept this node.
    fn former_roots(&self) -> Vec<CertificateDer<'static>> {
        Vec::new()
    }

    /// Returns the certificates that lead from the authorities of old invites to the former ones.
    /// They are only presented to joining machines. This node does not trust them.
    fn roots_for_invites(&self) -> Vec<CertificateDer<'static>> {
        Vec::new()
    }

    /// Returns whether the membership records this key for a node. Then it does not matter which
    /// authority has certified it, or when.
    fn has_key(&self, _node: NodeId, _spki: &[u8]) -> bool {
        false
    }
}
