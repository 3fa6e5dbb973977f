//! Permissions to see and control a machine's agents. The machine's own callers have them, and
//! others need a grant from a person on that machine.
//!
//! Each machine has one row with access levels, and one with fine-grained permissions. The rows are
//! short, and every check needs all of their entries.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};
use nexus_ids::NodeId;

use super::{check_person, is_person, temporary};
use crate::cluster::tables::MEMBERS;
use crate::cluster::{self, events};
use crate::conversation::{conversations, ownership};
use crate::kernel::clock;
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Direction, Fault, Read, Store};
use crate::kernel::tables::Table;
use crate::protocol::command::agents::{Grantee, Level, Terms};
use crate::protocol::event::Event;
use crate::protocol::limits;
use crate::protocol::rejection::Rejection;
use crate::protocol::reply::Reply;
use crate::work::agents::tables;

/// A grant that is in force.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Grant {
    /// The permissions.
    pub terms: Terms,
    /// The expiry by the wall clock of the granting machine; `None` for a permanent grant.
    pub deadline: Option<u64>,
}

/// Returns the access levels that a machine grants, by grantee.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn access_levels(state: &dyn Read, machine: NodeId) -> Result<BTreeMap<Grantee, Level>, Fault> {
    Ok(tables::ACCESS_LEVELS.get(state, machine)?.unwrap_or_default())
}

/// Returns the permanent grants of a machine, both levels and fine-grained permissions.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn permanent_grants(
    state: &dyn Read,
    machine: NodeId,
) -> Result<BTreeMap<Grantee, Terms>, Fault> {
    let mut all = tables::FINE_GRAINED_GRANTS.get(state, machine)?.unwrap_or_default();
    all.extend(access_levels(state, machine)?.into_iter().map(|(who, level)| (who, level.into())));
    Ok(all)
}

/// Returns the grants of a machine that are in force. A temporary grant counts until the cluster's
/// clock or `wall_millis`, the reader's clock, reaches its expiry.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn grants(
    state: &dyn Read,
    machine: NodeId,
    wall_millis: u64,
) -> Result<BTreeMap<Grantee, Grant>, Fault> {
    let permanent = permanent_grants(state, machine)?.into_iter();
    let mut all: BTreeMap<_, _> =
        permanent.map(|(who, terms)| (who, Grant { terms, deadline: None })).collect();
    let now = clock::clock(state)?.at;
    for (who, grant) in temporary::temporary_grants(state, machine)? {
        if now < grant.expires_at && wall_millis < grant.deadline {
            all.insert(who, Grant { terms: grant.terms, deadline: Some(grant.deadline) });
        }
    }
    Ok(all)
}

/// Returns the highest level that a caller has for all agents of a machine. A machine's own callers
/// may do everything. Only the cluster's clock expires grants here.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn level(
    state: &dyn Read,
    machine: NodeId,
    through: NodeId,
    person: Option<&str>,
) -> Result<Option<Level>, Fault> {
    level_at(state, machine, through, person, 0)
}

/// Like [`level`], but ignores the grants that have expired by the reader's clock.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn level_at(
    state: &dyn Read,
    machine: NodeId,
    through: NodeId,
    person: Option<&str>,
    wall_millis: u64,
) -> Result<Option<Level>, Fault> {
    if machine == through {
        return Ok(Some(Level::Steer));
    }
    let all = grants(state, machine, wall_millis)?.into_iter();
    let applying = all.filter(|(who, _)| who.includes(through, person));
    Ok(applying.filter_map(|(_, grant)| grant.terms.level()).max())
}

/// Returns the grantees that have `steer` on all agents of a machine. A temporary grant counts
/// until its alarm removes it, so that work is rerouted in the same entry.
pub(crate) fn steering_grantees(state: &dyn Read, machine: NodeId) -> Result<Vec<Grantee>, Fault> {
    let mut all = permanent_grants(state, machine)?;
    let temporary = temporary::temporary_grants(state, machine)?.into_iter();
    all.extend(temporary.map(|(who, grant)| (who, grant.terms)));
    all.retain(|_, terms| terms.level() == Some(Level::Steer));
    Ok(all.into_keys().collect())
}

