//! Questions that members ask each other beside the log. Raft only carries them: the node asks and
//! answers, and members are told apart as in all calls.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use nexus_domain::NodeId;

use crate::core::Core;
use crate::messages::{Answer, Call, failed};
use crate::transport::{CallError, code};

/// Why a member did not answer a question.
#[derive(Debug, thiserror::Error)]
pub enum AskError {
    /// The member's version of nexus does not know the question.
    #[error("{0}")]
    Unsupported(String),
    /// The member was not reached, or failed.
    #[error("{0}")]
    Failed(String),
}

impl Core {
    /// Answers a question of another member.
    pub(crate) async fn answer_question(&self, from: NodeId, question: Bytes) -> Answer {
        let Some(answers) = self.answers.get().map(Arc::clone) else {
            return failed("this node has not started yet");
        };
        answers.answer(from, question).await.map_or_else(failed, Answer::Told)
    }

    /// Asks a member a question.
    ///
    /// # Errors
    /// Why there is no answer.
    pub(crate) async fn put_question(
        &self,
        node: NodeId,
        question: Bytes,
        limit: Duration,
    ) -> Result<Bytes, AskError> {
        match self.ask(node, &Call::Ask(question), limit).await {
            Ok(Answer::Told(answer)) => Ok(answer),
            Ok(Answer::Failed { text, .. }) => Err(AskError::Failed(text)),
            Ok(other) => Err(AskError::Failed(format!("the answer is of another kind: {other:?}"))),
            Err(CallError::Refused { code: code::MALFORMED, .. }) => {
                let text = "it runs an older nexus, which does not know this question";
                Err(AskError::Unsupported(text.to_owned()))
            }
            Err(error) => Err(AskError::Failed(nexus_rt::error_chain(&error))),
        }
    }
}
