//! The rules for when this node may campaign for leadership.
//!
//! openraft uses the election timeouts of the shortest profile, and cannot change them while it
//! runs. For a longer profile, elections stay disabled until the leader has been silent for long
//! enough. A node whose folder is refused never campaigns: an old folder may lack votes and entries
//! that it has acknowledged (decision 60). Nor does a node that lacks entries which a member has
//! applied: only voters that have lost them too would elect it.
//!
//! A leader that has handed the only vote to this node is succeeded at once. openraft would wait
//! for the end of its lease, which its heartbeats keep renewing.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use crate::core::Core;

/// The interval between checks whether the leader is back, once this node may campaign.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The time after a start for which the only voter waits to hear that its folder is outdated. Its
/// first entry as leader would fork the log.
const START_DELAY_MAX: Duration = Duration::from_millis(300);
/// The interval between checks whether this node's log has caught up.
const CATCH_UP_INTERVAL: Duration = Duration::from_millis(100);

/// A node's permission to campaign.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Campaigns {
    /// openraft decides when to campaign.
    Always,
    /// The node may campaign, because the leader is silent.
    Now,
    /// After this time, if the leader stays silent.
    After(Duration),
    /// The node must not campaign while its folder is refused.
    Never,
}

/// Runs until the node stops.
pub(crate) async fn run(core: Arc<Core>) {
    let mut timing = core.timing.changes();
    let mut conflicts = core.conflicts().changes();
    let mut raft = core.raft_status.subscribe();
    let started = Instant::now();
    let mut was_allowed = None;
    let mut chance = random();
    loop {
        timing.mark_unchanged();
        conflicts.mark_unchanged();
        raft.mark_unchanged();

        let campaigns = core.campaigns(&core.profile().quiet_millis, chance, started);
        if campaigns == Campaigns::Now {
            chance = random();
        }
        let allowed = matches!(campaigns, Campaigns::Always | Campaigns::Now);
        let has_waited = was_allowed == Some(false);
        if was_allowed.replace(allowed) != Some(allowed) {
            tracing::debug!(allowed, "leadership: elections enabled or disabled");
            core.raft().runtime_config().elect(allowed);
        }

        // The only voter needs nobody's vote, so it does not wait for openraft's election timeout.
        let with_pre_vote = false;
        let is_overdue = has_waited && core.voters() == [core.node] && !core.leads();
        if allowed
            && (is_overdue || core.succeeds_leader())
            && core.raft().trigger().elect(with_pre_vote).await.is_err()
        {
            return;
        }

        let again = async {
            match campaigns {
                Campaigns::Always | Campaigns::Never => std::future::pending().await,
                Campaigns::Now => tokio::time::sleep(POLL_INTERVAL).await,
                Campaigns::After(wait) => tokio::time::sleep(wait).await,
            }
        };
        tokio::select! {
            () = again => {}
            Ok(()) = timing.changed() => {}
            Ok(()) = conflicts.changed() => {}
            Ok(()) = raft.changed() => {}
        }
    }
}

impl Core {
    /// Returns whether this node is the only voter, and still follows another node.
    fn succeeds_leader(&self) -> bool {
        self.voters() == [self.node] && self.leader().is_some_and(|leader| leader != self.node)
    }

    /// Decides whether this node may campaign. The random number `chance` picks the required
    /// silence of the leader from `quiet`, and `started` is the time of this node's start.
    fn campaigns(&self, quiet: &Range<u64>, chance: u64, started: Instant) -> Campaigns {
        if self.conflicts().is_outdated() {
            return Campaigns::Never;
        }
        if !self.peers.history.members_ahead().is_empty() {
            return Campaigns::After(CATCH_UP_INTERVAL);
        }

        let delay = START_DELAY_MAX.saturating_sub(started.elapsed());
        if !delay.is_zero() && !self.conflicts().unchecked().is_empty() {
            return Campaigns::After(delay);
        }
        if quiet.is_empty() || self.voters().iter().all(|voter| *voter == self.node) {
            return Campaigns::Always;
        }

        let width = quiet.end.saturating_sub(quiet.start);
        let more = chance.checked_rem(width).unwrap_or(0);
        let quiet = Duration::from_millis(quiet.start.saturating_add(more));
        let silent = self.reach.leader_silent_for();
        match quiet.checked_sub(silent) {
            Some(wait) if !wait.is_zero() => Campaigns::After(wait),
            _ => Campaigns::Now,
        }
    }
}

fn random() -> u64 {
    u64::from_be_bytes(nexus_rt::unique_bytes())
}
