//! Creates, lists and withdraws invites. The first invite opens the LAN.

use std::net::SocketAddr;
use std::time::Duration;

use nexus_contract::http::{
    Done, InviteList, InviteRequest, InviteState, InviteView, NewInvite, ReusableView, Role,
};
use nexus_contract::{ApiError, ErrorCode, Hint, Listing, Violation};
use nexus_domain::cluster::{self, Invite, Member, Reusable};
use nexus_domain::command::Reuse;
use nexus_domain::{clock, command, limits};
use nexus_node_core::errors;
use nexus_node_format::{time, to_u64};
use nexus_raft::Cluster;
use nexus_rt::boxed;

use crate::lan::{Lan, LanError};

/// The default lifetime of an invite code.
const TTL_SECONDS: u64 = 3_600;
/// The default lifetime of a reusable invite code.
const REUSABLE_TTL_SECONDS: u64 = 7 * 24 * 3_600;
/// The default time offline after which a temporary member is removed.
const REMOVE_AFTER_SECONDS: u64 = 3_600;
/// The hint for an invite change with an unknown outcome. Repeating it is harmless.
const HOW_TO_CHECK: Hint = Hint::CheckList { of: Listing::Invites };

/// Opens the LAN, publishes this node's addresses, and creates an invite code.
///
/// # Errors
/// If the request is invalid, the cluster's port cannot be opened, or the log refuses the invite.
#[boxed]
pub async fn create(
    handle: &Cluster,
    lan: &Lan,
    request: &InviteRequest,
) -> Result<NewInvite, ApiError> {
    let reuse = reuse_of(request)?;
    let usual = if reuse.is_some() { REUSABLE_TTL_SECONDS } else { TTL_SECONDS };
    let ttl = duration("ttlSeconds", request.ttl_seconds.unwrap_or(usual))?;
    lan.open().await.map_err(|error| lan_error(&error))?;
    let addresses = lan
        .publish_addresses()
        .await
        .map_err(|error| errors::admin_write_failed("invite", error, HOW_TO_CHECK))?;
    let role = match request.role {
        Some(Role::Voter) => command::Role::Voter,
        Some(Role::Learner) => command::Role::Learner,
        None => command::Role::Auto,
    };
    let created = match reuse {
        Some(reuse) => handle.invite_reusable(reuse, ttl).await,
        None => handle.invite(role, ttl).await,
    };
    let created =
        created.map_err(|error| errors::admin_write_failed("invite", error, HOW_TO_CHECK))?;
    if request.mine {
        share_owner(handle, &created.id).await?;
    }

    let code = created.code.encode();
    let mine = if request.mine { " --mine" } else { "" };
    let command = format!("nexus up --join {code}{mine}");
    let seeds: String = addresses.iter().map(|address| format!(" --seed {address}")).collect();
    Ok(NewInvite {
        id: created.id,
        role: if request.reusable { Some(Role::Learner) } else { request.role },
        mine: request.mine,
        expires_at: time::text(created.expires_at_millis),
        seed_command: format!("{command}{seeds}"),
        join_command: Some(format!("nexus join {code}{mine}{seeds}")),
        line: None,
        platforms: Vec::new(),
        warnings: Vec::new(),
        command,
        code,
        addresses: addresses.iter().map(SocketAddr::to_string).collect(),
        reusable: reuse.map(|limits| reusable_view(Reusable { limits, uses: 0 })),
    })
}

/// Gives the machine of an invite this machine's owner from the start.
///
/// # Errors
/// If no quorum answers.
#[boxed]
pub async fn share_owner(handle: &Cluster, invite: &str) -> Result<(), ApiError> {
    let shared = handle.share_owner(invite).await;
    shared.map_err(|error| errors::admin_write_failed("invite", error, HOW_TO_CHECK))
}

fn invalid(field: &str, message: impl Into<String>) -> ApiError {
    ApiError::invalid_arguments("invite", Violation::new(field, message))
}

/// Validates a number of seconds in a request.
fn duration(field: &str, seconds: u64) -> Result<Duration, ApiError> {
    let seconds_max = limits::INVITE_TICKS_MAX / 1_000;
    if !(1..=seconds_max).contains(&seconds) {
        return Err(invalid(field, format!("is {seconds}; give 1 to {seconds_max} (30 days)")));
    }
    Ok(Duration::from_secs(seconds))
}

/// Returns the limits that a request gives a reusable invite; `None` for a single-use one.
fn reuse_of(request: &InviteRequest) -> Result<Option<Reuse>, ApiError> {
    if !request.reusable {
        if request.uses.is_some() || request.remove_after_seconds.is_some() {
            return Err(invalid("reusable", "must be true with uses or removeAfterSeconds"));
        }
        return Ok(None);
    }
    if request.mine || request.role == Some(Role::Voter) {
        return Err(invalid("reusable", "cannot be combined with mine or the role voter"));
    }
    let seconds = request.remove_after_seconds.unwrap_or(REMOVE_AFTER_SECONDS);
    let absence = duration("removeAfterSeconds", seconds)?;
    let check_uses = |uses: u64| {
        let fits = u32::try_from(uses).ok().filter(|uses| *uses > 0);
        fits.ok_or_else(|| invalid("uses", format!("is {uses}; give 1 to {}", u32::MAX)))
    };
    let uses_max = request.uses.map(check_uses).transpose()?;
    Ok(Some(Reuse { absence_ticks_max: to_u64(absence.as_millis()), uses_max }))
}

