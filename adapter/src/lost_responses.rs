//! Responses over HTTP that were lost before the client got them.
//!
//! A call without a request id of its own cannot be told from the next identical one. So when the
//! response to such a call could not be written to the socket, its request id is kept for a minute.
//! The next identical call (same caller, tool and arguments) takes over that id: nothing is done
//! twice, and the client gets the first call's response. That uses the lost response up, unless the
//! new call fails with an error that a retry may resolve, such as a missing quorum.
//!
//! A lost response with messages is reported to the node, which delivers them again with any later
//! call.

use std::collections::VecDeque;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use nexus_contract::http::{Caller, ToolCall};
use nexus_rt::CancellationToken;
use sha2::{Digest as _, Sha256};
use tokio::time::Instant;

/// The retention of a lost response: longer than any client takes to retry by itself, and too short
/// for an identical call to be a deliberate second one.
const RETENTION: Duration = Duration::from_secs(60);
/// The maximum number of lost responses; beyond it, the oldest is dropped. More are lost in a
/// minute only if connections are cut on purpose.
const LOST_MAX: usize = 1_024;

/// A hash of a call's caller, tool and arguments.
pub(crate) type CallKey = [u8; 32];

/// Returns the key of a call.
pub(crate) fn call_key(call: &ToolCall) -> CallKey {
    let (kind, id) = match (&call.caller, &call.instance_id) {
        (Some(Caller::Session { session_id }), _) => ("session", session_id.as_str()),
        (Some(Caller::ToolUse { tool_use_id }), _) => ("tool use", tool_use_id.as_str()),
        (None, instance) => ("instance", instance.as_deref().unwrap_or_default()),
    };
    // JSON quotes its strings, so different calls never give the same text.
    let text = serde_json::json!([kind, id, call.tool, call.args]).to_string();
    Sha256::digest(text).into()
}

/// A response that its client did not get.
#[derive(Debug, Clone)]
struct LostResponse {
    since: Instant,
    key: CallKey,
    request_id: String,
}

/// The callback for a call whose messages did not reach their reader.
type OnUndelivered = Box<dyn Fn(ToolCall) + Send + Sync>;

/// The lost responses of a node, oldest first.
#[derive(Default)]
pub(crate) struct LostResponses {
    kept: Mutex<VecDeque<LostResponse>>,
    on_undelivered: Option<OnUndelivered>,
}

impl fmt::Debug for LostResponses {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("LostResponses").field("kept", &self.kept).finish_non_exhaustive()
    }
}

impl LostResponses {
    /// Creates an empty store, with the callback for undelivered messages.
    pub(crate) fn new(on_undelivered: impl Fn(ToolCall) + Send + Sync + 'static) -> Self {
        Self { kept: Mutex::default(), on_undelivered: Some(Box::new(on_undelivered)) }
    }

    /// Reports that the messages in a call's response did not reach their reader.
    pub(crate) fn report_undelivered(&self, call: ToolCall) {
        if let Some(on_undelivered) = &self.on_undelivered {
            on_undelivered(call);
        }
    }

    /// Removes and returns the oldest lost response to such a call, if there is one.
    fn take(&self, key: &CallKey, now: Instant) -> Option<LostResponse> {
        let mut all = self.lock();
        all.retain(|lost| now.duration_since(lost.since) < RETENTION);
        let index = all.iter().position(|lost| lost.key == *key)?;
        all.remove(index)
    }

    /// Adds a lost response. One that was taken returns to its former place.
    fn insert(&self, lost: LostResponse) {
        let mut all = self.lock();
        let index = all.partition_point(|other| other.since <= lost.since);
        all.insert(index, lost);
        if all.len() > LOST_MAX {
            all.pop_front();
        }
    }

    fn lock(&self) -> MutexGuard<'_, VecDeque<LostResponse>> {
        // Every change is a single step, so a panic elsewhere cannot leave it half done.
        nexus_rt::lock(&self.kept)
    }
}

/// The data that would be lost if the client disconnected.
#[derive(Debug, Default)]
enum DeliveryState {
    /// Nothing: the call is not read yet, or has a request id of its own, or is answered.
    #[default]
    Untracked,
    /// The response to a call that was given this request id.
    Pending {
        key: CallKey,
        request_id: String,
        /// The time of the original loss, if the id was taken over from a lost response.
        lost_since: Option<Instant>,
    },
    /// The messages that this call was given.
    Messages(Box<ToolCall>),
    /// The client is gone already.
    ClientGone,
}

