//! The handler for application calls between members, which bypass the log.

use std::fmt::Debug;

use bytes::Bytes;
use futures::future::BoxFuture;
use nexus_domain::NodeId;

/// Answers the questions of other members.
pub trait Answers: Debug + Send + Sync {
    /// Answers a member's call, or returns an error message.
    fn answer(&self, from: NodeId, question: Bytes) -> BoxFuture<'static, Result<Bytes, String>>;
}
