//! The nodes that are turned on.

use std::sync::{Arc, Mutex};

use anyhow::Context as _;
use nexus_rt::lock;

use crate::harness::full_node::Caller;

/// The clients of the running nodes, in the order of their starts. Clones share the list.
#[derive(Debug, Clone, Default)]
pub(super) struct Running(Arc<Mutex<Vec<(&'static str, Caller)>>>);

impl Running {
    pub(super) fn add(&self, name: &'static str, caller: Caller) {
        lock(&self.0).push((name, caller));
    }

    pub(super) fn remove(&self, name: &str) {
        lock(&self.0).retain(|(other, _)| *other != name);
    }

    /// Returns a machine's client, if its node is running.
    pub(super) fn caller(&self, name: &str) -> Option<Caller> {
        let all = lock(&self.0);
        all.iter().find(|(other, _)| *other == name).map(|(_, caller)| caller.clone())
    }

    /// Returns the node that has run the longest, so that the choice seldom changes.
    pub(super) fn any(&self) -> anyhow::Result<(&'static str, Caller)> {
        lock(&self.0).first().cloned().context("no node is running")
    }
}
