//! Commands about retention. Only a person may send them.

use minicbor::{Decode, Encode};

/// The periods after which finished work is deleted, in days; 0 for off.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Periods {
    /// The period of finished tasks and of events.
    #[n(0)]
    pub days: u32,
    /// The period of ended meetings.
    #[n(1)]
    pub meeting_days: u32,
    /// The period of archived rooms.
    #[cbor(n(2), with = "crate::protocol::omitted", has_nil)]
    pub room_days: u32,
    /// The period of finished votes.
    #[cbor(n(3), with = "crate::protocol::omitted", has_nil)]
    pub vote_days: u32,
    /// The period of the earlier revisions of documents.
    #[cbor(n(4), with = "crate::protocol::omitted", has_nil)]
    pub revision_days: u32,
}

/// Commands about retention.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum RetentionCommand {
    /// Sets the periods. The first cleanup is a day later, which leaves time to undo a mistake.
    #[n(0)]
    Set(#[n(0)] Periods),
    /// Starts the daily cleanup now.
    #[n(1)]
    CleanUp,
}

impl RetentionCommand {
    /// Returns the command's name for logs.
    pub(super) fn kind(&self) -> &'static str {
        match self {
            Self::Set(_) => "retention_set",
            Self::CleanUp => "retention_clean_up",
        }
    }
}
