//! Removal of a member. It loses access at once, and its data is deleted in bounded steps.
//!
//! First its conversations go offline, which frees their names and ends all waiting for them; they
//! can come back on any other node. Then its request records are deleted. Its id is never reused.

use alloc::format;
use alloc::vec::Vec;

use nexus_ids::NodeId;

use crate::cluster::tables::MEMBERS;
use crate::cluster::{
    Member, display_name, events, existing, former, invites, keys, members, owners, signers, voters,
};
use crate::conversation::conversations::nodes::Walk;
use crate::conversation::mail::tell_owners;
use crate::conversation::{conversations, tokens};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::due::Due;
use crate::kernel::requests::{self, WATERMARKS};
use crate::kernel::store::Fault;
use crate::protocol::command::DueKind;
use crate::protocol::event::Event;
use crate::protocol::rejection::Rejection;
use crate::protocol::reply::Reply;
use crate::work::{agents, audit, consent, repos, tasks};

/// Removes a member, and records that as the event `action`.
pub(super) fn remove(
    context: &mut Context<'_>,
    node: NodeId,
    action: &str,
) -> Result<Reply, CommandError> {
    let member = existing(context.state, node)?;
    if members(context.state)?.len() == 1 {
        let what = format!("node {node}: is the last member, and a cluster needs at least one");
        return Err(Rejection::conflict(what).into());
    }
    if voters(context.state)? == [node] {
        let what = format!(
            "node {node}: is the only voter, so removing it would block all writes; first add \
             machines until there are three (nexus invite --voter), then any one can be removed"
        );
        return Err(Rejection::conflict(what).into());
    }

    former::remember(context, node, &member.name)?;
    // The leader proposes an expiry, but does not choose it.
    if action == "node.remove" {
        audit::record(context, "remove", &member.name, "")?;
        announce(context, &member)?;
    }

    // The event names the actor, so it has to be recorded before the row is deleted.
    let detail = format!("node {node}");
    events::record(context, action, Some(member.name), Some(detail))?;
    if node == context.node {
        consent::record_departure(context, node)?;
    }

    forget(context, node)?;
    // This is not part of `forget`, because a restore keeps the webhooks.
    crate::work::notifications::forget_member(context, node)?;
    Ok(Reply::Done)
}

/// Tells a machine's owner of its removal. Without the machine's trust, the other owners are told
/// too, because its own may have no other machine on which to read that.
fn announce(context: &mut Context<'_>, removed: &Member) -> Result<(), Fault> {
    let mut machines = Vec::from([removed.id]);
    if !consent::may_administer(context.state, removed.id, context.node)? {
        machines.extend(members(context.state)?.iter().map(|member| member.id));
    }
    let remover = display_name(context.state, context.node)?;
    let name = &removed.name;
    let text = format!(
        "{remover} removed {name} from the cluster. If you did not expect this, check `nexus \
         access audit`. To add {name} again, run `nexus invite`."
    );
    tell_owners(context, &machines, &text)
}

/// Revokes a member's access, and sets the timer that deletes its remaining data.
pub(super) fn forget(context: &mut Context<'_>, node: NodeId) -> Result<(), Fault> {
    // The order of these calls is part of the rules: each may set timers and record events.
    invites::withdraw_all(context.state, node)?;
    voters::forget(context.state, node)?;
    signers::forget(context, node)?;
    owners::remember(context.state, node)?;
    keys::forget_member(context.state, node)?;
    MEMBERS.delete(context.state, node)?;
    requests::retire(context.state, node)?;

    conversations::nodes::forget_node(context, node)?;
    agents::forget_member(context, node)?;
    repos::forget_member(context, node)?;
    tasks::forget_member(context, node)?;
    tokens::forget_member(context, node)?;
    consent::forget_member(context, node)?;

    let due = context.now.tick;
    let id = Walk::of(node).name();
    context.arm(&Due { due, kind: DueKind::Removal, id, generation: 1 })?;
    context.events.push(Event::Members { node });
    Ok(())
}

/// Returns the node whose removal a timer continues; for the invariants.
#[cfg(feature = "testing")]
pub(crate) fn removed_node(name: &str) -> Option<NodeId> {
    Walk::parse(name).map(|walk| walk.node)
}

/// Takes the next step, and schedules another one until everything is gone.
pub(crate) fn continue_removal(
    context: &mut Context<'_>,
    due: &Due,
) -> Result<Reply, CommandError> {
    let Some(mut walk) = Walk::parse(&due.id) else {
        return Err(due.misnamed("a removal").into());
    };
    let changed = take_step(context, &mut walk)?;
    if WATERMARKS.has(context.state, walk.node)? {
        context.arm(&Due { id: walk.name(), ..due.again() })?;
    }
    Ok(Reply::fired(changed))
}

fn take_step(context: &mut Context<'_>, walk: &mut Walk) -> Result<usize, Fault> {
    let (last, changed) = conversations::take_offline(context, walk.node, &walk.after)?;
    if let Some(last) = last {
        walk.after = last;
        return Ok(changed);
    }
    requests::forget_node(context.state, walk.node)
}
