//! Linearizable reads on any node: ask the leader for its index once, wait for it, run the query.
//!
//! Rounds are shared: each node has one in flight, and a read joins only a round that starts after
//! the read arrived (decision 3). Leases are never used, because their clock stops while a laptop
//! sleeps. If no quorum answers in time, the local state answers, and says up to when it is
//! complete.
//!
//! # Example: `read_messages` with `latest`
//!
//! 1. The call gets to `node/tools/src/messaging/chat.rs` `read_messages` like every call;
//!    `chat/history.rs` `read` calls `Context::read`, and that calls `Cluster::read`.
//! 2. `raft/src/calls/read.rs` `confirm` joins the next round (`join_round`). Each node has one
//!    round in flight, and a read joins only a round that starts after the read arrived
//!    (`run_rounds`).
//! 3. The leader asks a majority whether it still leads (`read_index.rs` `leader_read_index`,
//!    ReadIndex). A follower asks the leader for its index (`reach.rs` `ask_leader`,
//!    `Call::ReadIndex`). The leader answers at once if the two are a majority, and otherwise from
//!    rounds of its own.
//! 4. `wait_applied` waits until the local state has reached that index. Then the read takes one
//!    view of it: `store/state.rs` `StateStore::view`, and `raft/domain/src/conversation/chat.rs`
//!    `latest`.
//! 5. If no answer comes within the profile's bound plus a second, the same view answers, marked
//!    with `stale` and `asOf` (`raft/src/peers/freshness.rs`: the last confirmed round, or the last
//!    heartbeat that a quorum acknowledged). A node that has known for that long that nobody
//!    answers does so at once.
//!
//! Reading what is *unread* moves the reader's cursor, so it is a write: `read_unread` looks first,
//! as above, and proposes `ChatCommand::Take` only if there is something. The log answers with
//! numbers; `load_taken` loads the texts.
//!
//! # Rationale (decision 3)
//!
//! With a lease, a leader that wakes would serve reads after another was elected. The price of
//! ReadIndex is that a read costs a round trip, or two if the reader's node and the leader are not
//! a majority.

use std::future::Future;
use std::time::Duration;

use nexus_domain::Fault;
use nexus_rt::{Backoff, boxed};
use tokio::time::Instant;

use crate::calls::read_index::RoundError;
use crate::core::Core;
use crate::core::rounds::Round;
use crate::messages::{Answer, Call};
use crate::store::state::View;

/// The shortest and the longest pause after a round that failed, unless the leader changes.
const ROUND_RETRY_DELAYS: (Duration, Duration) =
    (Duration::from_millis(5), Duration::from_millis(50));

/// A failed read.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// The local state cannot be read.
    #[error(transparent)]
    Fault(#[from] Fault),
}

/// A value, and how fresh it is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fresh<T> {
    /// The query's result.
    pub value: T,
    /// The index of the last entry that it saw.
    pub applied: u64,
    /// Set if no quorum confirmed it.
    pub stale: Option<Stale>,
}

/// The known age of a stale answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stale {
    /// The time up to which the answer is known to be complete, in milliseconds since 1970.
    pub as_of: Option<u64>,
    /// A description of the staleness, for users.
    pub note: String,
}

