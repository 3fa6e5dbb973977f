//! Polls, their acknowledgement, and the eviction of agents that poll no more.
//!
//! A poll only reads. Cursors move once its answer has arrived, and until the log has that, the
//! agent's next poll or broadcast on this node waits: the one would get the same again, and the
//! other would be held for what it has just read.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use nexus_domain::command::BusCommand;
use nexus_domain::command::bus::Marks;
use nexus_domain::conversations::caller_row;
use nexus_domain::{Actor, Command, bus};
use nexus_raft::Request;
use serde_json::Value;
use tokio::sync::OwnedMutexGuard;
use tokio::time::Instant;

use super::{Failure, Registry, envelopes, names, text};

/// After how long a silent agent is evicted. While this node is off or asleep, no time counts.
const SILENCE_MAX: Duration = Duration::from_secs(3 * 60);
/// How often silent agents are looked for.
const SWEEP_EVERY: Duration = Duration::from_secs(10);
/// How long a request waits for the acknowledgement before it: as long as a write may take.
const TURN_LIMIT: Duration = Duration::from_secs(10);

/// What only this node knows of an agent.
#[derive(Debug)]
pub(super) struct Seat {
    /// Since when it is silent, and the time of day of its last word here; 0 if there was none.
    heard: Mutex<(Instant, u64)>,
    /// What has reached it, and the log does not know yet. The lock allows one poll at a time.
    owed: Arc<tokio::sync::Mutex<Option<Marks>>>,
}

/// The right to read and move the cursors of an agent.
type Turn = OwnedMutexGuard<Option<Marks>>;

/// Messages on their way. If this is dropped, the next poll gets them again.
#[derive(Debug)]
pub struct Handed {
    id: String,
    marks: Marks,
    turn: Turn,
}

impl Registry {
    /// `GET /poll`: returns the envelopes, and what to acknowledge once they have arrived.
    ///
    /// # Errors
    /// A failure in the registry's format.
    pub async fn poll(&self, given: &Value) -> Result<(Vec<Value>, Option<Handed>), Failure> {
        let id = names::conversation(text(given, "agentId"))?;
        if !self.attend(&id).await? {
            return Ok((Vec::new(), None));
        }
        let turn = self.turn(&id).await?;
        let (messages, marks) = self.read(|view| envelopes::waiting(view, &id)).await?;
        Ok((messages, (marks != Marks::default()).then_some(Handed { id, marks, turn })))
    }

    /// Notes that messages have arrived.
    pub async fn acknowledge(&self, handed: Handed) {
        let Handed { id, marks, mut turn } = handed;
        *turn = Some(marks);
        if let Err(failure) = self.write_owed(&id, &mut turn).await {
            tracing::debug!(id, "bus: acknowledged later: {}", failure.body);
        }
    }

    /// Waits for the acknowledgements that are under way, and writes those that are owed.
    pub async fn settle(&self) {
        let ids: Vec<_> = nexus_rt::lock(&self.seats).keys().cloned().collect();
        futures::future::join_all(ids.iter().map(async |id| drop(self.turn(id).await))).await;
    }

    /// Evicts silent agents, for as long as it is awaited.
    pub async fn sweep(&self) {
        loop {
            tokio::time::sleep(SWEEP_EVERY).await;
            self.settle().await;
            if let Err(failure) = self.evict().await {
                tracing::debug!("bus: evicted later: {}", failure.body);
            }
        }
    }

    /// Notes a sign of life, with or without a majority.
    pub fn hear(&self, id: &str) {
        if let Ok(Some(_)) = self.context.cluster.read_local(|view| bus::agent(view, id)) {
            let now = (Instant::now(), self.context.clock.wall_millis());
            *nexus_rt::lock(&self.seat(id).heard) = now;
            // Or it would go offline after half an hour, as silent conversations do.
            self.context.presence.record_wait(id, false);
        }
    }

    /// Returns when this node last heard of an agent; 0 if it never has.
    pub(super) fn heard_at(&self, id: &str) -> u64 {
        nexus_rt::lock(&self.seat(id).heard).1
    }

    /// Waits until the log knows all that this node has delivered to an agent.
    pub(super) async fn turn(&self, id: &str) -> Result<Turn, Failure> {
        let free = Arc::clone(&self.seat(id).owed).lock_owned();
        let late = |_elapsed| Failure::new(503, "An earlier poll is under way: try again");
        let mut turn = tokio::time::timeout(TURN_LIMIT, free).await.map_err(late)?;
        self.write_owed(id, &mut turn).await?;
        Ok(turn)
    }

    async fn write_owed(&self, id: &str, turn: &mut Turn) -> Result<(), Failure> {
        let Some(marks) = Option::clone(turn) else { return Ok(()) };
        let outcome = self.write(id, Command::Bus(BusCommand::Acknowledge(marks))).await;
        if outcome.as_ref().err().is_none_or(Failure::is_final) {
            **turn = None;
        }
        outcome.map(drop)
    }

    fn seat(&self, id: &str) -> Arc<Seat> {
        let new =
            || Arc::new(Seat { heard: Mutex::new((Instant::now(), 0)), owed: Arc::default() });
        Arc::clone(nexus_rt::lock(&self.seats).entry(id.to_owned()).or_insert_with(new))
    }

    async fn evict(&self) -> Result<(), Failure> {
        let cluster = &self.context.cluster;
        let look = self.read(|view| {
            let mut rows = Vec::new();
            for (id, _) in bus::agents(view)? {
                rows.extend(caller_row(view, &id)?);
            }
            Ok(rows)
        });
        let rows = look.await?;
        nexus_rt::lock(&self.seats).retain(|id, seat| {
            Arc::strong_count(&seat.owed) > 1 || rows.iter().any(|row| row.id == *id)
        });
        for row in rows.into_iter().filter(|row| row.home == cluster.node()) {
            let silence = nexus_rt::lock(&self.seat(&row.id).heard).0.elapsed();
            if silence > SILENCE_MAX {
                // If it has turned to another node meanwhile, the log refuses this.
                let command = Command::Bus(BusCommand::Depart { is_evicted: true });
                cluster
                    .propose(Request { actor: Actor::Caller(row.id), id: None, command })
                    .await?;
            }
        }
        Ok(())
    }
}
