//! `nexus send --wait`: polls a message's receipt until the recipient replies.
//!
//! The node keeps no state for the wait, so a new leader or a restart only delays a poll. The reply
//! is fetched by its id. An inbox is marked as read in order, so the reply is marked only if no
//! other message is unread.

use std::time::Duration;

use nexus_contract::conversations::{Peers, PeersOutput, Status};
use nexus_contract::http::ToolCall;
use nexus_contract::mail::{DirectMessage, Read, ReadInput, Receipt, SentOutput, Unanswered};
use nexus_contract::receipts::{Receipts, ReceiptsInput};
use nexus_contract::{ApiError, CallerId as _, ErrorCode, Hint, Reason, Tool as _};
use nexus_node_format::names::shown_name;
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::out::Out;
use crate::person::PersonArgs;
use crate::{Exit, Failure, LocalArgs, peers};

/// The interval between reads of the receipt.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The interval between reads of the recipient's status, which list all agents.
const STATUS_INTERVAL: Duration = Duration::from_secs(2);

/// The reason why there is no reply yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Delay {
    Queued,
    NoMajority,
    CatchingUp,
    NodeUnreachable,
    Person,
    NeedsApproval,
    Paused,
    Agent { status: Status, has_read: bool },
}

impl Delay {
    fn describe(self) -> &'static str {
        match self {
            Self::Queued => "the message is queued on this machine: see `nexus status`",
            Self::NoMajority => "no majority of the machines is reachable",
            Self::CatchingUp => "this machine is catching up: see `nexus status`",
            Self::NodeUnreachable => "the node does not answer",
            Self::Person => "the message is in their inbox",
            Self::NeedsApproval => "the agent needs an approval",
            Self::Paused => "the agent's work is paused until its owner runs `nexus resume`",
            Self::Agent { status, has_read } => match status {
                Status::Working => "the agent is working",
                Status::Asleep => "the agent's machine is asleep",
                Status::Offline => "the agent has ended, or its machine is offline",
                Status::Idle | Status::Listening if has_read => {
                    "the agent has read the message, and is idle"
                }
                Status::Idle => "the agent is idle, and sees the message when it next acts",
                Status::Listening => "the agent has not confirmed the message yet",
            },
        }
    }

    /// Returns the code of a timeout. `no_quorum` would claim that the message is never delivered.
    fn code(self) -> ErrorCode {
        match self {
            Self::Queued | Self::NoMajority | Self::CatchingUp => ErrorCode::UnknownOutcome,
            Self::NodeUnreachable => ErrorCode::NodeUnreachable,
            Self::Person | Self::NeedsApproval | Self::Paused | Self::Agent { .. } => {
                ErrorCode::Conflict
            }
        }
    }
}

/// A wait for the reply to one message.
pub(super) struct Wait<'a> {
    person: &'a PersonArgs,
    local: &'a LocalArgs,
    /// The recipient's name.
    name: &'a str,
    /// The message's id, which changes when a queued message is sent.
    message_id: String,
    delay: Delay,
    next_status_at: Instant,
}

impl<'a> Wait<'a> {
    pub(super) fn new(person: &'a PersonArgs, local: &'a LocalArgs, sent: &'a SentOutput) -> Self {
        let delay = if sent.state == Receipt::Queued {
            Delay::Queued
        } else if sent.to.id.caller_kind().is_person() {
            Delay::Person
        } else {
            Delay::Agent { status: sent.to.status, has_read: false }
        };
        let name = shown_name(&sent.to.id, &sent.to.name);
        let message_id = sent.message_id.clone();
        Self { person, local, name, message_id, delay, next_status_at: Instant::now() }
    }

    /// Returns the reply. Until then, prints each new reason for the delay to standard error.
    pub(super) async fn reply(
        mut self,
        timeout: Duration,
        out: &mut Out,
    ) -> Result<DirectMessage, Failure> {
        let outcome = tokio::time::timeout(timeout, Box::pin(self.follow(out))).await;
        outcome.unwrap_or_else(|_elapsed| {
            let name = self.name;
            let seconds = timeout.as_secs();
            let why = self.delay.describe();
            let text = format!("no reply from {name} within {seconds}s: {why}");
            let id = &self.message_id;
            let hint = format!("do not send {id} again: `nexus inbox` shows a later reply");
            let error = ApiError::new(self.delay.code(), text).with_reason(Reason::TimedOut);
            Err(error.with_hint(Hint::text(hint)).into())
        })
    }

