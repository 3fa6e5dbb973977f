//! Removes and renames machines.

use nexus_contract::http::Done;
use nexus_contract::{ApiError, ErrorCode, Hint, Listing};
use nexus_domain::cluster::{self, Member};
use nexus_domain::{NodeId, Rejection};
use nexus_node_config::value;
use nexus_node_core::{Context, errors, keys};
use nexus_raft::ProposeError;
use nexus_rt::boxed;

use crate::lan::Lan;

/// A person's statements about a machine that is to be removed.
#[derive(Debug, Clone, Copy, Default)]
pub struct Removal {
    /// True if it may be the only machine with the authority's key.
    pub accepts_losing_key: bool,
    /// True if it is gone for good, so that its owner cannot remove it.
    pub is_lost: bool,
}

/// Gives this machine another name.
///
/// # Errors
/// If the name is invalid or taken, or no quorum answers.
#[boxed]
pub async fn rename(context: &Context, lan: &Lan, name: &str) -> Result<Done, ApiError> {
    let name = value::member(name.trim())
        .map_err(|fix| ApiError::of_field(ErrorCode::InvalidArguments, "name", &fix))?;
    let own = context.cluster.node();
    let members = context.read(|view| cluster::members(view)).await?.value;
    if members.iter().any(|it| it.id != own && it.name.eq_ignore_ascii_case(&name)) {
        let text = format!("another machine is named {name}: choose another name");
        return Err(ApiError::new(ErrorCode::Conflict, text));
    }

    let how_to_check = Hint::CheckList { of: Listing::Machines };
    let renamed = lan.set_name(name).await;
    renamed.map_err(|error| errors::admin_write_failed("machine rename", error, how_to_check))?;
    // Another machine may have taken the name meanwhile.
    let name = context.cluster.local_status().name_of(own);
    Ok(Done::new(format!("This machine is now named {name}.")))
}

/// Returns the member with this name or id.
pub(crate) fn find<'a>(members: &'a [Member], name: &str) -> Result<&'a Member, ApiError> {
    let named = members.iter().find(|member| member.name == name);
    let by_id = || {
        let id = name.parse::<NodeId>().ok()?;
        members.iter().find(|member| member.id == id)
    };
    named.or_else(by_id).ok_or_else(|| {
        let names: Vec<&str> = members.iter().map(|member| member.name.as_str()).collect();
        ApiError::new(ErrorCode::NotFound, format!("machine {name:?} does not exist"))
            .with_hint(Hint::text(format!("the machines are {}", names.join(", "))))
            .with_suggestions(name, names)
    })
}

/// Returns the error for removing the only signer. The cluster cannot know whether the key has a
/// backup.
fn only_signer_protected(name: &str) -> ApiError {
    ApiError::new(
        ErrorCode::Conflict,
        format!(
            "only {name} is known to have authority.key, which is needed to add machines and renew \
             certificates, so nothing was done. First add a machine with `nexus invite --voter`, \
             which shares the key. Or copy authority.key and authority.crt from its data folder to \
             that of another machine, and restart that node. To accept losing the key, use --force \
             (force=true)"
        ),
    )
}

/// Returns the error for removing the only voter, whose vote no other machine has taken.
fn vote_cannot_move(name: &str) -> ApiError {
    ApiError::new(
        ErrorCode::Conflict,
        format!(
            "{name} is the only voter, and no other machine could take its vote, so nothing was \
             done. One must be online that was not invited with --learner, and no trip may be \
             under way"
        ),
    )
}

/// Removes the member with this name or id. A temporary member can remove only itself.
///
/// # Errors
/// If there is no such member, it may not be removed, or no quorum answers.
#[boxed]
pub async fn remove(context: &Context, name: &str, options: Removal) -> Result<Done, ApiError> {
    let handle = &context.cluster;
    let known = |view: &nexus_raft::View<'_>| {
        Ok((cluster::members(view)?, cluster::signers(view)?.holders))
    };
    let (members, signers) = handle.read_local(known).map_err(errors::read_failed)?;
    let member = find(&members, name)?;
    let is_temporary = members.iter().any(|it| it.id == handle.node() && it.temporary.is_some());
    // The log refuses a temporary machine in any case, and audits its attempt.
    let is_refused = is_temporary && member.id != handle.node();
    if !is_refused && signers == [member.id] && members.len() > 1 && !options.accepts_losing_key {
        if handle.local_status().conflicts.iter().any(|conflict| conflict.is_fork) {
            let text = format!(
                "only {} has the key that lets machines join, so nothing was done. To keep this \
                 machine's data, run `nexus recover` here",
                member.name
            );
            return Err(ApiError::new(ErrorCode::Conflict, text));
        }
        return Err(only_signer_protected(&member.name));
    }
    let how_to_check = if member.id == handle.node() {
        // A removed node gets no updates, so its web UI cannot show the outcome.
        Hint::text(
            "a removed machine gets no more updates: run `nexus status` on another machine to \
             check the result",
        )
    } else {
        Hint::CheckList { of: Listing::Machines }
    };
    let own = members.iter().find(|it| it.id == handle.node() && it.id != member.id);
    let shared_owner = own.and_then(|own| own.owner.as_deref());
    let shared_owner = shared_owner.filter(|owner| member.owner.as_deref() == Some(*owner));
    let old_key = shared_owner.and_then(|owner| key_state(context, owner)?.current);

    let removed = if options.is_lost && member.id != handle.node() {
        handle.remove_lost(member.id).await
    } else {
        handle.remove(member.id).await
    };
    removed.map_err(|error| {
        if matches!(error, ProposeError::Rejected(Rejection::Conflict { .. }))
            && members.len() > 1
            && handle.read_local(|view| cluster::voters(view)).is_ok_and(|it| it == [member.id])
        {
            return vote_cannot_move(&member.name);
        }
        let error = errors::admin_write_failed("machine remove", error, how_to_check);
        // An earlier removal is about to finish.
        if error.code == ErrorCode::Busy { error.with_retry_after(1) } else { error }
    })?;

    // Otherwise, the next message could still be encrypted with a key that the machine has.
    if shared_owner.is_some() {
        keys::wait(context).await;
    }

    let mut report = format!(
        "Removed {}. Its data folder can no longer be used with this cluster. Its webhooks and \
         pending settings are deleted, and its unfinished tasks need consent.",
        member.name
    );
    if let Some(cluster::Temporary { invite, .. }) = &member.temporary {
        report.push_str(&format!(
            " It can join again while its invite is open: `nexus invite revoke {invite}` prevents \
             that."
        ));
    }
    if let Some(now) = shared_owner.and_then(|owner| key_state(context, owner)) {
        // The wait for the new key may have timed out.
        if now.must_replace {
            report.push_str(
                " The machine can still read your earlier direct messages. New ones use the same \
                 key until nexus has replaced it.",
            );
        } else if old_key.is_some() && now.current != old_key {
            report.push_str(
                " The machine can still read your earlier direct messages. Later ones use a new \
                 key.",
            );
        }
    }
    Ok(Done::new(report))
}

/// Returns the state of a person's key, as this machine knows it.
fn key_state(context: &Context, person: &str) -> Option<cluster::keys::Distribution> {
    context.cluster.read_local(|view| cluster::keys::distribution(view, person)).ok()
}
