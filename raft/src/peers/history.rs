//! Compares this node's history with a peer's, before Raft sees the peer's messages (decision 60).
//!
//! Raft assumes that a disk never forgets. After a copy or a rollback it would overwrite committed
//! entries, or join two histories into one. Each rule here is a consequence of that assumption, so
//! a sound cluster breaks none of them:
//!
//! - Two members have applied the same entry at each index.
//! - No member has applied an entry that the only voter lacks.
//! - A node with a certificate was admitted by the entry whose index is its id.
//! - A current leader's log contains every entry that this node has applied.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use nexus_domain::{Fault, NodeId, cluster};
use nexus_rt::{Clock, KnownBug, lock};
use openraft::raft::AppendEntriesRequest;

use crate::peers::conflicts::{Conflicts, FORKED, Finding, OLD_FOLDER, OWN_OLD_FOLDER};
use crate::peers::raft_view::RaftView;
use crate::store::checksums;
use crate::store::log::LogStore;
use crate::store::state::StateStore;
use crate::transport::{Hello, Refusal, code};
use crate::types::{LogId, TypeConfig};

/// One start of a peer. Two machines with one identity differ in the nonce.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sender {
    pub(crate) node: NodeId,
    pub(crate) nonce: u64,
}

impl From<&Hello> for Sender {
    fn from(hello: &Hello) -> Self {
        Self { node: hello.node, nonce: hello.nonce }
    }
}

/// This node's history.
#[derive(Debug)]
pub(crate) struct History {
    node: NodeId,
    log: LogStore,
    state: Arc<StateStore>,
    raft: RaftView,
    /// The nonce of each peer's start that has another history. Its open connections are refused
    /// too, but not those of another machine with the same identity.
    forked: Mutex<BTreeMap<NodeId, u64>>,
    pub(crate) conflicts: Arc<Conflicts>,
}

impl History {
    /// Creates the history of a node's open stores.
    pub(crate) fn new(
        node: NodeId,
        log: LogStore,
        state: Arc<StateStore>,
        raft: RaftView,
        clock: Arc<dyn Clock>,
    ) -> Self {
        let conflicts = Arc::new(Conflicts::new(clock));
        Self { node, log, state, raft, forked: Mutex::default(), conflicts }
    }

    /// Returns a hello with only the fields that describe the history.
    pub(crate) fn hello(&self) -> Hello {
        let tail = self.state.view(|view| {
            let applied = view.applied()?;
            Ok((applied, checksums::tail(view, applied)?))
        });
        // With an unreadable state, `check_hello` refuses the connection.
        let (applied, checksums) = tail.unwrap_or_default();
        Hello {
            applied,
            checksums,
            is_sole_voter: self.is_sole_voter(),
            last_log: self.log.flusher().highest_on_disk().map(|id| (id.leader_id.term, id.index)),
            ..Hello::default()
        }
    }

    /// Checks a peer's history. `is_new_start` is true until a hello of its start is accepted;
    /// after that, entries may overtake a hello.
    ///
    /// # Errors
    /// Returns the refusal, and records the conflict.
    pub(crate) fn check_hello(&self, peer: &Hello, is_new_start: bool) -> Result<(), Refusal> {
        if KnownBug::UncomparedHistories.is_on() {
            return Ok(());
        }
        self.check_not_forked(peer.into())?;

        let compared = self.state.view(|view| {
            Ok((view.applied()?, checksums::contradict(view, peer.applied, &peer.checksums)?))
        });
        let (applied, is_forked) = compared.map_err(unreadable)?;
        if is_forked {
            return Err(self.refuse_fork(peer.into()));
        }

        // The only voter must have every entry that this node has applied. Any other peer must have
        // the committed entries that it has acknowledged to this node.
        let required = if peer.is_sole_voter { applied } else { self.matched(peer.node) };
        if is_new_start && peer.last_log.map_or(0, |(_, index)| index) < required {
            return Err(self.refuse_old_folder(peer.into(), "its log has lost entries"));
        }
        if self.is_sole_voter() && peer.applied > self.last_index().max(applied) {
            return Err(self.refuse_as_outdated(peer.node));
        }

        self.conflicts.record_applied(peer.node, peer.applied);
        Ok(())
    }

    /// Checks that this history has admitted a node that has a certificate, or may still do so.
    ///
    /// # Errors
    /// Returns the refusal, and records the conflict.
    pub(crate) fn check_stranger(&self, node: NodeId) -> Result<(), Refusal> {
        let seen = self.state.view(|view| {
            let is_known =
                cluster::member(view, node)?.is_some() || cluster::may_have_left(view, node)?;
            Ok((view.applied()?, is_known))
        });
        let (applied, is_known) = seen.map_err(unreadable)?;

        // A node's id is the index of its admission. If this node has applied that index and does
        // not know the id, another history has admitted the node.
        if is_known || KnownBug::UncomparedHistories.is_on() {
            Ok(())
        } else if node.0 <= applied {
            Err(self.record_fork(node))
        } else if self.is_sole_voter() && node.0 > self.last_index() {
            Err(self.refuse_as_outdated(node))
        } else {
            Ok(())
        }
    }

