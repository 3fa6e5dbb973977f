//! Commands about decisions, from state version 5 on.

use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};

use super::Room;

/// What is to be decided, and how.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Motion {
    /// Whose members vote; in the global chat, everybody's.
    #[n(0)]
    pub room: Room,
    /// The question, on one line.
    #[n(1)]
    pub question: String,
    /// 2 to 10 answers.
    #[n(2)]
    pub options: Vec<String>,
    /// The one that holds if nobody decides; empty for the first.
    #[n(3)]
    pub default: String,
    /// How long the members have, and then a person.
    #[n(4)]
    pub ticks: u64,
    /// Which share of those present has to agree, 1 to 100.
    #[n(5)]
    pub percent: u32,
    /// By what to choose; may be empty.
    #[n(6)]
    pub criterion: String,
}

/// Commands about decisions. An option is given by its words, or by its number from 1.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum DecisionCommand {
    /// Asks those who are present.
    #[n(0)]
    Open(#[n(0)] Motion),
    /// Votes, once in a round.
    #[n(1)]
    Vote {
        /// Its number.
        #[n(0)]
        decision: u64,
        /// The round in which the caller was asked.
        #[n(1)]
        round: u32,
        /// For what.
        #[n(2)]
        option: String,
        /// The reason; may be empty.
        #[n(3)]
        why: String,
    },
    /// Decides without the votes. Only a person may.
    #[n(2)]
    Settle {
        /// Its number.
        #[n(0)]
        decision: u64,
        /// What holds.
        #[n(1)]
        option: String,
    },
    /// Begins another round of one that is decided.
    #[n(3)]
    Reopen {
        /// Its number.
        #[n(0)]
        decision: u64,
        /// What is known now that was not before.
        #[n(1)]
        evidence: String,
    },
}

impl DecisionCommand {
    /// Returns its name for logs, never its contents.
    pub(super) fn kind(&self) -> &'static str {
        match self {
            Self::Open(_) => "decision_open",
            Self::Vote { .. } => "decision_vote",
            Self::Settle { .. } => "decision_settle",
            Self::Reopen { .. } => "decision_reopen",
        }
    }
}
