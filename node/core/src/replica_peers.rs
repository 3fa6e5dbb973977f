//! Chooses the machines from which a repository's commits are fetched, and to which they are
//! copied.

use std::collections::BTreeSet;

use nexus_domain::command::presence::NodeState;
use nexus_domain::{Fault, NodeId, Read, RepoId, cluster, conversations, repos};
use nexus_rt::KnownBug;

use crate::machines::temporary_members;

/// Another member that has or takes a repository's commits.
#[derive(Debug, Clone)]
pub struct Peer {
    /// The member's id.
    pub node: NodeId,
    /// The member's name.
    pub name: String,
    /// True unless the log records it as asleep or down.
    pub is_up: bool,
    /// True if it runs the repository's tasks.
    pub is_worker: bool,
    /// True if it did not accept the last stream.
    pub is_unresponsive: bool,
}

/// The members to try for a repository.
#[derive(Debug)]
pub struct Peers {
    list: Vec<Peer>,
    /// The temporary members, which may include this node.
    temporary: BTreeSet<NodeId>,
    /// True if the log refuses a commit with one copy while another holder is up.
    needs_second_copy: bool,
}

impl Peers {
    /// Lists `first` and then the holders, without this node and without former members.
    ///
    /// # Errors
    /// A fault if the state cannot be read.
    pub fn read(
        state: &dyn Read,
        repo: &RepoId,
        own: NodeId,
        first: &[NodeId],
        unresponsive: &BTreeSet<NodeId>,
    ) -> Result<Self, Fault> {
        let row = repos::repository(state, repo)?.unwrap_or_default();
        let workers = repos::workers(state, repo)?;
        let mut seen = BTreeSet::from([own]);
        let mut list = Vec::new();
        for node in first.iter().copied().chain(row.holders.iter().map(|holder| holder.node)) {
            if seen.insert(node)
                && let Some(member) = cluster::member(state, node)?
            {
                list.push(Peer {
                    node,
                    name: member.name,
                    is_up: conversations::node_state(state, node)? == NodeState::Up,
                    is_worker: workers.contains(&node),
                    is_unresponsive: unresponsive.contains(&node),
                });
            }
        }
        Ok(Self {
            list,
            temporary: temporary_members(state)?,
            needs_second_copy: row.target.is_some(),
        })
    }

    /// Puts these machines before others that are equally suitable.
    pub fn prefer(&mut self, nodes: &BTreeSet<NodeId>) {
        self.list.sort_by_key(|peer| !nodes.contains(&peer.node));
    }

    /// Returns the machines to fetch from. Offline ones come last: the log may be behind.
    pub fn all(&self) -> Vec<Peer> {
        let mut list = self.list.clone();
        list.sort_by_key(|peer| (!peer.is_up, peer.is_unresponsive));
        list
    }

    /// Like [`Self::all`], without the offline machines.
    pub fn online(&self) -> Vec<Peer> {
        self.all().into_iter().filter(|peer| peer.is_up).collect()
    }

    /// Copies a commit from the node `own` with `send`, until a ref may move to the commit. Returns
    /// the machines that have it on disk: only `own` if no other holder is up.
    ///
    /// # Errors
    /// The failure of each receiver, if the commit needs a second copy and none has taken it.
    pub async fn copy<E, F: Future<Output = Result<(), E>>>(
        &self,
        own: NodeId,
        send: impl Fn(Peer) -> F,
    ) -> Result<Vec<NodeId>, Vec<(Peer, E)>> {
        let mut copies = vec![own];
        let mut failures = Vec::new();
        for peer in self.receivers() {
            if !self.needs_copy(&peer, &copies) {
                continue;
            }
            let sent =
                if KnownBug::RefBeforeObjects.is_on() { Ok(()) } else { send(peer.clone()).await };
            match sent {
                Ok(()) => copies.push(peer.node),
                Err(error) => failures.push((peer, error)),
            }
        }
        if copies.len() > 1 || failures.is_empty() || !self.needs_second_copy {
            return Ok(copies);
        }
        Err(failures)
    }

    /// Returns the machines to copy to, workers first: they can resume a task at once.
    fn receivers(&self) -> Vec<Peer> {
        let mut list = self.online();
        list.sort_by_key(|peer| (peer.is_unresponsive, !peer.is_worker));
        list
    }

    /// Returns whether a receiver should get a commit that already has these copies. Temporary
    /// members often leave together, so a permanent machine gets a third copy after two of theirs.
    fn needs_copy(&self, peer: &Peer, copies: &[NodeId]) -> bool {
        let is_at_risk = copies.iter().all(|node| self.temporary.contains(node));
        let can_keep = !self.temporary.contains(&peer.node) && !peer.is_unresponsive;
        copies.len() < 2 || (is_at_risk && can_keep)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn peer(node: NodeId, is_up: bool, is_worker: bool, is_unresponsive: bool) -> Peer {
        Peer { node, name: format!("m{node}"), is_up, is_worker, is_unresponsive }
    }

    #[test]
    fn copies_go_to_responsive_workers_first_and_never_to_offline_machines() {
        let list = vec![
            peer(NodeId(1), false, true, false),
            peer(NodeId(2), true, true, true),
            peer(NodeId(3), true, false, false),
            peer(NodeId(4), true, true, false),
        ];
        let peers = Peers { list, temporary: BTreeSet::new(), needs_second_copy: true };
        let nodes = |list: Vec<Peer>| list.iter().map(|peer| peer.node).collect::<Vec<_>>();
        assert_eq!(nodes(peers.receivers()), [NodeId(4), NodeId(3), NodeId(2)]);
        assert_eq!(nodes(peers.all()), [NodeId(3), NodeId(4), NodeId(2), NodeId(1)]);
    }

    #[test]
    fn permanent_machine_gets_a_commit_that_only_temporary_members_have() {
        let temporary = BTreeSet::from([7, 8, 9]);
        let peers = Peers {
            list: Vec::new(),
            temporary: temporary.into_iter().map(NodeId).collect(),
            needs_second_copy: true,
        };
        let permanent = peer(NodeId(1), true, false, false);
        let worker = peer(NodeId(9), true, true, false);
        assert!(
            peers.needs_copy(&worker, &[NodeId(7)]) && peers.needs_copy(&permanent, &[NodeId(2)])
        );
        assert!(
            peers.needs_copy(&permanent, &[NodeId(7), NodeId(8)])
                && !peers.needs_copy(&worker, &[NodeId(7), NodeId(8)])
        );
        assert!(
            !peers.needs_copy(&permanent, &[NodeId(7), NodeId(2)])
                && !peers.needs_copy(&permanent, &[NodeId(2), NodeId(3)])
        );
        assert!(!peers.needs_copy(&peer(NodeId(1), true, false, true), &[NodeId(7), NodeId(8)]));
    }
}
