//! Commands about reminders, from state version 5 on.

use alloc::string::String;

use minicbor::{Decode, Encode};

use super::board::When;

/// Commands about reminders.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum ReminderCommand {
    /// Has a text sent later.
    #[n(0)]
    Set {
        /// To whom, by name or id; else to the caller.
        #[n(0)]
        to: Option<String>,
        /// The text.
        #[n(1)]
        text: String,
        /// When; a moment that is over means at once.
        #[n(2)]
        at: When,
    },
    /// Cancels one that is still to come.
    #[n(1)]
    Cancel(#[n(0)] u64),
}

impl ReminderCommand {
    /// Returns its name for logs, never its contents.
    pub(super) fn kind(&self) -> &'static str {
        match self {
            Self::Set { .. } => "reminder_set",
            Self::Cancel(_) => "reminder_cancel",
        }
    }
}
