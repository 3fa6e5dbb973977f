//! Signers: the members that hold the key of the cluster's authority, and so can admit machines.
//!
//! The leader appoints signers. Each fetches the key from an existing signer, and then records that
//! here. A removed signer still knows the key, so a remaining one replaces the authority, which
//! invalidates the old key.

use alloc::format;
use alloc::string::ToString;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};
use nexus_ids::NodeId;

use super::{display_name, existing, invites, temporary};
use crate::cluster::{events, tables};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Fault, Read};
use crate::protocol::event::Event;
use crate::protocol::limits;
use crate::protocol::rejection::Rejection;
use crate::protocol::reply::Reply;

/// The signers of the cluster, and its former authorities.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Signers {
    /// The number of authorities before the current one.
    #[n(0)]
    pub generation: u32,
    /// The members appointed to hold the authority's key, in the order of their ids.
    #[n(1)]
    pub appointed: Vec<NodeId>,
    /// The appointed members that have the key on disk.
    #[n(2)]
    pub holders: Vec<NodeId>,
    /// True if a former member may know the key.
    #[n(3)]
    pub exposed: bool,
    /// The former authorities, newest first: the recent ones, and those that an invite may name.
    #[n(4)]
    pub former: Vec<FormerAuthority>,
}

impl Signers {
    /// Returns the signers of a new authority, whose key only one machine has.
    pub(crate) fn only(node: NodeId) -> Self {
        Self { appointed: Vec::from([node]), holders: Vec::from([node]), ..Self::default() }
    }
}

/// An authority that was replaced.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct FormerAuthority {
    /// Its certificate (DER).
    #[cbor(n(0), with = "minicbor::bytes")]
    pub authority: Vec<u8>,
    /// The certificate that it issued to its successor (DER). With it, members that missed the
    /// change accept the new authority.
    #[cbor(n(1), with = "minicbor::bytes")]
    pub link: Vec<u8>,
}

/// Returns the signers.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn signers(state: &dyn Read) -> Result<Signers, Fault> {
    Ok(tables::SIGNERS.get(state, ())?.unwrap_or_default())
}

pub(crate) fn appoint(context: &mut Context<'_>, node: NodeId) -> Result<Reply, CommandError> {
    temporary::check_may_sign(&existing(context.state, node)?)?;
    let mut signers = signers(context.state)?;
    if add(&mut signers.appointed, node)? {
        tables::SIGNERS.put(context.state, (), &signers)?;
        context.events.push(Event::Members { node });
    }
    Ok(Reply::Done)
}

/// Records that the node has the current authority's key, even if it was copied there by hand.
pub(crate) fn record_key(
    context: &mut Context<'_>,
    generation: u32,
) -> Result<Reply, CommandError> {
    let node = context.node;
    temporary::check_may_sign(&existing(context.state, node)?)?;
    let mut signers = signers(context.state)?;
    check_generation(&signers, generation)?;
    let is_new = add(&mut signers.holders, node)?;
    add(&mut signers.appointed, node)?;
    if is_new {
        tables::SIGNERS.put(context.state, (), &signers)?;
        let detail = format!("node {node}, {} signers", signers.holders.len());
        let name = display_name(context.state, node)?;
        events::record(context, "node.signer", Some(name), Some(detail))?;
        context.events.push(Event::Members { node });
    }
    Ok(Reply::Done)
}

/// Replaces the authority with one whose key only the proposing node has.
pub(crate) fn replace(
    context: &mut Context<'_>,
    generation: u32,
    authority: &[u8],
    link: &[u8],
) -> Result<Reply, CommandError> {
    let is_long = |bytes: &[u8]| !(1..=limits::AUTHORITY_BYTES_MAX).contains(&bytes.len());
    if is_long(authority) || is_long(link) {
        return Err(Rejection::invalid("authority", "must have 1 to 8,192 bytes").into());
    }
    let mut signers = signers(context.state)?;
    check_generation(&signers, generation)?;
    if !signers.holders.contains(&context.node) {
        let what = format!("authority: node {} does not hold its key", context.node);
        return Err(Rejection::forbidden(what).into());
    }
    let Some(mut cluster) = tables::CLUSTER.get(context.state, ())? else {
        return Err(Rejection::Impossible { what: "signers without a cluster".into() }.into());
    };
    let before = core::mem::replace(&mut cluster.authority, authority.into());
    signers.former.insert(0, FormerAuthority { authority: before, link: link.into() });
    signers.generation = signers.generation.saturating_add(1);
    signers.former.truncate(former_to_keep(context, signers.generation)?);
    signers.holders = Vec::from([context.node]);
    signers.exposed = false;
    tables::CLUSTER.put(context.state, (), &cluster)?;
    tables::SIGNERS.put(context.state, (), &signers)?;
    let detail = format!("number {}", signers.generation.saturating_add(1));
    events::record(context, "cluster.authority", None, Some(detail))?;
    context.events.push(Event::Members { node: context.node });
    Ok(Reply::Done)
}

/// Returns the number of former authorities to remember once this generation is the current one.
///
/// An invite's code names the authority that certified its creator, which may be any of those that
/// were recent then. A joining machine needs all cross-signatures from that one to the current one.
fn former_to_keep(context: &Context<'_>, generation: u32) -> Result<usize, Fault> {
    let oldest = invites::oldest_generation(context)?.unwrap_or(generation);
    let replaced = usize::try_from(generation.saturating_sub(oldest)).unwrap_or(usize::MAX);
    Ok(replaced.saturating_add(limits::RECENT_AUTHORITIES_MAX).min(limits::FORMER_AUTHORITIES_MAX))
}

/// Removes a former member from the signers, and marks the key as exposed.
pub(crate) fn forget(context: &mut Context<'_>, node: NodeId) -> Result<(), Fault> {
    let mut signers = signers(context.state)?;
    if signers.appointed.contains(&node) {
        signers.appointed.retain(|signer| *signer != node);
        signers.holders.retain(|signer| *signer != node);
        signers.exposed = true;
        tables::SIGNERS.put(context.state, (), &signers)?;
    }
    Ok(())
}

fn check_generation(signers: &Signers, generation: u32) -> Result<(), Rejection> {
    if signers.generation == generation {
        return Ok(());
    }
    let has = signers.generation.to_string();
    let asked = generation;
    Err(Rejection::conflict(format!("authority: has been replaced {has} times, not {asked}")))
}

/// Inserts a node in sorted order, and returns whether it was missing.
fn add(nodes: &mut Vec<NodeId>, node: NodeId) -> Result<bool, Rejection> {
    let Err(index) = nodes.binary_search(&node) else { return Ok(false) };
    if nodes.len() >= limits::SIGNERS_MAX {
        return Err(Rejection::full("signers: 8 exist, which is the limit; remove one first"));
    }
    nodes.insert(index, node);
    Ok(true)
}