/// Records the request id of a request's call, so that its [`DeliveryGuard`] knows what is lost.
#[derive(Debug, Clone)]
pub(crate) struct DeliveryTracker {
    state: Arc<Mutex<DeliveryState>>,
    lost_responses: Arc<LostResponses>,
    ended: CancellationToken,
}

impl DeliveryTracker {
    /// Waits until no response can reach the client any more.
    pub(crate) async fn ended(&self) {
        self.ended.cancelled().await;
    }

    /// Returns the request id for a call that has none: that of a lost response to an identical
    /// call, else a new one. Returns `None` when the client is gone already.
    pub(crate) fn assign_request_id(
        &self,
        key: CallKey,
        new_id: impl FnOnce() -> String,
    ) -> Option<String> {
        let mut state = self.lock();
        if matches!(*state, DeliveryState::ClientGone) {
            return None;
        }
        let (request_id, lost_since) = match self.lost_responses.take(&key, Instant::now()) {
            Some(lost) => (lost.request_id, Some(lost.since)),
            None => (new_id(), None),
        };
        *state = DeliveryState::Pending { key, request_id: request_id.clone(), lost_since };
        Some(request_id)
    }

    /// Notes that the response to a call marks its messages as read.
    pub(crate) fn expect_messages(&self, call: &ToolCall) {
        let mut state = self.lock();
        if !matches!(*state, DeliveryState::ClientGone) {
            *state = DeliveryState::Messages(Box::new(call.clone()));
        }
    }

    /// Puts the lost response that the call took over back, if it did, for the client's next try.
    pub(crate) fn keep_for_retry(&self) {
        let mut state = self.lock();
        if let DeliveryState::Pending { key, request_id, lost_since: Some(since) } = &mut *state {
            let request_id = std::mem::take(request_id);
            self.lost_responses.insert(LostResponse { since: *since, key: *key, request_id });
            *state = DeliveryState::Untracked;
        }
    }

    fn lock(&self) -> MutexGuard<'_, DeliveryState> {
        nexus_rt::lock(&self.state)
    }
}

/// Guards the response to one request until it is written. If dropped before that, the response
/// counts as lost.
#[derive(Debug)]
pub struct DeliveryGuard(DeliveryTracker);

impl DeliveryGuard {
    /// Creates the guard and the tracker of a new request.
    pub(crate) fn new(lost_responses: &Arc<LostResponses>) -> (Self, DeliveryTracker) {
        let lost_responses = Arc::clone(lost_responses);
        let ended = CancellationToken::new();
        let tracker = DeliveryTracker { state: Arc::default(), lost_responses, ended };
        (Self(tracker.clone()), tracker)
    }

    /// Returns the call, if its response may have messages.
    pub(crate) fn read(&self) -> Option<ToolCall> {
        if let DeliveryState::Messages(call) = &*self.0.lock() {
            return Some(ToolCall::clone(call));
        }
        None
    }

    /// Notes that the response is written to the socket.
    pub fn written(self) {
        *self.0.lock() = DeliveryState::Untracked;
    }
}

