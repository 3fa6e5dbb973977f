//! Turns the state of a lost cluster into that of a new one, from a backup or on a surviving
//! machine.
//!
//! This happens once, outside the log, on a state that no other node has. Machines that join later
//! get the result as a snapshot. All user content is kept. The old members are removed as in
//! [`super::removal`], and their machines can join again.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use nexus_ids::NodeId;

use super::removal;
use crate::apply::system;
use crate::cluster::tables::{CLUSTER, MEMBERS, SIGNERS, VOTERS};
use crate::cluster::voters::Voters;
use crate::cluster::{ClusterRow, Machine, Member, Signers, events, members, owners};
use crate::kernel::clock::{self, CLOCK};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Fault, Store};
use crate::kernel::{names, requests};
use crate::protocol::command::Role;
use crate::protocol::entry::Actor;
use crate::protocol::limits;
use crate::protocol::rejection::Rejection;
use crate::work::{consent, reactions};

/// The new cluster, and its only member.
#[derive(Clone, Copy, Debug)]
pub struct NewCluster<'a> {
    /// Its id.
    pub cluster: &'a str,
    /// Its CA certificate (DER).
    pub authority: &'a [u8],
    /// The public key of its member (SPKI, DER).
    pub public_key: &'a [u8],
    /// The member's name.
    pub name: &'a str,
    /// The id of the member's host.
    pub host: &'a str,
    /// The time of that machine, milliseconds since 1970.
    pub at: u64,
    /// The action for the event list, such as `cluster.restore`.
    pub action: &'a str,
}

/// Turns the state into that of a new cluster whose only member is `node`, the index after the last
/// applied one.
///
/// The inner result reports invalid new names, in which case the writes must be discarded.
///
/// # Errors
/// A fault if the state cannot be read or written.
pub fn rebuild(
    store: &mut dyn Store,
    node: NodeId,
    new: &NewCluster<'_>,
) -> Result<Result<(), Rejection>, Fault> {
    let mut now = clock::clock(store)?;
    // No other member remains whose clock could be compared.
    now.at = now.at.max(new.at.min(system::TIME_MAX));
    CLOCK.put(store, (), &now)?;
    let context = &mut Context {
        state: store,
        // There are no waiters yet.
        events: &mut Vec::new(),
        index: node.0,
        now,
        node,
        actor: &Actor::Node,
        caller: None,
        shares_names: false,
        react: reactions::react,
    };
    match replace_members(context, new) {
        Ok(()) => Ok(Ok(())),
        Err(CommandError::Refused(refusal)) => Ok(Err(refusal)),
        Err(CommandError::Fault(fault)) => Err(fault),
    }
}

fn replace_members(context: &mut Context<'_>, new: &NewCluster<'_>) -> Result<(), CommandError> {
    let Some(before) = CLUSTER.get(context.state, ())? else {
        return Err(Rejection::conflict("state: does not belong to a cluster").into());
    };
    names::check("cluster", new.cluster, limits::MEMBER_NAME_CHARS_MAX)?;
    let machine = Machine { public_key: new.public_key, name: new.name, host: new.host };
    machine.check()?;

    crate::kernel::alarms::arm_timer(context)?;

    // The new member inherits from the old one with its name, so that is read before the removals.
    let old = members(context.state)?;
    let trusted = consent::inherited_by(context.state, new.name)?;
    crate::work::notifications::inherit(context, new.name)?;
    for member in &old {
        removal::forget(context, member.id)?;
    }

    let row = ClusterRow { cluster: new.cluster.into(), authority: new.authority.into(), ..before };
    CLUSTER.put(context.state, (), &row)?;
    SIGNERS.put(context.state, (), &Signers::only(context.node))?;

    let member = machine.member(context, context.node, new.name.into(), Role::Voter);
    MEMBERS.put(context.state, context.node, &member)?;
    if let Some(owner) = inherited_owner(&old, new.name) {
        owners::assign(context, member, owner)?;
    }
    requests::admit(context.state, context.node)?;
    consent::inherit(context, &trusted)?;
    let voters = Voters { voters: Vec::from([context.node]) };
    VOTERS.put(context.state, (), &voters)?;

    let names: Vec<String> = old.into_iter().map(|member| member.name).collect();
    let detail = format!("from cluster {} with {}", before.cluster, names.join(", "));
    events::record(context, new.action, Some(row.cluster), Some(detail))?;
    Ok(())
}

/// Returns the owner of the old member with this name, or else the cluster's only person. Without
/// either, the new member claims its owner by its login name.
fn inherited_owner<'a>(old: &'a [Member], name: &str) -> Option<&'a str> {
    if let Some(namesake) = old.iter().find(|member| member.name == name) {
        return namesake.owner.as_deref();
    }
    let permanent = old.iter().filter(|member| member.temporary.is_none());
    let mut people = permanent.map(|member| member.owner.as_deref());
    let first = people.next()??;
    people.all(|person| person == Some(first)).then_some(first)
}
