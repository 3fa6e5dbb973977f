//! Application calls between members, which bypass the log. This crate only carries them, and
//! authenticates the sender as for any other call.

use std::time::Duration;

use bytes::Bytes;
use nexus_domain::NodeId;

use crate::core::Core;
use crate::core::ask_handler::AskError;
use crate::messages::{Answer, Call, failed};

impl Core {
    /// Passes another member's application call to the handler.
    pub(crate) async fn answer_question(&self, from: NodeId, question: Bytes) -> Answer {
        let Some(ask_handler) = self.handlers.ask() else {
            return failed("this node has not started yet");
        };
        ask_handler.answer(from, question).await.map_or_else(to_answer, Answer::AskReply)
    }

    /// Makes an application call to a member.
    ///
    /// # Errors
    /// Fails if the member is unreachable, returns an error, or does not support the call.
    pub(crate) async fn send_question(
        &self,
        node: NodeId,
        question: Bytes,
        timeout: Duration,
    ) -> Result<Bytes, AskError> {
        match self.ask(node, &Call::Ask(question), timeout).await {
            Ok(Answer::AskReply(answer)) => Ok(answer),
            Ok(other) => Err(to_error(other)),
            Err(error) => Err(AskError::Failed(nexus_rt::error_chain(&error))),
        }
    }
}

fn to_answer(error: AskError) -> Answer {
    match error {
        AskError::Unsupported(text) => {
            Answer::Failed { text, retryable: true, is_unsupported: true }
        }
        AskError::Failed(text) => failed(text),
    }
}

fn to_error(answer: Answer) -> AskError {
    let Answer::Failed { text, is_unsupported, .. } = answer else {
        return AskError::Failed(format!("unexpected response: {answer:?}"));
    };
    if is_unsupported { AskError::Unsupported(text) } else { AskError::Failed(text) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::{decode, encode};

    #[test]
    fn the_cause_of_a_failure_does_not_depend_on_its_text() {
        let received = |error| to_error(decode(&encode(&to_answer(error))).unwrap());
        let unsupported = || AskError::Unsupported("reworded".to_owned());
        assert_eq!(received(unsupported()), unsupported());
        let quoting = || AskError::Failed(AskError::unsupported_by("0.4.0").to_string());
        assert_eq!(received(quoting()), quoting());
    }
}
