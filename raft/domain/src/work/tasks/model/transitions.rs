//! The stage changes of tasks with criteria.
//!
//! A row is the net change of one log entry. The replay fails if a task takes a step that no row
//! has, or if no task takes a row's usual step. The diagram in ARCHITECTURE.md is made from this
//! table.

use super::Stage::{
    self, Cancelled, Done, Escalated, InProgress, Merging, Ready, Review, Unconfirmed, Waiting,
};

/// A way into a stage.
#[derive(Clone, Copy, Debug)]
pub struct Transition {
    /// The stages before it. The diagram shows the first, which is the usual one.
    pub from: &'static [Stage],
    /// The stage after it.
    pub to: Stage,
    /// The usual cause, in a few words.
    pub cause: &'static str,
}

/// All transitions.
pub const TRANSITIONS: &[Transition] = &[
    Transition { from: &[Unconfirmed], to: Ready, cause: "confirmed" },
    Transition {
        from: &[Unconfirmed, Ready, InProgress, Review, Merging, Escalated, Done],
        to: Waiting,
        cause: "needs another task or an answer",
    },
    Transition { from: &[Waiting], to: Ready, cause: "dependencies done" },
    Transition {
        from: &[Ready, Unconfirmed, Waiting, Escalated],
        to: InProgress,
        cause: "assigned",
    },
    Transition {
        from: &[InProgress, Review, Merging, Done],
        to: Ready,
        cause: "needs another machine or owner",
    },
    Transition { from: &[InProgress], to: Review, cause: "submitted" },
    Transition { from: &[Review], to: InProgress, cause: "changes requested" },
    Transition { from: &[Review, InProgress, Escalated], to: Merging, cause: "approved" },
    Transition { from: &[Review], to: Done, cause: "approved, with nothing to land" },
    Transition { from: &[Merging], to: InProgress, cause: "conflict or failed check" },
    Transition {
        from: &[Merging, Waiting, Ready, InProgress, Escalated, Cancelled],
        to: Done,
        cause: "landed",
    },
    Transition { from: &[Done], to: InProgress, cause: "reopened" },
    Transition {
        from: &[InProgress, Unconfirmed, Waiting, Ready, Review, Merging, Done],
        to: Escalated,
        cause: "needs a person",
    },
    Transition { from: &[Escalated], to: Ready, cause: "reassigned" },
    Transition {
        from: &[Escalated, Unconfirmed, Waiting, Ready, InProgress, Review, Merging, Done],
        to: Cancelled,
        cause: "cancelled or purged",
    },
];
