//! Limits the memory that request bodies use, and drains the bodies of refused requests.
//!
//! A refused client may still be sending. If the node closed the connection with unread bytes, the
//! kernel would reset it, and the client would see a broken pipe instead of the error. So the rest
//! of the body is read and discarded, up to a limit, while the response is sent.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::http::HeaderMap;
use axum::http::header::EXPECT;
use http_body::{Body as HttpBody, Frame, SizeHint};
use nexus_contract::limits::CALL_BYTES_MAX;
use nexus_contract::{ApiError, ErrorCode};
use nexus_rt::Jobs;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};

/// The memory budget for all bodies. Parsing holds about three copies of a call, so the total stays
/// below 100 MiB.
const BUDGET_BYTES: usize = 32 << 20;
/// The unit in which the budget is reserved.
const BUDGET_UNIT_BYTES: usize = 1 << 10;
/// The retry delay when the budget is used up.
const BUSY_RETRY_SECONDS: u64 = 1;

/// The maximum number of bytes to drain: five times the longest call. A client that sends more gets
/// a broken connection.
const DRAIN_BYTES_MAX: u64 = 32 << 20;

/// The timeout for draining: enough for [`DRAIN_BYTES_MAX`] at 50 Mbit/s, and no longer than a
/// stopping node waits for its connections.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);

/// The maximum number of concurrent drains, which limits what misbehaving clients can make the node
/// read.
const DRAINS_MAX: usize = 64;

/// The limits that all request bodies share.
#[derive(Debug)]
pub struct BodyLimits {
    jobs: Jobs,
    budget: Arc<Semaphore>,
    drains: Arc<Semaphore>,
}

/// Receives the body if it was dropped before its end.
#[derive(Debug)]
pub struct UnreadBody(oneshot::Receiver<Body>);

impl BodyLimits {
    /// Creates the limits. Drains run as jobs of `jobs`.
    pub fn new(jobs: Jobs) -> Self {
        let budget = Arc::new(Semaphore::new(BUDGET_BYTES / BUDGET_UNIT_BYTES));
        Self { jobs, budget, drains: Arc::new(Semaphore::new(DRAINS_MAX)) }
    }

    /// Reserves the memory that a body needs until its request is answered. A body of unknown
    /// length may be as long as any call.
    ///
    /// # Errors
    /// `busy` if other bodies have used up the budget.
    pub fn admit(&self, body: &Body) -> Result<OwnedSemaphorePermit, ApiError> {
        let length = HttpBody::size_hint(body).exact();
        let length = length.and_then(|length| usize::try_from(length).ok());
        let length = length.unwrap_or(CALL_BYTES_MAX).min(CALL_BYTES_MAX);
        let units = u32::try_from(length.div_ceil(BUDGET_UNIT_BYTES)).unwrap_or(u32::MAX);
        Arc::clone(&self.budget).try_acquire_many_owned(units).map_err(|_full| {
            let text = "too many large requests are in progress: send it again in a moment; \
                        nothing was done";
            ApiError::new(ErrorCode::Busy, text).with_retry_after(BUSY_RETRY_SECONDS)
        })
    }

    /// Wraps a body, and returns it with a receiver for the part that the handler leaves unread.
    ///
    /// A client that waits for `100 Continue` has not sent anything yet, and must not be asked to.
    /// Its body is therefore not drained.
    pub fn watch(&self, headers: &HeaderMap, body: Body) -> (Body, Option<UnreadBody>) {
        if headers.contains_key(EXPECT) || body.is_end_stream() {
            return (body, None);
        }
        let (sender, unread) = oneshot::channel();
        (
            Body::new(WatchedBody { body: Some(body), sender: Some(sender) }),
            Some(UnreadBody(unread)),
        )
    }

    /// Drains the rest of the body, if the request was answered without reading all of it.
    pub fn drain_unread(&self, unread: Option<UnreadBody>) {
        let Some(body) = unread.and_then(|UnreadBody(mut unread)| unread.try_recv().ok()) else {
            return;
        };
        let Ok(permit) = Arc::clone(&self.drains).try_acquire_owned() else { return };
        self.jobs.spawn("rest of body", async move {
            // Errors and timeouts only end the drain.
            drop(tokio::time::timeout(DRAIN_TIMEOUT, drain(body)).await);
            drop(permit);
        });
    }
}

/// Reads and discards a body, at most [`DRAIN_BYTES_MAX`] of it. Returns the number of bytes read.
async fn drain(mut body: Body) -> u64 {
    let mut bytes = 0;
    while bytes < DRAIN_BYTES_MAX {
        let frame = std::future::poll_fn(|context| Pin::new(&mut body).poll_frame(context)).await;
        let Some(Ok(frame)) = frame else { break };
        bytes += frame.data_ref().map_or(0, |data| data.len() as u64);
    }
    bytes
}

/// A body that is sent to its [`UnreadBody`] if it is dropped before its end.
struct WatchedBody {
    /// `None` once it has ended.
    body: Option<Body>,
    sender: Option<oneshot::Sender<Body>>,
}

impl Drop for WatchedBody {
    fn drop(&mut self) {
        if let (Some(body), Some(sender)) = (self.body.take(), self.sender.take()) {
            // The receiver is gone if the whole request was dropped.
            drop(sender.send(body));
        }
    }
}

impl HttpBody for WatchedBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let Some(body) = &mut self.body else { return Poll::Ready(None) };
        let frame = ready!(Pin::new(body).poll_frame(context));
        if !matches!(frame, Some(Ok(_))) {
            self.body = None;
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.body.as_ref().is_none_or(HttpBody::is_end_stream)
    }

    fn size_hint(&self) -> SizeHint {
        self.body.as_ref().map_or_else(|| SizeHint::with_exact(0), HttpBody::size_hint)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn body() -> Body {
        Body::from("some bytes")
    }

    #[tokio::test]
    async fn unread_body_is_returned_for_draining() {
        let bodies = BodyLimits::new(Jobs::new());
        let (watched, unread) = bodies.watch(&HeaderMap::new(), body());
        drop(watched);
        let rest = unread.unwrap().0.try_recv().unwrap();
        assert_eq!(drain(rest).await, 10);
    }

    #[tokio::test]
    async fn read_or_unsent_body_is_not_returned() {
        let bodies = BodyLimits::new(Jobs::new());
        let (watched, unread) = bodies.watch(&HeaderMap::new(), body());
        assert_eq!(drain(watched).await, 10);
        assert!(unread.unwrap().0.try_recv().is_err());
        let mut headers = HeaderMap::new();
        headers.insert(EXPECT, "100-continue".parse().unwrap());
        assert!(bodies.watch(&headers, body()).1.is_none());
        assert!(bodies.watch(&HeaderMap::new(), Body::empty()).1.is_none());
    }

    #[test]
    fn large_bodies_are_limited_and_small_ones_pass() {
        let bodies = BodyLimits::new(Jobs::new());
        let long = Body::from(vec![b'x'; CALL_BYTES_MAX]);
        let mut held = Vec::new();
        while let Ok(budget) = bodies.admit(&long) {
            held.push(budget);
        }
        assert_eq!(held.len(), BUDGET_BYTES / CALL_BYTES_MAX);
        let refused = bodies.admit(&long).unwrap_err();
        assert_eq!(
            (refused.code, refused.retry_after),
            (ErrorCode::Busy, Some(BUSY_RETRY_SECONDS))
        );
        assert!(bodies.admit(&body()).is_ok() && bodies.admit(&Body::empty()).is_ok());
        held.pop();
        assert!(bodies.admit(&long).is_ok());
    }
}
