//! Limits the connections of a listener.
//!
//! Anybody can connect to a listener for agent tokens. So when such a listener is full, its oldest
//! connection that has shown no valid token is closed to make room.

use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;
use tokio_util::sync::{CancellationToken, WaitForCancellationFutureOwned};

/// The time that a new connection has for its handshake and its token before it can be evicted.
const GRACE_PERIOD: Duration = Duration::from_secs(1);

/// The state of a connection that its listener and its handlers share.
#[derive(Debug, Default)]
pub(super) struct Admission {
    is_authenticated: AtomicBool,
    eviction: CancellationToken,
}

impl Admission {
    pub(super) fn authenticate(&self) {
        self.is_authenticated.store(true, Ordering::Relaxed);
    }
}

/// The slot of one connection, which is free again when this is dropped.
#[derive(Debug)]
pub(super) struct Slot {
    admission: Arc<Admission>,
    evicted: Pin<Box<WaitForCancellationFutureOwned>>,
    _permit: Option<OwnedSemaphorePermit>,
}

impl Slot {
    pub(super) fn admission(&self) -> Arc<Admission> {
        Arc::clone(&self.admission)
    }

    /// Is ready once the connection has to close.
    pub(super) fn poll_evicted(&mut self, context: &mut Context<'_>) -> Poll<()> {
        self.evicted.as_mut().poll(context)
    }
}

/// The slots of one listener.
#[derive(Debug)]
pub(super) struct Slots {
    permits: Arc<Semaphore>,
    evicts: bool,
    /// The connections that may be evicted, oldest first, each with the end of its grace period.
    anonymous: VecDeque<(Instant, Weak<Admission>)>,
}

impl Slots {
    /// Creates slots that connections keep until they close.
    pub(super) fn new(count: usize) -> Self {
        Self { permits: Arc::new(Semaphore::new(count)), evicts: false, anonymous: VecDeque::new() }
    }

    /// Creates slots that only authenticated connections keep.
    pub(super) fn evicting(count: usize) -> Self {
        Self { evicts: true, ..Self::new(count) }
    }

    /// Waits for a free slot.
    pub(super) async fn take(&mut self) -> Slot {
        self.anonymous.retain(|(_, admission)| if_anonymous(admission).is_some());
        let permits = Arc::clone(&self.permits);
        let permit = tokio::select! {
            biased;
            permit = Arc::clone(&permits).acquire_owned() => permit,
            () = self.evict_oldest() => permits.acquire_owned().await,
        };
        let admission = Arc::new(Admission::default());
        if self.evicts {
            self.anonymous.push_back((Instant::now() + GRACE_PERIOD, Arc::downgrade(&admission)));
        }
        let evicted = Box::pin(admission.eviction.clone().cancelled_owned());
        // The semaphore is never closed.
        Slot { admission, evicted, _permit: permit.ok() }
    }

    /// Tells the oldest anonymous connection to close, if there is one. Cancelling this is safe.
    async fn evict_oldest(&mut self) {
        while let Some(&(grace_end, _)) = self.anonymous.front() {
            tokio::time::sleep_until(grace_end).await;
            let oldest = self.anonymous.pop_front();
            if let Some(admission) = oldest.and_then(|(_, admission)| if_anonymous(&admission)) {
                admission.eviction.cancel();
                return;
            }
        }
    }
}

/// Returns the state of a connection that is open and has shown no valid token.
fn if_anonymous(admission: &Weak<Admission>) -> Option<Arc<Admission>> {
    admission.upgrade().filter(|it| !it.is_authenticated.load(Ordering::Relaxed))
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncReadExt as _;
    use tokio::time::timeout;

    use super::*;
    use crate::socket::Connection;

    #[tokio::test(start_paused = true)]
    async fn full_listener_closes_only_its_oldest_connection_without_a_token() {
        let mut slots = Slots::evicting(3);
        let agent = slots.take().await;
        let oldest = slots.take().await;
        let newer = slots.take().await;
        agent.admission.authenticate();
        let (stream, _idle_client) = tokio::io::duplex(1);
        let serve = async move {
            let mut connection = Connection::new(stream, oldest);
            connection.read_u8().await.unwrap_err().kind()
        };
        let (latest, error) = tokio::join!(slots.take(), serve);
        assert_eq!(error, std::io::ErrorKind::ConnectionAborted);

        newer.admission.authenticate();
        latest.admission.authenticate();
        timeout(GRACE_PERIOD * 2, slots.take()).await.unwrap_err();
        assert!([agent, newer, latest].iter().all(|it| !it.admission.eviction.is_cancelled()));
    }

    #[tokio::test(start_paused = true)]
    async fn other_listeners_evict_nothing() {
        let mut slots = Slots::new(1);
        let only = slots.take().await;
        timeout(GRACE_PERIOD * 2, slots.take()).await.unwrap_err();
        assert!(!only.admission.eviction.is_cancelled());
    }
}
