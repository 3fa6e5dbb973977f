//! Commands about nodes and invites.

use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};
use nexus_ids::NodeId;

use super::Origin;
use super::keys::KeyUpdate;

/// The role that a machine is invited to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum Role {
    /// Not specified: a learner, which is promoted after ten steady minutes.
    #[n(0)]
    Auto,
    /// Promoted as soon as it has caught up.
    #[n(1)]
    Voter,
    /// Never promoted automatically.
    #[n(2)]
    Learner,
}

/// The cluster's timing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum Timing {
    /// Heartbeat 250 ms, election 1000-1500 ms.
    #[n(0)]
    Wifi,
    /// Heartbeat 100 ms, election 400-600 ms.
    #[n(1)]
    Wired,
    /// Heartbeat 500 ms, election 1500-2500 ms.
    #[n(2)]
    Relaxed,
}

/// The limits of a reusable invite.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Reuse {
    /// The ticks of absence after which a member that joined with the invite is removed.
    #[n(0)]
    pub absence_ticks_max: u64,
    /// The number of machines that may join; `None` for any number.
    #[n(1)]
    pub uses_max: Option<u32>,
}

/// Commands about nodes and invites. The numbers 17 and 21 are retired.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum ClusterCommand {
    /// Founds the cluster; the first entry of node 1. Refused if there already is one.
    #[n(0)]
    Found {
        /// The cluster's id.
        #[n(0)]
        cluster: String,
        /// The CA certificate (DER).
        #[cbor(n(1), with = "minicbor::bytes")]
        authority: Vec<u8>,
        /// Node 1's public key (SPKI, DER).
        #[cbor(n(2), with = "minicbor::bytes")]
        public_key: Vec<u8>,
        /// Node 1's name.
        #[n(3)]
        name: String,
        /// The id of the machine's host.
        #[n(4)]
        host: String,
    },
    /// Opens an invite.
    #[n(1)]
    Invite {
        /// The public part of the code, six characters.
        #[n(0)]
        id: String,
        /// SHA-256 of the secret.
        #[cbor(n(1), with = "minicbor::bytes")]
        secret_hash: Vec<u8>,
        /// The role for the machine.
        #[n(2)]
        role: Role,
        /// The validity, in ticks (milliseconds).
        #[n(3)]
        ttl: u64,
    },
    /// Withdraws an open invite.
    #[n(2)]
    Withdraw {
        /// The public part of the code.
        #[n(0)]
        id: String,
    },
    /// Admits a machine; its node id is this entry's index. Leader only, after checking the secret.
    #[n(3)]
    Admit {
        /// The id of the invite.
        #[n(0)]
        invite: String,
        /// The machine's public key (SPKI, DER).
        #[cbor(n(1), with = "minicbor::bytes")]
        public_key: Vec<u8>,
        /// The requested name; if it is taken, `-2` is appended.
        #[n(2)]
        name: String,
        /// The id of the machine's host.
        #[n(3)]
        host: String,
    },
    /// Updates a node's description: name, host and addresses.
    #[n(4)]
    Describe {
        /// The requested name; empty to keep the present one.
        #[n(0)]
        name: String,
        /// The id of the machine's host.
        #[n(1)]
        host: String,
        /// The node's addresses, best first; never link-local.
        #[n(2)]
        addresses: Vec<String>,
    },
    /// Removes a member permanently.
    #[n(5)]
    Remove {
        /// The node's id.
        #[n(0)]
        node: NodeId,
    },
    /// Sets the timing profile.
    #[n(6)]
    SetTiming {
        /// The profile.
        #[n(0)]
        timing: Timing,
    },
    /// Burns an invite after too many wrong secrets. Leader only.
    #[n(7)]
    Burn {
        /// The public part of the code.
        #[n(0)]
        id: String,
    },
    /// Records the voters after a change of membership, so that people see promotions. Leader only.
    #[n(8)]
    Voters {
        /// All voters, in the order of their ids.
        #[n(0)]
        voters: Vec<NodeId>,
    },
    /// Appoints a member to hold the authority's key. Leader only.
    #[n(9)]
    Appoint {
        /// The node's id.
        #[n(0)]
        node: NodeId,
    },
    /// Records that the node has the authority's key on its disk.
    #[n(10)]
    HoldKey {
        /// The authority's generation: the number of authorities before it.
        #[n(0)]
        generation: u32,
    },
    /// Replaces the authority, because a machine that was removed knows its key.
    #[n(11)]
    ReplaceAuthority {
        /// The generation of the authority that is replaced.
        #[n(0)]
        generation: u32,
        /// The new authority's certificate (DER).
        #[cbor(n(1), with = "minicbor::bytes")]
        authority: Vec<u8>,
        /// The certificate that the old authority issued to the new one (DER).
        #[cbor(n(2), with = "minicbor::bytes")]
        link: Vec<u8>,
    },
    /// Opens an invite that admits any number of temporary members.
    #[n(12)]
    InviteReusable {
        /// The public part of the code, six characters.
        #[n(0)]
        id: String,
        /// SHA-256 of the secret.
        #[cbor(n(1), with = "minicbor::bytes")]
        secret_hash: Vec<u8>,
        /// The validity, in ticks (milliseconds).
        #[n(2)]
        ttl: u64,
        /// The limits of the invite and of its members.
        #[n(3)]
        reuse: Reuse,
    },
    /// Removes a temporary member that has been away for too long. Leader only.
    ///
    /// This is not a timer, because a removal may change more rows than a `Fire`.
    #[n(13)]
    Expire {
        /// The node's id.
        #[n(0)]
        node: NodeId,
    },
    /// Gives the proposing machine its first owner.
    #[n(14)]
    ClaimOwner {
        /// The id that the machine's login name suggests, such as `person:anna`.
        #[n(0)]
        person: String,
    },
    /// Asks for another owner of one of the sender's own machines, or confirms such a request of
    /// another machine. A free name needs no confirmation.
    #[n(15)]
    SetOwner {
        /// The node's id.
        #[n(0)]
        node: NodeId,
        /// The person's id.
        #[n(1)]
        person: String,
    },
    /// Removes a member without its trust. The leader writes this only if the member is offline, or
    /// if most machines have denied it.
    #[n(16)]
    RemoveLost {
        /// The node's id.
        #[n(0)]
        node: NodeId,
    },
    /// Begins a trip of the proposing machine, on which it keeps the only vote.
    #[n(18)]
    BeginTrip {
        /// The time before which only a person can end the trip.
        #[n(0)]
        millis: u64,
    },
    /// Chooses the machine that has the only vote whenever it is online.
    #[n(19)]
    SetAlwaysOn {
        /// The node's id.
        #[n(0)]
        node: NodeId,
    },
    /// Marks an invite of the proposing machine, so that its machine gets the same owner.
    #[n(20)]
    ShareOwner {
        /// The public part of the code.
        #[n(0)]
        invite: String,
    },
    /// Ends the trip of the proposing machine.
    #[n(22)]
    EndTrip,
    /// Publishes the key of the proposing machine or its owner, and passes their secrets on.
    #[n(30)]
    UpdateKeys(#[n(0)] KeyUpdate),
}