impl Core {
    /// Runs a query linearizably, or on the local state when no quorum answers in time.
    ///
    /// # Errors
    /// Fails if the local state cannot be read.
    pub(crate) async fn read<T>(
        self: &std::sync::Arc<Self>,
        query: impl FnOnce(&View<'_>) -> Result<T, Fault> + Send,
    ) -> Result<Fresh<T>, ReadError> {
        let confirmed = self.confirm().await;
        self.query_now(confirmed, query)
    }

    /// Runs a query on the local state, which is stale unless a quorum has just `confirmed` it.
    ///
    /// # Errors
    /// Fails if the local state cannot be read.
    pub(crate) fn query_now<T>(
        &self,
        confirmed: bool,
        query: impl FnOnce(&View<'_>) -> Result<T, Fault>,
    ) -> Result<Fresh<T>, ReadError> {
        // The staleness is computed first. In the other order, entries applied in between would
        // make the answer look more complete than it is.
        let stale = (!confirmed).then(|| self.staleness());
        let (value, applied) = self.state.query(|view| Ok((query(view)?, view.applied()?)))?;
        Ok(Fresh { value, applied, stale })
    }

    /// Waits until the local state contains every write acknowledged before this call. Returns
    /// false if no quorum confirms that in time.
    pub(crate) async fn confirm(self: &std::sync::Arc<Self>) -> bool {
        let quorum_timeout = self.profile().quorum_timeout();
        let begun = Instant::now();
        if self.quorum_lost() {
            // The quorum has been lost for longer than the bound: answer now, and probe in the
            // background.
            self.probe_leader();
            return false;
        }

        // A failed round is retried, because an election may be under way.
        let mut pause = Backoff::new(ROUND_RETRY_DELAYS.0, ROUND_RETRY_DELAYS.1);
        while begun.elapsed() < quorum_timeout {
            let leader = self.leader();
            let left = quorum_timeout.saturating_sub(begun.elapsed());
            match tokio::time::timeout(left, self.join_round()).await {
                // The leader has committed the index, but this node may not have applied it yet.
                Ok(Ok(round)) => {
                    let left = quorum_timeout.saturating_sub(begun.elapsed());
                    return self.wait_applied(round.index, left).await;
                }
                Ok(Err(())) => self.leader_change(leader, pause.next()).await,
                Err(_elapsed) => return false,
            }
        }
        false
    }

    /// Returns whether no leader has answered for longer than a failover takes.
    pub(crate) fn quorum_lost(&self) -> bool {
        let quorum_timeout = self.profile().quorum_timeout();
        self.freshness.failing_for(quorum_timeout).is_some_and(|failing| failing >= quorum_timeout)
    }

    /// Checks in the background whether a leader answers again.
    pub(crate) fn probe_leader(self: &std::sync::Arc<Self>) {
        let core = self.clone();
        self.jobs.spawn("read probe", async move {
            let _probed = core.join_round().await;
        });
    }

    /// Saves the state's freshness, for stale reads after the next start.
    pub(crate) async fn save_freshness(&self) {
        let freshness = self.freshness.clone();
        let peers = self.peers.clone();
        let kept = self.jobs.blocking("keep freshness", move || freshness.save(peers.local()));
        if let Err(error) = kept.await {
            tracing::warn!("freshness: {error}");
        }
    }

    /// Describes how old the local state may be.
    fn staleness(&self) -> Stale {
        let as_of = self.freshness.as_of();
        let note = match as_of {
            Some(_) => "not confirmed by a leader; this is the local state at that time".to_owned(),
            None => {
                let at = self.progress.applied.borrow().clock.at;
                format!(
                    "a time before this node's start; its last entry was written at {at} (ms \
                     since 1970)"
                )
            }
        };
        Stale { as_of, note }
    }

    /// Joins the next round, which returns the index that a read must wait for.
    pub(crate) fn join_round(
        self: &std::sync::Arc<Self>,
    ) -> impl Future<Output = Result<Round, ()>> + use<> {
        let (wait, is_first) = self.rounds.join();
        // The rounds run in a job, so that they continue if the read that started them is dropped.
        if is_first {
            let core = self.clone();
            self.jobs.spawn("read index", async move { core.run_rounds().await });
        }
        async move { wait.await.map_err(|_gone| ()).and_then(|index| index) }
    }

    /// Runs one round after the other, while any read waits for one.
    #[boxed]
    async fn run_rounds(&self) {
        let _guard = self.rounds.panic_guard();
        while let Some(waiting) = self.rounds.begin() {
            // The round proves completeness only up to its start, so the time is taken before the
            // request.
            let began = self.clock.boot_millis();
            let asked =
                tokio::time::timeout(self.profile().round_timeout(), self.request_read_index())
                    .await;

            let round = match asked.unwrap_or(Err(RoundError::TimedOut)) {
                Ok(index) => {
                    self.freshness.round_confirmed(index, began);
                    Ok(Round { index })
                }
                Err(error) => {
                    tracing::debug!("read index: {error}");
                    self.freshness.round_failed(self.profile().quorum_timeout());
                    Err(())
                }
            };

            for waiter in waiting {
                // The receiver may have stopped waiting.
                let _gone = waiter.send(round);
            }
        }
    }

    /// Runs one round: confirms this node's own leadership, or asks the leader.
    async fn request_read_index(&self) -> Result<u64, RoundError> {
        if self.leads() {
            return self.leader_read_index().await;
        }

        // The vote counts for this round because it is read after the round began.
        let call = Call::ReadIndex(self.durable_vote());
        let answer = self.ask_leader(&call, self.profile().round_timeout()).await?;
        let Answer::ReadIndex { index } = answer else {
            return Err(RoundError::UnexpectedAnswer);
        };
        Ok(index)
    }
}
