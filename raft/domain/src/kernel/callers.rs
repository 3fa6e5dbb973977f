//! The stored record of a caller. Every command's context has that of its actor; the family
//! `conversations` writes them.

use alloc::string::String;

use minicbor::{Decode, Encode};
use nexus_ids::NodeId;

use crate::protocol::command::{Client, Status};

/// The stored record of a caller: a conversation or an instance.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct CallerRow {
    /// Its id, from its client.
    #[n(0)]
    pub id: String,
    /// The client that the conversation runs in.
    #[n(1)]
    pub client: Client,
    /// Its name; empty for an instance that is no peer. While it is offline, others may take it.
    #[n(2)]
    pub name: String,
    /// The title that its client shows; empty if unknown.
    #[n(3)]
    pub title: String,
    /// The title that it gave itself.
    #[n(4)]
    pub own_title: Option<String>,
    /// Its note.
    #[n(5)]
    pub note: String,
    /// Its working directory; empty if unknown.
    #[n(6)]
    pub cwd: String,
    /// The current status.
    #[n(7)]
    pub status: Status,
    /// Its home node.
    #[n(8)]
    pub home: NodeId,
    /// A number that identifies the caller's current process.
    #[n(9)]
    pub incarnation: u64,
    /// The time of the first registration, in milliseconds since 1970.
    #[n(10)]
    pub registered_at: u64,
    /// The time of the last activity, to the minute, in milliseconds since 1970.
    #[n(11)]
    pub last_active_at: u64,
    /// The same time, as a tick.
    #[n(12)]
    pub last_active_tick: u64,
    /// True if the conversation waits for messages at the end of its turns; `None` means false.
    #[cbor(n(13), with = "crate::protocol::omitted", has_nil)]
    pub listens: bool,
    /// For a person who has moved: the first permanent member that was their home.
    #[n(14)]
    pub first_home: Option<NodeId>,
    /// The person of whom this is only a second name.
    #[n(15)]
    pub alias_of: Option<String>,
    /// For a session that has replaced another one: the first session of their terminal.
    #[n(16)]
    pub first_session: Option<String>,
}

impl CallerRow {
    /// Returns the title to show: its own, or else its client's.
    #[must_use]
    pub fn shown_title(&self) -> &str {
        self.own_title.as_deref().unwrap_or(&self.title)
    }

    /// Returns an id that all sessions share which have replaced each other in one terminal.
    #[must_use]
    pub fn terminal(&self) -> &str {
        self.first_session.as_deref().unwrap_or(&self.id)
    }

    /// Returns whether it has a name and an inbox, and can take a stance in meetings.
    #[must_use]
    pub fn is_peer(&self) -> bool {
        self.client != Client::Instance || !self.name.is_empty()
    }

    /// Returns the name that it holds, unless it is offline.
    pub(crate) fn held_name(&self) -> Option<&str> {
        let holds = self.status != Status::Offline && !self.name.is_empty();
        holds.then_some(self.name.as_str())
    }
}