impl ClusterCommand {
    /// Returns the kind of sender that may propose this command.
    pub(super) fn origin(&self) -> Origin {
        match self {
            Self::Invite { .. }
            | Self::InviteReusable { .. }
            | Self::Withdraw { .. }
            | Self::Describe { .. }
            | Self::Remove { .. }
            | Self::RemoveLost { .. }
            | Self::ClaimOwner { .. }
            | Self::SetOwner { .. }
            | Self::EndTrip
            | Self::BeginTrip { .. }
            | Self::SetAlwaysOn { .. }
            | Self::ShareOwner { .. }
            | Self::SetTiming { .. }
            | Self::UpdateKeys(_)
            | Self::HoldKey { .. }
            | Self::ReplaceAuthority { .. } => Origin::Member,
            Self::Found { .. }
            | Self::Admit { .. }
            | Self::Burn { .. }
            | Self::Voters { .. }
            | Self::Appoint { .. }
            | Self::Expire { .. } => Origin::Leader,
        }
    }

    /// Returns the command's name for logs, without its contents.
    pub(super) fn kind(&self) -> &'static str {
        match self {
            Self::Found { .. } => "found",
            Self::Invite { .. } => "invite",
            Self::Withdraw { .. } => "withdraw",
            Self::Admit { .. } => "admit",
            Self::Describe { .. } => "describe",
            Self::Remove { .. } => "remove",
            Self::SetTiming { .. } => "set_timing",
            Self::UpdateKeys(_) => "update_keys",
            Self::Burn { .. } => "burn",
            Self::Voters { .. } => "voters",
            Self::Appoint { .. } => "appoint",
            Self::HoldKey { .. } => "hold_key",
            Self::ReplaceAuthority { .. } => "replace_authority",
            Self::InviteReusable { .. } => "invite_reusable",
            Self::Expire { .. } => "expire_member",
            Self::ClaimOwner { .. } => "claim_owner",
            Self::SetOwner { .. } => "set_owner",
            Self::RemoveLost { .. } => "remove_lost",
            Self::EndTrip => "end_trip",
            Self::BeginTrip { .. } => "begin_trip",
            Self::SetAlwaysOn { .. } => "set_always_on",
            Self::ShareOwner { .. } => "share_owner",
        }
    }
}
