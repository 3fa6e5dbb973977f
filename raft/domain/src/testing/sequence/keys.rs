//! Updates of keys in a generated log.

use alloc::vec;
use alloc::vec::Vec;

use nexus_ids::NodeId;

use super::Sequence;
use crate::cluster::{self, keys};
use crate::protocol::command::keys::{KeyCopy, KeyUpdate};
use crate::protocol::command::{ClusterCommand, Command};
use crate::protocol::entry::{Actor, Proposal};
use crate::protocol::limits::keys::COPY_BYTES;
use crate::protocol::sealed::PublicKey;

impl Sequence {
    /// Publishes or passes on the key of a member's owner, if it has one.
    pub(super) fn key_proposal(&mut self) -> Option<(NodeId, Proposal)> {
        let member = self.some_member();
        let node = self.nodes.get(member)?.id;
        let person = cluster::owner_of(&self.state, node).ok()??;
        let now = keys::distribution(&self.state, &person).ok()?;

        let machine = numbered_key(1, node.0);
        let new_key = now.accepts_new_key().then(|| numbered_key(2, self.tick));
        let key = new_key.or(now.current)?;
        let copy = |key, to| KeyCopy { key, to, bytes: vec![0; COPY_BYTES] };
        let machines = now.machines.iter().map(|it| it.key).chain([machine]);
        let mut copies: Vec<_> = machines.map(|to| copy(key, to)).collect();
        copies.extend(now.current.filter(|old| *old != key).map(|old| copy(old, key)));

        let update = ClusterCommand::UpdateKeys(KeyUpdate { machine, new_key, copies });
        Some(self.wrap(member, Actor::Node, Command::Cluster(update)))
    }
}

fn numbered_key(kind: u8, number: u64) -> PublicKey {
    let mut bytes = [kind; 32];
    bytes.iter_mut().zip(number.to_be_bytes()).for_each(|(byte, digit)| *byte = digit);
    PublicKey(bytes)
}
