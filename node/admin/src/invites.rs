//! Creates, lists and withdraws invites. The first invite opens the LAN.

use std::net::SocketAddr;
use std::time::Duration;

use nexus_contract::http::{
    Done, InviteList, InviteRequest, InviteState, InviteView, NewInvite, Role,
};
use nexus_contract::{ApiError, ErrorCode, Hint, Listing, Violation};
use nexus_domain::cluster::{self, Invite};
use nexus_domain::{clock, command, limits};
use nexus_node_core::errors;
use nexus_node_format::time;
use nexus_raft::Cluster;

use crate::lan::{Lan, LanError};

/// The default lifetime of an invite code.
const TTL_SECONDS: u64 = 3_600;
/// The hint for an invite change with an unknown outcome. Repeating it is harmless.
const HOW_TO_CHECK: Hint = Hint::CheckList { of: Listing::Invites };

/// Opens the LAN, publishes this node's addresses, and creates an invite code.
///
/// # Errors
/// If the cluster's port cannot be opened, or the log refuses the invite.
pub async fn create(
    handle: &Cluster,
    lan: &Lan,
    request: &InviteRequest,
) -> Result<NewInvite, ApiError> {
    let seconds = request.ttl_seconds.unwrap_or(TTL_SECONDS);
    let seconds_max = limits::INVITE_TICKS_MAX / 1_000;
    if !(1..=seconds_max).contains(&seconds) {
        return Err(ApiError::invalid_arguments(
            "invite",
            Violation::new(
                "ttlSeconds",
                format!("is {seconds}; give 1 to {seconds_max} (30 days)"),
            ),
        ));
    }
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
    let created = handle
        .invite(role, Duration::from_secs(seconds))
        .await
        .map_err(|error| errors::admin_write_failed("invite", error, HOW_TO_CHECK))?;
    let code = created.code.encode();
    let mine = if request.mine { " --mine" } else { "" };
    let command = format!("nexus up --join {code}{mine}");
    let seeds: String = addresses.iter().map(|address| format!(" --seed {address}")).collect();
    Ok(NewInvite {
        id: created.id,
        role: request.role,
        mine: request.mine,
        expires_at: time::text(created.expires_at_millis),
        seed_command: format!("{command}{seeds}"),
        line: None,
        command,
        code,
        addresses: addresses.iter().map(SocketAddr::to_string).collect(),
    })
}

/// Lists the invites that are still kept, newest first.
///
/// # Errors
/// If the local state cannot be read.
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
    let joined = |invite: &Invite| {
        let node = invite.used_by?;
        let member = members.iter().find(|member| member.id == node);
        Some(member.map_or_else(|| format!("node {node} (removed)"), |member| member.name.clone()))
    };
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
        joined: joined(invite),
    };
    Ok(InviteList { invites: invites.iter().map(shown).collect() })
}

/// Returns whether any invite can still be used, as far as this node knows.
pub fn any_open(handle: &Cluster) -> bool {
    let found = handle.read_local(|view| Ok((cluster::invites(view)?, clock::clock(view)?)));
    found.is_ok_and(|(invites, now)| {
        invites.iter().any(|invite| state(invite, now) == InviteState::Open)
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
pub async fn withdraw(handle: &Cluster, id: &str) -> Result<Done, ApiError> {
    let withdrawn = handle.withdraw(id).await;
    withdrawn.map_err(|error| errors::admin_write_failed("invite revoke", error, HOW_TO_CHECK))?;
    Ok(Done::new(format!("Revoked invite {id}.")))
}

/// Closes the LAN: the node listens on loopback only again.
///
/// # Errors
/// If the cluster has other members, or its address is set explicitly.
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
