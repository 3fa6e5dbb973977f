//! The handlers for application calls and streams between members, which bypass the log.

use std::fmt::Debug;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use futures::future::BoxFuture;
use nexus_domain::NodeId;

use crate::transport::Duplex;

/// A failed application call.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum AskError {
    /// The member's version of nexus does not support the call.
    #[error("{0}")]
    Unsupported(String),
    /// The member was not reached, or failed.
    #[error("{0}")]
    Failed(String),
}

impl AskError {
    /// Returns the error with which this version of nexus refuses an unknown call.
    pub fn unsupported_by(version: &str) -> Self {
        Self::Unsupported(format!("it runs nexus {version}, which cannot answer that"))
    }
}

/// The handler for application calls from other members.
pub trait AskHandler: Debug + Send + Sync {
    /// Answers a member's call, or returns the error that the member gets.
    fn answer(&self, from: NodeId, question: Bytes) -> BoxFuture<'static, Result<Bytes, AskError>>;
}

/// The handler for application streams from other members.
pub trait StreamHandler: Debug + Send + Sync {
    /// Serves a member's stream. The future is dropped when the node stops.
    fn serve(&self, from: NodeId, stream: Duplex) -> BoxFuture<'static, ()>;
}

/// The application's handlers. Each is set once, after the node has started.
#[derive(Debug, Default)]
pub(crate) struct Handlers {
    ask: OnceLock<Arc<dyn AskHandler>>,
    stream: OnceLock<Arc<dyn StreamHandler>>,
    token: OnceLock<Arc<dyn StreamHandler>>,
}

impl Handlers {
    /// Sets the handler for calls, unless there is one.
    pub(crate) fn set_ask(&self, handler: Arc<dyn AskHandler>) {
        self.ask.set(handler).ok();
    }

    /// Sets the handler for streams, unless there is one.
    pub(crate) fn set_stream(&self, handler: Arc<dyn StreamHandler>) {
        self.stream.set(handler).ok();
    }

    /// Sets the handler for the requests of agent tokens, unless there is one.
    pub(crate) fn set_token(&self, handler: Arc<dyn StreamHandler>) {
        self.token.set(handler).ok();
    }

    /// Returns the handler for agent tokens; `None` while the application is starting.
    pub(crate) fn token(&self) -> Option<Arc<dyn StreamHandler>> {
        self.token.get().map(Arc::clone)
    }

    /// Returns the handler for calls; `None` while the application is starting.
    pub(crate) fn ask(&self) -> Option<Arc<dyn AskHandler>> {
        self.ask.get().map(Arc::clone)
    }

    /// Returns the handler for streams; `None` while the application is starting.
    pub(crate) fn stream(&self) -> Option<Arc<dyn StreamHandler>> {
        self.stream.get().map(Arc::clone)
    }
}
