//! Polling, acknowledgement, and the eviction of agents that stop polling.
//!
//! A poll only reads. Cursors move once the response has arrived. Until the log has that, the
//! agent's next poll or broadcast on this node waits: a poll would get duplicates, and a broadcast
//! would be held for messages that the agent has just read.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use nexus_contract::ApiError;
use nexus_domain::command::BusCommand;
use nexus_domain::command::bus::ReadPositions;
use nexus_domain::conversations::caller_row;
use nexus_domain::{Actor, Command, bus};
use nexus_raft::Request;
use nexus_rt::boxed;
use serde_json::Value;
use tokio::sync::OwnedMutexGuard;
use tokio::time::Instant;

use super::errors::{is_final, unavailable, write_failed};
use super::{Registry, envelopes, names, text};

/// The silence after which an agent is evicted, not counting time in which this node is off or
/// asleep.
const EVICTION_TIMEOUT: Duration = Duration::from_secs(3 * 60);
/// The interval between checks for silent agents.
const SWEEP_INTERVAL: Duration = Duration::from_secs(10);
/// The time that a request waits for the previous acknowledgement: the write timeout.
const LOCK_TIMEOUT: Duration = Duration::from_secs(10);

/// The node-local state of an agent.
#[derive(Debug)]
pub(super) struct AgentState {
    /// The last activity on this node, as an instant and as wall time (0 if there was none).
    last_seen: Mutex<(Instant, u64)>,
    /// Delivered marks that are not in the log yet. The lock allows one poll at a time.
    unwritten: Arc<tokio::sync::Mutex<Option<ReadPositions>>>,
}

/// Exclusive access to an agent's cursors.
type CursorLock = OwnedMutexGuard<Option<ReadPositions>>;

/// Messages in flight. If this is dropped, the next poll returns them again.
#[derive(Debug)]
pub struct InFlight {
    id: String,
    marks: ReadPositions,
    cursors: CursorLock,
}

impl Registry {
    /// `GET /poll`: returns the envelopes, and the marks to acknowledge once they have arrived.
    ///
    /// # Errors
    /// If the id is invalid, an earlier poll is still running, or no majority answers.
    #[boxed]
    pub async fn poll(&self, given: &Value) -> Result<(Vec<Value>, Option<InFlight>), ApiError> {
        let id = names::conversation(text(given, "agentId"))?;
        if !self.ensure_home(&id).await? {
            return Ok((Vec::new(), None));
        }
        let cursors = self.lock_cursors(&id).await?;
        let (messages, marks) = self.read(|view| envelopes::waiting(view, &id)).await?;
        Ok((
            messages,
            (marks != ReadPositions::default()).then_some(InFlight { id, marks, cursors }),
        ))
    }

    /// Records that messages have arrived, and moves the cursors.
    #[boxed]
    pub async fn acknowledge(&self, in_flight: InFlight) {
        let InFlight { id, marks, mut cursors } = in_flight;
        *cursors = Some(marks);
        if let Err(error) = self.write_pending(&id, &mut cursors).await {
            tracing::debug!(id, "bus: acknowledgement postponed: {error}");
        }
    }

    /// Waits for acknowledgements in progress, and writes the pending ones.
    #[boxed]
    pub async fn flush(&self) {
        let ids: Vec<_> = nexus_rt::lock(&self.agent_states).keys().cloned().collect();
        futures::future::join_all(ids.iter().map(async |id| drop(self.lock_cursors(id).await)))
            .await;
    }

    /// Evicts silent agents periodically. Never returns.
    #[boxed]
    pub async fn sweep(&self) {
        loop {
            tokio::time::sleep(SWEEP_INTERVAL).await;
            self.flush().await;
            if let Err(error) = self.evict().await {
                tracing::debug!("bus: eviction postponed: {error}");
            }
        }
    }

    /// Records an agent's activity. Needs no quorum.
    pub fn record_activity(&self, id: &str) {
        if let Ok(Some(_)) = self.context.cluster.read_local(|view| bus::agent(view, id)) {
            let now = (Instant::now(), self.context.clock.wall_millis());
            *nexus_rt::lock(&self.agent_state(id).last_seen) = now;
            // Otherwise presence would mark it offline after 30 minutes.
            self.context.presence.record_wait(id, false);
        }
    }

    /// Returns the time of an agent's last activity on this node; 0 if there was none.
    pub(super) fn last_seen_at(&self, id: &str) -> u64 {
        nexus_rt::lock(&self.agent_state(id).last_seen).1
    }

    /// Locks an agent's cursors, once the log has all of this node's deliveries to the agent.
    pub(super) async fn lock_cursors(&self, id: &str) -> Result<CursorLock, ApiError> {
        let free = Arc::clone(&self.agent_state(id).unwritten).lock_owned();
        let late = |_elapsed| unavailable("An earlier poll is under way: try again");
        let mut cursors = tokio::time::timeout(LOCK_TIMEOUT, free).await.map_err(late)?;
        self.write_pending(id, &mut cursors).await?;
        Ok(cursors)
    }

    async fn write_pending(&self, id: &str, cursors: &mut CursorLock) -> Result<(), ApiError> {
        let Some(marks) = Option::clone(cursors) else { return Ok(()) };
        let outcome = self.write(id, Command::Bus(BusCommand::Acknowledge(marks))).await;
        if outcome.as_ref().err().is_none_or(is_final) {
            **cursors = None;
        }
        outcome.map(drop)
    }

    fn agent_state(&self, id: &str) -> Arc<AgentState> {
        let new = || {
            Arc::new(AgentState {
                last_seen: Mutex::new((Instant::now(), 0)),
                unwritten: Arc::default(),
            })
        };
        Arc::clone(nexus_rt::lock(&self.agent_states).entry(id.to_owned()).or_insert_with(new))
    }

    async fn evict(&self) -> Result<(), ApiError> {
        let cluster = &self.context.cluster;
        let query = self.read(|view| {
            let mut rows = Vec::new();
            for (id, _) in bus::agents(view)? {
                rows.extend(caller_row(view, &id)?);
            }
            Ok(rows)
        });
        let rows = query.await?;

        nexus_rt::lock(&self.agent_states).retain(|id, agent_state| {
            Arc::strong_count(&agent_state.unwritten) > 1 || rows.iter().any(|row| row.id == *id)
        });

        for row in rows.into_iter().filter(|row| row.home == cluster.node()) {
            let silence = nexus_rt::lock(&self.agent_state(&row.id).last_seen).0.elapsed();
            if silence > EVICTION_TIMEOUT {
                // If the agent has moved to another node meanwhile, the log refuses this.
                let command = Command::Bus(BusCommand::Unregister { is_evicted: true });
                let request = Request { actor: Actor::Caller(row.id), id: None, command };
                cluster.propose(request).await.map_err(write_failed)?;
            }
        }
        Ok(())
    }
}
