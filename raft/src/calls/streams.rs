//! Application streams between members, for data that is too large for a call. This crate only
//! carries them, on the snapshot lane, so that they never delay entries or heartbeats.
//!
//! The receiver's first frame is empty if it accepts the stream, and otherwise has the reason.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use nexus_domain::{NodeId, cluster};
use nexus_rt::error_chain;

use crate::core::Core;
use crate::core::ask_handler::{AskError, StreamHandler};
use crate::messages::KIND_TOKEN;
use crate::transport::{Duplex, Lane};

impl Core {
    /// Passes another member's application stream to the handler.
    pub(crate) async fn serve_stream(&self, from: NodeId, kind: u8, mut duplex: Duplex) {
        let handler = self.stream_handler_for(from, kind);
        let refusal = handler.as_ref().err().copied().unwrap_or_default();
        if duplex.sender.send(Bytes::from_static(refusal.as_bytes())).await.is_ok()
            && let Ok(handler) = handler
        {
            handler.serve(from, duplex).await;
        }
    }

    fn stream_handler_for(
        &self,
        from: NodeId,
        kind: u8,
    ) -> Result<Arc<dyn StreamHandler>, &'static str> {
        // The snapshot lane also admits nodes whose admission has not been applied here.
        if !matches!(self.state.query(|view| cluster::member(view, from)), Ok(Some(_))) {
            return Err("it does not know this machine yet");
        }
        let handler =
            if kind == KIND_TOKEN { self.handlers.token() } else { self.handlers.stream() };
        handler.ok_or("it has not started yet")
    }

    /// Opens an application stream, and waits until the member has accepted it.
    ///
    /// # Errors
    /// Fails if the member is unreachable, refuses, or does not support streams.
    pub(crate) async fn open_stream(
        &self,
        node: NodeId,
        kind: u8,
        timeout: Duration,
    ) -> Result<Duplex, AskError> {
        let opening = async {
            let opened = self.transport.open(node, Lane::Snapshot, kind, timeout).await;
            accepted(opened.map_err(|error| AskError::Failed(error_chain(&error)))?).await
        };
        let late = |_elapsed| Err(AskError::Failed("it did not answer in time".to_owned()));
        tokio::time::timeout(timeout, opening).await.unwrap_or_else(late)
    }
}

/// Reads the receiver's first frame.
pub(crate) async fn accepted(mut duplex: Duplex) -> Result<Duplex, AskError> {
    match duplex.receiver.recv().await {
        Some(Ok(refusal)) if refusal.is_empty() => Ok(duplex),
        Some(Ok(refusal)) => Err(AskError::Failed(String::from_utf8_lossy(&refusal).into_owned())),
        Some(Err(error)) => Err(AskError::Failed(error.to_string())),
        None => Err(AskError::Unsupported(
            "it is stopping, or runs an older nexus that does not support this transfer: see \
             `nexus status`"
                .to_owned(),
        )),
    }
}