pub(super) fn allow(
    context: &mut Context<'_>,
    who: &Grantee,
    level: Level,
) -> Result<Reply, CommandError> {
    check_grantee(context, who)?;
    let mut allowed = access_levels(context.state, context.node)?;
    let was_temporary = temporary::take(context, who)?.is_some();
    if allowed.insert(who.clone(), level) == Some(level) && !was_temporary {
        return Ok(Reply::Done);
    }
    if allowed.len() > limits::ACCESS_LEVELS_MAX {
        let what = "who: this machine has 256 grants, which is the limit; revoke one first";
        return Err(Rejection::full(what).into());
    }
    put(context.state, &tables::ACCESS_LEVELS, context.node, &allowed)?;
    take(context, &tables::FINE_GRAINED_GRANTS, who)?;
    record(context, "agents.allow", who, format!("may {}", Terms::from(level).describe()))
}

pub(super) fn permit(
    context: &mut Context<'_>,
    who: &Grantee,
    terms: &Terms,
) -> Result<Reply, CommandError> {
    check_grantee(context, who)?;
    terms.check()?;
    let mut allowed =
        tables::FINE_GRAINED_GRANTS.get(context.state, context.node)?.unwrap_or_default();
    let was_temporary = temporary::take(context, who)?.is_some();
    if allowed.insert(who.clone(), terms.clone()).as_ref() == Some(terms) && !was_temporary {
        return Ok(Reply::Done);
    }
    if allowed.len() > limits::FINE_GRAINED_GRANTS_MAX {
        let what = "who: this machine has 64 custom grants, which is the limit; revoke one first";
        return Err(Rejection::full(what).into());
    }
    put(context.state, &tables::FINE_GRAINED_GRANTS, context.node, &allowed)?;
    take(context, &tables::ACCESS_LEVELS, who)?;
    record(context, "agents.allow", who, format!("may {}", terms.describe()))
}

pub(super) fn deny(context: &mut Context<'_>, who: &Grantee) -> Result<Reply, CommandError> {
    check_person(context)?;
    check_person_id(who)?;
    let level = take(context, &tables::ACCESS_LEVELS, who)?.map(Terms::from);
    let permanent = take(context, &tables::FINE_GRAINED_GRANTS, who)?.or(level);
    let Some(terms) = temporary::take(context, who)?.or(permanent) else {
        return Ok(Reply::Done);
    };
    record(context, "agents.deny", who, format!("was allowed to {}", terms.describe()))
}

/// Replaces a permanent grant, as a level where possible. Terms without rights revoke it.
pub(super) fn replace(
    context: &mut Context<'_>,
    who: &Grantee,
    terms: &Terms,
) -> Result<Reply, CommandError> {
    match terms.level().filter(|level| Terms::from(*level) == *terms) {
        Some(level) => allow(context, who, level),
        None if terms.rights.is_empty() => deny(context, who),
        None => permit(context, who, terms),
    }
}

/// Deletes the grants that a removed member gave and received.
pub(super) fn forget(context: &mut Context<'_>, member: NodeId) -> Result<(), Fault> {
    let ends = |machine: NodeId, who: &Grantee| machine == member || who.member() == Some(member);
    forget_in(context, &tables::ACCESS_LEVELS, &ends)?;
    forget_in(context, &tables::FINE_GRAINED_GRANTS, &ends)
}

/// Deletes all grants to a person whose name is about to be taken over.
pub(crate) fn forget_person(context: &mut Context<'_>, person: &str) -> Result<(), Fault> {
    let mut named = BTreeSet::new();
    for member in cluster::members(context.state)? {
        let permanent = permanent_grants(context.state, member.id)?.into_keys();
        let expiring = temporary::temporary_grants(context.state, member.id)?.into_keys();
        for who in permanent.chain(expiring) {
            if let Grantee::Person(id) | Grantee::PersonAt(id, _) = &who
                && ownership::passes_with(context.state, id, person)?
            {
                named.insert(who);
            }
        }
    }

    let ends = |_: NodeId, who: &Grantee| named.contains(who);
    forget_in(context, &tables::ACCESS_LEVELS, &ends)?;
    forget_in(context, &tables::FINE_GRAINED_GRANTS, &ends)?;
    temporary::forget_matching(context, &ends)
}

