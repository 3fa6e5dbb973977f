//! Ends or undoes a `read` over HTTP when its client sends `notifications/cancelled`.
//!
//! Some clients keep the connection of a cancelled request open, and discard its response. Without
//! sessions, rmcp cannot find the request that such a notification names.

use std::collections::VecDeque;
use std::sync::Mutex;

use nexus_contract::http::ToolCall;
use nexus_contract::mail::{Read, WAIT_SECONDS};
use nexus_contract::tool::Tool as _;
use rmcp::model::{
    ClientJsonRpcMessage, ClientNotification, ClientRequest, JsonRpcMessage, RequestId,
};
use tokio::sync::broadcast::{self, error::RecvError};

use super::Sender;

/// The number of cancellations that a waiting request may lag behind.
const PENDING_MAX: usize = 1_024;
/// The number of senders whose last read is remembered.
const ANSWERED_MAX: usize = 1_024;

/// Passes cancellations to the waiting requests of one server.
#[derive(Debug)]
pub(super) struct Cancellations {
    waiting: broadcast::Sender<(Sender, RequestId)>,
    /// The last read of each sender, oldest first. A cancellation may cross its response.
    answered: Mutex<VecDeque<(Sender, RequestId, ToolCall)>>,
}

impl Cancellations {
    pub(super) fn new() -> Self {
        Self { waiting: broadcast::Sender::new(PENDING_MAX), answered: Mutex::default() }
    }

    /// Handles a client's message. Returns the read that it cancels, if that is answered already.
    pub(super) fn cancel(
        &self,
        sender: &Sender,
        message: &ClientJsonRpcMessage,
    ) -> Option<ToolCall> {
        let JsonRpcMessage::Notification(envelope) = message else { return None };
        let ClientNotification::CancelledNotification(cancelled) = &envelope.notification else {
            return None;
        };
        let id = cancelled.params.request_id.as_ref()?;
        // This fails only if no request waits.
        self.waiting.send((sender.clone(), id.clone())).ok();

        let mut answered = nexus_rt::lock(&self.answered);
        let index = answered.iter().position(|(from, known, _)| from == sender && known == id)?;
        answered.remove(index).map(|(_, _, call)| call)
    }

    /// Remembers a read whose response is about to be written.
    pub(super) fn note_answered(&self, sender: Sender, id: RequestId, call: ToolCall) {
        let mut answered = nexus_rt::lock(&self.answered);
        answered.retain(|(from, ..)| *from != sender);
        answered.push_back((sender, id, call));
        if answered.len() > ANSWERED_MAX {
            answered.pop_front();
        }
    }

    /// Returns the signal of a message's cancellation, if it is a waiting read.
    pub(super) fn track(
        &self,
        sender: &Sender,
        message: &ClientJsonRpcMessage,
    ) -> Option<Cancellation> {
        let JsonRpcMessage::Request(envelope) = message else { return None };
        let ClientRequest::CallToolRequest(call) = &envelope.request else { return None };
        let waits = call.params.name == Read::NAME
            && call.params.arguments.as_ref()?.contains_key(WAIT_SECONDS);
        waits.then(|| Cancellation {
            request: (sender.clone(), envelope.id.clone()),
            all: self.waiting.subscribe(),
        })
    }
}

/// The signal that one request was cancelled.
#[derive(Debug)]
pub(super) struct Cancellation {
    request: (Sender, RequestId),
    all: broadcast::Receiver<(Sender, RequestId)>,
}

impl Cancellation {
    /// Waits for the signal. A missed one counts too, because ending a wait early loses nothing.
    pub(super) async fn wait(mut self) {
        loop {
            match self.all.recv().await {
                Ok(request) if request != self.request => {}
                Ok(_) | Err(RecvError::Lagged(_) | RecvError::Closed) => return,
            }
        }
    }
}
