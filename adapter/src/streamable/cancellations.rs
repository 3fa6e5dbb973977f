//! Ends a waiting `read` over HTTP when its client sends `notifications/cancelled`.
//!
//! Some clients keep the connection of a cancelled request open, and discard its response. Without
//! sessions, rmcp cannot find the request that such a notification names.

use nexus_contract::mail::{Read, WAIT_SECONDS};
use nexus_contract::tool::Tool as _;
use rmcp::model::{
    ClientJsonRpcMessage, ClientNotification, ClientRequest, JsonRpcMessage, RequestId,
};
use tokio::sync::broadcast::{self, error::RecvError};

use super::Sender;

/// The number of cancellations that a waiting request may lag behind.
const PENDING_MAX: usize = 1_024;

/// Passes cancellations to the waiting requests of one server.
#[derive(Debug)]
pub(super) struct Cancellations(broadcast::Sender<(Sender, RequestId)>);

impl Cancellations {
    pub(super) fn new() -> Self {
        Self(broadcast::Sender::new(PENDING_MAX))
    }

    /// Handles a client's message. Returns the signal of its cancellation, if it is a waiting read.
    pub(super) fn track(
        &self,
        sender: &Sender,
        message: &ClientJsonRpcMessage,
    ) -> Option<Cancellation> {
        if let JsonRpcMessage::Notification(envelope) = message
            && let ClientNotification::CancelledNotification(cancelled) = &envelope.notification
            && let Some(id) = &cancelled.params.request_id
        {
            // This fails only if no request waits.
            self.0.send((sender.clone(), id.clone())).ok();
        }

        let JsonRpcMessage::Request(envelope) = message else { return None };
        let ClientRequest::CallToolRequest(call) = &envelope.request else { return None };
        let waits = call.params.name == Read::NAME
            && call.params.arguments.as_ref()?.contains_key(WAIT_SECONDS);
        waits.then(|| Cancellation {
            request: (sender.clone(), envelope.id.clone()),
            all: self.0.subscribe(),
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
