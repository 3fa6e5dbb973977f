//! Temporary grants: permissions that expire by themselves.
//!
//! A temporary grant hides the permanent grant of the same grantee and leaves it unchanged, so the
//! permanent one applies again after expiry. Each machine has one row, and one alarm for its
//! earliest expiry. Queries ignore an expired grant even if the alarm has not removed it yet.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};
use nexus_ids::NodeId;

use super::permissions;
use crate::cluster;
use crate::kernel::alarms::{self, Alarm};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Direction, Fault, Read};
use crate::protocol::command::agents::{Grantee, Terms};
use crate::protocol::event::Event;
use crate::protocol::rejection::Rejection;
use crate::protocol::reply::Reply;
use crate::protocol::{calendar, limits};
use crate::work::agents::tables;
use crate::work::consent;

/// A grant that expires as soon as either of two clocks reaches its limit.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct TemporaryGrant {
    /// The permissions.
    #[n(0)]
    pub terms: Terms,
    /// The expiry by the cluster's clock, in milliseconds since 1970.
    #[n(1)]
    pub expires_at: u64,
    /// The expiry by the wall clock of the granting machine, which needs no quorum to advance.
    #[n(2)]
    pub deadline: u64,
}

type Grants = BTreeMap<Grantee, TemporaryGrant>;

/// Returns the temporary grants of a machine, including expired ones that are not removed yet.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn temporary_grants(
    state: &dyn Read,
    machine: NodeId,
) -> Result<BTreeMap<Grantee, TemporaryGrant>, Fault> {
    Ok(tables::TEMPORARY_GRANTS.get(state, machine)?.unwrap_or_default())
}

/// Returns the time for which a machine's alarm must be set.
pub(crate) fn first_expiry(grants: &Grants) -> Option<u64> {
    grants.values().map(|grant| grant.expires_at).min()
}

pub(super) fn grant(
    context: &mut Context<'_>,
    who: &Grantee,
    terms: &Terms,
    (millis, deadline): (u64, u64),
    afterwards: Option<&Terms>,
) -> Result<Reply, CommandError> {
    permissions::check_grantee(context, who)?;
    terms.check()?;
    if !(1..=limits::TEMPORARY_GRANT_MILLIS_MAX).contains(&millis) {
        return Err(Rejection::invalid("seconds", "must be above 0 and at most 30 days").into());
    }
    let known = temporary_grants(context.state, context.node)?;
    if known.len() >= limits::TEMPORARY_GRANTS_MAX && !known.contains_key(who) {
        let what = "who: this machine has 256 temporary grants; revoke one of them first";
        return Err(Rejection::full(what).into());
    }
    if let Some(afterwards) = afterwards {
        permissions::replace(context, who, afterwards)?;
    }
    let expires_at = context.now.at.saturating_add(millis);
    let grant = TemporaryGrant { terms: terms.clone(), expires_at, deadline };
    change(context, context.node, |grants| grants.insert(who.clone(), grant))?;
    let detail = format!("may {} until {}", terms.describe(), calendar::text(expires_at));
    permissions::record(context, "agents.allow", who, detail)
}

/// Removes a grantee's temporary grant on the proposing machine, and returns its permissions.
pub(super) fn take(context: &mut Context<'_>, who: &Grantee) -> Result<Option<Terms>, Fault> {
    let taken = change(context, context.node, |grants| grants.remove(who))?;
    Ok(taken.map(|grant| grant.terms))
}

/// Removes the grant of a machine that expires first. The alarm fires again for the next one.
pub(crate) fn expire_grant(context: &mut Context<'_>, machine: NodeId) -> Result<(), Fault> {
    let expired = change(context, machine, |grants| {
        let first = grants.iter().min_by_key(|(_, grant)| grant.expires_at)?.0.clone();
        grants.remove_entry(&first)
    })?;
    let Some((who, grant)) = expired else { return Ok(()) };
    let now = match permissions::permanent_grants(context.state, machine)?.get(&who) {
        Some(terms) => format!("may {}", terms.describe()),
        None => "no grant remains".into(),
    };
    let name = cluster::display_name(context.state, machine)?;
    let detail = format!("the grant of {} on {name} expired; {now}", grant.terms.describe());
    let target = permissions::grantee_name(context.state, &who)?;
    cluster::events::record(context, "agents.expire", Some(target), Some(detail))?;
    context.events.push(Event::Agents { node: machine });
    if let Grantee::Member(other) = who {
        consent::restore_denial(context, machine, other)?;
    }
    consent::reroute(context)
}

/// Removes the temporary grants that a removed member gave or received.
pub(super) fn forget(context: &mut Context<'_>, member: NodeId) -> Result<(), Fault> {
    let ends = |machine: NodeId, who: &Grantee| machine == member || who.member() == Some(member);
    forget_matching(context, &ends)
}

/// Removes the temporary grants for whose machine and grantee `ends` is true.
pub(super) fn forget_matching(
    context: &mut Context<'_>,
    ends: &dyn Fn(NodeId, &Grantee) -> bool,
) -> Result<(), Fault> {
    let table = &tables::TEMPORARY_GRANTS;
    let machines = table.keys(context.state, table.all(), Direction::Forward);
    for machine in machines.collect::<Result<Vec<_>, Fault>>()? {
        let has_changed = change(context, machine, |grants| {
            let before = grants.len();
            grants.retain(|who, _| !ends(machine, who));
            grants.len() != before
        })?;
        if has_changed {
            context.events.push(Event::Agents { node: machine });
        }
    }
    Ok(())
}

/// Edits a machine's row and moves its alarm. Writes nothing if the row stays the same.
fn change<T>(
    context: &mut Context<'_>,
    machine: NodeId,
    edit: impl FnOnce(&mut Grants) -> T,
) -> Result<T, Fault> {
    let before = temporary_grants(context.state, machine)?;
    let mut after = before.clone();
    let result = edit(&mut after);
    if after == before {
        return Ok(result);
    }
    permissions::put(context.state, &tables::TEMPORARY_GRANTS, machine, &after)?;
    // Two grants can expire at the same time, and the alarm that fired for one is already deleted.
    alarms::set(context, Alarm::Grant, machine.0, first_expiry(&before), None)?;
    alarms::set(context, Alarm::Grant, machine.0, None, first_expiry(&after))?;
    Ok(result)
}
