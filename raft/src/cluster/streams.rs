//! Application streams to other members, which bypass the log.

use std::sync::Arc;
use std::time::Duration;

use nexus_domain::NodeId;
use nexus_rt::boxed;

use crate::cluster::Cluster;
use crate::core::ask_handler::{AskError, StreamHandler};
use crate::messages::{KIND_APPLICATION, KIND_TOKEN};
use crate::transport::Duplex;

impl Cluster {
    /// Sets the handler for the streams that other members open. Called once.
    pub fn set_stream_handler(&self, handler: Arc<dyn StreamHandler>) {
        self.core.handlers.set_stream(handler);
    }

    /// Opens a stream to another member's [`StreamHandler`]. `timeout` applies only to the opening.
    ///
    /// # Errors
    /// [`AskError::Unsupported`] if the member runs an older nexus, and otherwise a description of
    /// why it did not accept the stream.
    #[boxed]
    pub async fn open_stream(&self, node: NodeId, timeout: Duration) -> Result<Duplex, AskError> {
        self.core.open_stream(node, KIND_APPLICATION, timeout).await
    }

    /// Sets the handler for the requests of agent tokens that other members relay. Called once.
    pub fn set_token_handler(&self, handler: Arc<dyn StreamHandler>) {
        self.core.handlers.set_token(handler);
    }

    /// Like [`Self::open_stream`], to the member's handler for agent tokens.
    ///
    /// # Errors
    /// Same as [`Self::open_stream`].
    #[boxed]
    pub async fn open_token_stream(
        &self,
        node: NodeId,
        timeout: Duration,
    ) -> Result<Duplex, AskError> {
        self.core.open_stream(node, KIND_TOKEN, timeout).await
    }
}
