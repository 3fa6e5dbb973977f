//! A thread of the log store that can be joined with a time limit.
//!
//! `JoinHandle::join` has none, and a thread that waits for a dead disk never ends.

use std::convert::Infallible;
use std::io;
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::sync::{Mutex, PoisonError};
use std::thread::JoinHandle;
use std::time::Duration;

/// A running thread.
#[derive(Debug)]
pub(super) struct Worker {
    name: &'static str,
    thread: JoinHandle<()>,
    /// Closed when the thread's work is done; nothing is ever sent.
    ended: Mutex<Receiver<Infallible>>,
}

impl Worker {
    /// Starts a thread.
    ///
    /// # Errors
    /// Fails if the operating system cannot spawn a thread.
    pub(super) fn start(
        name: &'static str,
        work: impl FnOnce() + Send + 'static,
    ) -> io::Result<Self> {
        let (running, ended) = sync_channel(0);
        let thread = std::thread::Builder::new().name(name.into()).spawn(move || {
            let _running: SyncSender<Infallible> = running;
            work();
        })?;
        Ok(Self { name, thread, ended: Mutex::new(ended) })
    }

    /// Waits for the end of the thread, and returns whether that was in time.
    pub(super) fn join(self, timeout: Duration) -> bool {
        let ended = self.ended.into_inner().unwrap_or_else(PoisonError::into_inner);
        if matches!(ended.recv_timeout(timeout), Err(RecvTimeoutError::Timeout)) {
            return false;
        }
        if self.thread.join().is_err() {
            tracing::error!("log: the thread {} has panicked", self.name);
        }
        true
    }
}
