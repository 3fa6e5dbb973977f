//! The reason why a run was started.

use serde::{Deserialize, Serialize};

/// The reason why a run was started. The node that runs it decides that, and never a client.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Purpose {
    /// A person or an agent has sent the prompt.
    Prompt,
    /// A worker runs an assignment of a task.
    Task {
        /// The task's number.
        task: u64,
        /// The assignment.
        epoch: u64,
        /// The SHA-256 of the task's comments that the prompt delivers.
        comments: String,
        /// True if the task is a parent, whose agent plans and summarizes.
        #[serde(default, skip_serializing_if = "crate::marks::is_false")]
        is_parent: bool,
    },
    /// A profile reviews a task's result.
    FirstReview {
        /// The task's number.
        task: u64,
    },
    /// A member takes its turn in a meeting.
    MeetingTurn,
    /// A profile answers a mention.
    Mention {
        /// The mention's number.
        mention: u64,
    },
    /// A purpose from a newer version of nexus.
    #[serde(other)]
    Other,
}

impl Purpose {
    /// Returns whether nexus has built the prompt. It then quotes others, and may be longer.
    #[must_use]
    pub fn has_built_prompt(&self) -> bool {
        *self != Self::Prompt
    }
}
