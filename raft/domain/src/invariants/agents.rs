//! Invariants between members, their grants, and their agents' approvals.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use nexus_ids::NodeId;

use super::rows;
use crate::cluster::tables::MEMBERS;
use crate::kernel::store::{Direction, Fault, Read};
use crate::kernel::{clock, due};
use crate::protocol::command::DueKind;
use crate::protocol::command::agents::Grantee;
use crate::protocol::limits;
use crate::work::agents;
use crate::work::agents::tables::{
    ACCESS_LEVELS, APPROVALS, FINE_GRAINED_GRANTS, SESSION_OWNERS, TEMPORARY_GRANTS,
};

pub(super) fn check(state: &dyn Read, found: &mut Vec<String>) -> Result<(), Fault> {
    access_levels(state, found)?;
    fine_grained_grants(state, found)?;
    temporary_grants(state, found)?;
    approvals(state, found)?;
    session_owners(state, found)
}

fn session_owners(state: &dyn Read, found: &mut Vec<String>) -> Result<(), Fault> {
    let number = rows!(SESSION_OWNERS, state).count();
    if number > limits::SESSION_OWNERS_MAX {
        found.push(format!("sessions: {number} were moved"));
    }
    Ok(())
}

fn access_levels(state: &dyn Read, found: &mut Vec<String>) -> Result<(), Fault> {
    for row in rows!(ACCESS_LEVELS, state) {
        let (machine, allowed) = row?;
        if !MEMBERS.has(state, machine)? {
            found.push(format!("agents of node {machine}: it is no member"));
        }
        if allowed.is_empty() || allowed.len() > limits::ACCESS_LEVELS_MAX {
            found.push(format!("agents of node {machine}: {} others may see them", allowed.len()));
        }
        for who in allowed.keys() {
            if let Some(member) = who.member()
                && !MEMBERS.has(state, member)?
            {
                found.push(format!("agents of node {machine}: {member} may see them, no member"));
            }
        }
    }
    Ok(())
}

fn fine_grained_grants(state: &dyn Read, found: &mut Vec<String>) -> Result<(), Fault> {
    for row in rows!(FINE_GRAINED_GRANTS, state) {
        let (machine, allowed) = row?;
        let number = allowed.len();
        if !MEMBERS.has(state, machine)? || !(1..=limits::FINE_GRAINED_GRANTS_MAX).contains(&number)
        {
            found.push(format!("agents of node {machine}: {number} have rights, or no member"));
        }
        let levels = agents::access_levels(state, machine)?;
        for (who, terms) in &allowed {
            if is_gone(state, who)? || levels.contains_key(who) || terms.check().is_err() {
                found.push(format!("agents of node {machine}: {who:?} cannot have {terms:?}"));
            }
        }
    }
    Ok(())
}

/// Checks the rows; their alarms are checked with all other alarms.
fn temporary_grants(state: &dyn Read, found: &mut Vec<String>) -> Result<(), Fault> {
    for row in rows!(TEMPORARY_GRANTS, state) {
        let (machine, grants) = row?;
        let number = grants.len();
        let is_bounded = (1..=limits::TEMPORARY_GRANTS_MAX).contains(&number);
        if !MEMBERS.has(state, machine)? || !is_bounded {
            found.push(format!("node {machine}: has {number} temporary grants, or is no member"));
        }
        let latest = clock::clock(state)?.at.saturating_add(limits::TEMPORARY_GRANT_MILLIS_MAX);
        for (who, grant) in &grants {
            if is_gone(state, who)? || grant.terms.check().is_err() || grant.expires_at > latest {
                found.push(format!("agents of node {machine}: {who:?} cannot have {grant:?}"));
            }
        }
    }
    Ok(())
}

/// Returns whether a grantee is bound to a machine that is not a member.
fn is_gone(state: &dyn Read, who: &Grantee) -> Result<bool, Fault> {
    who.member().map_or(Ok(false), |member| Ok(!MEMBERS.has(state, member)?))
}

fn approvals(state: &dyn Read, found: &mut Vec<String>) -> Result<(), Fault> {
    let mut open: BTreeMap<NodeId, usize> = BTreeMap::new();
    for row in rows!(APPROVALS, state) {
        let ((node, id), approval) = row?;
        let number = open.entry(node).or_default();
        *number = number.saturating_add(1);
        if (approval.node, &approval.id) != (node, &id) {
            found.push(format!("approval {id} of node {node}: its row says {approval:?}"));
        }
        if !due::is_armed(state, &agents::timer(&approval))? {
            found.push(format!("approval {id} of node {node}: nothing ends it"));
        }
    }
    for (node, number) in &open {
        if *number > limits::APPROVALS_MAX || !MEMBERS.has(state, *node)? {
            found.push(format!("node {node}: has {number} approvals, or is no member"));
        }
    }
    let timers = super::timers(state, DueKind::Approval)?.len();
    let all = open.values().sum();
    if timers != all {
        found.push(format!("approvals: {all} are open and have {timers} timers"));
    }
    Ok(())
}