    /// Returns whether a node that is not a member may have been one.
    pub(crate) fn may_have_left(&self, node: NodeId) -> bool {
        self.state.view(|view| cluster::may_have_left(view, node)).unwrap_or(false)
    }

    /// Ends the conflicts with removed machines.
    ///
    /// A machine that only the other side has admitted cannot be removed here. Among several
    /// voters, its conflict ends when it stops, so that they need no recovery.
    pub(crate) fn retain_conflicts(&self, members: &[NodeId]) {
        let is_sole_voter = self.is_sole_voter();
        self.conflicts.retain(members, |node, is_quiet| {
            (is_sole_voter || !is_quiet) && !self.may_have_left(node)
        });
    }

    /// Checks an append request against the entries up to `applied`.
    ///
    /// # Errors
    /// Returns the refusal, and records the conflict.
    pub(crate) fn check_append(
        &self,
        leader: Sender,
        request: &AppendEntriesRequest<TypeConfig>,
        applied: LogId,
    ) -> Result<(), Refusal> {
        let ids = request.entries.iter().map(|entry| entry.log_id).chain(request.prev_log_id);
        let mut is_forked = ids.chain(request.leader_commit).any(|id| !fit_one_log(id, applied));
        for entry in request.entries.iter().take_while(|it| it.log_id.index <= applied.index) {
            let ours = checksums::at(&*self.state.current(), entry.log_id.index);
            is_forked |= checksums::differ(ours.map_err(unreadable)?, checksums::of(entry));
        }

        // A deposed leader may have other entries, and Raft refuses it.
        let is_current = || self.log.vote().is_none_or(|it| it.leader_id <= request.vote.leader_id);
        if is_forked && is_current() && !KnownBug::UncomparedHistories.is_on() {
            return Err(self.refuse_fork(leader));
        }
        Ok(())
    }

    /// Checks that no fork has been found since a peer's hello was accepted.
    ///
    /// # Errors
    /// Returns the refusal, and renews the conflict.
    pub(crate) fn check_not_forked(&self, peer: Sender) -> Result<(), Refusal> {
        let is_forked = lock(&self.forked).get(&peer.node) == Some(&peer.nonce);
        if is_forked { Err(self.refuse_fork(peer)) } else { Ok(()) }
    }

    /// Records that a peer's folder is outdated, and returns its refusal.
    pub(crate) fn refuse_old_folder(&self, peer: Sender, why: &str) -> Refusal {
        self.conflicts.record(peer.node, Finding::OutdatedThere);
        let text = format!(
            "node {}: this folder is older than what this machine told the cluster, or is in use \
             twice ({why}): run `nexus status`",
            peer.node
        );
        Refusal::new(OLD_FOLDER, text)
    }

    /// Returns the members that have applied entries which this node's log lacks.
    pub(crate) fn members_ahead(&self) -> Vec<NodeId> {
        self.conflicts.applied_beyond(self.last_index())
    }

    fn refuse_fork(&self, peer: Sender) -> Refusal {
        lock(&self.forked).insert(peer.node, peer.nonce);
        self.record_fork(peer.node)
    }

    fn record_fork(&self, node: NodeId) -> Refusal {
        self.conflicts.record(node, Finding::Forked);
        let text = format!(
            "nodes {} and {node} have different histories: run `nexus status` on both",
            self.node
        );
        Refusal::new(FORKED, text)
    }

    fn refuse_as_outdated(&self, node: NodeId) -> Refusal {
        self.conflicts.record(node, Finding::OutdatedHere);
        let text = format!("the log of node {} ends before entries that it had", self.node);
        Refusal::new(OWN_OLD_FOLDER, text)
    }

    fn last_index(&self) -> u64 {
        self.log.last().map_or(0, |id| id.index)
    }

    fn is_sole_voter(&self) -> bool {
        self.raft.with_metrics(|it| it.membership_config.voter_ids().eq([self.node])) == Some(true)
    }

    /// Returns the last committed index that a member has acknowledged to this node as leader.
    fn matched(&self, node: NodeId) -> u64 {
        let matched = self.raft.with_metrics(|metrics| {
            (*metrics.replication.as_ref()?.get(&node)?).min(metrics.local_committed)
        });
        matched.flatten().map_or(0, |id| id.index)
    }
}

/// Returns whether one log can contain both ids. In a log, a later leader's entries have higher
/// indexes.
fn fit_one_log(one: LogId, other: LogId) -> bool {
    let leaders = one.leader_id.cmp(&other.leader_id);
    leaders.is_eq() || leaders == one.index.cmp(&other.index)
}

fn unreadable(Fault { what, .. }: Fault) -> Refusal {
    Refusal::new(code::BUSY, format!("the histories cannot be compared: {what}"))
}
