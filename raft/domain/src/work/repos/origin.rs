//! The one origin of a repository.
//!
//! Each machine reports the origin of its clone. The first address is recorded once all permanent
//! holders agree, and a person chooses any later one. A machine with another origin neither follows
//! it nor lands there, so a task is never done because a fork has it.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use nexus_ids::{NodeId, RepoId};

use super::{Holder, Repository, check_holder, existing, permanent_holders, save};
use crate::cluster;
use crate::conversation::{mail, people};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Fault, Read};
use crate::protocol::limits::repos::{ORIGIN_ADDRESSES_MAX, ORIGIN_CHARS_MAX};
use crate::protocol::rejection::Rejection;
use crate::protocol::reply::Reply;
use crate::protocol::texts;
use crate::work::{consent, tasks};

/// Returns why a machine whose clone has this origin must not use it, with the fix.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn other_origin(
    state: &dyn Read,
    repo: &Repository,
    machine: NodeId,
    address: Option<&str>,
) -> Result<Option<String>, Fault> {
    let Some(address) = address.filter(|address| !address.is_empty()) else { return Ok(None) };
    let Some(recorded) = &repo.origin else { return disagreement(state, repo) };
    let Some(first) = recorded.first() else {
        return Ok(None);
    };
    if !recorded.iter().all(|it| it != address) {
        return Ok(None);
    }
    Ok(Some(format!(
        "the clone on {} has the origin {address} instead of {first}, so that machine neither \
         follows origin nor pushes to it. In that clone, run `git remote set-url origin URL`, and \
         then `nexus repo add`. If both addresses are one repository, run `nexus repo add --origin \
         alias` there; if the repository has moved, `nexus repo add --origin replace`",
        cluster::display_name(state, machine)?
    )))
}

/// Returns the problem of a repository whose holders differ before any origin is recorded.
pub(super) fn disagreement(state: &dyn Read, repo: &Repository) -> Result<Option<String>, Fault> {
    if repo.origin.is_some() {
        return Ok(None);
    }
    let holders = permanent_holders(state, repo)?;
    if addresses(&holders).len() < 2 {
        return Ok(None);
    }
    let mut parts = Vec::new();
    for holder in holders {
        if let Some(address) = holder.origin.as_ref().filter(|it| !it.is_empty()) {
            parts.push(format!("{}: {address}", cluster::display_name(state, holder.node)?));
        }
    }
    Ok(Some(format!(
        "the clones have different origins ({}), so no machine follows origin or pushes to it. Run \
         `nexus repo add --origin replace` in the clone whose origin is the right one",
        parts.join(", ")
    )))
}

fn addresses<'a>(holders: &[&'a Holder]) -> BTreeSet<&'a str> {
    holders.iter().filter_map(|it| it.origin.as_deref()).filter(|it| !it.is_empty()).collect()
}

/// Records a clone's origin. Only a person changes an address that is recorded, because another
/// origin may lack the landed tasks.
pub(super) fn report(
    context: &mut Context<'_>,
    id: &RepoId,
    address: String,
) -> Result<Reply, CommandError> {
    if !address.is_empty() {
        texts::check_line("origin", &address, ORIGIN_CHARS_MAX)?;
    }
    let mut repo = existing(context.state, id)?;
    check_holder(&repo, context.node)?;
    let holder = repo.holders.iter_mut().find(|holder| holder.node == context.node);
    if let Some(holder) = holder {
        holder.origin = Some(address);
    }
    let holders = permanent_holders(context.state, &repo)?;
    let is_agreed = holders.iter().all(|it| it.origin.is_some())
        && holders.iter().any(|it| it.node == context.node)
        && addresses(&holders).len() == 1;
    if is_agreed && repo.origin.as_ref().is_none_or(Vec::is_empty) {
        repo.origin = Some(addresses(&holders).into_iter().map(String::from).collect());
    }
    save_and_reroute(context, &repo)
}

/// Makes an address the repository's origin, or a further address of it.
pub(super) fn choose(
    context: &mut Context<'_>,
    id: &RepoId,
    address: String,
    is_alias: bool,
) -> Result<Reply, CommandError> {
    let by = people::name_of(context.state, people::check_person(context)?)?;
    texts::check_line("origin", &address, ORIGIN_CHARS_MAX)?;
    let mut repo = existing(context.state, id)?;
    check_holder(&repo, context.node)?;
    if repo.origin.as_ref().is_some_and(|recorded| recorded.contains(&address)) {
        return Ok(Reply::Done);
    }
    check_trusted(context, &repo)?;
    let mut recorded = match (repo.origin.take(), is_alias) {
        (Some(recorded), true) => recorded,
        (None, true) => {
            let what = "origin: none is recorded yet; first choose one with --origin replace";
            return Err(Rejection::conflict(what).into());
        }
        (_, false) => Vec::new(),
    };
    if recorded.len() >= ORIGIN_ADDRESSES_MAX {
        let what = "origin: has 16 addresses, which is the limit; use one of them in this clone";
        return Err(Rejection::full(what).into());
    }
    let machine = cluster::display_name(context.state, context.node)?;
    let name = &repo.name;
    let text = if is_alias {
        format!(
            "{by} on {machine} recorded {address} as a further address of the origin of {name}."
        )
    } else {
        format!("{by} on {machine} made {address} the origin of {name}.")
    };
    let holders: Vec<NodeId> = repo.holders.iter().map(|holder| holder.node).collect();
    mail::tell_owners(context, &holders, &text)?;
    recorded.push(address);
    repo.origin = Some(recorded);
    save_and_reroute(context, &repo)
}

/// Refuses a change of the origin unless a machine that has it trusts the sender, or none has it.
pub(super) fn check_trusted(context: &Context<'_>, repo: &Repository) -> Result<(), CommandError> {
    let Some(recorded) = &repo.origin else { return Ok(()) };
    let mut untrusting = None;
    for holder in permanent_holders(context.state, repo)? {
        if holder.origin.as_ref().is_some_and(|address| recorded.contains(address)) {
            if consent::may_administer(context.state, holder.node, context.node)? {
                return Ok(());
            }
            untrusting = Some(holder.node);
        }
    }
    let Some(node) = untrusting else { return Ok(()) };
    let there = cluster::display_name(context.state, node)?;
    let here = cluster::display_name(context.state, context.node)?;
    Err(Rejection::forbidden(format!(
        "{there} has the recorded origin and does not trust this machine; ask its owner to change \
         the origin there, or to run `nexus access trust {here}`"
    ))
    .into())
}

fn save_and_reroute(context: &mut Context<'_>, repo: &Repository) -> Result<Reply, CommandError> {
    save(context, repo)?;
    tasks::schedule_failover(context)?;
    Ok(Reply::Done)
}
