//! Local delivery: a queued direct message reaches a reader on this machine without a quorum.
//!
//! The message still goes to the log later. Its file records how far it was delivered, so that this
//! node neither announces nor returns the log's copy. Messages to rooms are never delivered early,
//! because only the log can apply a room's rate limit and loop protection.
//! `posting/local_reads.rs` reports each read to the log, for the other machines.

use nexus_domain::{Actor, Fault, NodeId, Read, Reply, requests};
use nexus_rt::boxed;
use serde::{Deserialize, Serialize};

use super::{End, Key, Outbox, OutboxError, QueuedMessage};

/// The delivery of a queued direct message on this machine.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LocalDelivery {
    /// The recipient's id.
    pub reader: String,
    /// The length of the text. It identifies the log's copy, as a recovered cluster can reuse ids.
    pub bytes: usize,
    /// The number of the queued message that this one answers.
    pub answers: Option<u64>,
    /// Set once the first line was shown to the reader.
    pub was_announced: bool,
    /// The last call that returned the message.
    pub read: Option<LocalRead>,
}

/// A call that returned a queued message to its reader.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LocalRead {
    /// The call's request id. A retry returns the message again.
    pub request_id: Option<String>,
    /// The reader's process; 0 if unknown.
    pub incarnation: u64,
    /// Set once the reader has confirmed the message.
    pub is_confirmed: bool,
    /// Set if the call has offered the message for the second time.
    #[serde(default)]
    pub is_repeated: bool,
}

impl QueuedMessage {
    /// Returns whether the recipient has read the message on this machine.
    pub fn was_read(&self) -> bool {
        self.local.as_ref().is_some_and(|local| local.read.is_some())
    }

    /// Returns the message's id in the log. The state can have it before the outbox has an outcome.
    ///
    /// # Errors
    /// A fault if the state cannot be read.
    pub fn logged_id(&self, state: &dyn Read, node: NodeId) -> Result<Option<u64>, Fault> {
        if let Some(End::Sent { message }) = self.end {
            return Ok(Some(message));
        }
        let generated = self.generated_id.as_ref().and_then(|id| id.open.as_deref());
        let request = nexus_raft::request_id(generated.unwrap_or(self.attempt_id()));
        let reply = requests::reply(state, &Actor::Caller(self.from.id.clone()), node, &request)?;
        Ok(if let Some(Reply::Sent { id, .. }) = reply { Some(id) } else { None })
    }
}

impl Outbox {
    /// Returns the direct messages to a reader, oldest first.
    pub fn addressed_to(&self, reader: &str) -> Vec<QueuedMessage> {
        self.lock().find(Key::To(reader.to_owned())).cloned().collect()
    }

    /// Returns the numbers of sent messages that were read here, and whether that is confirmed.
    pub(crate) fn sent_and_read(&self) -> Vec<(u64, bool)> {
        let read = |message: &QueuedMessage| {
            Some((message.number, message.local.as_ref()?.read.as_ref()?.is_confirmed))
        };
        self.lock().find(Key::SentAndRead).filter_map(read).collect()
    }

    /// Records that a message is about to be returned to its reader.
    ///
    /// # Errors
    /// If the file cannot be written. The message must not be returned then.
    #[boxed]
    pub async fn set_read(&self, number: u64, read: LocalRead) -> Result<(), OutboxError> {
        let change = move |message: &mut QueuedMessage| {
            if let Some(local) = &mut message.local {
                local.read = Some(read);
            }
        };
        self.change(number, change).await
    }

    /// Records that a reader's messages up to a number were announced.
    pub fn set_announced(&self, reader: &str, upto: u64) {
        let is_due = |message: &QueuedMessage| {
            message.number <= upto && message.local.iter().any(|local| !local.was_announced)
        };
        self.change_in_background(Key::To(reader.to_owned()), is_due, |message| {
            message.local.iter_mut().for_each(|local| local.was_announced = true);
        });
    }

    /// Confirms the messages of a reader that were returned, and whose number and read match.
    pub fn confirm_reads(&self, reader: &str, is_match: impl Fn(u64, &LocalRead) -> bool) {
        let is_due = |message: &QueuedMessage| {
            let read = message.local.as_ref().and_then(|local| local.read.as_ref());
            read.is_some_and(|read| is_match(message.number, read))
        };
        self.change_in_background(Key::Unconfirmed(reader.to_owned()), is_due, |message| {
            if let Some(LocalDelivery { read: Some(read), .. }) = &mut message.local {
                read.is_confirmed = true;
            }
        });
    }
}
