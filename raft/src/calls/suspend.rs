//! Abandons a write whose machine was suspended for a long time.
//!
//! Timeouts do not count the time of a suspend. A write that continued a day later would repeat a
//! client's request id that the log has forgotten, and be applied twice.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::Poll;

use crate::core::Core;

/// The age at which a write is abandoned. It is far below the lifetime of a client's request id,
/// because the write may itself be the client's retry.
const AGE_MAX_MILLIS: u64 = 3_600_000;

impl Core {
    /// Runs `write`; returns `None` if a suspend has made it too old.
    ///
    /// The age is checked before every poll, since any await may be the last before a send.
    pub(super) async fn unless_suspended<F: Future>(
        &self,
        mut write: Pin<&mut F>,
    ) -> Option<F::Output> {
        let deadline = self.clock.boot_millis().saturating_add(AGE_MAX_MILLIS);
        poll_fn(|context| {
            if self.clock.boot_millis() > deadline {
                return Poll::Ready(None);
            }
            write.as_mut().poll(context).map(Some)
        })
        .await
    }
}
