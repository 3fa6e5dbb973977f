//! The messages between members. Fields are numbered, and unknown fields are ignored.
//!
//! `network` sends them, and `server` answers them.
//!
//! Members with different state versions still exchange Raft's messages, `Ping`, `Status`,
//! `Addresses` and `Ask`, until all are upgraded. Their encodings must stay readable for every
//! release, and the optional fields that some releases leave out must stay optional.

mod consensus;
pub(crate) mod status;

use bytes::Bytes;
use minicbor::bytes::ByteVec;
use minicbor::{Decode, Encode};
use nexus_domain::digest::Digests;
use nexus_domain::{NodeId, Rejection, Reply};

pub(crate) use self::consensus::{WireAppend, WireAppendAnswer, WireStreamAnswer, WireVoteRequest};
use crate::snapshot::manifest::Manifest;
use crate::snapshot::receive::Missing;
use crate::wire::{WireLogId, WireVote};

/// The first byte of the long stream that carries append requests.
pub(crate) const KIND_APPEND: u8 = 1;
/// The first byte of a long stream that is passed to the application.
pub(crate) const KIND_APPLICATION: u8 = 16;
/// The first byte of a long stream that carries a request of an agent token's client.
pub(crate) const KIND_TOKEN: u8 = 17;

/// A request on a short stream.
#[derive(Debug, Encode, Decode)]
pub(crate) enum Call {
    /// One append request: a heartbeat, or entries outside a stream.
    #[n(0)]
    Append(#[n(0)] WireAppend),
    /// A request for a vote.
    #[n(1)]
    Vote(#[n(0)] WireVoteRequest),
    /// Asks whether a vote would be granted.
    #[n(2)]
    PreVote(#[n(0)] WireVoteRequest),
    /// The leader hands leadership over.
    #[n(3)]
    Transfer {
        #[n(0)]
        from: WireVote,
        #[n(1)]
        to: NodeId,
        #[n(2)]
        last: Option<WireLogId>,
    },
    /// Offers a snapshot.
    #[n(4)]
    Offer {
        #[n(0)]
        vote: WireVote,
        #[n(1)]
        manifest: Manifest,
    },
    /// A piece of one of the snapshot's files.
    #[n(5)]
    Chunk {
        #[n(0)]
        id: String,
        #[n(1)]
        file: u32,
        #[n(2)]
        offset: u64,
        #[cbor(n(3), with = "crate::wire::bytes_codec")]
        bytes: Bytes,
    },
    /// The snapshot is complete: check and install it.
    #[n(6)]
    Install {
        #[n(0)]
        id: String,
        #[n(1)]
        vote: WireVote,
    },
    /// A proposal for the leader, encoded by the domain's codec.
    #[n(7)]
    Propose(#[cbor(n(0), with = "crate::wire::bytes_codec")] Bytes),
    /// Asks for the index that a linearizable read must wait for, with the sender's durable vote.
    #[n(8)]
    ReadIndex(#[n(0)] Option<WireVote>),
    /// Asks for the leader's view of the cluster.
    #[n(9)]
    Status,
    /// A machine wants to join; the member that it found passes this on to the leader.
    #[n(10)]
    Admit(#[n(0)] JoinRequest),
    /// Asks for the addresses of the members, as far as the receiver knows them.
    #[n(12)]
    Addresses,
    /// Asks for the certificate of an admitted machine.
    #[n(11)]
    Certify {
        #[n(0)]
        node: NodeId,
    },
    /// The leader asks for the digests at an index, or reports those that most members have there.
    #[n(14)]
    Digest {
        #[n(0)]
        index: u64,
        #[n(1)]
        majority: Option<WireDigests>,
    },
    /// The sender is about to sleep.
    #[n(15)]
    Sleep,
    /// The sender is about to stop.
    #[n(16)]
    Stop,
    /// Checks liveness, and asks for the leader.
    #[n(20)]
    Ping,
    /// An appointed signer asks for the key of the cluster's authority.
    #[n(21)]
    Key,
    /// An application call, which is passed to the receiver's handler.
    #[n(22)]
    Ask(#[cbor(n(0), with = "crate::wire::bytes_codec")] Bytes),
    /// Several proposals for the leader.
    #[n(23)]
    ProposeBatch(#[n(0)] Vec<ByteVec>),
    /// Asks for the vote on the receiver's disk, to confirm a read.
    #[n(24)]
    DurableVote,
    /// The sender is a voter that is about to sleep or stop, so the leader should manage without
    /// its vote.
    #[n(25)]
    HandOver,
    /// The sender is the only signer, and is about to leave the cluster.
    #[n(26)]
    AppointSigner,
    /// Asks how far the receiver has applied the log, to choose the source of a conversion.
    #[n(27)]
    Applied,
    /// Asks for the manifest of a snapshot that reaches at least to an index.
    #[n(28)]
    DescribeSnapshot {
        #[n(0)]
        from: u64,
    },
    /// Asks for a piece of one of that snapshot's files.
    #[n(29)]
    ReadChunk {
        #[n(0)]
        id: String,
        #[n(1)]
        file: u32,
        #[n(2)]
        offset: u64,
        #[n(3)]
        length: u64,
    },
}

impl Call {
    /// Returns whether the call makes sense only between nodes with the same state version.
    pub(crate) fn needs_same_rules(&self) -> bool {
        matches!(
            self,
            Self::Propose(_)
                | Self::ProposeBatch(_)
                | Self::ReadIndex(_)
                | Self::Admit(_)
                | Self::Digest { .. }
                | Self::DescribeSnapshot { .. }
                | Self::ReadChunk { .. }
        )
    }
}

/// The answer to a [`Call`].
#[derive(Debug, Encode, Decode)]
pub(crate) enum Answer {
    /// The answer to an append request, with the follower's suspend-aware and wall clocks, whether
    /// its machine is portable, and its conflicts if it has any.
    #[n(0)]
    Append(
        #[n(0)] WireAppendAnswer,
        #[n(1)] Option<ClockReading>,
        #[n(2)] Option<u64>,
        #[n(3)] Option<bool>,
        #[n(4)] Option<Vec<status::Conflict>>,
    ),
    /// The answer to a vote or pre-vote.
    #[n(1)]
    Vote {
        #[n(0)]
        vote: WireVote,
        #[n(1)]
        granted: bool,
        #[n(2)]
        last: Option<WireLogId>,
    },
    /// The answer to a transfer: `None` if accepted, or the reason for refusing.
    #[n(2)]
    Transfer(#[n(0)] Option<String>),
    /// The answer to a snapshot offer: the missing parts.
    #[n(3)]
    OfferAccepted {
        #[n(0)]
        id: String,
        #[n(1)]
        missing: Vec<Missing>,
    },
    /// The call has succeeded and has no result, such as the writing of a chunk.
    #[n(4)]
    Written,
    /// The snapshot is installed, or the receiver has a higher vote.
    #[n(5)]
    Installed {
        #[n(0)]
        vote: WireVote,
    },
    /// The proposal was applied on the leader.
    #[n(6)]
    Proposed {
        #[n(0)]
        index: u64,
        #[n(1)]
        outcome: WireOutcome,
    },
    /// This node does not lead; it knows of this leader (0: none).
    #[n(7)]
    NotLeader {
        #[n(0)]
        leader: NodeId,
        /// True if the proposal may already have been written.
        #[n(1)]
        maybe_written: bool,
    },
    /// The index that a read must wait for.
    #[n(8)]
    ReadIndex {
        #[n(0)]
        index: u64,
    },
    /// The leader's view of the cluster.
    #[n(9)]
    Status(#[n(0)] status::Status),
    /// The call failed, for the given reason.
    #[n(10)]
    Failed {
        #[n(0)]
        text: String,
        /// True if the same request may be retried.
        #[n(1)]
        retryable: bool,
        /// True if the node does not know an application call.
        #[cbor(n(2), default)]
        is_unsupported: bool,
    },
    /// The answer to a join.
    #[n(11)]
    Joined(#[n(0)] JoinAnswer),
    /// The members' addresses, and the authority that certifies them, if the state has one.
    #[n(13)]
    Addresses(#[n(0)] Vec<MemberAddresses>, #[n(1)] Option<CurrentAuthority>),
    /// A certificate (DER).
    #[n(12)]
    Certificate(#[cbor(n(0), with = "minicbor::bytes")] Vec<u8>),
    /// The digests that are kept for the index, if any.
    #[n(14)]
    Digest {
        #[n(0)]
        kept: Option<WireDigests>,
    },
    /// The answer to a ping.
    #[n(20)]
    Pong {
        /// The leader that this node knows of (0: none).
        #[n(0)]
        leader: NodeId,
    },
    /// The key of the cluster's authority, for a signer.
    #[n(21)]
    Key(#[n(0)] AuthorityKey),
    /// The answer to an application call.
    #[n(22)]
    AskReply(#[cbor(n(0), with = "crate::wire::bytes_codec")] Bytes),
    /// The encoded answer to each proposal of a batch, in order.
    #[n(23)]
    ProposedBatch(#[n(0)] Vec<ByteVec>),
    /// The vote on this node's disk, if it has voted.
    #[n(24)]
    DurableVote(#[n(0)] Option<WireVote>),
    /// The index of the last entry that this node has applied.
    #[n(25)]
    Applied {
        #[n(0)]
        index: u64,
    },
    /// The manifest of this node's newest snapshot.
    #[n(26)]
    Snapshot(#[n(0)] Manifest),
    /// A piece of one of that snapshot's files.
    #[n(27)]
    Chunk(#[cbor(n(0), with = "crate::wire::bytes_codec")] Bytes),
}

/// The cluster's authority, as a member's state records it.
#[derive(Debug, Encode, Decode)]
pub(crate) struct CurrentAuthority {
    /// The number of authorities before it.
    #[n(0)]
    pub(crate) generation: u32,
    /// Its certificate (DER).
    #[cbor(n(1), with = "minicbor::bytes")]
    pub(crate) certificate: Vec<u8>,
}

/// The key of the cluster's authority, and its certificate. Nothing prints it.
#[derive(Encode, Decode)]
pub(crate) struct AuthorityKey {
    #[n(0)]
    pub(crate) key_pem: String,
    #[cbor(n(1), with = "minicbor::bytes")]
    pub(crate) certificate: Vec<u8>,
}

impl std::fmt::Debug for AuthorityKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("AuthorityKey(..)")
    }
}

/// The time on the suspend-aware clock of one node; only that node can interpret it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct ClockReading {
    /// The node's boot number: the clock may start again at zero with each boot.
    #[n(0)]
    pub(crate) boot: u64,
    /// Suspend-aware milliseconds.
    #[n(1)]
    pub(crate) millis: u64,
}

/// The time of a quorum's last acknowledgement of its leader, in a form that the receiver can
/// convert to its own clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct WireQuorum {
    /// Every write acknowledged before that time is at or below this index.
    #[n(0)]
    pub(crate) commit: u64,
    /// A clock reading of the receiver, from an acknowledgement that had arrived before that time.
    #[n(1)]
    pub(crate) echo: ClockReading,
    /// The time from the arrival of that reading to the quorum's acknowledgement.
    #[n(2)]
    pub(crate) after_millis: u64,
    /// The index up to which every member has the log.
    #[n(3)]
    pub(crate) min_replicated: Option<u64>,
}

/// The digests of a state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct WireDigests {
    #[cbor(n(0), with = "minicbor::bytes")]
    content: [u8; 32],
    #[cbor(n(1), with = "minicbor::bytes")]
    bookkeeping: [u8; 32],
}

impl From<Digests> for WireDigests {
    fn from(digests: Digests) -> Self {
        Self { content: digests.content, bookkeeping: digests.bookkeeping }
    }
}

impl From<WireDigests> for Digests {
    fn from(wire: WireDigests) -> Self {
        Self { content: wire.content, bookkeeping: wire.bookkeeping }
    }
}

/// The addresses at which a member may be reached.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct MemberAddresses {
    #[n(0)]
    pub(crate) node: NodeId,
    #[n(1)]
    pub(crate) addresses: Vec<String>,
}

/// A join request or its answer, with the sender's state version. Releases up to 0.28 send both
/// without it, so neither side can read the other's, and no invite is used up.
#[derive(Debug, Encode, Decode)]
pub(crate) struct Versioned<T> {
    #[n(0)]
    pub(crate) state_version: u32,
    #[n(1)]
    pub(crate) message: T,
}

/// The join request of a machine that has no certificate yet.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct JoinRequest {
    /// The public part of the invite.
    #[n(0)]
    pub(crate) invite: String,
    /// The secret part; it never gets into the log.
    #[cbor(n(1), with = "minicbor::bytes")]
    pub(crate) secret: Vec<u8>,
    /// The machine's public key.
    #[cbor(n(2), with = "minicbor::bytes")]
    pub(crate) public_key: Vec<u8>,
    /// The proof over the connection's channel binding; empty when a member passes the request on.
    #[cbor(n(3), with = "minicbor::bytes")]
    pub(crate) proof: Vec<u8>,
    /// The name that it asks for.
    #[n(4)]
    pub(crate) name: String,
    /// Identifies its machine.
    #[n(5)]
    pub(crate) host: String,
    /// The machine's addresses, which no member knows until it has described itself in the log.
    #[n(6)]
    pub(crate) addresses: Vec<String>,
}

/// The answer to a machine that wants to join.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) enum JoinAnswer {
    /// The machine was admitted.
    #[n(0)]
    Welcome {
        #[n(0)]
        node: NodeId,
        #[n(1)]
        name: String,
        #[n(2)]
        cluster: String,
        /// Its certificate and that of the authority (DER).
        #[cbor(n(3), with = "minicbor::bytes")]
        certificate: Vec<u8>,
        #[cbor(n(4), with = "minicbor::bytes")]
        authority: Vec<u8>,
        /// The members that it can dial: ids, keys and addresses.
        #[n(5)]
        members: Vec<KnownMember>,
    },
    /// The join is permanently refused; the text gives the reason and the fix.
    #[n(1)]
    Refused(#[n(0)] String),
    /// There is no leader or signer now; retry later.
    #[n(2)]
    Later(#[n(0)] String),
}

/// A member, as far as a new machine must know it before it has the state.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct KnownMember {
    #[n(0)]
    pub(crate) node: NodeId,
    #[cbor(n(1), with = "minicbor::bytes")]
    pub(crate) public_key: Vec<u8>,
    #[n(2)]
    pub(crate) addresses: Vec<String>,
    #[n(3)]
    pub(crate) name: String,
}

/// The result of applying a proposal.
#[derive(Debug, Encode, Decode)]
pub(crate) enum WireOutcome {
    #[n(0)]
    Reply(#[n(0)] Reply),
    #[n(1)]
    Rejection(#[n(0)] Rejection),
}

impl From<Result<Reply, Rejection>> for WireOutcome {
    fn from(outcome: Result<Reply, Rejection>) -> Self {
        match outcome {
            Ok(reply) => Self::Reply(reply),
            Err(rejection) => Self::Rejection(rejection),
        }
    }
}

impl From<WireOutcome> for Result<Reply, Rejection> {
    fn from(outcome: WireOutcome) -> Self {
        match outcome {
            WireOutcome::Reply(reply) => Ok(reply),
            WireOutcome::Rejection(rejection) => Err(rejection),
        }
    }
}

/// Returns the answer to a call that failed and may be sent again.
pub(crate) fn failed(text: impl ToString) -> Answer {
    Answer::Failed { text: text.to_string(), retryable: true, is_unsupported: false }
}

/// Returns the answer to a call that would fail again.
pub(crate) fn failed_permanently(text: String) -> Answer {
    Answer::Failed { text, retryable: false, is_unsupported: false }
}
