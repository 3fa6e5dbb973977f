//! The first exchange on a connection: the peer's identity, the lane, and whether both are
//! acceptable.

use bytes::Bytes;
use minicbor::{Decode, Encode};

use super::{Lane, NodeId, Refusal, code};

/// The version of this protocol, raised only when two versions cannot talk to each other at all.
pub const PROTOCOL: u32 = 1;

/// A node's self-description, sent when a connection is made.
///
/// Fields are numbered, and a reader ignores those that it does not know, so new ones can be added.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
pub struct Hello {
    /// [`PROTOCOL`] of the sender.
    #[n(0)]
    pub protocol: u32,
    /// The cluster's id.
    #[n(1)]
    pub cluster: String,
    /// The sender's id.
    #[n(2)]
    pub node: NodeId,
    /// The sender's boot number.
    #[n(3)]
    pub boot: u64,
    /// The sender's nonce of this boot.
    #[n(4)]
    pub nonce: u64,
    /// Term and index of the last log entry on the sender's disk.
    #[n(5)]
    pub last_log: Option<(u64, u64)>,
    /// The snapshot format that the sender reads and writes.
    #[n(6)]
    #[cbor(default)]
    pub snapshot_format: u32,
    /// The highest state version that the sender supports.
    #[n(7)]
    #[cbor(default)]
    pub state_version: u32,
    /// The version of the sender's binary, for display.
    #[n(8)]
    #[cbor(default)]
    pub software: String,
    /// The sender's wall clock, to detect clocks that are wrong.
    #[n(9)]
    #[cbor(default)]
    pub wall_millis: u64,
    /// Boot numbers and nonces of the latest starts of the sender's folder, this one last. A copy
    /// of the folder shares only those from before it was made.
    #[n(10)]
    #[cbor(default)]
    pub starts: Vec<(u64, u64)>,
    /// The index of the last entry that the sender has applied.
    #[n(11)]
    #[cbor(default)]
    pub applied: u64,
    /// The checksums of that entry and of some before it, newest first; 0 if unknown.
    #[n(12)]
    #[cbor(default)]
    pub checksums: Vec<u32>,
    /// True if the sender is the only voter, so that no member can have applied more than its log.
    #[n(13)]
    #[cbor(default)]
    pub is_sole_voter: bool,
}

impl Hello {
    /// Returns the nonce that the sender's folder had at a boot, if the hello contains it.
    pub fn nonce_of(&self, boot: u64) -> Option<u64> {
        if boot == self.boot {
            return Some(self.nonce);
        }
        self.starts.iter().find(|(number, _)| *number == boot).map(|(_, nonce)| *nonce)
    }
}

/// The first frame of the dialling side.
#[derive(Debug, Encode, Decode)]
#[cbor(map)]
pub(crate) struct Greeting {
    #[n(0)]
    pub lane: u8,
    #[n(1)]
    pub hello: Hello,
}

/// A refusal as it is sent.
#[derive(Debug, Encode, Decode)]
#[cbor(map)]
struct WireRefusal {
    #[n(0)]
    code: u32,
    #[n(1)]
    text: String,
}

/// Encodes the first frame of the dialling side.
pub(crate) fn encode_greeting(lane: Lane, hello: Hello) -> Bytes {
    encode(&Greeting { lane: lane.code(), hello })
}

/// Reads the first frame of the dialling side.
pub(crate) fn decode_greeting(frame: &[u8]) -> Result<(Lane, Hello), Refusal> {
    let greeting: Greeting = minicbor::decode(frame).map_err(unreadable)?;
    let lane = Lane::from_code(greeting.lane).ok_or_else(|| {
        let text = format!("lane {} is unknown to this version", greeting.lane);
        Refusal::new(code::PROTOCOL, text)
    })?;
    Ok((lane, greeting.hello))
}

pub(crate) fn encode_hello(hello: &Hello) -> Bytes {
    encode(hello)
}

pub(crate) fn decode_hello(frame: &[u8]) -> Result<Hello, Refusal> {
    minicbor::decode(frame).map_err(unreadable)
}

pub(crate) fn encode_refusal(refusal: Refusal) -> Bytes {
    encode(&WireRefusal { code: refusal.code, text: refusal.text })
}

/// Decodes a refusal; an undecodable one is still a refusal.
pub(crate) fn decode_refusal(frame: &[u8]) -> Refusal {
    match minicbor::decode::<WireRefusal>(frame) {
        Ok(WireRefusal { code, text }) => Refusal { code, text },
        Err(error) => unreadable(error),
    }
}

/// Runs the checks that every connection needs, independent of the transport's owner. `proved` is
/// the node id in the peer's certificate.
pub(crate) fn check(ours: &Hello, peer: &Hello, proved: NodeId) -> Result<(), Refusal> {
    if peer.protocol != ours.protocol {
        let text = format!(
            "node {} speaks protocol version {}, node {} speaks {}: upgrade the older one",
            peer.node, peer.protocol, ours.node, ours.protocol
        );
        return Err(Refusal::new(code::PROTOCOL, text));
    }
    if peer.cluster != ours.cluster {
        let text = format!(
            "node {} belongs to cluster {}, node {} to cluster {}",
            peer.node, peer.cluster, ours.node, ours.cluster
        );
        return Err(Refusal::new(code::CLUSTER, text));
    }
    if peer.node != proved {
        let text = format!(
            "node {} presented the certificate of node {proved}: each needs its own",
            peer.node
        );
        return Err(Refusal::new(code::NODE, text));
    }
    if peer.node == ours.node {
        let text =
            format!("node {} was called by itself, or its folder is in use twice", ours.node);
        return Err(Refusal::new(code::NODE, text));
    }
    Ok(())
}

fn encode<T: Encode<()>>(value: &T) -> Bytes {
    let mut buffer = Vec::new();
    // Writing to memory cannot fail and the types have no encoder of their own.
    let Ok(()) = minicbor::encode(value, &mut buffer).map_err(|error| {
        tracing::error!("a message of the transport cannot be encoded: {error}");
    }) else {
        return Bytes::new();
    };
    buffer.into()
}

fn unreadable(error: minicbor::decode::Error) -> Refusal {
    Refusal::new(code::MALFORMED, format!("the first message cannot be read: {error}"))
}
