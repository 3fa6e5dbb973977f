//! A node id is given to one machine only, even after that machine was removed.

use std::collections::BTreeSet;

use nexus_domain::NodeId;

use crate::workload::Violation;

/// The ids of all machines that were ever admitted.
#[derive(Default)]
pub(crate) struct NodeIds(BTreeSet<NodeId>);

impl NodeIds {
    pub(crate) fn admit(&mut self, id: NodeId) -> Result<(), Violation> {
        if self.0.insert(id) {
            return Ok(());
        }
        Err(Violation::new("unique node ids", format!("a second machine is node {id}")))
    }
}
