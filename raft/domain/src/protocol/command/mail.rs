//! Commands of direct messages. The actor is the sender or reader, or else a node.

use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};

use super::Confirmation;
use super::board::TimeSpec;
use crate::protocol::sealed::Sealed;

/// Commands of direct messages. A node never proposes `Send`, `Reply` or `Broadcast`: it turns them
/// into `SendSealed`. The logs of earlier releases have them.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum MailCommand {
    /// Sends a message to a conversation's inbox.
    #[n(0)]
    Send {
        /// A conversation's id, or the name of one that is not offline.
        #[n(0)]
        to: String,
        /// Its text, 1 to 32,000 characters.
        #[n(1)]
        text: String,
        /// True if the sender wants an answer.
        #[n(2)]
        expects_reply: bool,
        /// True if the message may wake the reader or hold its turn.
        #[n(3)]
        wake: bool,
        /// True if the sender wants to be notified once when the reader's turn ends.
        #[n(4)]
        notify_when_idle: bool,
        /// True if the sender says that it asks, whatever the text is.
        #[n(5)]
        is_question: Option<bool>,
    },
    /// Replies to a message that was sent to the caller.
    #[n(1)]
    Reply {
        /// The message's id.
        #[n(0)]
        message: u64,
        /// Its text, 1 to 32,000 characters.
        #[n(1)]
        text: String,
        /// True if the sender wants an answer.
        #[n(2)]
        expects_reply: bool,
        /// True if the message may wake the reader or hold its turn.
        #[n(3)]
        wake: bool,
        /// As in [`Self::Send`].
        #[n(4)]
        is_question: Option<bool>,
    },
    /// Takes the next unread messages.
    #[n(2)]
    Take {
        /// The maximum number of messages, 1 to 50; 0 only to confirm.
        #[n(0)]
        limit: u32,
        /// Set for a reader that confirms by itself.
        #[n(1)]
        confirmation: Option<Confirmation>,
        /// True if the read has waited so long that its client may have given it up.
        #[n(2)]
        is_late: Option<bool>,
    },
    /// Sends a copy of a message to every other agent that is online.
    #[n(50)]
    Broadcast {
        /// Its text, 1 to 32,000 characters.
        #[n(0)]
        text: String,
        /// The folder in or below which the recipients work; empty for all agents.
        #[n(1)]
        folder: String,
        /// True if the sender wants answers.
        #[n(2)]
        expects_reply: bool,
    },
    /// Records that a message was read from the proposing node's outbox.
    #[n(51)]
    MarkRead {
        /// The message's id.
        #[n(0)]
        message: u64,
        /// True if the reader was active again afterwards.
        #[n(1)]
        is_confirmed: bool,
    },
    /// Reports that an agent of the proposing node has ended its turn without an answer, although
    /// it was reminded.
    #[n(52)]
    Unanswered {
        /// The agent.
        #[n(0)]
        recipient: String,
        /// The asker.
        #[n(1)]
        asker: String,
        /// The question's message. Other questions stay open.
        #[n(2)]
        message: u64,
    },
    /// Reports the messages that notices have shown in full to an agent of the proposing node.
    #[n(53)]
    MarkShown {
        /// The agent.
        #[n(0)]
        reader: String,
        /// The ids of the messages, at most 50.
        #[n(1)]
        messages: Vec<u64>,
    },
    /// Reports that a person has prompted an agent of the proposing node, which restarts the count
    /// of loop protection.
    #[n(54)]
    Prompted {
        /// The agent.
        #[n(0)]
        agent: String,
    },
    /// Marks messages to the caller, who is a person, as read.
    #[n(55)]
    MarkSeen {
        /// The ids of the messages, at most 250.
        #[n(0)]
        messages: Vec<u64>,
    },
    /// Deletes the oldest messages of a thread of the caller, who is a person: at most 100.
    #[n(56)]
    Delete {
        /// The id of the other side.
        #[n(0)]
        with: String,
        /// The id after which no message is deleted.
        #[n(1)]
        upto: u64,
        /// True to delete the unread messages of the removed agent `with` instead, from all
        /// senders. The deletion stops at the first message that is in a person's thread.
        #[n(2)]
        is_abandoned: Option<bool>,
    },
    /// Sends, replies or broadcasts a sealed text.
    #[n(57)]
    SendSealed(#[n(0)] SealedMail),
    /// Replaces the texts of messages with boxes for the present owners of their sides.
    #[n(58)]
    Reseal {
        /// The id and the new box of each message, at most 200.
        #[n(0)]
        messages: Vec<(u64, Sealed)>,
    },
}

/// The address of a sealed message.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Destination {
    /// A conversation, as in [`MailCommand::Send`].
    #[n(0)]
    Peer(#[n(0)] String),
    /// The sender of this message, as in [`MailCommand::Reply`].
    #[n(1)]
    Answer(#[n(0)] u64),
    /// The agents in a folder, as in [`MailCommand::Broadcast`].
    #[n(2)]
    Folder(#[n(0)] String),
    /// The recipient of a reminder, as in [`super::ReminderCommand::Set`].
    #[n(3)]
    Reminder {
        /// The recipient, by name or id; the caller by default.
        #[n(0)]
        to: Option<String>,
        /// The due time.
        #[n(1)]
        at: TimeSpec,
    },
    /// The caller, as in [`super::bus::BusAction::Answer`]. That answer repeats a reminder's text.
    #[n(4)]
    BusAnswer,
}

/// A message whose text the state machine cannot read.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SealedMail {
    /// The address.
    #[n(0)]
    pub to: Destination,
    /// The text, once for each owner of a recipient. Its sender can open all boxes. A recipient
    /// without a box gets the first one, which is sealed again later.
    #[n(1)]
    pub boxes: Vec<Sealed>,
    /// The length of the plain text in bytes.
    #[n(2)]
    pub bytes: u64,
    /// True if the sender wants an answer.
    #[n(3)]
    pub expects_reply: bool,
    /// True if the text has a question mark, or the sender says that it asks.
    #[n(4)]
    pub is_question: bool,
    /// True if the message may wake the reader or hold its turn.
    #[n(5)]
    pub wake: bool,
    /// True if the sender wants to be notified once when the reader's turn ends.
    #[n(6)]
    pub notify_when_idle: bool,
}

impl MailCommand {
    /// Returns the command's name for logs, without its contents.
    pub(super) fn kind(&self) -> &'static str {
        match self {
            Self::Send { .. } => "mail_send",
            Self::Reply { .. } => "mail_reply",
            Self::Take { .. } => "mail_take",
            Self::Broadcast { .. } => "mail_broadcast",
            Self::MarkRead { .. } => "mail_mark_read",
            Self::Unanswered { .. } => "mail_unanswered",
            Self::MarkShown { .. } => "mail_mark_shown",
            Self::Prompted { .. } => "mail_prompted",
            Self::MarkSeen { .. } => "mail_mark_seen",
            Self::Delete { .. } => "mail_delete",
            Self::SendSealed(mail) => match mail.to {
                Destination::Peer(_) => "mail_send",
                Destination::Answer(_) => "mail_reply",
                Destination::Folder(_) => "mail_broadcast",
                Destination::Reminder { .. } => "reminder_set",
                Destination::BusAnswer => "bus_send",
            },
            Self::Reseal { .. } => "mail_reseal",
        }
    }
}
