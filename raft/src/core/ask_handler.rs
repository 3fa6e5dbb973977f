//! The handler for application calls between members, which bypass the log.

use std::fmt::Debug;

use bytes::Bytes;
use futures::future::BoxFuture;
use nexus_domain::NodeId;

use crate::messages::legacy::UNKNOWN_QUESTION;

/// The reason why a member did not answer a question.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum AskError {
    /// The member's version of nexus does not know the question.
    #[error("{0}")]
    Unsupported(String),
    /// The member was not reached, or failed.
    #[error("{0}")]
    Failed(String),
}

impl AskError {
    /// Returns the error with which this version of nexus refuses an unknown question.
    pub fn unsupported_by(version: &str) -> Self {
        Self::Unsupported(format!("it runs nexus {version}, which {UNKNOWN_QUESTION}"))
    }
}

/// Answers the questions of other members.
pub trait AskHandler: Debug + Send + Sync {
    /// Answers a member's call, or returns the error that the member gets.
    fn answer(&self, from: NodeId, question: Bytes) -> BoxFuture<'static, Result<Bytes, AskError>>;
}
