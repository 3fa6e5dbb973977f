//! Tokio as QUIC uses it, with timers that wake the machine only when something is due.

use std::io;
use std::net::UdpSocket;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use quinn::{AsyncTimer, AsyncUdpSocket, Runtime, TokioRuntime};
use tokio::time::{Sleep, sleep_until};

/// A connection is busy once its timer was reset this often within [`BUSY_PERIOD`].
const BUSY_RESETS: u32 = 16;
/// A period that is shorter than the interval of heartbeats.
const BUSY_PERIOD: Duration = Duration::from_millis(250);

/// The runtime of every endpoint.
#[derive(Debug)]
pub(super) struct QuicRuntime;

impl Runtime for QuicRuntime {
    fn new_timer(&self, due: Instant) -> Pin<Box<dyn AsyncTimer>> {
        let sleep = Box::pin(sleep_until(due.into()));
        Box::pin(Timer { sleep, resets: 0, counted_since: tokio::time::Instant::now() })
    }

    fn spawn(&self, future: Pin<Box<dyn Future<Output = ()> + Send>>) {
        TokioRuntime.spawn(future);
    }

    fn wrap_udp_socket(&self, socket: UdpSocket) -> io::Result<Arc<dyn AsyncUdpSocket>> {
        TokioRuntime.wrap_udp_socket(socket)
    }

    fn now(&self) -> Instant {
        TokioRuntime.now()
    }
}

/// A timer that avoids spurious wake-ups.
///
/// Tokio leaves a postponed timer at its old deadline, and wakes the process there for nothing.
/// QUIC sets a retransmission timer for each packet and postpones it when the answer arrives, which
/// would cause one in four wake-ups of an idle leader.
///
/// On a busy connection it is the other way round: each new timer would wake the thread that waits
/// for the next deadline, while one that stays at its old deadline wakes it only rarely.
#[derive(Debug)]
struct Timer {
    sleep: Pin<Box<Sleep>>,
    /// The number of resets since `counted_since`.
    resets: u32,
    counted_since: tokio::time::Instant,
}

impl Timer {
    /// Counts a reset, and returns whether the connection is busy.
    fn count_reset(&mut self) -> bool {
        let now = tokio::time::Instant::now();
        if now.duration_since(self.counted_since) > BUSY_PERIOD {
            self.counted_since = now;
            self.resets = 0;
        }
        self.resets = self.resets.saturating_add(1);
        self.resets > BUSY_RESETS
    }
}

impl AsyncTimer for Timer {
    fn reset(mut self: Pin<&mut Self>, due: Instant) {
        if self.count_reset() {
            self.sleep.as_mut().reset(due.into());
        } else {
            self.sleep.set(sleep_until(due.into()));
        }
    }

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        AsyncTimer::poll(self.sleep.as_mut(), context)
    }
}
