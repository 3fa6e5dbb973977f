//! The state shared by all parts of a running node.

pub(crate) mod ask_handler;
pub(crate) mod forwards;
pub(crate) mod requests;
pub(crate) mod rounds;
pub(crate) mod tick_counter;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use nexus_domain::NodeId;
use nexus_domain::cluster::Availability;
use nexus_rt::{Clock, Jobs, lock};
use openraft::Instant as _;
use openraft::async_runtime::WatchReceiver as _;
use rustls::pki_types::CertificateDer;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::core::ask_handler::{AskHandler, StreamHandler};
use crate::core::forwards::Forwards;
use crate::core::requests::Requests;
use crate::core::rounds::Rounds;
use crate::core::tick_counter::TickCounter;
use crate::identity::Authority;
use crate::machine::Raft;
use crate::messages::status::Difference;
use crate::network::commit_notice::Notices;
use crate::peers::conflicts::Conflicts;
use crate::peers::directory::PeerDirectory;
use crate::peers::freshness::Freshness;
use crate::peers::links::Links;
use crate::peers::pauses::Pauses;
use crate::peers::portables::Portables;
use crate::peers::reachability::Reachability;
use crate::peers::reconnects::Reconnects;
use crate::peers::second_copy::SecondCopy;
use crate::progress::Progress;
use crate::snapshot::Snapshots;
use crate::snapshot::receive::{Install, Receiver};
use crate::store::log::LogStore;
use crate::store::state::StateStore;
use crate::timing::{CurrentTiming, Profile, profile};
use crate::transport::{Refusal, Transport};

/// The time for which a leaving node cannot become the successor. It expires because an announced
/// sleep may not happen.
const LEAVING_TTL: Duration = Duration::from_secs(10);

/// A running node.
#[derive(Debug)]
pub(crate) struct Core {
    pub(crate) node: NodeId,
    pub(crate) peers: Arc<PeerDirectory>,
    pub(crate) log: LogStore,
    pub(crate) state: Arc<StateStore>,
    pub(crate) snapshots: Arc<Snapshots>,
    pub(crate) receiver: Receiver,
    /// Locked while a snapshot is installed.
    pub(crate) last_install: tokio::sync::Mutex<Option<Install>>,
    pub(crate) progress: Arc<Progress>,
    pub(crate) transport: Arc<dyn Transport>,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) jobs: Jobs,
    pub(crate) timing: CurrentTiming,
    /// Heartbeat statistics of the other members.
    pub(crate) links: Arc<Links>,
    /// Members that have reconnected and need the log.
    pub(crate) reconnects: Arc<Reconnects>,
    /// The rule by which one of three voters may decide alone, while this node leads.
    pub(crate) availability: Availability,
    /// The cluster's authority, on a signer only; it may have been replaced since.
    pub(crate) authority: Mutex<Option<Arc<Authority>>>,
    /// The authority that issued this node's certificate, and that its invite codes name.
    pub(crate) certified_by: Mutex<CertificateDer<'static>>,
    pub(crate) raft: Raft,
    /// The reason and time of another member's refusal of this node's connection, unless a member
    /// has answered since.
    pub(crate) refused: Mutex<Option<(Refusal, Instant)>>,
    pub(crate) ticks: TickCounter,
    pub(crate) requests: Requests,
    pub(crate) forwards: Forwards,
    pub(crate) rounds: Rounds,
    pub(crate) notices: Arc<Notices>,
    pub(crate) freshness: Arc<Freshness>,
    pub(crate) copies: Arc<SecondCopy>,
    pub(crate) portables: Arc<Portables>,
    pub(crate) reach: Reachability,
    pub(crate) pauses: Pauses,
    /// The node's public key (SPKI DER).
    pub(crate) public_key: Vec<u8>,
    /// Each member's current state and its start time, as observed by this node as leader.
    pub(crate) liveness: Mutex<BTreeMap<NodeId, Liveness>>,
    /// The time and boot number of each shutdown announcement that this node received as leader.
    pub(crate) shutdown_notices: Mutex<BTreeMap<NodeId, (Instant, u64)>>,
    /// The members whose state differs, as this node found as leader.
    pub(crate) difference: Mutex<Option<Difference>>,
    /// The state of this node's certificate.
    pub(crate) certificate: Mutex<CertificateStatus>,
    /// True if this node's disk has blocked the log for as long as a failover takes.
    pub(crate) disk_hangs: watch::Sender<bool>,
    /// Held while a member is removed, or while Raft's membership changes: each must see the result
    /// of the other.
    pub(crate) membership: Arc<tokio::sync::Mutex<()>>,
    /// Wrong secrets per invite, counted by this node as leader.
    pub(crate) wrong_secrets: Mutex<BTreeMap<String, u32>>,
    pub(crate) stopping: watch::Sender<bool>,
    /// This node's latest shutdown or sleep announcement.
    pub(crate) leaving: Mutex<Option<Leave>>,
    /// The handler for application calls from other members, set once the node has started.
    pub(crate) ask_handler: OnceLock<Arc<dyn AskHandler>>,
    /// The same for application streams.
    pub(crate) stream_handler: OnceLock<Arc<dyn StreamHandler>>,
}

/// An announcement that this node is about to go offline.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Leave {
    pub(crate) since: Instant,
    pub(crate) stage: LeaveStage,
}

/// The progress of a node that is about to go offline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LeaveStage {
    /// The node declines votes, and still accepts writes.
    HandingOver,
    /// The node also rejects its callers' writes.
    Sleeping,
}

/// The state of this node's certificate.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CertificateStatus {
    /// The whole days until expiry, not counting the grace period.
    pub days_left: u64,
    /// The reason why a due renewal has not succeeded.
    pub renewal_error: Option<String>,
}

/// The leader's observations of a member.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Liveness {
    pub(crate) up: bool,
    /// True if the member has been up at any time since this node became leader.
    pub(crate) heard: bool,
    /// The time at which the member entered this state.
    pub(crate) since_wall_millis: u64,
    pub(crate) since: Instant,
    /// The end of the member's log.
    pub(crate) matched: Option<u64>,
    /// The time at which that log last grew, or was complete.
    pub(crate) advanced: Instant,
    /// True if that was long ago.
    pub(crate) is_stuck: bool,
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

    /// Records that this node is about to stop or sleep.
    pub(crate) fn begin_leaving(&self, stage: LeaveStage) {
        *lock(&self.leaving) = Some(Leave { since: Instant::now(), stage });
    }

    /// Records that this node stays online.
    pub(crate) fn end_leaving(&self) {
        *lock(&self.leaving) = None;
    }

    /// Returns whether this node is about to stop or to sleep.
    pub(crate) fn is_leaving(&self) -> bool {
        lock(&self.leaving).is_some_and(|leave| leave.since.elapsed() < LEAVING_TTL)
    }

    /// Returns whether this machine is about to sleep.
    pub(crate) fn is_about_to_sleep(&self) -> bool {
        self.is_leaving() && lock(&self.leaving).is_some_and(|it| it.stage == LeaveStage::Sleeping)
    }
}
