//! The calls of subagents, which act under their parent's id.
//!
//! The parent never sees what its subagent reads. So a subagent gets only the answers to its own
//! questions, and moves no cursor.

use std::collections::VecDeque;

use nexus_contract::http::{Caller, ToolCall};
use nexus_contract::mail::{DirectMessage, ReadInput, ReadOutput};
use nexus_contract::{ApiError, ErrorCode, ReadMarks};
use nexus_domain::{Fault, Read, mail, questions};
use nexus_node_core::hook::{Kind, ParsedHook};
use nexus_node_core::outbox::{End, QueuedMessage};
use nexus_node_core::{ToolResult, errors, with_note};
use tokio::time::Instant;

use super::Delivery;
use crate::messaging::mail::parse_message_id;
use crate::messaging::mail::reading::to_direct_message;
use crate::messaging::waiting;

/// The most tool uses, and the most questions, that are remembered for one conversation.
const REMEMBERED_MAX: usize = 256;

/// The latest actions of a conversation's subagents, oldest first, each with its subagent.
#[derive(Debug, Default)]
pub(super) struct Subagents {
    tool_uses: VecDeque<(String, String)>,
    /// The ids that `send` has returned, which may be those of queued messages.
    questions: VecDeque<(String, String)>,
}

fn remember<T>(list: &mut VecDeque<T>, item: T) {
    if list.len() >= REMEMBERED_MAX {
        list.pop_front();
    }
    list.push_back(item);
}

/// The state of a subagent's questions.
#[derive(Debug, Default)]
struct Answers {
    /// The answers, each with the id of its question.
    found: Vec<(String, mail::Message)>,
    /// True if a question is still open.
    is_waiting: bool,
}

impl Answers {
    fn load(
        state: &dyn Read,
        parent: &str,
        asked: &[String],
        queued: &[QueuedMessage],
    ) -> Result<Self, Fault> {
        let open = questions::asked_by(state, parent)?;
        let mut answers = Self::default();
        for id in asked {
            let question = match queued.iter().find(|it| it.id() == *id).map(|it| &it.end) {
                None => parse_message_id(id),
                Some(Some(End::Sent { message })) => Some(*message),
                Some(end) => {
                    answers.is_waiting |= end.is_none();
                    None
                }
            };
            let Some(question) = question else { continue };

            let answer = mail::receipt(state, parent, question)?.and_then(|it| it.answered_by);
            match answer.map(|id| mail::message(state, parent, id)).transpose()?.flatten() {
                Some(answer) => answers.found.push((id.clone(), answer)),
                None => answers.is_waiting |= open.iter().any(|it| it.message == question),
            }
        }
        Ok(answers)
    }
}

impl Delivery {
    /// Remembers the tool use that a subagent's hook announces.
    pub(super) fn note_subagent_event(&self, event: &ParsedHook) {
        if let Some((tool_use, subagent)) = event.tool_use().zip(event.subagent())
            && event.kind() == Kind::BeforeTool
        {
            let known = (tool_use.to_owned(), subagent.to_owned());
            self.with_conversation(&event.id, |it| remember(&mut it.subagents.tool_uses, known));
        }
    }

    /// Returns the subagent of a conversation that makes a call, if one does.
    pub(crate) fn subagent_of(&self, id: &str, request: &ToolCall) -> Option<String> {
        let Some(Caller::ToolUse { tool_use_id }) = &request.caller else {
            return request.subagent.clone();
        };
        let inner = self.lock();
        let mut uses = inner.conversations.get(id)?.subagents.tool_uses.iter();
        uses.find(|(known, _)| known == tool_use_id).map(|(_, subagent)| subagent.clone())
    }

    /// Remembers a direct message that a subagent has sent.
    pub(crate) fn note_subagent_question(&self, id: &str, subagent: &str, message: &str) {
        let known = (message.to_owned(), subagent.to_owned());
        self.with_conversation(id, |it| remember(&mut it.subagents.questions, known));
    }

    /// Serves the `read` of a subagent.
    pub(crate) async fn read_as_subagent(
        &self,
        id: &str,
        subagent: &str,
        input: &ReadInput,
    ) -> ToolResult {
        let Answers { mut found, is_waiting } = self.wait_for_answers(id, subagent, input).await?;

        // One at a time, because a result can continue only a single long message.
        let remaining = nexus_node_format::to_u64(found.len().saturating_sub(1));
        found.truncate(1);
        self.with_conversation(id, |it| {
            it.subagents.questions.retain(|(asked, _)| found.iter().all(|(own, _)| own != asked));
        });

        let again = waiting::call_read();
        let note = match (found.is_empty(), is_waiting) {
            (false, _) => None,
            (true, true) => Some(format!("There is no answer yet: {again} again.")),
            (true, false) => Some(
                "No question of yours is open. As a subagent, you get only the answers to your own \
                 questions. Other messages go to the agent that has started you."
                    .to_owned(),
            ),
        };
        let convert = |(question, message): (String, mail::Message)| {
            let incarnation = message.envelope.incarnation;
            let asked_as = parse_message_id(&question).is_none().then_some(question);
            DirectMessage { asked_as, ..to_direct_message(message, incarnation, false) }
        };
        let messages = found.into_iter().map(convert).collect();
        let output = ReadOutput { messages, remaining, turns: Vec::new() };
        Ok(with_note(ReadMarks::default().stamp(&output)?, note))
    }

    async fn wait_for_answers(
        &self,
        id: &str,
        subagent: &str,
        input: &ReadInput,
    ) -> Result<Answers, ApiError> {
        let until = Instant::now() + input.wait();
        let asked: Vec<String> = self.with_conversation(id, |it| {
            let own = it.subagents.questions.iter().filter(|(_, asker)| asker == subagent);
            own.map(|(message, _)| message.clone()).collect()
        });

        loop {
            let news = self.news_of(id);
            let mut arrival = std::pin::pin!(news.notified());
            arrival.as_mut().enable();
            let queued = self.outbox.of(id);
            let answers = self.cluster.read_local(|view| Answers::load(view, id, &asked, &queued));
            let answers = answers.map_err(errors::read_failed)?;
            if !answers.found.is_empty() || !answers.is_waiting || Instant::now() >= until {
                return Ok(answers);
            }

            tokio::select! {
                () = arrival => {}
                () = tokio::time::sleep_until(until) => {}
                () = self.stopping.cancelled() => {
                    let text = "the node is stopping; nothing was read, so call again";
                    return Err(ApiError::new(ErrorCode::Stopping, text).with_retry_after(1));
                }
            }
        }
    }
}
