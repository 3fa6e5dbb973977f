//! The state versions of the members' binaries, as their hellos report them.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};

use nexus_domain::NodeId;
use tokio::sync::watch;

use crate::transport::Hello;

/// The binary that a member runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Binary {
    pub(crate) state_version: u32,
    /// The release, for display.
    pub(crate) software: String,
}

/// This node's state version, and those of the members that it has been connected to.
#[derive(Debug)]
pub(crate) struct Versions {
    own: u32,
    members: watch::Sender<BTreeMap<NodeId, Binary>>,
    /// True if a majority of the voters had this node's version when they were last asked.
    has_majority: AtomicBool,
}

impl Versions {
    /// Creates the table of a node that has met no member yet.
    pub(crate) fn new(own: u32) -> Self {
        Self { own, members: watch::Sender::default(), has_majority: AtomicBool::new(false) }
    }

    /// Returns this node's state version.
    pub(crate) fn own(&self) -> u32 {
        self.own
    }

    /// Records the binary of an accepted hello.
    pub(crate) fn record(&self, hello: &Hello) {
        let binary =
            Binary { state_version: hello.state_version, software: hello.software.clone() };
        self.members.send_if_modified(|members| {
            members.insert(hello.node, binary.clone()).as_ref() != Some(&binary)
        });
    }

    /// Forgets removed members.
    pub(crate) fn forget(&self, gone: &[NodeId]) {
        self.members.send_if_modified(|members| {
            members.retain(|node, _| !gone.contains(node));
            false
        });
    }

    /// Returns the binary that a member had at its last connection.
    pub(crate) fn binary(&self, node: NodeId) -> Option<Binary> {
        self.members.borrow().get(&node).cloned()
    }

    /// Returns the state version that a member had at its last connection.
    pub(crate) fn of(&self, node: NodeId) -> Option<u32> {
        self.members.borrow().get(&node).map(|binary| binary.state_version)
    }

    /// Returns whether a member is known to have older rules.
    pub(crate) fn is_older(&self, node: NodeId) -> bool {
        self.of(node).is_some_and(|version| version < self.own)
    }

    /// Returns whether a member is known to have other rules.
    pub(crate) fn differs(&self, node: NodeId) -> bool {
        self.of(node).is_some_and(|version| version != self.own)
    }

    /// Returns a channel that signals when a member connects with another binary.
    pub(crate) fn changes(&self) -> watch::Receiver<BTreeMap<NodeId, Binary>> {
        self.members.subscribe()
    }

    /// Records whether a majority of the voters is online with this node's version.
    pub(crate) fn record_majority(&self, has_majority: bool) {
        self.has_majority.store(has_majority, Ordering::Relaxed);
    }

    /// Returns what [`Self::record_majority`] has recorded last.
    pub(crate) fn has_majority(&self) -> bool {
        self.has_majority.load(Ordering::Relaxed)
    }
}
