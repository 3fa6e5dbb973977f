//! The state shared by all parts of a running node.
//!
//! [`Core`] is a list of parts, each with its own locks. An operation that needs several parts is a
//! method of `Core` in the module of its subject: a write in `calls/propose.rs`, a read in
//! `calls/read.rs`. This file has the questions about Raft's state that all of them ask.

pub(crate) mod ask_handler;
pub(crate) mod condition;
pub(crate) mod credentials;
pub(crate) mod divergence;
pub(crate) mod forwards;
pub(crate) mod liveness;
pub(crate) mod membership_changes;
pub(crate) mod requests;
pub(crate) mod rounds;
pub(crate) mod tick_counter;
pub(crate) mod wrong_secrets;

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use nexus_domain::NodeId;
use nexus_rt::{Clock, Jobs};
use openraft::Instant as _;
use openraft::async_runtime::WatchReceiver as _;
use tokio::sync::watch;

use crate::core::ask_handler::Handlers;
use crate::core::condition::Condition;
use crate::core::credentials::Credentials;
use crate::core::divergence::Divergence;
use crate::core::forwards::Forwards;
use crate::core::liveness::LivenessTable;
use crate::core::membership_changes::MembershipChanges;
use crate::core::requests::Requests;
use crate::core::rounds::Rounds;
use crate::core::tick_counter::TickCounter;
use crate::core::wrong_secrets::WrongSecrets;
use crate::machine::Raft;
use crate::network::followers::Followers;
use crate::peers::conflicts::Conflicts;
use crate::peers::directory::PeerDirectory;
use crate::peers::freshness::Freshness;
use crate::peers::reachability::Reachability;
use crate::peers::second_copy::SecondCopy;
use crate::progress::Progress;
use crate::snapshot::Snapshots;
use crate::store::log::LogStore;
use crate::store::state::StateStore;
use crate::timing::{CurrentTiming, Profile, profile};
use crate::transport::Transport;

/// A running node. A part in an `Arc` is shared with the transport, or with the state machine or
/// the network that openraft owns.
#[derive(Debug)]
pub(crate) struct Core {
    // This node, and the other members.
    pub(crate) node: NodeId,
    pub(crate) credentials: Credentials,
    pub(crate) peers: Arc<PeerDirectory>,
    pub(crate) reach: Reachability,

    // The data, and how far it is applied.
    pub(crate) log: LogStore,
    pub(crate) state: Arc<StateStore>,
    pub(crate) snapshots: Arc<Snapshots>,
    pub(crate) progress: Arc<Progress>,

    // Raft, and the services that it runs on.
    pub(crate) transport: Arc<dyn Transport>,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) jobs: Jobs,
    pub(crate) timing: CurrentTiming,
    pub(crate) raft: Raft,
    /// Signals a change of the vote, the leader or the membership (`jobs/raft_status.rs`).
    pub(crate) raft_status: watch::Sender<()>,

    // Writes.
    pub(crate) ticks: TickCounter,
    pub(crate) requests: Requests,
    pub(crate) forwards: Forwards,

    // Reads.
    pub(crate) rounds: Rounds,
    pub(crate) freshness: Arc<Freshness>,

    // The duties of a leader.
    pub(crate) followers: Arc<Followers>,
    pub(crate) copies: Arc<SecondCopy>,
    pub(crate) liveness: LivenessTable,
    pub(crate) divergence: Divergence,
    pub(crate) membership: MembershipChanges,
    pub(crate) wrong_secrets: WrongSecrets,

    // Serving the application.
    pub(crate) condition: Condition,
    pub(crate) handlers: Handlers,
}

impl Core {
    /// Returns the Raft instance.
    pub(crate) fn raft(&self) -> &Raft {
        &self.raft
    }

    /// Returns the members whose history conflicts with this node's.
    pub(crate) fn conflicts(&self) -> &Conflicts {
        &self.peers.history.conflicts
    }

    /// Returns the current timing profile.
    pub(crate) fn profile(&self) -> Profile {
        profile(self.timing.get())
    }

    /// Returns the voters, as far as this node knows them.
    pub(crate) fn voters(&self) -> Vec<NodeId> {
        let metrics = self.raft().server_metrics();
        metrics.borrow_watched().membership_config.voter_ids().collect()
    }