impl Drop for DeliveryGuard {
    fn drop(&mut self) {
        self.0.ended.cancel();
        let state = std::mem::replace(&mut *self.0.lock(), DeliveryState::ClientGone);
        match state {
            DeliveryState::Pending { key, request_id, .. } => {
                tracing::info!(
                    "the response to a call was lost; the next identical call within a minute \
                     gets it"
                );
                let since = Instant::now();
                self.0.lost_responses.insert(LostResponse { since, key, request_id });
            }
            DeliveryState::Messages(call) => self.0.lost_responses.report_undelivered(*call),
            DeliveryState::Untracked | DeliveryState::ClientGone => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn call(instance: &str, tool: &str, text: &str) -> ToolCall {
        ToolCall {
            tool: tool.to_owned(),
            args: json!({"message": text}),
            instance_id: Some(instance.to_owned()),
            ..ToolCall::default()
        }
    }

    fn key_of(text: &str) -> CallKey {
        call_key(&call("a", "t", text))
    }

    /// Begins a request whose call gets the id of a lost response, or the new one.
    fn begin(
        lost: &Arc<LostResponses>,
        key: CallKey,
        new_id: &str,
    ) -> (DeliveryGuard, DeliveryTracker, String) {
        let (guard, tracker) = DeliveryGuard::new(lost);
        let id = tracker.assign_request_id(key, || new_id.to_owned()).unwrap();
        (guard, tracker, id)
    }

    #[test]
    fn a_lost_response_is_taken_over_once_within_a_minute() {
        let lost = Arc::new(LostResponses::default());
        let lose = || drop(begin(&lost, key_of("x"), "id-1"));
        lose();
        for other in [call("b", "t", "x"), call("a", "u", "x"), call("a", "t", "y")] {
            assert!(lost.take(&call_key(&other), Instant::now()).is_none());
        }
        let (first, _, id) = begin(&lost, key_of("x"), "id-2");
        assert_eq!(id, "id-1");
        first.written();
        let (second, _, id) = begin(&lost, key_of("x"), "id-3");
        assert_eq!(id, "id-3", "only once");
        second.written();
        lose();
        assert!(lost.take(&key_of("x"), Instant::now() + RETENTION).is_none());
    }

    #[test]
    fn lost_responses_to_identical_calls_are_all_kept() {
        let lost = Arc::new(LostResponses::default());
        let calls = [begin(&lost, key_of("ok"), "id-1"), begin(&lost, key_of("ok"), "id-2")];
        drop(calls);
        let again = [begin(&lost, key_of("ok"), "new"), begin(&lost, key_of("ok"), "new")];
        assert_eq!(again.map(|(_, _, id)| id), ["id-1", "id-2"]);
    }

    #[test]
    fn a_retryable_error_does_not_use_up_a_lost_response() {
        let lost = Arc::new(LostResponses::default());
        drop(begin(&lost, key_of("x"), "id-1"));
        for _ in 0..2 {
            let (guard, tracker, id) = begin(&lost, key_of("x"), "new");
            assert_eq!(id, "id-1");
            tracker.keep_for_retry();
            guard.written();
        }
        // Nothing is kept for a call with a new id: its caller was told that it failed.
        let (guard, tracker, _) = begin(&lost, key_of("y"), "id-2");
        tracker.keep_for_retry();
        guard.written();
        assert!(lost.take(&key_of("y"), Instant::now()).is_none());
    }

    #[test]
    fn a_written_response_is_not_kept() {
        let lost = Arc::new(LostResponses::default());
        let (guard, _, _) = begin(&lost, key_of("x"), "id-1");
        guard.written();
        assert!(lost.take(&key_of("x"), Instant::now()).is_none());
        let (guard, tracker) = DeliveryGuard::new(&lost);
        drop(guard);
        let id = tracker.assign_request_id(key_of("x"), || "id-2".to_owned());
        assert_eq!(id, None, "the client is gone already");
        assert!(lost.take(&key_of("x"), Instant::now()).is_none());
    }

    #[test]
    fn lost_messages_are_reported_to_the_node() {
        let reported = Arc::new(Mutex::new(Vec::new()));
        let node = Arc::clone(&reported);
        let lost = Arc::new(LostResponses::new(move |call| nexus_rt::lock(&node).push(call.tool)));
        for (tool, is_written) in [("lost", false), ("written", true)] {
            let (guard, tracker) = DeliveryGuard::new(&lost);
            tracker.expect_messages(&call("a", tool, ""));
            if is_written { guard.written() } else { drop(guard) }
        }
        assert_eq!(*nexus_rt::lock(&reported), ["lost"]);
    }

    #[test]
    fn lost_responses_are_bounded() {
        let lost = Arc::new(LostResponses::default());
        for number in 0..=LOST_MAX {
            drop(begin(&lost, key_of(&number.to_string()), "id"));
        }
        assert_eq!(lost.lock().len(), LOST_MAX);
        assert!(lost.take(&key_of("0"), Instant::now()).is_none(), "the oldest is dropped");
        assert!(lost.take(&key_of(&LOST_MAX.to_string()), Instant::now()).is_some());
    }
}
