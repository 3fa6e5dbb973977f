//! Commands of the chat.

use alloc::string::String;

use minicbor::{Decode, Encode};

/// The category of a chat message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum Category {
    /// No category.
    #[n(0)]
    None,
    /// A proposal.
    #[n(1)]
    Proposal,
    /// A decision.
    #[n(2)]
    Decision,
    /// A progress update.
    #[n(3)]
    Update,
    /// Casual conversation.
    #[n(4)]
    Chat,
    /// Reserved.
    #[n(5)]
    MeetingStart,
}

/// The room of a message.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub enum Room {
    /// The global chat.
    #[n(0)]
    Global,
    /// A meeting, by its id.
    #[n(1)]
    Meeting(#[n(0)] String),
}

/// A reader's statement of the messages that have reached it. See `conversation/chat/cursor.rs`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Confirmation {
    /// The reader has named no message.
    #[n(0)]
    Missing,
    /// The reader has all messages up to the one with this id; 0 if it has none.
    #[n(1)]
    Upto(#[n(0)] u64),
}

/// Commands of the chat; the actor is the sender or reader.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum ChatCommand {
    /// Posts a message.
    #[n(0)]
    Send {
        /// The room.
        #[n(0)]
        room: Room,
        /// Its text, 1 to 32,000 characters.
        #[n(1)]
        text: String,
        /// Its category.
        #[n(2)]
        category: Category,
    },
    /// Takes the next unread messages.
    #[n(1)]
    Take {
        /// The room.
        #[n(0)]
        room: Room,
        /// The maximum number of messages, 1 to 500.
        #[n(1)]
        limit: u32,
        /// Set for a reader that confirms by itself.
        #[n(2)]
        confirmation: Option<Confirmation>,
    },
    /// Removes the oldest messages of the global chat.
    #[n(2)]
    Prune {
        /// The number of messages, at least 1.
        #[n(0)]
        count: u64,
    },
    /// Removes all messages of the global chat.
    #[n(3)]
    Clear,
}

impl ChatCommand {
    /// Returns the command's name for logs, without its contents.
    pub(super) fn kind(&self) -> &'static str {
        match self {
            Self::Send { .. } => "chat_send",
            Self::Take { .. } => "chat_take",
            Self::Prune { .. } => "chat_prune",
            Self::Clear => "chat_clear",
        }
    }
}
