//! The stored state of a moderated meeting.

use alloc::string::String;

use minicbor::{Decode, Encode};

use crate::kernel::due::Due;
use crate::protocol::command::DueKind;

/// The question, the limits and the progress of a moderated meeting.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Agenda {
    /// The question; empty if the topic says it.
    #[n(0)]
    pub question: String,
    /// The time limit. It begins anew when the meeting is reopened.
    #[n(1)]
    pub ticks: u64,
    /// The tick at which the time is up.
    #[n(2)]
    pub until_tick: u64,
    /// The same time, in milliseconds since 1970, if the cluster keeps running.
    #[n(3)]
    pub until_at: u64,
    /// The tick of the next reminder, or else of the time limit; 0 once the meeting has ended.
    #[n(4)]
    pub timer: u64,
    /// The current step.
    #[n(5)]
    pub step: Step,
    /// The last message that asked members to act: a step's start, an invitation or a reminder.
    #[n(6)]
    pub asked: u64,
    /// The last message that was counted in `posts`.
    #[n(7)]
    pub counted: u64,
    /// The number of posts and objections by agents.
    #[n(8)]
    pub posts: usize,
    /// The number of rejected drafts.
    #[n(9)]
    pub drafts: usize,
    /// The limit that has ended the meeting.
    #[n(10)]
    pub limit: Limit,
    /// The time that remains, while the meeting is paused.
    #[n(11)]
    pub ticks_left: Option<u64>,
}

impl Agenda {
    /// Returns the timer of the meeting with this agenda.
    pub(crate) fn due(&self, meeting: &str) -> Due {
        Due { due: self.timer, kind: DueKind::Agenda, id: meeting.into(), generation: 1 }
    }
}

/// The steps of a meeting.
///
/// ```text
/// Positions → Drafting → Stances → the decision
///                ↑__________|  an objection
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub enum Step {
    /// Each required agent states its position.
    #[default]
    #[n(0)]
    Positions,
    /// One member writes a draft.
    #[n(1)]
    Drafting {
        /// The member's id.
        #[n(0)]
        by: String,
        /// The draft whose objections it has to resolve; 0 if there is none.
        #[n(1)]
        replaces: u64,
    },
    /// The required members endorse a draft, or object to it.
    #[n(2)]
    Stances {
        /// The draft's number.
        #[n(0)]
        draft: u64,
    },
}

impl Step {
    /// Returns the number of the draft that the step is about; 0 if there is none.
    #[must_use]
    pub fn draft(&self) -> u64 {
        match self {
            Self::Positions => 0,
            Self::Drafting { replaces: draft, .. } | Self::Stances { draft } => *draft,
        }
    }
}

/// A limit that ends a meeting without a decision.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum Limit {
    /// No limit was reached.
    #[default]
    #[n(0)]
    None,
    /// The time is up.
    #[n(1)]
    Time,
    /// Agents have posted too often.
    #[n(2)]
    Turns,
    /// Too many drafts were rejected.
    #[n(3)]
    Drafts,
}
