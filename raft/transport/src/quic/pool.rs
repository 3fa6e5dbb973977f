//! The connections that this node dials: one for each node and lane, made when it is first needed.
//!
//! Each has one dial at a time, shared by all waiting calls. A dial continues when its callers give
//! up, so that calls with short timeouts still get a connection in the end. After a failed dial
//! there is a short pause in which calls fail at once. It ends early when the node connects to us.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use nexus_rt::{Backoff, lock};
use quinn::Connection;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use super::dial::{DialError, dial};
use super::{Shared, close};
use crate::{CallError, Hello, Lane, NodeId, code};

/// The shortest pause between dials of a node that does not answer: a call during a pause fails.
const PAUSE_MIN: Duration = Duration::from_millis(50);
/// The longest pause, and so the longest delay before a node that is back is dialled again.
const PAUSE_MAX: Duration = Duration::from_millis(500);

/// After this many timed-out calls, during which nothing at all arrived, a connection is given up.
const SILENT_TIMEOUTS_MAX: u32 = 2;
/// The same limit for heartbeats, whose timeouts are short. A machine that has just woken often
/// stalls for a second, and new handshakes would add to its load.
const SILENT_HEARTBEATS_MAX: u32 = 5;

/// An established connection.
#[derive(Debug)]
pub(super) struct Link {
    pub(super) connection: Connection,
    /// The peer's hello.
    pub(super) hello: Hello,
    silent_timeouts: AtomicU32,
}

impl Link {
    pub(super) fn new(connection: Connection, hello: Hello) -> Self {
        Self { connection, hello, silent_timeouts: AtomicU32::new(0) }
    }

    /// Returns how many packets have arrived; if that changes, the peer is alive.
    pub(super) fn packets(&self) -> u64 {
        self.connection.stats().udp_rx.datagrams
    }

    /// Records a call that was answered in time.
    pub(super) fn record_answer(&self) {
        self.silent_timeouts.store(0, Ordering::Relaxed);
    }

    /// Records a call that timed out, and closes the connection if it seems dead.
    ///
    /// Only timeouts during which no packet arrived count. A live peer acknowledges packets even if
    /// its handler is slow, and closing would break all other calls on the connection.
    pub(super) fn record_timeout(&self, lane: Lane, packets_before: u64) {
        let max = if lane == Lane::Heartbeat { SILENT_HEARTBEATS_MAX } else { SILENT_TIMEOUTS_MAX };
        if self.packets() != packets_before {
            self.record_answer();
        } else if self.silent_timeouts.fetch_add(1, Ordering::Relaxed) + 1 >= max {
            close(&self.connection, code::REDIAL, "no answer, dialling again");
        }
    }

    fn is_usable(&self) -> bool {
        self.connection.close_reason().is_none()
    }
}

type Outcome = Option<Result<Arc<Link>, DialError>>;

#[derive(Debug)]
enum State {
    Idle,
    Dialling(watch::Receiver<Outcome>),
    Up(Arc<Link>),
    Pause { until: Instant, cause: DialError },
}

#[derive(Debug)]
struct Slot {
    state: State,
    backoff: Backoff,
    /// The dial whose result is expected; its number is unique in the pool.
    dial: u64,
}

impl Slot {
    fn new() -> Self {
        Self { state: State::Idle, backoff: Backoff::new(PAUSE_MIN, PAUSE_MAX), dial: 0 }
    }
}

/// The result of looking up a connection slot.
enum Lookup {
    Ready(Arc<Link>),
    Wait(watch::Receiver<Outcome>),
    Start(u64, watch::Sender<Outcome>, watch::Receiver<Outcome>),
    Failed(DialError),
}

/// All dialled connections.
#[derive(Debug, Default)]
pub(super) struct Pool {
    slots: Mutex<BTreeMap<(NodeId, Lane), Slot>>,
    dials: AtomicU64,
}