/// A table with one row for each machine that has grants.
type GrantTable<T> = Table<NodeId, BTreeMap<Grantee, T>>;

fn forget_in<T: Encode<()> + for<'a> Decode<'a, ()>>(
    context: &mut Context<'_>,
    table: &GrantTable<T>,
    ends: &dyn Fn(NodeId, &Grantee) -> bool,
) -> Result<(), Fault> {
    let rows = table.rows(context.state, table.all(), Direction::Forward);
    for (machine, mut allowed) in rows.collect::<Result<Vec<_>, Fault>>()? {
        let before = allowed.len();
        allowed.retain(|who, _| !ends(machine, who));
        if allowed.len() != before {
            put(context.state, table, machine, &allowed)?;
            context.events.push(Event::Agents { node: machine });
        }
    }
    Ok(())
}

/// Removes a grantee from this machine's row, and returns the removed grant.
fn take<T: Encode<()> + for<'a> Decode<'a, ()>>(
    context: &mut Context<'_>,
    table: &GrantTable<T>,
    who: &Grantee,
) -> Result<Option<T>, Fault> {
    let mut allowed = table.get(context.state, context.node)?.unwrap_or_default();
    let had = allowed.remove(who);
    if had.is_some() {
        put(context.state, table, context.node, &allowed)?;
    }
    Ok(had)
}

/// Writes a machine's grants, or deletes its row if there are none.
pub(super) fn put<T: Encode<()> + for<'a> Decode<'a, ()>>(
    state: &mut dyn Store,
    table: &GrantTable<T>,
    machine: NodeId,
    allowed: &BTreeMap<Grantee, T>,
) -> Result<(), Fault> {
    if allowed.is_empty() {
        table.delete(state, machine)
    } else {
        table.put(state, machine, allowed)
    }
}

/// Checks that the caller is a person, and that the grantee is valid.
pub(super) fn check_grantee(context: &Context<'_>, who: &Grantee) -> Result<(), CommandError> {
    check_person(context)?;
    check_person_id(who)?;
    if let Some(member) = who.member()
        && !MEMBERS.has(context.state, member)?
    {
        let rule = format!("must be a machine of the cluster, and node {member} is not");
        return Err(Rejection::invalid("who", rule).into());
    }
    Ok(())
}

fn check_person_id(who: &Grantee) -> Result<(), Rejection> {
    match who {
        Grantee::Person(id) | Grantee::PersonAt(id, _)
            if !is_person(id) || conversations::check_id(id).is_err() =>
        {
            Err(Rejection::invalid("who", "must be the id of a person, such as person:anna"))
        }
        Grantee::Everybody | Grantee::Member(_) | Grantee::Person(_) | Grantee::PersonAt(..) => {
            Ok(())
        }
    }
}

/// Records a change as an event, and notifies the web UI.
pub(super) fn record(
    context: &mut Context<'_>,
    action: &str,
    who: &Grantee,
    detail: String,
) -> Result<Reply, CommandError> {
    let who = grantee_name(context.state, who)?;
    events::record(context, action, Some(who), Some(detail))?;
    context.events.push(Event::Agents { node: context.node });
    Ok(Reply::Done)
}

/// Returns a grantee's name for the list of events.
pub(super) fn grantee_name(state: &dyn Read, who: &Grantee) -> Result<String, Fault> {
    Ok(match who {
        Grantee::Everybody => "everybody".into(),
        Grantee::Member(member) => {
            format!("everybody on {}", cluster::display_name(state, *member)?)
        }
        Grantee::Person(id) => id.clone(),
        Grantee::PersonAt(id, member) => format!("{id}@{}", cluster::display_name(state, *member)?),
    })
}
