//! Member liveness, recorded in the state by the leader. Every node therefore shows the same
//! liveness, mail expiry counts only the hours in which the recipient's machine was awake, and a
//! wait for all members skips one that has been offline for 30 days, across changes of leader.
//!
//! A member is recorded as up as soon as it confirms that it is awake. It is recorded as down after
//! ten seconds without an acknowledgement, but not within ten seconds of having been recorded as
//! up: an unstable link costs two entries each time, and a stable cluster costs none. A member that
//! announces a sleep is recorded as asleep, and one that announces a shutdown as down.
//!
//! A temporary member is removed once its recorded absence is too long, if this leader has itself
//! found it silent.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;
use nexus_domain::command::presence::{NodeChange, NodeState};
use nexus_domain::command::{ClusterCommand, ConversationCommand};
use nexus_domain::conversations::NodeRecord;
use nexus_domain::{Actor, Command, NodeId};
use nexus_rt::Timings;

use crate::calls::propose::Request;
use crate::calls::reach::Intent;
use crate::core::Core;
use crate::core::liveness::Liveness;
use crate::messages::Answer;

/// The time for which a member may still be heard after it has announced a sleep or shutdown.
const ASLEEP_WITHIN: Duration = Duration::from_secs(3);

/// The time in which the leader moves the vote for another member.
const HANDOVER_TIMEOUT: Duration = Duration::from_millis(1_500);

/// The time that a leader waits for a temporary member that it has never heard, before it removes
/// that member. The member may be starting, or may have come back while there was no leader.
const FIRST_CONTACT_TIMEOUT: Duration = Duration::from_secs(60);

/// The leader's observations of a member.
#[derive(Clone, Copy, Debug)]
struct Observation {
    /// True if the member acknowledged within [`Timings::down_after`].
    up: bool,
    /// True if this leader has ever heard the member. If such a member is not up, it has already
    /// been silent for [`Timings::down_after`].
    heard: bool,
    /// The time since `up` last changed.
    since: Duration,
    /// The time since the member's last acknowledgement.
    silence: Duration,
}

impl Observation {
    fn new(observed: Liveness, silence: Option<Duration>) -> Self {
        let Liveness { up, heard, since, .. } = observed;
        Self { up, heard, since: since.elapsed(), silence: silence.unwrap_or(Duration::MAX) }
    }

    /// Returns whether this leader has found the member absent, and so may remove it.
    fn confirms_absence(self) -> bool {
        !self.up && (self.heard || self.since >= FIRST_CONTACT_TIMEOUT)
    }
}

/// Returns the state to record for a member, if it differs from the recorded one.
fn state_to_record(
    seen: Observation,
    recorded: Option<NodeRecord>,
    tick: u64,
) -> Option<NodeState> {
    let state = recorded.map_or(NodeState::Up, |recorded| recorded.state);
    let Timings { down_after, .. } = Timings::get();
    let silent = !seen.up && (seen.heard || seen.since >= down_after);

    let recorded_for =
        recorded.map(|recorded| Duration::from_millis(tick.saturating_sub(recorded.since)));
    // An unstable link must not cause an entry each time it changes.
    let is_old_enough = recorded_for.is_none_or(|recorded_for| recorded_for >= down_after);
    // Only an acknowledgement from well after the announcement shows that the member is awake.
    let woke = recorded_for
        .is_none_or(|recorded_for| recorded_for > seen.silence.saturating_add(ASLEEP_WITHIN));

    match state {
        NodeState::Up => (silent && is_old_enough).then_some(NodeState::Down),
        NodeState::Asleep => (seen.up && woke).then_some(NodeState::Up),
        NodeState::Down => seen.up.then_some(NodeState::Up),
    }
}

/// Returns whether a member that announced its shutdown `announced` ago counts as offline, given
/// its silence. Its last messages must not count as a sign of life, so it stays offline until they
/// are too old to count.
pub(super) fn is_gone(announced: Duration, silence: Option<Duration>) -> bool {
    let last_message_age = announced.saturating_sub(ASLEEP_WITHIN);
    last_message_age < Timings::get().down_after
        && silence.is_none_or(|silence| silence >= last_message_age)
}

/// Returns all states to record. Nothing is known about a member that has not been seen yet.
fn changes(
    members: impl IntoIterator<Item = NodeId>,
    seen: &BTreeMap<NodeId, Observation>,
    recorded: &BTreeMap<NodeId, NodeRecord>,
    tick: u64,
) -> Vec<NodeChange> {
    let change = |node: NodeId| {
        let state = state_to_record(*seen.get(&node)?, recorded.get(&node).copied(), tick)?;
        Some(NodeChange { node, state })
    };
    members.into_iter().filter_map(change).collect()
}

