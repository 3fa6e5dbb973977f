//! The cluster's status: the leader's view, or this node's local view.

use std::sync::Arc;
use std::time::Duration;

use nexus_domain::NodeId;
use nexus_domain::command::presence::NodeState;
use openraft::async_runtime::WatchReceiver as _;

use crate::core::Core;
use crate::messages::status::{Conflict, MemberRole, MemberState, MemberStatus, Status};
use crate::messages::{Answer, Call};
use crate::peers::directory::is_not_a_member;

/// Without a leader, a member counts as up for this long after its last contact. It covers slow
/// answers and lost packets over several rounds of `seek`, which polls all members each second.
const LIVENESS_TTL: Duration = Duration::from_secs(10);
/// A member with older rules counts as up for this long after its last answer. The leader polls it
/// every five seconds, as it does every member that Raft does not hear.
const OUTDATED_TTL: Duration = Duration::from_secs(8);

impl Core {
    /// Returns the status as the leader reports it, or a local view, marked stale, if no leader
    /// does.
    pub(crate) async fn status(self: &Arc<Self>) -> Status {
        if let Some(status) = self.leader_status() {
            return status;
        }

        // The quorum has been lost for longer than the bound: answer now, and probe in the
        // background.
        if self.quorum_lost() {
            self.probe_leader();
        } else {
            let timeout = self.profile().round_timeout();
            let asked = tokio::time::timeout(timeout, self.ask_leader(&Call::Status, timeout));
            if let Ok(Ok(Answer::Status(mut status))) = asked.await {
                status.conflicts.extend(self.reported_conflicts());
                // An older leader may not know what its members need.
                if status.leader.is_some_and(|leader| self.peers.versions().is_older(leader)) {
                    status.outdated = self.outdated_members();
                    self.show_binaries(&mut status.members);
                }
                let is_waiting = self.progress.is_waiting();
                return Status { node: self.node, is_waiting, ..self.mark_self_up(status) };
            }
        }

        // No leader has answered. `as_of` comes before the state is read, or it could claim entries
        // that the status does not show.
        let as_of = self.freshness.as_of();
        let refusal = self.reach.refusal();
        let is_removed = refusal.as_ref().is_some_and(is_not_a_member);
        let refused = refusal.map(|refusal| refusal.text);
        Status { stale: true, as_of, refused, is_removed, ..self.local_status() }
    }

    /// Marks this node as up in the leader's status, since the leader may not have heard a node
    /// that has just started.
    fn mark_self_up(&self, mut status: Status) -> Status {
        for member in status.members.iter_mut().filter(|member| member.id == self.node) {
            if member.state == MemberState::Down {
                member.state = MemberState::Up;
                member.since = 0;
            }
            member.link = member.link.filter(|link| !link.is_silent);
        }
        status
    }

    /// Returns the status if this node leads, and a quorum has acknowledged it recently.
    pub(crate) fn leader_status(&self) -> Option<Status> {
        self.leads_quorum().then(|| self.with_forecasts(self.local_status()))
    }

    /// Returns whether this node leads, and a quorum has acknowledged it recently.
    pub(crate) fn leads_quorum(&self) -> bool {
        if !self.leads() || self.conflicts().blocks_writes() {
            return false;
        }

        let metrics = self.raft().metrics();
        let acknowledged = metrics.borrow_watched().last_quorum_acked;
        let quorum_timeout = self.profile().quorum_timeout();
        // A sole voter needs no acknowledgement.
        let alone = metrics.borrow_watched().membership_config.voter_ids().eq([self.node]);
        // `age` includes the time asleep. The runtime's clock does not, and would take an
        // acknowledgement from hours ago for a recent one.
        alone || acknowledged.is_none_or(|at| self.freshness.age(at.into_inner()) < quorum_timeout)
    }