fn reusable_view(Reusable { limits, uses }: Reusable) -> ReusableView {
    let remove_after_seconds = limits.absence_ticks_max / 1_000;
    ReusableView { uses, uses_max: limits.uses_max, remove_after_seconds }
}

/// Returns the names of the machines that joined with an invite.
fn joined(invite: &Invite, members: &[Member]) -> Option<String> {
    if invite.reusable.is_some() {
        let used_it =
            |member: &&Member| member.temporary.as_ref().is_some_and(|it| it.invite == invite.id);
        let names: Vec<&str> = members.iter().filter(used_it).map(|it| it.name.as_str()).collect();
        return (!names.is_empty()).then(|| names.join(", "));
    }
    let node = invite.used_by?;
    let member = members.iter().find(|member| member.id == node);
    Some(member.map_or_else(|| format!("node {node} (removed)"), |member| member.name.clone()))
}

/// Lists the invites that are still kept, newest first.
///
/// # Errors
/// If the local state cannot be read.
#[boxed]
pub async fn list(handle: &Cluster) -> Result<InviteList, ApiError> {
    let fresh = handle
        .read(|view| {
            let invites = cluster::invites(view)?;
            Ok((invites, cluster::members(view)?, clock::clock(view)?))
        })
        .await
        .map_err(errors::read_failed)?;
    let (mut invites, members, now) = fresh.value;
    invites.sort_by(|a, b| b.created_at.cmp(&a.created_at).then_with(|| a.id.cmp(&b.id)));
    let shown = |invite: &Invite| InviteView {
        id: invite.id.clone(),
        role: match invite.role {
            command::Role::Voter => Some(Role::Voter),
            command::Role::Learner => Some(Role::Learner),
            command::Role::Auto => None,
        },
        state: state(invite, now),
        created_at: time::text(invite.created_at),
        expires_at: time::text(invite.expires_at),
        joined: joined(invite, &members),
        reusable: invite.reusable.map(reusable_view),
    };
    Ok(InviteList { invites: invites.iter().map(shown).collect() })
}

/// Returns whether any single-use invite can still be used, as far as this node knows.
pub fn any_open(handle: &Cluster) -> bool {
    let found = handle.read_local(|view| Ok((cluster::invites(view)?, clock::clock(view)?)));
    found.is_ok_and(|(invites, now)| {
        let mut single_use = invites.iter().filter(|invite| invite.reusable.is_none());
        single_use.any(|invite| state(invite, now) == InviteState::Open)
    })
}

fn state(invite: &Invite, now: clock::Clock) -> InviteState {
    match invite.state {
        cluster::InviteState::Used => InviteState::Used,
        cluster::InviteState::Withdrawn => InviteState::Withdrawn,
        cluster::InviteState::Burned => InviteState::Burned,
        cluster::InviteState::Open
            if now.tick >= invite.expires_tick || now.at >= invite.expires_at =>
        {
            InviteState::Expired
        }
        cluster::InviteState::Open => InviteState::Open,
    }
}

/// Withdraws an invite, so that its code can no longer be used.
///
/// # Errors
/// If there is no such invite, or no quorum answers.
#[boxed]
pub async fn withdraw(handle: &Cluster, id: &str) -> Result<Done, ApiError> {
    let withdrawn = handle.withdraw(id).await;
    withdrawn.map_err(|error| errors::admin_write_failed("invite revoke", error, HOW_TO_CHECK))?;
    Ok(Done::new(format!("Revoked invite {id}.")))
}

/// Closes the LAN: the node listens on loopback only again.
///
/// # Errors
/// If the cluster has other members, or its address is set explicitly.
#[boxed]
pub async fn close_lan(handle: &Cluster, lan: &Lan) -> Result<Done, ApiError> {
    let members = handle.read_local(|view| cluster::members(view)).map_err(errors::read_failed)?;
    lan.close(members.len()).await.map_err(|error| lan_error(&error))?;
    Ok(Done::new("The node listens on loopback only, and does not announce itself on the LAN."))
}

fn lan_error(error: &LanError) -> ApiError {
    let code = match error {
        LanError::Settings(_) => ErrorCode::Internal,
        LanError::Rebind { .. } | LanError::Given(_) | LanError::Shared { .. } => {
            ErrorCode::Conflict
        }
    };
    ApiError::new(code, nexus_rt::error_chain(error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_of_a_reusable_invite_are_validated() {
        let reusable = || InviteRequest { reusable: true, ..InviteRequest::default() };
        let usual = Reuse { absence_ticks_max: 3_600_000, uses_max: None };
        assert_eq!(reuse_of(&reusable()).unwrap(), Some(usual));
        assert_eq!(reuse_of(&InviteRequest::default()).unwrap(), None);
        for (request, expected) in [
            (InviteRequest { uses: Some(2), ..InviteRequest::default() }, "must be true"),
            (InviteRequest { mine: true, ..reusable() }, "cannot be combined"),
            (InviteRequest { role: Some(Role::Voter), ..reusable() }, "cannot be combined"),
            (InviteRequest { uses: Some(0), ..reusable() }, "is 0; give 1 to"),
            (InviteRequest { uses: Some(1 << 32), ..reusable() }, "give 1 to 4294967295"),
            (InviteRequest { remove_after_seconds: Some(0), ..reusable() }, "(30 days)"),
        ] {
            let error = reuse_of(&request).unwrap_err().to_string();
            assert!(error.contains(expected), "{request:?}: {error}");
        }
    }
}
