//! Nodes and invites: cluster membership and admission.
//!
//! A node's id is the index of the entry that admitted it, so it is never reused; only the first
//! node has the fixed id 1. The log never contains an invite's secret, only its hash: the leader
//! checks the secret before it proposes the admission.
//!
//! This floor knows nothing of conversations or tasks. So `apply/membership.rs` dispatches the
//! cluster's commands, and implements those that concern them, such as the removal of a member.

pub(crate) mod events;
pub(crate) mod former;
pub(crate) mod invites;
pub mod keys;
pub(crate) mod liveness;
pub mod owners;
pub(crate) mod signers;
pub(crate) mod tables;
pub(crate) mod temporary;
pub(crate) mod trips;
pub(crate) mod voters;

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};
use nexus_ids::NodeId;

pub use crate::cluster::former::may_have_left;
pub(crate) use crate::cluster::invites::expire_invite;
#[cfg(feature = "testing")]
pub(crate) use crate::cluster::invites::timers;
pub use crate::cluster::invites::{Invite, InviteState, Reusable, invite, invites};
pub use crate::cluster::signers::{FormerAuthority, Signers, signers};
pub use crate::cluster::temporary::{Temporary, expired_members};
pub use crate::cluster::trips::traveller;
pub(crate) use crate::cluster::voters::Voters;
pub use crate::cluster::voters::{Availability, voters};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Direction, Fault, Read};
use crate::kernel::version::{VERSION, state_version};
use crate::kernel::{names, requests};
use crate::protocol::STATE_VERSION;
use crate::protocol::command::{Role, Timing};
use crate::protocol::event::Event;
use crate::protocol::limits;
use crate::protocol::rejection::{EntityKind, Rejection};
use crate::protocol::reply::Reply;

/// The node that founds the cluster. Every other id is the index of a later entry.
pub const FIRST_NODE: NodeId = NodeId(1);

/// The stored record of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct ClusterRow {
    /// The cluster's id.
    #[n(0)]
    pub(crate) cluster: String,
    /// The CA certificate (DER).
    #[cbor(n(1), with = "minicbor::bytes")]
    pub(crate) authority: Vec<u8>,
    /// The timing profile.
    #[n(2)]
    pub(crate) timing: Timing,
    /// The founding time.
    #[n(3)]
    pub(crate) founded_at: u64,
    /// Every removed machine with a higher id is in `FORMER_NAMES`.
    #[n(4)]
    pub(crate) remembered_above: NodeId,
}

/// Information about the cluster as a whole.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterInfo {
    /// The cluster's id.
    pub cluster: String,
    /// The certificate of the present authority (DER).
    pub authority: Vec<u8>,
    /// The timing profile.
    pub timing: Timing,
    /// The state version.
    pub state_version: u32,
    /// The founding time, in milliseconds since 1970.
    pub founded_at: u64,
}

/// A member of the cluster. The number 16 is retired.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Member {
    /// Its id.
    #[n(0)]
    pub id: NodeId,
    /// Its name, unique among members.
    #[n(1)]
    pub name: String,
    /// Its public key (SPKI, DER).
    #[cbor(n(2), with = "minicbor::bytes")]
    pub public_key: Vec<u8>,
    /// The id of the member's host.
    #[n(3)]
    pub host: String,
    /// The member's addresses, best first.
    #[n(4)]
    pub addresses: Vec<String>,
    /// The role that the member's invite specified.
    #[n(5)]
    pub role: Role,
    /// The state version of its binary; 0 until its first start.
    #[n(6)]
    pub supports: u32,
    /// The version of its binary, for display.
    #[n(7)]
    pub software: String,
    /// Its latest boot; 0 until its first start.
    #[n(8)]
    pub boot: u64,
    /// The random number of that boot.
    #[n(9)]
    pub nonce: u64,
    /// The time of admission, in milliseconds since 1970.
    #[n(10)]
    pub joined_at: u64,
    /// The tick at which it was admitted.
    #[n(11)]
    pub joined_tick: u64,
    /// The node that invited it; `None` for the first.
    #[n(12)]
    pub invited_by: Option<NodeId>,
    /// Set if it joined with a reusable invite.
    #[n(13)]
    pub temporary: Option<Temporary>,
    /// The id of the person who owns it, once its node has claimed one.
    #[n(14)]
    pub owner: Option<String>,
    /// True if it must not claim another machine's owner. Only a machine that is older than owners
    /// may, because its login name was its person.
    #[cbor(n(15), with = "crate::protocol::omitted", has_nil)]
    pub needs_new_owner: bool,
    /// Set while it keeps the only vote for a trip: the time before which only a person can end it.
    #[n(17)]
    pub trip_until: Option<u64>,
    /// True if it has been one of several voters.
    #[cbor(n(18), with = "crate::protocol::omitted", has_nil)]
    pub has_voted: bool,
    /// True if a person has chosen it to have the only vote whenever it is online.
    #[cbor(n(19), with = "crate::protocol::omitted", has_nil)]
    pub is_always_on: bool,
    /// The names that it had before, oldest first, unless another machine has taken them since.
    #[cbor(n(20), with = "crate::protocol::omitted", has_nil)]
    pub earlier_names: Vec<String>,
}

