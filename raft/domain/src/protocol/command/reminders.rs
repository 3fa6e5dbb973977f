//! Commands about reminders.

use alloc::string::String;

use minicbor::{Decode, Encode};

use super::board::TimeSpec;

/// Commands about reminders.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum ReminderCommand {
    /// Schedules a reminder. A node never proposes this: it turns it into
    /// [`super::MailCommand::SendSealed`]. The logs of earlier releases have it.
    #[n(0)]
    Set {
        /// The recipient, by name or id; the caller by default.
        #[n(0)]
        to: Option<String>,
        /// The text.
        #[n(1)]
        text: String,
        /// The due time. A time in the past means immediately.
        #[n(2)]
        at: TimeSpec,
    },
    /// Cancels a pending reminder.
    #[n(1)]
    Cancel(#[n(0)] u64),
}

impl ReminderCommand {
    /// Returns the command's name for logs, without its contents.
    pub(super) fn kind(&self) -> &'static str {
        match self {
            Self::Set { .. } => "reminder_set",
            Self::Cancel(_) => "reminder_cancel",
        }
    }
}
