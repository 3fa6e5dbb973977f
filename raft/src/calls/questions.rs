//! Application calls between members, which bypass the log. This crate only carries them, and
//! authenticates the sender as for any other call.

use std::time::Duration;

use bytes::Bytes;
use nexus_domain::NodeId;

use crate::compat;
use crate::core::Core;
use crate::core::ask_handler::AskError;
use crate::messages::{Answer, Call, failed};
use crate::transport::{CallError, code};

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
            Err(CallError::Refused { code: code::MALFORMED, .. }) => {
                let text = "it runs an older nexus, which does not support this request";
                Err(AskError::Unsupported(text.to_owned()))
            }
            Err(error) => Err(AskError::Failed(nexus_rt::error_chain(&error))),
        }
    }
}

fn to_answer(error: AskError) -> Answer {
    match error {
        AskError::Unsupported(text) => {
            Answer::Failed { text, retryable: true, is_unsupported: Some(true) }
        }
        AskError::Failed(text) => failed(text),
    }
}

fn to_error(answer: Answer) -> AskError {
    let Answer::Failed { text, is_unsupported, .. } = answer else {
        return AskError::Failed(format!("unexpected response: {answer:?}"));
    };
    if is_unsupported.unwrap_or_else(|| compat::is_unknown_question(&text)) {
        AskError::Unsupported(text)
    } else {
        AskError::Failed(text)
    }
}

#[cfg(test)]
mod tests {
    use minicbor::{Decode, Encode};

    use super::*;
    use crate::wire::{decode, encode};

    const UNKNOWN: &str = "it runs nexus 0.4.0, which cannot answer that";

    /// The answer as older nodes read and write it.
    #[derive(Debug, PartialEq, Eq, Encode, Decode)]
    enum OlderAnswer {
        #[n(10)]
        Failed(#[n(0)] String, #[n(1)] bool),
    }

    fn received(answer: &impl Encode<()>) -> AskError {
        to_error(decode(&encode(answer)).unwrap())
    }

    #[test]
    fn the_cause_from_a_current_node_does_not_depend_on_its_text() {
        let unsupported = || AskError::Unsupported("reworded".to_owned());
        assert_eq!(received(&to_answer(unsupported())), unsupported());
        let quoting = || AskError::Failed(UNKNOWN.to_owned());
        assert_eq!(received(&to_answer(quoting())), quoting());
    }

    #[test]
    fn an_older_node_that_lacks_a_question_is_not_taken_for_offline() {
        let older = |text: &str| received(&OlderAnswer::Failed(text.to_owned(), true));
        assert!(matches!(older(UNKNOWN), AskError::Unsupported(_)));
        assert!(matches!(older("it is stopping"), AskError::Failed(_)));
    }

    #[test]
    fn an_older_node_can_read_the_answer_to_an_unknown_question() {
        let bytes = encode(&to_answer(AskError::unsupported_by("0.4.0")));
        let answer: OlderAnswer = decode(&bytes).unwrap();
        assert_eq!(answer, OlderAnswer::Failed(UNKNOWN.to_owned(), true));
    }
}