impl Member {
    /// Returns whether a task that names a machine means this one, also after a rename.
    #[must_use]
    pub fn has_or_had_name(&self, name: &str) -> bool {
        self.earlier_names.iter().chain([&self.name]).any(|it| it.eq_ignore_ascii_case(name))
    }
}

/// Returns information about the cluster as a whole; `None` before it is founded.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn info(state: &dyn Read) -> Result<Option<ClusterInfo>, Fault> {
    let Some(row) = tables::CLUSTER.get(state, ())? else { return Ok(None) };
    Ok(Some(ClusterInfo {
        cluster: row.cluster,
        authority: row.authority,
        timing: row.timing,
        state_version: state_version(state)?,
        founded_at: row.founded_at,
    }))
}

/// Returns all members, in the order of their ids.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn members(state: &dyn Read) -> Result<Vec<Member>, Fault> {
    let rows = tables::MEMBERS.rows(state, tables::MEMBERS.all(), Direction::Forward);
    rows.map(|row| Ok(row?.1)).collect()
}

/// Returns the member that founded the cluster; `None` once it is removed.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn founder(state: &dyn Read) -> Result<Option<Member>, Fault> {
    Ok(members(state)?.into_iter().find(|member| member.invited_by.is_none()))
}

/// Returns a member.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn member(state: &dyn Read, node: NodeId) -> Result<Option<Member>, Fault> {
    tables::MEMBERS.get(state, node)
}

/// Returns a member, or a `NotFound` refusal.
pub(crate) fn existing(state: &dyn Read, node: NodeId) -> Result<Member, CommandError> {
    match member(state, node)? {
        Some(member) => Ok(member),
        None => Err(Rejection::not_found(EntityKind::Node, node).into()),
    }
}

/// Returns a node's display name.
pub(crate) fn display_name(state: &dyn Read, node: NodeId) -> Result<String, Fault> {
    if let Some(member) = member(state, node)? {
        return Ok(member.name);
    }
    let former = tables::FORMER_NAMES.get(state, ())?.unwrap_or_default();
    let found = former.into_iter().find(|(id, _)| *id == node);
    Ok(found.map_or_else(|| format!("node {node}"), |(_, name)| format!("{name} (removed)")))
}

/// A joining machine's self-description.
pub(crate) struct Machine<'a> {
    pub(crate) public_key: &'a [u8],
    pub(crate) name: &'a str,
    pub(crate) host: &'a str,
}

impl Machine<'_> {
    pub(crate) fn check(&self) -> Result<(), Rejection> {
        if !(1..=limits::PUBLIC_KEY_BYTES_MAX).contains(&self.public_key.len()) {
            return Err(Rejection::invalid("publicKey", "must have 1 to 1,100 bytes"));
        }
        names::check("name", self.name, limits::MEMBER_NAME_CHARS_MAX)?;
        check_host(self.host)
    }

    pub(crate) fn member(
        &self,
        context: &Context<'_>,
        id: NodeId,
        name: String,
        role: Role,
    ) -> Member {
        Member {
            id,
            name,
            public_key: self.public_key.into(),
            host: self.host.into(),
            addresses: Vec::new(),
            role,
            supports: 0,
            software: String::new(),
            boot: 0,
            nonce: 0,
            joined_at: context.now.at,
            joined_tick: context.now.tick,
            invited_by: None,
            temporary: None,
            owner: None,
            needs_new_owner: false,
            trip_until: None,
            has_voted: false,
            is_always_on: false,
            earlier_names: Vec::new(),
        }
    }
}

