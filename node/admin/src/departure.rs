//! A machine that leaves its cluster, or takes the place of its own old entry.

use std::time::Duration;

use nexus_contract::http::Done;
use nexus_contract::{ApiError, CallerId as _, ErrorCode, Hint};
use nexus_domain::cluster::Member;
use nexus_domain::{Fault, NodeId, Read, cluster, repos};
use nexus_node_core::{Context, errors, problems};
use nexus_raft::{Cluster, MemberState};
use nexus_rt::boxed;

use crate::lan::Lan;
use crate::members::{self, Removal};
use crate::owners;

/// The time in which another machine must fetch the key that lets machines join.
const KEY_TIMEOUT: Duration = Duration::from_secs(10);

/// Removes this machine from its cluster. The leader moves its vote, if it has one.
///
/// # Errors
/// If it is the only machine, the others could not continue, or no quorum answers.
#[boxed]
pub async fn leave(context: &Context) -> Result<Done, ApiError> {
    let handle = &context.cluster;
    let own = handle.node();
    let status = handle.status().await;
    if problems::seems_removed(&status) {
        return Ok(Done::new(format!(
            "This machine seems to have been removed already. If `nexus status` on another machine \
             still lists it, run `nexus machine remove {} --lost` there.",
            status.name_of(own)
        )));
    }
    if status.is_removed || status.members.iter().all(|member| member.id != own) {
        return Ok(Done::new("This machine was already removed from its cluster."));
    }
    if status.members.len() == 1 {
        let text = "this is the only machine of its cluster, so there is nothing to leave";
        return Err(ApiError::new(ErrorCode::Conflict, text));
    }
    let name = status.name_of(own);
    if status.stale
        && let Some(problem) = problems::describe(&status).into_iter().next()
    {
        let text = format!("this machine cannot leave, so nothing was done: {problem}");
        return Err(ApiError::new(ErrorCode::Conflict, text));
    }
    let has_other = status.members.iter().any(|it| it.id != own && it.state == MemberState::Up);
    if status.stale || !has_other {
        let text = "this machine cannot leave while the others are offline, so nothing was done";
        let hint = format!(
            "start or wake them. If they are gone for good, remove them with `nexus machine remove \
             NAME --lost`. Another machine can also remove this one later, with `nexus machine \
             remove {name} --lost`"
        );
        return Err(ApiError::new(ErrorCode::NoQuorum, text).with_hint(Hint::text(hint)));
    }

    let traveller = handle.read_local(|view| cluster::traveller(view));
    if traveller.map_err(errors::read_failed)?.is_some_and(|member| member.id == own) {
        crate::trips::end(handle).await?;
    }
    let only_here =
        handle.read_local(|view| only_copies(view, own)).map_err(errors::read_failed)?;
    // If this fails, the removal says what to do about the key.
    handle.share_key(KEY_TIMEOUT).await;
    members::remove(context, &name, Removal::default()).await?;

    let mut report = format!("{name} has left the cluster.");
    for repository in only_here {
        report.push_str(&format!(
            " No other machine has the repository {repository}: its commits are only in this \
             machine's old data."
        ));
    }
    Ok(Done::new(report))
}

/// Returns the names of the repositories that no other machine holds.
fn only_copies(state: &dyn Read, node: NodeId) -> Result<Vec<String>, Fault> {
    let mut all = repos::all(state)?;
    all.retain(|repo| repo.holder(node).is_some() && repo.holders.len() == 1);
    Ok(all.into_iter().map(|repo| repo.name).collect())
}

/// Removes the entry that this machine had before it was reinstalled, takes its name, and asks for
/// its owner. Permissions are not taken over, because nothing proves that it is the same machine.
///
/// # Errors
/// If there is no such machine, it is online, or no quorum answers. If it has another owner, unless
/// `options` say that it is lost.
#[boxed]
pub async fn replace(
    context: &Context,
    lan: &Lan,
    name: &str,
    options: Removal,
) -> Result<Done, ApiError> {
    let handle = &context.cluster;
    let all = context.read(|view| cluster::members(view)).await?.value;
    let old = members::find(&all, name)?;
    check_offline(handle, old).await?;
    let own = all.iter().find(|member| member.id == handle.node());
    let has_same_owner = old.owner.is_some() && own.is_some_and(|own| own.owner == old.owner);
    if !has_same_owner && !options.is_lost {
        let text = format!(
            "{} does not belong to this machine's owner, so nothing was done. If it is this \
             machine's old entry, add --lost. All owners are then told",
            old.name
        );
        return Err(ApiError::new(ErrorCode::Conflict, text));
    }

    members::remove(context, name, Removal { is_lost: true, ..options }).await?;
    let name = lan.take_name(old.name.clone()).await;

    let mut report = format!("Removed the old entry of {}. This machine is now {name}.", old.name);
    let person = old.owner.as_deref().and_then(|id| id.caller_kind().person());
    if let Some((own, person)) = own.zip(person)
        && let Some(next_step) = owners::request(context, own, person).await?
    {
        report.push_str(&format!(" Its owner is unchanged. {next_step}"));
    }
    if old.is_always_on && handle.set_always_on(handle.node()).await.is_err() {
        report.push_str(&format!(
            " To give it the vote again, run `nexus machine always-on {name}` on the other machine."
        ));
    }
    report.push_str(" Repeat `nexus repo add` in its clones.");
    Ok(Done::new(report))
}

/// Fails if the entry that is to be replaced belongs to a running node.
async fn check_offline(handle: &Cluster, old: &Member) -> Result<(), ApiError> {
    let status = handle.status().await;
    if !status.members.iter().any(|it| it.id == old.id && it.state == MemberState::Up) {
        return Ok(());
    }

    let what = if old.id == handle.node() { "this machine" } else { "online" };
    let text = format!(
        "{} is {what}, so nothing was done. Run this on the reinstalled machine, with the name of \
         its old entry",
        old.name
    );
    Err(ApiError::new(ErrorCode::Conflict, text))
}
