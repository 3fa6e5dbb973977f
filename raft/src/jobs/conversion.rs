//! The job of a node that waits for its cluster's conversion: it counts the upgraded voters, and as
//! the leader, chooses the source. `conversion.rs` at the top of the crate describes the steps.

pub(crate) mod copying;
pub(crate) mod old_releases;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use nexus_domain::NodeId;
use openraft::async_runtime::WatchReceiver as _;
use tokio::time::{Instant, timeout};

use crate::conversion::convert_entry;
use crate::core::Core;
use crate::messages::{Answer, Call};
use crate::transport::Lane;
use crate::wire::{decode, encode};

/// The interval between polls of the voters, while too few of them are upgraded.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The interval between polls once enough of them are, and writes are paused.
const URGENT_POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The timeout for a voter's answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);
/// The timeout for finding a successor, and for passing the leadership to it.
const HAND_OVER_TIMEOUT: Duration = Duration::from_secs(3);
/// The number of times that a leader tries to make a better source the leader.
const HAND_OVERS_MAX: u32 = 3;
/// The time for which a leader waits for a source that is offline, before it converts again.
const SOURCE_TIMEOUT: Duration = Duration::from_secs(10);
/// The wait for a Convert entry to be committed, after which the leader checks the voters again.
const CONVERT_TIMEOUT: Duration = Duration::from_secs(10);

/// The applied index of each voter that is online with this node's version, this node included.
type Upgraded = BTreeMap<NodeId, u64>;

/// Runs until the node stops.
pub(crate) async fn run(core: Arc<Core>) {
    let mut waiting = core.progress.waiting.subscribe();
    while waiting.wait_for(Option::is_some).await.is_ok() {
        let helping = async {
            tokio::join!(follow_voters(&core), copying::run(&core), old_releases::announce(&core))
        };
        tokio::select! {
            biased;
            () = core.progress.wait_until_converted() => {}
            ((), (), ()) = helping => {}
        }
        // The other members ask for it, and the old entries can be purged behind it.
        core.snapshot().await;
    }
}

/// Polls the voters, and acts as the leader of a cluster that is not converted.
async fn follow_voters(core: &Core) {
    let versions = core.peers.versions();
    let mut binaries = versions.changes();
    let mut raft = core.raft_status.subscribe();
    let mut leader = WaitingLeader::default();
    loop {
        binaries.mark_unchanged();
        raft.mark_unchanged();
        let upgraded = core.upgraded_voters().await;
        let has_majority = core.is_majority(&upgraded);
        versions.record_majority(has_majority);

        if !core.leads() {
            leader.source_missing_since = None;
        } else if has_majority {
            leader.choose_source(core, &upgraded).await;
        } else {
            core.yield_to_older_voter().await;
        }

        let pause = if has_majority { URGENT_POLL_INTERVAL } else { POLL_INTERVAL };
        tokio::select! {
            biased;
            Ok(()) = binaries.changed() => {}
            Ok(()) = raft.changed() => {}
            () = tokio::time::sleep(pause) => {}
        }
    }
}

/// The attempts of a leader whose own state is not converted.
#[derive(Debug, Default)]
struct WaitingLeader {
    hand_overs: u32,
    /// The time since which the log names a source, and no member sends its state.
    source_missing_since: Option<Instant>,
}

impl WaitingLeader {
    /// Passes the leadership to a voter that has applied more, or else makes this node the source.
    async fn choose_source(&mut self, core: &Core, upgraded: &Upgraded) {
        // An entry of this leader comes after every Convert entry that an earlier one has left.
        let Some(waiting) = *core.progress.waiting.borrow() else { return };
        let own_leader_id = core.raft().server_metrics().borrow_watched().vote.leader_id;
        if waiting.committed.is_none_or(|id| id.leader_id != own_leader_id) {
            return;
        }

        // A voter that has converted, or has a copy, has applied more than any that waits.
        let ahead = upgraded.iter().filter(|(_, applied)| **applied > core.applied());
        if let Some((best, _)) = ahead.max_by_key(|(_, applied)| **applied)
            && self.hand_overs < HAND_OVERS_MAX
        {
            self.hand_overs += 1;
            core.pass_leadership(vec![*best]).await;
            return;
        }

        if waiting.convert.is_some() {
            if core.progress.is_copying() {
                self.source_missing_since = None;
            }
            let since = self.source_missing_since.get_or_insert_with(Instant::now);
            if since.elapsed() < SOURCE_TIMEOUT {
                return;
            }
            tracing::warn!("state: no member has the converted state, so it is converted again");
        }
        core.write_convert_entry().await;
    }
}

impl Core {
    /// Asks the voters how far they have applied the log.
    async fn upgraded_voters(&self) -> Upgraded {
        let asking = self.voters().into_iter().map(|node| async move {
            let applied =
                if node == self.node { Some(self.applied()) } else { self.applied_on(node).await };
            Some((node, applied?))
        });
        join_all(asking).await.into_iter().flatten().collect()
    }

    /// Returns a member's applied index, if it is online with this node's version.
    async fn applied_on(&self, node: NodeId) -> Option<u64> {
        // Any call connects, and so tells the member's version. This lane also accepts a voter
        // whose admission is among the entries that wait.
        let versions = self.peers.versions();
        let is_upgraded = versions.of(node) == Some(versions.own());
        let call = if is_upgraded { Call::Applied } else { Call::Ping };
        let answer = self.transport.call(node, Lane::Heartbeat, encode(&call), ANSWER_TIMEOUT);
        let Answer::Applied { index } = decode(&answer.await.ok()?).ok()? else { return None };
        (!versions.differs(node)).then_some(index)
    }

    /// Returns whether these voters can commit an entry. An unfinished change has two sets of
    /// voters, and needs a majority of each.
    fn is_majority(&self, upgraded: &Upgraded) -> bool {
        let metrics = self.raft().server_metrics();
        let membership = metrics.borrow_watched().membership_config.clone();
        let sets = membership.membership().get_joint_config();
        let count =
            |set: &BTreeSet<NodeId>| set.iter().filter(|node| upgraded.contains_key(node)).count();
        !sets.is_empty() && sets.iter().all(|set| count(set) > set.len() / 2)
    }

    /// Lets an older voter lead, so that the older members continue to work.
    async fn yield_to_older_voter(&self) {
        let mut older = self.voters();
        older.retain(|node| self.peers.versions().is_older(*node));
        if self.progress.is_before_conversion() {
            self.pass_leadership(older).await;
        }
    }

    /// Passes the leadership to the first of these voters that has the whole log.
    async fn pass_leadership(&self, candidates: Vec<NodeId>) {
        if let Some(to) = self.find_successor(candidates, HAND_OVER_TIMEOUT).await {
            let handed = self.hand_over(to, HAND_OVER_TIMEOUT).await;
            tracing::info!(to = to.0, handed, "leadership: passed on, as this node cannot write");
        }
    }

    /// Appends the entry that makes this node the source.
    async fn write_convert_entry(&self) {
        // As for any write, a folder that is an outdated copy must not fork the log.
        self.conflicts().checked().await;
        if self.conflicts().blocks_writes() {
            return;
        }

        let written = self.raft().client_write(convert_entry(self.state.version()));
        if let Ok(Err(error)) = timeout(CONVERT_TIMEOUT, written).await {
            tracing::debug!("state: the conversion was not begun: {error}");
        }
    }
}