fn check_host(host: &str) -> Result<(), Rejection> {
    if host.len() > limits::HOST_BYTES_MAX {
        return Err(Rejection::invalid("host", "must have at most 200 bytes"));
    }
    Ok(())
}

pub(crate) fn found(
    context: &mut Context<'_>,
    cluster: &str,
    authority: &[u8],
    machine: &Machine<'_>,
) -> Result<Reply, CommandError> {
    if tables::CLUSTER.has(context.state, ())? {
        return Err(Rejection::conflict("cluster: already exists").into());
    }
    if context.node != FIRST_NODE {
        return Err(Rejection::forbidden("cluster: only node 1 can create it").into());
    }
    names::check("cluster", cluster, limits::MEMBER_NAME_CHARS_MAX)?;
    if !(1..=limits::AUTHORITY_BYTES_MAX).contains(&authority.len()) {
        return Err(Rejection::invalid("authority", "must have 1 to 8,192 bytes").into());
    }
    machine.check()?;

    let row = ClusterRow {
        cluster: cluster.into(),
        authority: authority.into(),
        timing: Timing::Wired,
        founded_at: context.now.at,
        remembered_above: NodeId(0),
    };
    tables::CLUSTER.put(context.state, (), &row)?;
    let member = machine.member(context, FIRST_NODE, machine.name.into(), Role::Voter);
    tables::MEMBERS.put(context.state, FIRST_NODE, &member)?;
    requests::admit(context.state, FIRST_NODE)?;
    // A state that was migrated while it was still empty has its version already.
    if !VERSION.has(context.state, ())? {
        VERSION.put(context.state, (), &STATE_VERSION)?;
    }
    tables::SIGNERS.put(context.state, (), &Signers::only(FIRST_NODE))?;
    events::record(context, "cluster.found", Some(cluster.into()), None)?;
    context.events.push(Event::Members { node: FIRST_NODE });
    context.events.push(Event::Timing);
    Ok(Reply::Done)
}

pub(crate) fn admit(
    context: &mut Context<'_>,
    invite: &str,
    machine: &Machine<'_>,
) -> Result<Reply, CommandError> {
    machine.check()?;
    let mut invite = invites::usable(context, invite)?;

    let members = members(context.state)?;
    let known = members.iter().find(|member| member.public_key == machine.public_key);
    if let (Some(member), Some(_)) = (known, invite.reusable) {
        // A machine that missed its answer does not use the invite a second time.
        return Ok(Reply::Admitted { node: member.id, name: member.name.clone() });
    }
    if let Some(node) = invite.used_by {
        let same = members
            .iter()
            .find(|member| member.id == node && member.public_key == machine.public_key);
        return match same {
            Some(member) => Ok(Reply::Admitted { node, name: member.name.clone() }),
            None => Err(invites::used(&invite)),
        };
    }
    if let Some(member) = known {
        // The machine missed its answer and came back with another code: it is already a member.
        invite.mark_used(member.id);
        tables::INVITES.put(context.state, &invite.id, &invite)?;
        context.events.push(Event::Members { node: member.id });
        return Ok(Reply::Admitted { node: member.id, name: member.name.clone() });
    }

    if members.len() >= limits::MEMBERS_MAX {
        return Err(Rejection::full("cluster: has 128 members, remove one first").into());
    }
    if context.index <= FIRST_NODE.0 {
        let what = format!("an admission at index {}", context.index);
        return Err(Rejection::Impossible { what }.into());
    }

    let name = free_name(&members, machine.name, None)?;
    let mut member = machine.member(context, NodeId(context.index), name.clone(), invite.role);
    member.invited_by = Some(invite.by);
    if invite.shares_owner {
        member.owner = owner_of(context.state, invite.by)?;
    }
    let is_ownerless = member.owner.is_none();
    member.needs_new_owner = is_ownerless;
    member.temporary = invite.reusable.map(|reusable| Temporary {
        invite: invite.id.clone(),
        absence_ticks_max: reusable.limits.absence_ticks_max,
    });

    release_name(context, &name)?;
    invite.mark_used(member.id);
    tables::INVITES.put(context.state, &invite.id, &invite)?;
    tables::MEMBERS.put(context.state, member.id, &member)?;
    requests::admit(context.state, member.id)?;
    let detail = format!("node {}, invite {}", member.id, invite.id);
    events::record(context, "node.join", Some(name.clone()), Some(detail))?;
    context.events.push(Event::Members { node: member.id });
    Ok(Reply::Admitted { node: member.id, name })
}