impl Core {
    /// Answers a voter that is about to sleep or stop, once the others can write without it.
    pub(crate) async fn answer_handover(&self, leaver: NodeId) -> Answer {
        if !self.leads() {
            let leader = self.leader().unwrap_or(NodeId(0));
            return Answer::NotLeader { leader, maybe_written: false };
        }
        self.finish_voter_change(HANDOVER_TIMEOUT / 2).await;
        self.continue_without(leaver, HANDOVER_TIMEOUT).await;
        Answer::Written
    }

    /// Records in the state which members are up, where that has changed. A leader that has just
    /// resumed records no member as down.
    pub(super) async fn record_member_states(&self, has_just_resumed: bool) {
        let (tick, _) = self.stamp();
        let known = self.state.view(|view| {
            let members = nexus_domain::cluster::members(view)?;
            Ok((members, nexus_domain::conversations::nodes(view)?))
        });
        // The planner reads the same state right after this, and reports the fault.
        let Ok((members, recorded)) = known else { return };

        let recorded = recorded.into_iter().map(|recorded| (recorded.node, recorded)).collect();
        let seen = self.liveness.all().into_iter();
        let seen =
            seen.map(|(node, it)| (node, Observation::new(it, self.silence_of(node)))).collect();

        // A member that has never started is joining, and neither up nor down.
        let started = members.into_iter().filter(|member| member.boot > 0).map(|member| member.id);
        let (heard, silent): (Vec<NodeChange>, Vec<NodeChange>) =
            changes(started, &seen, &recorded, tick)
                .into_iter()
                .partition(|change| change.state == NodeState::Up);

        let asking = heard.into_iter().map(async |it| self.is_awake(it.node).await.then_some(it));
        let answers = join_all(asking.collect::<Vec<_>>()).await;
        let mut changes: Vec<NodeChange> = answers.into_iter().flatten().collect();
        if !has_just_resumed {
            // A member may have returned while the others were asked.
            let is_still_silent = |change: &NodeChange| {
                let silence = self.silence_of(change.node);
                silence.is_none_or(|it| it >= self.profile().silence_timeout)
            };
            changes.extend(silent.into_iter().filter(is_still_silent));
        }
        if !changes.is_empty() {
            self.propose_states(changes).await;
        }
    }

    /// Asks a member that acknowledges whether it is awake. One in a dark wake acknowledges too.
    async fn is_awake(&self, node: NodeId) -> bool {
        if node == self.node {
            return !self.condition.is_leaving();
        }

        // After the end of a dark wake, each question would delay the planner until its timeout.
        let timeout = self.profile().round_timeout();
        let is_heard = self.silence_of(node).is_some_and(|silence| silence < timeout);
        is_heard && self.ask_intent_within(node, timeout).await == Intent::Stays
    }

    /// Removes the temporary members that have been away for too long.
    pub(super) async fn remove_expired_members(&self) {
        let (tick, _) = self.stamp();
        let expired = self.state.view(|view| nexus_domain::cluster::expired_members(view, tick));
        // The planner reads the same state right after this, and reports the fault.
        for node in expired.unwrap_or_default() {
            let observed = self.liveness.get(node);
            if !observed.is_some_and(|it| Observation::new(it, None).confirms_absence()) {
                continue;
            }
            let command = Command::Cluster(ClusterCommand::Expire { node });
            let proposed = self.propose(Request { actor: Actor::Node, id: None, command }).await;
            if let Err(error) = proposed {
                tracing::debug!(node = node.0, "membership: expiry not recorded: {error}");
                return;
            }
            tracing::info!(node = node.0, "membership: removed a temporary member");
        }
    }

    /// Records that a member goes to sleep or stops, if this node leads.
    pub(crate) async fn record_leave(&self, node: NodeId, state: NodeState) -> Answer {
        let redirect = || Answer::NotLeader {
            leader: self.leader().unwrap_or(NodeId(0)),
            maybe_written: false,
        };
        if !self.leads() {
            return redirect();
        }

        if state == NodeState::Down {
            self.liveness.record_shutdown(node, || self.boot_of(node));
            self.update_liveness();
        }
        self.propose_states(vec![NodeChange { node, state }]).await;

        // A third voter may have left since the member's handover.
        self.continue_without(node, HANDOVER_TIMEOUT).await;
        // A leader that was handing over could not write the entry. Repeating it is harmless.
        if self.leads() { Answer::Written } else { redirect() }
    }

