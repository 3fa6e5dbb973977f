//! The notice that this machine is about to stop or sleep, and the work that delays it.

use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, timeout, timeout_at};

/// The time awake after which a notice expires: the news that a sleep has ended can get lost.
const NOTICE_TTL: Duration = Duration::from_secs(30);

/// Tells the tasks that this machine leaves, and waits for them.
#[derive(Debug)]
pub(crate) struct Departure {
    /// The time at which the current notice expires.
    until: watch::Sender<Option<Instant>>,
    /// Has a receiver for each [`Delay`].
    delays: watch::Sender<()>,
}

/// Delays a departure until it is dropped.
#[derive(Debug)]
pub(super) struct Delay {
    _receiver: watch::Receiver<()>,
}

impl Departure {
    pub(super) fn new() -> Self {
        Self { until: watch::Sender::new(None), delays: watch::Sender::new(()) }
    }

    /// Gives notice, and returns whether all delays ended within the limit.
    pub(crate) async fn begin(&self, limit: Duration) -> bool {
        self.until.send_replace(Some(Instant::now() + NOTICE_TTL));
        timeout(limit, self.delays.closed()).await.is_ok()
    }

    /// Withdraws the notice.
    pub(crate) fn end(&self) {
        self.until.send_replace(None);
    }

    pub(super) fn delay(&self) -> Delay {
        Delay { _receiver: self.delays.subscribe() }
    }

    /// Waits for a notice.
    pub(super) async fn begun(&self) {
        let mut notices = self.until.subscribe();
        // The sender outlives this call.
        notices.wait_for(|until| until.is_some_and(|until| Instant::now() < until)).await.ok();
    }

    /// Waits until the notice is withdrawn or expires.
    pub(super) async fn ended(&self) {
        let mut notices = self.until.subscribe();
        let until = *notices.borrow_and_update();
        if let Some(until) = until {
            timeout_at(until, notices.changed()).await.ok();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMIT: Duration = Duration::from_secs(3);

    #[tokio::test(start_paused = true)]
    async fn departure_waits_for_delays_up_to_its_limit() {
        let departure = Departure::new();
        let delay = departure.delay();
        assert!(!departure.begin(LIMIT).await);
        let task = async {
            departure.begun().await;
            drop(delay);
        };
        assert!(tokio::join!(departure.begin(LIMIT), task).0);
    }

    #[tokio::test(start_paused = true)]
    async fn notice_ends_on_waking_or_by_itself() {
        let departure = Departure::new();
        let start = Instant::now();
        departure.begin(LIMIT).await;
        departure.end();
        departure.ended().await;
        assert_eq!(start.elapsed(), Duration::ZERO);
        departure.begin(LIMIT).await;
        departure.ended().await;
        assert!(start.elapsed() >= NOTICE_TTL);
        assert!(timeout(LIMIT, departure.begun()).await.is_err());
    }
}