/// Returns a name that no member but `own` has: the wanted one, or that with `-2`, `-3`, …
/// appended.
fn free_name(
    members: &[Member],
    wanted: &str,
    own: Option<NodeId>,
) -> Result<String, CommandError> {
    let free = names::free(wanted, wanted, '-', limits::MEMBER_NAME_CHARS_MAX, |name| {
        Ok(members.iter().any(|member| member.name == name && Some(member.id) != own))
    })?;
    Ok(free.ok_or_else(|| Rejection::conflict("name: is taken, choose another"))?)
}

/// Removes a name that a machine is taking from the earlier names of all members.
fn release_name(context: &mut Context<'_>, name: &str) -> Result<(), Fault> {
    for mut member in members(context.state)? {
        let count = member.earlier_names.len();
        member.earlier_names.retain(|earlier| !earlier.eq_ignore_ascii_case(name));
        if member.earlier_names.len() < count {
            tables::MEMBERS.put(context.state, member.id, &member)?;
        }
    }
    Ok(())
}

/// The result of [`describe`].
pub(crate) struct Described {
    /// The member's name, which has a suffix if the wanted one is taken.
    pub(crate) name: String,
    /// True if the member had another name before.
    pub(crate) is_renamed: bool,
}

/// Records the proposing member's name, host and addresses. An empty name keeps the present one.
pub(crate) fn describe(
    context: &mut Context<'_>,
    name: &str,
    host: &str,
    addresses: &[String],
) -> Result<Described, CommandError> {
    if !name.is_empty() {
        names::check("name", name, limits::MEMBER_NAME_CHARS_MAX)?;
    }
    check_host(host)?;
    if addresses.len() > limits::ADDRESSES_MAX {
        return Err(Rejection::invalid("addresses", "must be at most 16").into());
    }
    let fits = |address: &String| (1..=limits::ADDRESS_BYTES_MAX).contains(&address.len());
    if !addresses.iter().all(fits) {
        return Err(Rejection::invalid("addresses", "must have 1 to 262 bytes each").into());
    }

    let before = existing(context.state, context.node)?;
    let mut member = before.clone();
    if !name.is_empty() {
        member.name = free_name(&members(context.state)?, name, Some(context.node))?;
    }
    if !member.name.eq_ignore_ascii_case(&before.name) {
        release_name(context, &member.name)?;
        member.earlier_names.retain(|earlier| !earlier.eq_ignore_ascii_case(&member.name));
        if member.earlier_names.len() >= limits::EARLIER_NAMES_MAX {
            member.earlier_names.remove(0);
        }
        member.earlier_names.push(before.name.clone());
    }
    member.host = host.into();
    member.addresses = addresses.to_vec();
    if member != before {
        tables::MEMBERS.put(context.state, context.node, &member)?;
        context.events.push(Event::Members { node: context.node });
    }
    Ok(Described { is_renamed: member.name != before.name, name: member.name })
}

pub(crate) fn set_timing(context: &mut Context<'_>, timing: Timing) -> Result<Reply, CommandError> {
    let Some(mut row) = tables::CLUSTER.get(context.state, ())? else {
        // Only members get this far, and the first one was added together with the cluster.
        return Err(Rejection::Impossible { what: "members without a cluster".into() }.into());
    };
    if row.timing != timing {
        row.timing = timing;
        tables::CLUSTER.put(context.state, (), &row)?;
        let word = match timing {
            Timing::Wifi => "wifi",
            Timing::Wired => "wired",
            Timing::Relaxed => "relaxed",
        };
        events::record(context, "cluster.timing", None, Some(word.into()))?;
        context.events.push(Event::Timing);
    }
    Ok(Reply::Done)
}

/// Returns the id of the person who owns a member, once that is recorded.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn owner_of(state: &dyn Read, node: NodeId) -> Result<Option<String>, Fault> {
    Ok(member(state, node)?.and_then(|member| member.owner))
}