    /// Returns the status as this node alone sees it.
    pub(crate) fn local_status(&self) -> Status {
        let known = self.state.view(|view| {
            let members = nexus_domain::cluster::members(view)?;
            Ok((members, nexus_domain::conversations::nodes(view)?))
        });
        let (rows, recorded) = known.unwrap_or_default();
        let is_recorded = |id, state| recorded.iter().any(|it| it.node == id && it.state == state);

        let metrics = self.raft().metrics().borrow_watched().clone();
        let membership = metrics.membership_config.membership();
        let voters: Vec<NodeId> = membership.voter_ids().collect();
        let leads = metrics.current_leader == Some(self.node);

        let mut members: Vec<MemberStatus> = rows
            .into_iter()
            .map(|row| {
                let role =
                    if voters.contains(&row.id) { MemberRole::Voter } else { MemberRole::Learner };
                let (mut state, since) = self.member_state(row.id, leads, row.boot);
                let is_other = row.id != self.node;

                // A follower hears only the leader, and a new leader has observed nobody yet. So
                // the state recorded in the log applies to a member that this node has not heard.
                let is_observed = leads && self.liveness.get(row.id).is_some();
                let is_unheard = !is_observed && !self.reach.seen_within(row.id, LIVENESS_TTL);
                let is_gone = is_other && is_unheard && is_recorded(row.id, NodeState::Down);
                if is_other && is_recorded(row.id, NodeState::Asleep) {
                    state = MemberState::Asleep;
                } else if is_gone && state == MemberState::Up {
                    state = MemberState::Down;
                }

                // A new leader would otherwise date an old absence from its own election.
                let is_offline = matches!(state, MemberState::Down | MemberState::Asleep);
                let since = if is_offline { self.left_at(row.id).unwrap_or(since) } else { since };

                let is_away = state == MemberState::Joining
                    || [NodeState::Down, NodeState::Asleep]
                        .iter()
                        .any(|it| is_recorded(row.id, *it));
                let link =
                    if is_away { None } else { self.link_status(row.id, metrics.current_leader) };
                MemberStatus {
                    id: row.id,
                    name: row.name,
                    role,
                    state,
                    addresses: row.addresses,
                    version: row.software,
                    lag: self.lag(row.id).unwrap_or(0),
                    since,
                    clock_ahead_millis: leads.then(|| self.clock_ahead(row.id)).flatten(),
                    writes_without: None,
                    link,
                }
            })
            .collect();

        let quorum = voters.len() / 2 + 1;
        let up = members
            .iter()
            .filter(|member| member.role == MemberRole::Voter && member.state == MemberState::Up)
            .count();

        // This comes after the count: an outdated member is online, but helps no write.
        self.show_binaries(&mut members);
        Status {
            cluster: self.peers.this_node().cluster.clone(),
            node: self.node,
            leader: metrics.current_leader,
            term: metrics.current_term,
            applied: self.applied(),
            quorum: u64::try_from(quorum).unwrap_or(0),
            tolerance: u64::try_from(up.saturating_sub(quorum)).unwrap_or(0),
            stale: false,
            as_of: None,
            members,
            differs: self.divergence.latest(),
            single_copy: self.copies.is_missing().then_some(true),
            moved_on: self.conflicts().moved_on(),
            always_on: None,
            conflicts: self.reported_conflicts(),
            stuck: if leads { self.stuck_members() } else { Vec::new() },
            outdated: self.outdated_members(),
            is_waiting: self.progress.is_waiting(),
            refused: None,
            is_removed: false,
        }
    }

    /// Returns the time at which any leader recorded a member's present absence.
    fn left_at(&self, node: NodeId) -> Option<u64> {
        self.state.view(|view| nexus_domain::conversations::left_at(view, node)).ok().flatten()
    }

