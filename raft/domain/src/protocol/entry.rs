//! Log entries: a proposal, and the stamp that the leader adds.
//!
//! A member makes the [`Proposal`], the leader adds the [`Stamp`] (the time, and the node whose
//! certificate authenticated the proposal), and the position in the log gives the index. The
//! encoding of these types must never change: every version reads that of any entry.

use alloc::string::String;

use minicbor::{Decode, Encode};
use nexus_ids::NodeId;

use crate::protocol::command::Command;

/// The sender of a command.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub enum Actor {
    /// The node that proposed the entry, for itself.
    #[n(0)]
    Node,
    /// A caller, by its id: a conversation (`claude:…`, `codex:…`) or an instance (`mcp-…`,
    /// `cli-…`).
    #[n(1)]
    Caller(#[n(0)] String),
}

/// Identifies a call across retries, within the scope of its actor (decision 107).
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub enum RequestId {
    /// Made by a node: unique by its boot number and a counter within that boot.
    #[n(0)]
    Node {
        /// The node that made it.
        #[n(0)]
        node: NodeId,
        /// The boot in which it was made.
        #[n(1)]
        boot: u64,
        /// The counter within that boot, from 1.
        #[n(2)]
        counter: u64,
    },
    /// Given by a client, at most 200 bytes; kept for 24 hours of ticks.
    #[n(1)]
    Client(#[n(0)] String),
}

/// The point below which all requests of a node's boot are answered, so that their records can be
/// deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Answered {
    /// The boot that the counter belongs to.
    #[n(0)]
    pub boot: u64,
    /// Every lower counter was answered, and will not be asked for again.
    #[n(1)]
    pub below: u64,
}

/// A member's request to the leader to append a command to the log.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Proposal {
    /// The state version of the proposing binary (decision 103). It tells an older binary that
    /// the entry is not damaged, and a newer one that it has to be converted.
    #[n(0)]
    pub version: u32,
    /// The request id, the same for every retry.
    #[n(1)]
    pub request: RequestId,
    /// The command's sender.
    #[n(2)]
    pub actor: Actor,
    /// The proposing node's answered requests.
    #[n(3)]
    pub answered: Answered,
    /// The tick after which it must no longer run (`u64::MAX`: no limit).
    #[n(4)]
    pub not_after: u64,
    /// The command.
    #[n(5)]
    pub command: Command,
}

/// The time and origin that the leader adds to a proposal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Stamp {
    /// The cluster's uptime in milliseconds (decision 104); never faster than real time.
    #[n(0)]
    pub tick: u64,
    /// The displayed time, in milliseconds since 1970; bounded by how far the tick moved.
    #[n(1)]
    pub at: u64,
    /// The node that made the proposal, as proved by its certificate or its signature.
    #[n(2)]
    pub node: NodeId,
}

/// An entry of the log, as `apply` gets it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// Its position in the log.
    pub index: u64,
    /// The leader's stamp.
    pub stamp: Stamp,
    /// The proposal.
    pub proposal: Proposal,
}
