//! Commands about lessons and principles, from state version 5 on.

use alloc::string::String;

use minicbor::{Decode, Encode};

/// Commands about lessons and principles.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum PrincipleCommand {
    /// Records a lesson from a finished task.
    #[n(0)]
    Learn {
        /// Its number.
        #[n(0)]
        task: u64,
        /// The lesson, on one line.
        #[n(1)]
        text: String,
    },
    /// Makes a lesson a principle, however often it was seen. Only a person may.
    #[n(1)]
    Pin(#[n(0)] u64),
    /// Takes one back, until it is pinned. Only a person may.
    #[n(2)]
    Retire(#[n(0)] u64),
}

impl PrincipleCommand {
    /// Returns its name for logs, never its contents.
    pub(super) fn kind(&self) -> &'static str {
        match self {
            Self::Learn { .. } => "principle_learn",
            Self::Pin(_) => "principle_pin",
            Self::Retire(_) => "principle_retire",
        }
    }
}
