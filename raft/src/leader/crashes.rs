//! Starts an election early if the leader's process has ended.
//!
//! Silence may mean a slow link or a busy machine, so a follower normally waits well beyond the
//! leader's lease. But if the leader's machine reports that the port is closed, waiting is
//! pointless. A false report does little harm: the election begins with a pre-vote, which every
//! voter refuses while it hears the leader.

use std::sync::Arc;
use std::time::Duration;

use nexus_domain::NodeId;

use crate::core::Core;

/// The wait of the first candidate, since the other voters' leases may end slightly later.
const LEASE_MARGIN: Duration = Duration::from_millis(10);
/// The time between the turns of two candidates. A candidate that lacks entries cannot win.
const TURN: Duration = Duration::from_millis(40);
/// The pause before a candidate's second and last attempt.
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// Campaigns if the port of `leader`, which has been silent for its whole lease, is closed.
pub(crate) async fn replace_if_crashed(core: Arc<Core>, leader: NodeId) {
    let Some(delay) = campaign_delay(&core.voters(), leader, core.node) else { return };
    if !core.transport.is_port_closed(leader).await {
        return;
    }
    tracing::info!(leader = leader.0, "the leader's port is closed");

    for pause in [delay, RETRY_DELAY] {
        tokio::time::sleep(pause).await;
        if core.leader() != Some(leader)
            || core.conflicts().is_outdated()
            || !core.peers.history.members_ahead().is_empty()
        {
            return;
        }
        let with_pre_vote = true;
        if core.raft().trigger().elect(with_pre_vote).await.is_err() {
            return;
        }
    }
}

/// Returns how long `node` waits for its turn; `None` if it has no vote.
///
/// The highest id goes first: it also wins if two candidates campaign in the same term.
fn campaign_delay(voters: &[NodeId], leader: NodeId, node: NodeId) -> Option<Duration> {
    let earlier = voters.iter().filter(|voter| **voter != leader && **voter > node);
    voters.contains(&node).then(|| LEASE_MARGIN + earlier.map(|_| TURN).sum::<Duration>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn surviving_voters_take_turns_from_the_highest_id() {
        let delay =
            |node| campaign_delay(&[NodeId(1), NodeId(4), NodeId(7), NodeId(9)], NodeId(7), node);
        assert_eq!(delay(NodeId(9)), Some(LEASE_MARGIN));
        assert_eq!(delay(NodeId(4)), Some(LEASE_MARGIN + TURN));
        assert_eq!(delay(NodeId(1)), Some(LEASE_MARGIN + 2 * TURN));
        assert_eq!(delay(NodeId(5)), None);
    }
}