    async fn follow(&mut self, out: &mut Out) -> Result<DirectMessage, Failure> {
        let mut shown = "";
        loop {
            match self.poll().await {
                Ok(Some(reply)) => return Ok(reply),
                Ok(None) => {}
                Err(Failure::Refused(error)) if Exit::of(error.code) == Exit::NotReachable => {
                    self.delay = Delay::NodeUnreachable;
                }
                // A node that is behind does not find the message yet.
                Err(Failure::Refused(error))
                    if error.code.is_retryable() || error.code == ErrorCode::NotFound => {}
                Err(failure) => return Err(failure),
            }
            if shown != self.delay.describe() {
                shown = self.delay.describe();
                out.note(&format!("Waiting for {}: {shown}.", self.name));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns the reply if there is one, and otherwise updates the reason for the delay.
    async fn poll(&mut self) -> Result<Option<DirectMessage>, Failure> {
        let input = ReceiptsInput { message_id: Some(self.message_id.clone()), limit: 1 };
        let (mut list, result) = self.person.call::<Receipts>(self.local, &input).await?;
        let Some(receipt) = list.receipts.pop() else { return Ok(None) };
        self.message_id = receipt.message_id;
        if let Some(id) = receipt.answered_by {
            let input = ReadInput { message_id: Some(id), ..ReadInput::default() };
            let (mut read, _) = self.person.call::<Read>(self.local, &input).await?;
            return Ok(read.messages.pop().map(|reply| DirectMessage { again: false, ..reply }));
        }
        // After the other reasons, the recipient may still return to the question by itself.
        if receipt.unanswered == Some(Unanswered::Ignored) {
            let text = format!("no reply from {}: it has ended its turn without one", self.name);
            let hint = Hint::text("ask again, or see `nexus inbox` for a later reply");
            return Err(ApiError::new(ErrorCode::Conflict, text).with_hint(hint).into());
        }
        if receipt.state == Receipt::Refused {
            let why = receipt.note.unwrap_or_default();
            let text = format!("the queued message to {} failed: {why}", self.name);
            return Err(ApiError::new(ErrorCode::Conflict, text).into());
        }
        if result.contains_key("catchingUp") {
            self.delay = Delay::CatchingUp;
        } else if receipt.state == Receipt::Queued {
            self.delay = Delay::Queued;
        } else if result.get("stale") == Some(&Value::Bool(true)) {
            self.delay = Delay::NoMajority;
        } else if receipt.to.caller_kind().is_person() {
            self.delay = Delay::Person;
        } else if receipt.paused {
            self.delay = Delay::Paused;
        } else if self.next_status_at <= Instant::now() {
            self.delay = self.agent_delay(receipt.to, receipt.state).await?;
            self.next_status_at = Instant::now() + STATUS_INTERVAL;
        }
        Ok(None)
    }

    async fn agent_delay(&self, id: String, state: Receipt) -> Result<Delay, Failure> {
        let node = self.local.node()?;
        // The call is anonymous, because `peers` would register the person on this machine again.
        let call =
            ToolCall { tool: Peers::NAME.to_owned(), args: json!({}), ..ToolCall::default() };
        let result = Value::Object(node.call(&call).await?);
        let online: PeersOutput = serde_json::from_value(result).map_err(|error| {
            anyhow::Error::new(error).context("cannot read the node's response")
        })?;
        let peer = online.peers.iter().find(|peer| peer.id == id);
        let status = peer.map_or(Status::Offline, |peer| peer.status);
        // An agent that has just been woken has no waiter until its turn begins.
        let is_woken = status == Status::Idle && state == Receipt::Announced;
        let status = if is_woken { Status::Listening } else { status };
        let is_awake = !matches!(status, Status::Asleep | Status::Offline);
        if is_awake && !peers::needing_approval(&node, &[id]).await?.is_empty() {
            return Ok(Delay::NeedsApproval);
        }
        Ok(Delay::Agent { status, has_read: state == Receipt::Seen })
    }
}

/// Marks a reply as read, if it is the only unread message.
pub(super) async fn mark_read(
    person: &PersonArgs,
    local: &LocalArgs,
    reply_id: &str,
    out: &mut Out,
) -> Result<(), Failure> {
    let by_id = ReadInput { message_id: Some(reply_id.to_owned()), ..ReadInput::default() };
    if person.call::<Read>(local, &by_id).await?.0.remaining != 1 {
        return Ok(());
    }
    let oldest = ReadInput { count: 1, ..ReadInput::default() };
    let (read, _) = person.call::<Read>(local, &oldest).await?;
    // If the reply was just read elsewhere, this took another message, which must not be lost.
    for other in read.messages.iter().filter(|message| message.message_id != reply_id) {
        let name = shown_name(&other.from.id, &other.from.name);
        out.note(&format!("Message {} from {name}:", other.message_id));
        other.text.lines().for_each(|line| out.note(&format!("  {line}")));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timeout_has_the_exit_code_of_its_reason() {
        for (delay, exit) in [
            (Delay::NeedsApproval, Exit::Failed),
            (Delay::Agent { status: Status::Asleep, has_read: false }, Exit::Failed),
            (Delay::NodeUnreachable, Exit::NotReachable),
            (Delay::Queued, Exit::Unavailable),
            (Delay::NoMajority, Exit::Unavailable),
        ] {
            assert_eq!(Exit::of(delay.code()), exit, "{delay:?}");
        }
    }
}
