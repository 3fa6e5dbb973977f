//! Commands about retention. Only a person may send them.

use minicbor::{Decode, Encode};

/// The periods after which finished work is deleted, in days; 0 for off.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Periods {
    /// The period of finished tasks and of events, at most 90.
    #[n(0)]
    pub days: u32,
    /// The period of ended meetings, at most 365.
    #[n(1)]
    pub meeting_days: u32,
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
