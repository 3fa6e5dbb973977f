//! Commands about decisions.

use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};

use super::Room;

/// The question of a decision, and its voting rules.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Motion {
    /// The room whose members vote. In the global chat, everybody votes.
    #[n(0)]
    pub room: Room,
    /// The question, on one line.
    #[n(1)]
    pub question: String,
    /// 2 to 10 answers.
    #[n(2)]
    pub options: Vec<String>,
    /// The option that applies if no decision is made; empty for none.
    #[n(3)]
    pub default: String,
    /// The time that the members have to vote, and that a person has afterwards.
    #[n(4)]
    pub ticks: u64,
    /// The percentage of those present that must agree, 1 to 100.
    #[n(5)]
    pub percent: u32,
    /// The criterion for the choice; may be empty.
    #[n(6)]
    pub criterion: String,
}

/// Commands about decisions. An option is given by its text, or by its number from 1.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum DecisionCommand {
    /// Starts a vote among the members that are present.
    #[n(0)]
    Open(#[n(0)] Motion),
    /// Casts a vote. Each voter has one per round.
    #[n(1)]
    Vote {
        /// The decision's number.
        #[n(0)]
        decision: u64,
        /// The round in which the caller was asked.
        #[n(1)]
        round: u32,
        /// The option voted for.
        #[n(2)]
        option: String,
        /// The reason; may be empty.
        #[n(3)]
        why: String,
    },
    /// Decides without the votes. Only a person may do this.
    #[n(2)]
    Settle {
        /// The decision's number.
        #[n(0)]
        decision: u64,
        /// The chosen option.
        #[n(1)]
        option: String,
        /// The round that the person has read.
        #[n(2)]
        round: Option<u32>,
    },
    /// Begins another round of a decided decision.
    #[n(3)]
    Reopen {
        /// The decision's number.
        #[n(0)]
        decision: u64,
        /// The new information that justifies reopening.
        #[n(1)]
        evidence: String,
    },
}

impl DecisionCommand {
    /// Returns the command's name for logs, without its contents.
    pub(super) fn kind(&self) -> &'static str {
        match self {
            Self::Open(_) => "decision_open",
            Self::Vote { .. } => "decision_vote",
            Self::Settle { .. } => "decision_settle",
            Self::Reopen { .. } => "decision_reopen",
        }
    }
}
