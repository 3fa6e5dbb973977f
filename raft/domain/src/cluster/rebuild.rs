//! Turns the state of a lost cluster into that of a new one, from a backup or on a surviving
//! machine.
//!
//! This happens once, outside the log, on a state that no other node has. Machines that join later
//! get the result as a snapshot. All user content is kept. The old members are removed as in
//! [`super::removal`], and their machines can join again.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use nexus_ids::NodeId;

use super::voters::Voters;
use super::{ClusterRow, Machine, members, removal};
use crate::apply::system;
use crate::cluster::events;
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Fault, Store};
use crate::kernel::{clock, names, requests, tables};
use crate::protocol::command::Role;
use crate::protocol::entry::Actor;
use crate::protocol::limits;
use crate::protocol::rejection::Rejection;
use crate::work::consent;

/// The new cluster, and its only member.
#[derive(Clone, Copy, Debug)]
pub struct NewCluster<'a> {
    /// Its id.
    pub cluster: &'a str,
    /// Its CA certificate (DER).
    pub authority: &'a [u8],
    /// The public key of its member (SPKI, DER).
    pub public_key: &'a [u8],
    /// The member's name.
    pub name: &'a str,
    /// The id of the member's host.
    pub host: &'a str,
    /// The time of that machine, milliseconds since 1970.
    pub at: u64,
    /// The action for the event list, such as `cluster.restore`.
    pub action: &'a str,
}

/// Turns the state into that of a new cluster whose only member is `node`, the index after the last
/// applied one.
///
/// The inner result reports invalid new names, in which case the writes must be discarded.
///
/// # Errors
/// A fault if the state cannot be read or written.
pub fn rebuild(
    store: &mut dyn Store,
    node: NodeId,
    new: &NewCluster<'_>,
) -> Result<Result<(), Rejection>, Fault> {
    let mut now = clock::clock(store)?;
    // No other member remains whose clock could be compared.
    now.at = now.at.max(new.at.min(system::TIME_MAX));
    tables::CLOCK.put(store, (), &now)?;
    let version = system::known_version(store)?;
    let context = &mut Context {
        state: store,
        // There are no waiters yet.
        events: &mut Vec::new(),
        index: node.0,
        now,
        version,
        node,
        actor: &Actor::Node,
        caller: None,
    };
    match replace_members(context, new) {
        Ok(()) => Ok(Ok(())),
        Err(CommandError::Refused(refusal)) => Ok(Err(refusal)),
        Err(CommandError::Fault(fault)) => Err(fault),
    }
}

fn replace_members(context: &mut Context<'_>, new: &NewCluster<'_>) -> Result<(), CommandError> {
    let Some(before) = tables::CLUSTER.get(context.state, ())? else {
        return Err(Rejection::conflict("state: does not belong to a cluster").into());
    };
    names::check("cluster", new.cluster, limits::MEMBER_NAME_CHARS_MAX)?;
    let machine = Machine { public_key: new.public_key, name: new.name, host: new.host };
    machine.check()?;
    crate::kernel::alarms::arm_timer(context)?;
    let old = members(context.state)?;
    let trusted = consent::inherited_by(context.state, new.name)?;
    crate::work::notifications::inherit(context, new.name)?;
    for member in &old {
        removal::forget(context, member.id)?;
    }
    let row = ClusterRow { cluster: new.cluster.into(), authority: new.authority.into(), ..before };
    tables::CLUSTER.put(context.state, (), &row)?;
    if tables::SIGNERS.has(context.state, ())? {
        // The new authority has one signer, which a missing row implies.
        tables::SIGNERS.delete(context.state, ())?;
    }
    let member = machine.member(context, context.node, new.name.into(), Role::Voter);
    tables::MEMBERS.put(context.state, context.node, &member)?;
    requests::admit(context.state, context.node)?;
    consent::inherit(context, &trusted)?;
    let voters = Voters { voters: Vec::from([context.node]) };
    tables::VOTERS.put(context.state, (), &voters)?;
    let names: Vec<String> = old.into_iter().map(|member| member.name).collect();
    let detail = format!("from cluster {} with {}", before.cluster, names.join(", "));
    events::record(context, new.action, Some(row.cluster), Some(detail))?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants;
    use crate::kernel::digest;
    use crate::kernel::store::{MemoryStore, Overlay};
    use crate::testing::{apply_batch, batches, entries};

    const NEW: NewCluster<'_> = NewCluster {
        cluster: "new",
        authority: b"authority",
        public_key: b"key",
        name: "desk",
        host: "desk",
        at: 0,
        action: "cluster.restore",
    };

    /// Rebuilding any reachable state preserves the invariants and all user content.
    #[test]
    fn any_state_can_be_rebuilt_as_a_new_cluster() {
        for seed in 0..12 {
            let log = entries(seed, 600);
            let mut store = MemoryStore::default();
            for batch in batches(&log, seed) {
                drop(apply_batch(&mut store, batch).unwrap());
            }
            let node = log.last().unwrap().index + 1;
            let mut overlay = Overlay::new(&store);
            rebuild(&mut overlay, NodeId(node), &NEW).unwrap().unwrap();
            digest::seal(&mut overlay, node).unwrap();
            let changes = overlay.into_changes();
            for key in [tables::MESSAGES.all(), tables::DOCUMENTS.all(), tables::TEXTS.all()] {
                let touched = changes.range(key.start..key.end.unwrap()).count();
                assert_eq!(touched, 0, "seed {seed}: what people wrote was changed");
            }
            store.absorb(changes);
            assert_eq!(invariants::check(&store).unwrap(), Vec::<String>::new(), "seed {seed}");
            let ids: Vec<_> = members(&store).unwrap().iter().map(|member| member.id).collect();
            assert_eq!(ids, [NodeId(node)], "seed {seed}");
            assert_eq!(super::super::voters(&store).unwrap(), [NodeId(node)]);
        }
    }

    #[test]
    fn state_without_a_cluster_cannot_be_rebuilt() {
        let refused = rebuild(&mut MemoryStore::default(), NodeId(2), &NEW).unwrap().unwrap_err();
        assert!(format!("{refused}").contains("does not belong to a cluster"), "{refused}");
    }
}