    /// Returns the leader that this node knows of.
    pub(crate) fn leader(&self) -> Option<NodeId> {
        self.raft().server_metrics().borrow_watched().current_leader
    }

    /// Returns whether this node leads, as far as it knows.
    pub(crate) fn leads(&self) -> bool {
        self.leader() == Some(self.node)
    }

    /// Runs work on a thread that may block on the disk.
    ///
    /// # Errors
    /// Returns the work's error, or fails if the node stops.
    pub(crate) async fn blocking<T: Send + 'static>(
        &self,
        name: &'static str,
        work: impl FnOnce() -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        self.jobs.blocking(name, work).await.map_err(io::Error::other)?
    }

    /// Returns the applied index.
    pub(crate) fn applied(&self) -> u64 {
        self.progress.applied.borrow().index()
    }

    /// Waits until an index is applied here.
    pub(crate) async fn wait_applied(&self, index: u64, timeout: Duration) -> bool {
        let mut applied = self.progress.applied.subscribe();
        let reached = applied.wait_for(|applied| applied.index() >= index);
        matches!(tokio::time::timeout(timeout, reached).await, Ok(Ok(_)))
    }

    /// Waits until the known leader differs from `than`, or until the timeout.
    pub(crate) async fn leader_change(&self, than: Option<NodeId>, timeout: Duration) {
        let mut metrics = self.raft().server_metrics();
        let changed = async {
            loop {
                let now = metrics.borrow_and_update().current_leader;
                if now != than {
                    return;
                }
                if metrics.changed().await.is_err() {
                    // Raft has stopped. Callers retry in a loop, and rely on this pause.
                    return std::future::pending().await;
                }
            }
        };
        let _in_time = tokio::time::timeout(timeout, changed).await;
    }

    /// Returns for each member whether it has acknowledged the leader within `timeout`.
    pub(crate) fn acknowledged_within(&self, timeout: Duration) -> BTreeMap<NodeId, bool> {
        let metrics = self.raft().metrics();
        let metrics = metrics.borrow_watched();
        let mut heard = BTreeMap::new();
        for (id, _) in metrics.membership_config.nodes() {
            let acknowledged = metrics
                .heartbeat
                .as_ref()
                .and_then(|heartbeat| heartbeat.get(id))
                .and_then(|instant| instant.as_ref())
                .is_some_and(|instant| instant.elapsed() < timeout);
            heard.insert(*id, *id == self.node || acknowledged);
        }
        heard
    }

    /// Returns by how many entries a member lags, as the leader knows.
    pub(crate) fn lag(&self, node: NodeId) -> Option<u64> {
        if node == self.node {
            return Some(0);
        }
        let last = self.raft().metrics().borrow_watched().last_log_index.unwrap_or(0);
        Some(last.saturating_sub(self.matched(node)?))
    }

    /// Returns how long ago a member acknowledged something to this leader; `None` if it never did.
    pub(crate) fn silence_of(&self, node: NodeId) -> Option<Duration> {
        if node == self.node {
            return Some(Duration::ZERO);
        }
        let metrics = self.raft().metrics();
        let metrics = metrics.borrow_watched();
        let heard = metrics.heartbeat.as_ref()?.get(&node)?.as_ref()?;
        Some(heard.elapsed())
    }

    /// Returns up to which index a member has the log, as the leader knows.
    pub(crate) fn matched(&self, node: NodeId) -> Option<u64> {
        let metrics = self.raft().metrics();
        let metrics = metrics.borrow_watched();
        let matched = metrics.replication.as_ref()?.get(&node)?;
        Some(matched.as_ref().map_or(0, |id| id.index))
    }

    /// Returns whether this leader has applied an entry of its own, and so everything that earlier
    /// leaders committed.
    pub(crate) fn first_entry_applied(&self) -> bool {
        // The whole leader id, because one term can have two leaders, one after the other.
        let leader = self.raft().server_metrics().borrow_watched().vote.leader_id;
        self.progress.applied.borrow().id.is_some_and(|id| id.leader_id == leader)
    }
}
