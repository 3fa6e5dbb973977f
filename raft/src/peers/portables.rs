//! The members that run on portable machines. They may sleep at any time, so other members are
//! preferred as voters.

use std::collections::BTreeSet;
use std::sync::Mutex;

use nexus_domain::NodeId;
use nexus_rt::lock;

/// The members that report a portable machine. A node that reports nothing counts as stationary.
#[derive(Debug, Default)]
pub(crate) struct Portables(Mutex<BTreeSet<NodeId>>);

impl Portables {
    /// Records whether a member reports a portable machine.
    pub(crate) fn record(&self, node: NodeId, is_portable: bool) {
        let mut portables = lock(&self.0);
        if is_portable {
            portables.insert(node);
        } else {
            portables.remove(&node);
        }
    }

    /// Returns whether a member's machine is portable.
    pub(crate) fn has(&self, node: NodeId) -> bool {
        lock(&self.0).contains(&node)
    }
}
