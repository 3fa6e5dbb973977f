//! Explanations of a lost quorum, with instructions for restoring it.

use nexus_domain::cluster;

use crate::core::Core;

impl Core {
    /// Returns why there is no leader with a quorum, and what to do about it.
    pub(crate) fn outage_reason(&self) -> String {
        if *self.disk_hangs.borrow() {
            return "the disk of this node's data folder is not responding: check the disk, or use \
                    another node"
                .to_owned();
        }
        if let Some(refusal) = self.refused() {
            return format!("another member refuses this node: {}", refusal.text);
        }
        let members = self.state.view(|view| cluster::members(view)).unwrap_or_default();
        let moved_on = self.reach.moved_on();
        if let Some(member) = members.iter().find(|member| moved_on.contains(&member.id)) {
            return format!(
                "{} has founded another cluster: {}",
                member.name,
                rejoin_instructions(&member.name)
            );
        }
        let voters = self.voters();
        let others: Vec<String> = voters
            .iter()
            .filter(|id| **id != self.node)
            .map(|id| {
                let name = members.iter().find(|member| member.id == *id);
                name.map_or_else(|| format!("node {id}"), |member| member.name.clone())
            })
            .collect();
        if voters == [self.node] {
            return "this node has not become leader yet; try again in a moment".to_owned();
        }
        if voters.is_empty() {
            return "the cluster has not reached this node since it joined: check the network"
                .to_owned();
        }
        if let ([_], [decides]) = (voters.as_slice(), others.as_slice()) {
            return format!("{decides} is not reachable: wake it or check the network");
        }
        format!(
            "no majority of the machines is reachable: wake the others ({}) or check the network",
            others.join(", ")
        )
    }
}

/// Returns how a machine gets into the cluster that a member has founded.
#[must_use]
pub fn rejoin_instructions(name: &str) -> String {
    format!(
        "to join it, run `nexus invite` on {name}; then run `nexus down` here, followed by the \
         printed command with --discard added"
    )
}