impl Pool {
    /// Returns a connection, dialling until `deadline` if there is none.
    pub(super) async fn get(
        &self,
        shared: &Arc<Shared>,
        key: (NodeId, Lane),
        deadline: Instant,
    ) -> Result<Arc<Link>, CallError> {
        let (node, lane) = key;
        let mut receiver = match self.look_up(key) {
            Lookup::Ready(link) => return Ok(link),
            Lookup::Failed(cause) => return Err(cause.call_error(node)),
            Lookup::Wait(receiver) => receiver,
            Lookup::Start(number, sender, receiver) => {
                let shared = Arc::clone(shared);
                shared.jobs.clone().spawn("transport dial", async move {
                    let result = tokio::select! {
                        biased;
                        () = shared.stop.cancelled() => Err(DialError::stopping()),
                        result = dial(&shared, node, lane) => result.map(Arc::new),
                    };
                    // Update the slot before waking the callers, so that their next lookup sees it.
                    shared.pool.finish(key, number, &result);
                    sender.send_replace(Some(result));
                });
                receiver
            }
        };

        let outcome = match timeout_at(deadline, receiver.wait_for(Option::is_some)).await {
            Err(_elapsed) => return Err(CallError::TimedOut { node, sent: false }),
            Ok(Ok(outcome)) => outcome.clone(),
            Ok(Err(_closed)) => None,
        };
        match outcome {
            Some(Ok(link)) => Ok(link),
            Some(Err(cause)) => Err(cause.call_error(node)),
            None => Err(DialError::stopping().call_error(node)),
        }
    }

    /// Returns the address of an open connection to a node, on any lane.
    pub(super) fn connected_address(&self, node: NodeId) -> Option<SocketAddr> {
        let slots = self.lock();
        Lane::ALL.into_iter().find_map(|lane| match &slots.get(&(node, lane))?.state {
            State::Up(link) if link.is_usable() => Some(link.connection.remote_address()),
            State::Up(_) | State::Idle | State::Dialling(_) | State::Pause { .. } => None,
        })
    }

    /// Drops a connection that turned out to be broken, unless another one has taken its place.
    pub(super) fn remove(&self, key: (NodeId, Lane), link: &Arc<Link>) {
        if let Some(slot) = self.lock().get_mut(&key)
            && matches!(&slot.state, State::Up(found) if Arc::ptr_eq(found, link))
        {
            slot.state = State::Idle;
        }
    }

    /// Drops all connections to some nodes, and forgets their failures.
    pub(super) fn disconnect(&self, concerns: impl Fn(NodeId) -> bool, reason: &str) {
        self.lock().retain(|&(node, _), slot| {
            if !concerns(node) {
                return true;
            }
            if let State::Up(link) = &slot.state {
                close(&link.connection, code::REDIAL, reason);
            }
            false
        });
    }

    /// Records that a node has connected to us: it is up, and in the boot that it names.
    ///
    /// This ends pauses, and drops connections to an earlier boot of the node, which are dead.
    pub(super) fn record_hello(&self, hello: &Hello) {
        let mut slots = self.lock();
        for lane in Lane::ALL {
            let Some(slot) = slots.get_mut(&(hello.node, lane)) else { continue };
            match &slot.state {
                State::Pause { .. } => slot.state = State::Idle,
                State::Up(link) if link.hello.boot < hello.boot => {
                    close(&link.connection, code::REDIAL, "the node has started again");
                    slot.state = State::Idle;
                }
                State::Up(_) | State::Idle | State::Dialling(_) => {}
            }
            slot.backoff.reset();
        }
    }

    fn look_up(&self, key: (NodeId, Lane)) -> Lookup {
        let mut slots = self.lock();
        let slot = slots.entry(key).or_insert_with(Slot::new);
        match &slot.state {
            State::Up(link) if link.is_usable() => return Lookup::Ready(Arc::clone(link)),
            // If the sender is gone, the dial's job has ended without updating this slot.
            State::Dialling(receiver) if receiver.has_changed().is_ok() => {
                return Lookup::Wait(receiver.clone());
            }
            State::Pause { until, cause } if Instant::now() < *until => {
                return Lookup::Failed(cause.clone());
            }
            State::Up(_) | State::Dialling(_) | State::Pause { .. } | State::Idle => {}
        }

        let (sender, receiver) = watch::channel(None);
        slot.state = State::Dialling(receiver.clone());
        slot.dial = self.dials.fetch_add(1, Ordering::Relaxed) + 1;
        Lookup::Start(slot.dial, sender, receiver)
    }

    fn finish(&self, key: (NodeId, Lane), dial: u64, result: &Result<Arc<Link>, DialError>) {
        let mut slots = self.lock();
        // If the node was disconnected during the dial, its slot is gone or has a newer dial.
        let Some(slot) = slots.get_mut(&key).filter(|slot| slot.dial == dial) else {
            return;
        };
        slot.state = match result {
            Ok(link) => {
                slot.backoff.reset();
                State::Up(Arc::clone(link))
            }
            Err(cause) => {
                let until = Instant::now() + slot.backoff.next();
                State::Pause { until, cause: cause.clone() }
            }
        };
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<(NodeId, Lane), Slot>> {
        // A poisoned lock still holds a consistent map: nothing panics in the middle of a change.
        lock(&self.slots)
    }
}