    /// Returns how often a member has been started, as the state records it.
    pub(super) fn boot_of(&self, node: NodeId) -> u64 {
        let row = self.state.view(|view| nexus_domain::cluster::member(view, node));
        row.ok().flatten().map_or(0, |row| row.boot)
    }

    async fn propose_states(&self, changes: Vec<NodeChange>) {
        let command = ConversationCommand::Nodes { changes: changes.clone() };
        let command = Command::Conversation(command);
        let proposed = self.propose(Request { actor: Actor::Node, id: None, command }).await;
        match proposed {
            Ok(_) => tracing::info!(?changes, "membership: states recorded"),
            Err(error) => tracing::debug!(?changes, "membership: states not recorded: {error}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const UP: NodeState = NodeState::Up;
    const ASLEEP: NodeState = NodeState::Asleep;
    const DOWN: NodeState = NodeState::Down;

    fn seen(up: bool, heard: bool, millis: u64) -> Observation {
        let silence = if up { Duration::ZERO } else { Timings::get().down_after };
        Observation { up, heard, since: Duration::from_millis(millis), silence }
    }

    #[test]
    fn silence_is_recorded_after_ten_seconds_and_a_return_at_once() {
        let recorded = |state, since| Some(NodeRecord { node: NodeId(2), state, since });
        for (what, seen, recorded, expected) in [
            ("there", seen(true, true, 0), None, None),
            ("noted as there", seen(true, true, 99_999), recorded(UP, 0), None),
            // One that was heard has been silent for ten seconds by the time that is noticed.
            ("fell silent", seen(false, true, 0), None, Some(DOWN)),
            ("fell silent before", seen(false, true, 60_000), recorded(DOWN, 0), None),
            ("not heard by a new leader", seen(false, false, 9_999), None, None),
            ("not heard for long by a new leader", seen(false, false, 10_000), None, Some(DOWN)),
            ("noted before by another leader", seen(false, false, 0), recorded(DOWN, 0), None),
            ("heard again", seen(true, true, 0), recorded(DOWN, 19_999), Some(UP)),
            ("has just started", seen(false, true, 60_000), recorded(UP, 10_001), None),
            (
                "started and fell silent",
                seen(false, true, 60_000),
                recorded(UP, 10_000),
                Some(DOWN),
            ),
            ("sleeps", seen(false, true, 60_000), recorded(ASLEEP, 0), None),
            ("falls asleep", seen(true, true, 60_000), recorded(ASLEEP, 18_000), None),
            ("woke", seen(true, true, 0), recorded(ASLEEP, 0), Some(UP)),
            ("did not fall asleep", seen(true, true, 60_000), recorded(ASLEEP, 16_000), Some(UP)),
        ] {
            assert_eq!(state_to_record(seen, recorded, 20_000), expected, "{what}");
        }
    }

    #[test]
    fn new_leader_waits_before_it_removes_a_temporary_member() {
        assert!(!seen(true, true, 99_999).confirms_absence());
        assert!(!seen(false, false, 59_999).confirms_absence());
        assert!(seen(false, false, 60_000).confirms_absence());
        assert!(seen(false, true, 0).confirms_absence());
    }

    #[test]
    fn stopped_member_never_flaps_to_up() {
        for announced in (0..200).map(|tenths| Duration::from_millis(tenths * 100)) {
            for last_word in [0, 10, 900, 3_000].map(Duration::from_millis) {
                let silence = announced.saturating_sub(last_word);
                assert!(
                    is_gone(announced, Some(silence)) || silence >= Timings::get().down_after,
                    "{announced:?}"
                );
            }
        }
        assert!(!is_gone(Duration::from_secs(5), Some(Duration::ZERO)), "it is back");
    }

    #[test]
    fn only_members_that_were_seen_are_recorded() {
        let liveness = [(NodeId(1), seen(true, true, 0)), (NodeId(2), seen(false, true, 0))];
        let liveness = liveness.into_iter().chain([(NodeId(9), seen(false, true, 0))]).collect();
        let recorded =
            BTreeMap::from([(NodeId(1), NodeRecord { node: NodeId(1), state: DOWN, since: 0 })]);
        let expected = [
            NodeChange { node: NodeId(1), state: UP },
            NodeChange { node: NodeId(2), state: DOWN },
        ]
        .to_vec();
        assert_eq!(
            changes([NodeId(1), NodeId(2), NodeId(3)], &liveness, &recorded, 20_000),
            expected
        );
    }
}
