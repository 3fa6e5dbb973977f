//! Commands about lessons and principles.

use alloc::string::String;

use minicbor::{Decode, Encode};
use nexus_ids::TaskId;

/// Commands about lessons and principles.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum PrincipleCommand {
    /// Records a lesson from a finished task.
    #[n(0)]
    Learn {
        /// The task's number.
        #[n(0)]
        task: TaskId,
        /// The lesson, on one line.
        #[n(1)]
        text: String,
    },
    /// Promotes a lesson to a principle, regardless of its number of source tasks. Only a person
    /// may do this.
    #[n(1)]
    Pin(#[n(0)] u64),
    /// Retires a principle until it is pinned again. Only a person may do this.
    #[n(2)]
    Retire(#[n(0)] u64),
}

impl PrincipleCommand {
    /// Returns the command's name for logs, without its contents.
    pub(super) fn kind(&self) -> &'static str {
        match self {
            Self::Learn { .. } => "principle_learn",
            Self::Pin(_) => "principle_pin",
            Self::Retire(_) => "principle_retire",
        }
    }
}
