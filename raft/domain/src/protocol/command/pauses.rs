//! Commands that pause and resume all of a person's work.

use minicbor::{Decode, Encode};

/// Commands about the work of the person who sends them. Repeating one changes nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum PauseCommand {
    /// Pauses the person's tasks, meetings, schedules and automatic wake-ups.
    #[n(0)]
    Pause,
    /// Resumes them.
    #[n(1)]
    Resume,
}

impl PauseCommand {
    /// Returns the command's name for logs.
    pub(super) fn kind(self) -> &'static str {
        match self {
            Self::Pause => "pause_work",
            Self::Resume => "resume_work",
        }
    }
}
