//! The commands of the cluster. Most are passed on to the floor `cluster`. Those that also concern
//! people, trust or tasks are implemented here, above all of these.

mod always_on;
mod owners;
mod rebuild;
mod removal;
mod trips;

use alloc::format;
use alloc::string::String;

use nexus_ids::NodeId;

use crate::cluster::{self, Machine, invites, keys, signers, temporary, voters};
use crate::kernel::context::{CommandError, Context};
use crate::protocol::command::{ClusterCommand, Role};
use crate::protocol::rejection::Rejection;
use crate::protocol::reply::Reply;
use crate::work::{consent, tasks};
pub(crate) use owners::change as change_owner;
pub use owners::missing_confirmations;
pub use rebuild::{NewCluster, rebuild};
pub(super) use removal::continue_removal;
#[cfg(feature = "testing")]
pub(crate) use removal::removed_node;

pub(super) fn run(
    context: &mut Context<'_>,
    command: &ClusterCommand,
) -> Result<Reply, CommandError> {
    match command {
        ClusterCommand::Found { cluster, authority, public_key, name, host } => {
            let machine = Machine { public_key, name, host };
            cluster::found(context, cluster, authority, &machine)
        }
        ClusterCommand::Invite { id, secret_hash, role, ttl } => {
            let wanted = invites::NewInvite { id, secret_hash, role: *role, ttl: *ttl };
            invites::open(context, &wanted, None)
        }
        ClusterCommand::InviteReusable { id, secret_hash, ttl, reuse } => {
            let wanted = invites::NewInvite { id, secret_hash, role: Role::Learner, ttl: *ttl };
            invites::open(context, &wanted, Some(*reuse))
        }
        ClusterCommand::Expire { node } => expire(context, *node),
        ClusterCommand::Withdraw { id } => invites::withdraw(context, id),
        ClusterCommand::Burn { id } => invites::burn(context, id),
        ClusterCommand::Admit { invite, public_key, name, host } => {
            let machine = Machine { public_key, name, host };
            cluster::admit(context, invite, &machine)
        }
        ClusterCommand::Describe { name, host, addresses } => {
            describe(context, name, host, addresses)
        }
        ClusterCommand::Voters { voters } => voters::record(context, voters),
        ClusterCommand::Remove { node } | ClusterCommand::RemoveLost { node } => {
            removal::remove(context, *node, "node.remove")
        }
        ClusterCommand::ClaimOwner { person } => owners::claim(context, person),
        ClusterCommand::SetOwner { node, person } => owners::set(context, *node, person),
        ClusterCommand::EndTrip => trips::end(context),
        ClusterCommand::BeginTrip { millis } => trips::begin(context, *millis),
        ClusterCommand::SetAlwaysOn { node } => always_on::choose(context, *node),
        ClusterCommand::ShareOwner { invite } => invites::share_owner(context, invite),
        ClusterCommand::SetTiming { timing } => cluster::set_timing(context, *timing),
        ClusterCommand::UpdateKeys(update) => keys::update(context, update),
        ClusterCommand::Appoint { node } => signers::appoint(context, *node),
        ClusterCommand::HoldKey { generation } => signers::record_key(context, *generation),
        ClusterCommand::ReplaceAuthority { generation, authority, link } => {
            signers::replace(context, *generation, authority, link)
        }
    }
}

fn describe(
    context: &mut Context<'_>,
    name: &str,
    host: &str,
    addresses: &[String],
) -> Result<Reply, CommandError> {
    let described = cluster::describe(context, name, host, addresses)?;
    if described.is_renamed {
        // A task may wait for a machine with this name.
        tasks::schedule_assignment(context)?;
    }
    Ok(Reply::Named { name: described.name })
}

/// Removes a temporary member, unless it came back after the leader proposed this.
fn expire(context: &mut Context<'_>, node: NodeId) -> Result<Reply, CommandError> {
    let member = cluster::existing(context.state, node)?;
    if !temporary::is_expired(context.state, &member, context.now.tick)? {
        let what = format!("node {node}: its membership has not expired");
        return Err(Rejection::conflict(what).into());
    }
    consent::record_departure(context, node)?;
    removal::remove(context, node, "node.expire")
}
