//! Explanations of a lost quorum, with instructions for restoring it.

use std::collections::BTreeSet;
use std::time::Duration;

use nexus_domain::{NodeId, cluster};

use crate::calls::catching_up::CatchUp;
use crate::core::Core;
use crate::messages::status::{Conflict, Status};

/// The time without an answer after which a voter is worth waking. A node without a leader asks all
/// members each second.
const SILENCE: Duration = Duration::from_secs(2);

impl Core {
    /// Returns why there is no leader with a quorum, and what to do about it.
    pub(crate) fn outage_reason(&self) -> String {
        // The specific causes come first, because waking other machines would not fix them.
        if self.condition.disk_hangs() {
            return "the disk of this node's data folder is not responding: check the disk, or use \
                    another node"
                .to_owned();
        }
        if let Some(conflict) = self.local_status().describe_conflicts().pop() {
            return conflict;
        }
        if let Some(obstacle) = self.version_obstacle() {
            return obstacle;
        }
        if let Some(refusal) = self.reach.refusal() {
            return format!("another member refuses this node: {}", refusal.text);
        }
        if let Some(CatchUp { applied, target }) = self.catching_up() {
            return format!(
                "this machine is catching up, and has applied {applied} of {target} changes"
            );
        }

        let members = self.state.view(|view| cluster::members(view)).unwrap_or_default();
        let moved_on = self.conflicts().moved_on();
        if let Some(member) = members.iter().find(|member| moved_on.contains(&member.id)) {
            return format!(
                "{} has founded another cluster: {}",
                member.name,
                rejoin_instructions(&member.name)
            );
        }

        let voters = self.voters();
        let others: Vec<String> = self
            .missing_voters()
            .iter()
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
        if let Some(away) = members.iter().find(|it| it.trip_until.is_some() && voters == [it.id]) {
            return format!(
                "{} has taken the vote along with `nexus machine away`: wait for its return, or \
                 connect the machines with a VPN",
                away.name
            );
        }
        if let ([_], [decides]) = (voters.as_slice(), others.as_slice()) {
            return format!("{decides} is not reachable: wake it or check the network");
        }
        format!(
            "no majority of the machines is reachable: wake the others ({}) or check the network",
            others.join(", ")
        )
    }

    /// Returns why this node cannot write, if the machines' versions are the cause.
    pub(crate) fn version_obstacle(&self) -> Option<String> {
        let versions = self.peers.versions();
        if self.leader().is_some_and(|leader| versions.of(leader) > Some(versions.own())) {
            return Some("the cluster runs a newer nexus: run `nexus upgrade` here".to_owned());
        }
        if !self.progress.is_waiting() {
            return None;
        }

        let status = self.local_status();
        let mut older = self.voters();
        older.retain(|node| *node != self.node && status.outdated.contains(node));
        if older.is_empty() || !self.progress.is_before_conversion() || versions.has_majority() {
            // If the other voters are offline, that is the cause to name.
            let is_progressing = versions.has_majority() || self.has_leader_contact();
            let text =
                "the cluster's data is being converted for this nexus; try again in a moment";
            return is_progressing.then(|| text.to_owned());
        }
        let names: Vec<String> = older.into_iter().map(|node| status.name_of(node)).collect();
        Some(format!(
            "this machine has a newer nexus than the cluster: run `nexus upgrade` on {}",
            names.join(", ")
        ))
    }

    /// Returns the other voters that have not answered lately, or all of them if each has.
    fn missing_voters(&self) -> Vec<NodeId> {
        let mut others = self.voters();
        others.retain(|id| *id != self.node);
        // Early in an outage, a recent answer may be from before it.
        if self.reach.leader_silent_for() < SILENCE * 2 {
            return others;
        }

        let is_silent = |id: &NodeId| !self.reach.has_answered(*id, SILENCE);
        let silent: Vec<NodeId> = others.iter().copied().filter(is_silent).collect();
        if silent.is_empty() { others } else { silent }
    }
}

impl Status {
    /// Returns the name of a member.
    #[must_use]
    pub fn name_of(&self, id: NodeId) -> String {
        let member = self.members.iter().find(|member| member.id == id);
        member.map_or_else(|| format!("node {id}"), |member| member.name.clone())
    }

    /// Returns the other side of this node's conflict, if that side has continued without it.
    #[must_use]
    pub fn kept_side(&self, conflict: &Conflict) -> Option<NodeId> {
        let sides = [conflict.member, conflict.other];
        let other = sides.into_iter().find(|id| *id != self.node && sides.contains(&self.node));
        other.filter(|id| self.is_removed || self.moved_on.contains(id))
    }

    /// Describes each fork and each outdated folder once, with the steps that end it.
    #[must_use]
    pub fn describe_conflicts(&self) -> Vec<String> {
        let describe = |conflict: &Conflict| {
            if let Some(kept) = self.kept_side(conflict) {
                return format!(
                    "{0} has kept its own data, which may lack writes of this machine. Run `nexus \
                     recover` on {0}: it prints the command that exports them here, and \
                     joins again",
                    self.name_of(kept)
                );
            }

            let member = self.name_of(conflict.member);
            let other = self.name_of(conflict.other);
            let is_member = |id| self.members.iter().any(|member| member.id == id);
            let sides = [(&member, &other, conflict.other), (&other, &member, conflict.member)];
            let unknown = sides.into_iter().find(|(_, _, id)| !is_member(*id));
            if let Some((known, stranger, _)) = unknown {
                return format!(
                    "{known} has no record that {stranger} has joined, because a data folder was \
                     copied or restored. Both histories are kept until you run `nexus recover` on \
                     the machine whose data you want to keep"
                );
            }

            if conflict.is_fork {
                return format!(
                    "{member} and {other} have different histories, because a data folder was \
                     copied or restored. Both are kept until you run `nexus recover` on the \
                     machine whose data you want to keep. If a machine runs twice, stop its copy \
                     instead"
                );
            }
            format!(
                "{member} runs from an old or copied data folder, so {other} refuses it. To keep \
                 the cluster's data, run `nexus recover` on {other}. If a machine runs twice, the \
                 refused folder is the one that cannot write"
            )
        };

        let mut seen = BTreeSet::new();
        let is_new = |it: &&Conflict| seen.insert((it.member, it.is_fork.then_some(it.other)));
        self.conflicts.iter().filter(is_new).map(describe).collect()
    }
}

/// Returns how a machine gets into the cluster that a member has founded.
#[must_use]
pub fn rejoin_instructions(name: &str) -> String {
    format!(
        "to join it, run `nexus invite` on {name} (with --mine if you own both machines); then \
         run the printed command here, with --discard added"
    )
}