    /// Returns the members whose rules are older than this node's, or than another member's.
    fn outdated_members(&self) -> Vec<NodeId> {
        let versions = self.peers.versions();
        let rows = self.state.view(|view| nexus_domain::cluster::members(view)).unwrap_or_default();
        let known = rows.iter().filter_map(|row| {
            // A member that has never started has recorded no version.
            let recorded = (row.boot > 0).then_some(row.supports);
            let own = (row.id == self.node).then(|| versions.own());
            Some((row.id, own.or_else(|| versions.of(row.id)).or(recorded)?))
        });
        let known: Vec<(NodeId, u32)> = known.collect();

        let newest = known.iter().map(|(_, version)| *version).max().unwrap_or_default();
        known.into_iter().filter(|(_, version)| *version < newest).map(|(node, _)| node).collect()
    }

    /// Corrects the rows of members with other rules, which cannot record their start in the log,
    /// and whose answers Raft does not count.
    fn show_binaries(&self, members: &mut [MemberStatus]) {
        let versions = self.peers.versions();
        for member in members {
            if member.id == self.node {
                member.version.clone_from(&self.peers.this_node().software);
            } else if let Some(binary) = versions.binary(member.id) {
                member.version = binary.software;
            }
            if versions.is_older(member.id) && self.reach.has_answered(member.id, OUTDATED_TTL) {
                member.state = MemberState::Up;
                member.link = None;
            }
        }
    }

    /// Returns the conflicts of this node and of its followers.
    fn reported_conflicts(&self) -> Vec<Conflict> {
        let mut conflicts = self.conflicts().reported(self.node);
        conflicts.extend(self.conflicts().relayed());
        let outdated = |other| Conflict { member: self.node, other, is_fork: false };
        conflicts.extend(self.holder_of_lost_entries().map(outdated));
        conflicts
    }

    /// Returns a member that has applied entries which the voters have lost. No connection is
    /// refused in that case, so the only symptom is that no voter campaigns.
    fn holder_of_lost_entries(&self) -> Option<NodeId> {
        let ahead = self.peers.history.members_ahead();
        let holder = *ahead.first()?;

        let voters = self.voters();
        let mut needed = self.peers.others();
        // All members must have answered, because the vote may have moved to one that is offline.
        // The voters are enough if this node is one, and none of them is ahead.
        if voters.contains(&self.node) && !ahead.iter().any(|node| voters.contains(node)) {
            needed.retain(|node| voters.contains(node));
        }

        let is_lasting = self.conflicts().is_settled_for(LIVENESS_TTL)
            && self.reach.leader_silent_for() > LIVENESS_TTL
            && needed.iter().all(|node| self.reach.has_answered(*node, LIVENESS_TTL));
        is_lasting.then_some(holder)
    }

    /// Returns the members that answer this leader, but do not store its entries.
    fn stuck_members(&self) -> Vec<NodeId> {
        self.liveness.members_where(|it| it.up && it.is_stuck)
    }

    /// Returns by how many milliseconds a member's wall clock is ahead of ours. Only a leader
    /// receives the other clocks continuously.
    fn clock_ahead(&self, node: NodeId) -> Option<i64> {
        if node == self.node { Some(0) } else { self.peers.clocks().ahead(node) }
    }

    /// Returns a member's state as this node observes it, and since when it holds (0 if unknown).
    fn member_state(&self, node: NodeId, leads: bool, boot: u64) -> (MemberState, u64) {
        if node == self.node {
            return (MemberState::Up, 0);
        }
        let observed = self.liveness.get(node);
        match observed {
            _ if boot == 0 => (MemberState::Joining, 0),
            Some(observed) if leads => {
                let state = if observed.up { MemberState::Up } else { MemberState::Down };
                (state, observed.since_wall_millis)
            }
            // A new leader has not heard from everybody yet, and a follower can ask the leader.
            Some(_) | None if self.has_leader_contact() => (MemberState::Up, 0),
            // Raft may still name a dead leader, so rely on the answers to `seek`.
            Some(_) | None if self.reach.seen_within(node, LIVENESS_TTL) => (MemberState::Up, 0),
            Some(_) | None => (MemberState::Down, 0),
        }
    }
}
