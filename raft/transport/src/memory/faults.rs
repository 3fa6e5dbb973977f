//! The faults that a test sets on the in-process network.

use std::net::SocketAddr;

use super::{LinkRule, MemoryNet};
use crate::NodeId;

impl MemoryNet {
    /// Sets the faults of all links without a rule of their own.
    pub fn set_rule(&self, rule: LinkRule) {
        self.net.lock().rule = rule;
    }

    /// Sets the faults of one direction.
    pub fn set_link_rule(&self, from: NodeId, to: NodeId, rule: LinkRule) {
        self.net.link(&mut self.net.lock(), from, to).rule = Some(rule);
    }

    /// Cuts one direction: nothing arrives, and connections between the two nodes break.
    pub fn cut(&self, from: NodeId, to: NodeId) {
        let mut state = self.net.lock();
        state.cuts.insert((from, to));
        state.break_connections(|a, b| (a, b) == (from, to) || (b, a) == (from, to));
    }

    /// Cuts one direction silently: connections stay open, and their streams wait until the link
    /// heals. A later [`Self::cut`] ends them, as the idle timeout would.
    pub fn mute(&self, from: NodeId, to: NodeId) {
        self.net.lock().cuts.insert((from, to));
    }

    /// Sets whether a node's process is frozen. Dials to a frozen node get no answer.
    pub fn set_frozen(&self, node: NodeId, is_frozen: bool) {
        let mut state = self.net.lock();
        if is_frozen {
            state.frozen.insert(node);
        } else {
            state.frozen.remove(&node);
        }
    }

    /// Breaks all connections of a node.
    pub fn disconnect(&self, node: NodeId) {
        self.net.lock().break_connections(|from, to| from == node || to == node);
    }

    /// Gives a node another address, and breaks its connections. From then on, only nodes whose
    /// directory has that address can dial it.
    pub fn move_to(&self, node: NodeId, address: SocketAddr) {
        self.net.lock().moved.insert(node, address);
        self.disconnect(node);
    }

    /// Cuts both directions between each of `left` and each of `right`.
    pub fn partition(&self, left: &[NodeId], right: &[NodeId]) {
        for &a in left {
            for &b in right {
                self.cut(a, b);
                self.cut(b, a);
            }
        }
    }

    /// Blocks dialling, as a firewall does: `from` cannot dial `to` any more, while connections
    /// that `to` dials carry both ways.
    pub fn firewall(&self, from: NodeId, to: NodeId) {
        let mut state = self.net.lock();
        state.firewalls.insert((from, to));
        state.break_connections(|a, b| (a, b) == (from, to));
    }

    /// Removes all cuts and firewalls; broken connections stay broken, and are dialled again.
    pub fn heal(&self) {
        let mut state = self.net.lock();
        state.cuts.clear();
        state.firewalls.clear();
    }
}
