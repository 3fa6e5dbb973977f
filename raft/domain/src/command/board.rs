//! Commands of the board, from state version 5 on.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};

use super::Origin;
use super::tasks::Metadata;

/// A new task for the board.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Plan {
    /// What it is called.
    #[n(0)]
    pub title: String,
    /// What is to be done.
    #[n(1)]
    pub text: Option<String>,
    /// By what it is accepted: 1 to 20 lines.
    #[n(2)]
    pub criteria: Vec<String>,
    /// Who is to do it, by name or id; else it is handed out.
    #[n(3)]
    pub owner: Option<String>,
    /// Who accepts it, by name or id; else its author, or a person.
    #[n(4)]
    pub approver: Option<String>,
    /// The tasks that have to be done before.
    #[n(5)]
    pub needs: Vec<u64>,
    /// Whether a person has to confirm it before anybody begins.
    #[n(6)]
    pub is_risky: bool,
    /// The name of the folder in which it is done; empty for any.
    #[n(7)]
    pub project: String,
    /// The room or meeting to whose members it is handed out.
    #[n(8)]
    pub room: Option<String>,
    /// How long its owner may show no progress; else half an hour.
    #[n(9)]
    pub lease_ticks: Option<u64>,
    /// After how many tokens a person is asked.
    #[n(10)]
    pub tokens_max: Option<u64>,
    /// As for any task.
    #[n(11)]
    pub metadata: Option<Metadata>,
}

/// What shows that a task is done.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Evidence {
    /// The files that were made or changed.
    #[n(0)]
    pub files: Vec<String>,
    /// The changes.
    #[n(1)]
    pub diff: String,
    /// What tests or commands have printed, or the result itself.
    #[n(2)]
    pub output: String,
}

/// What somebody does with a task.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Move {
    /// Lets it begin, also with an agent that is started for it. Only a person may.
    #[n(0)]
    Confirm,
    /// Takes a ready one.
    #[n(1)]
    Claim,
    /// Begins the owner's lease anew.
    #[n(2)]
    Renew,
    /// Gives it back.
    #[n(3)]
    Release,
    /// Asks for its acceptance.
    #[n(4)]
    HandIn(#[n(0)] Evidence),
    /// Accepts what was handed in.
    #[n(5)]
    Accept,
    /// Has its owner work on it again.
    #[n(6)]
    Return,
    /// Gives it to somebody else.
    #[n(7)]
    Assign {
        /// To whom, by name or id; else it is handed out.
        #[n(0)]
        owner: Option<String>,
        /// Its new limit.
        #[n(1)]
        tokens_max: Option<u64>,
    },
    /// Replaces what it depends on.
    #[n(8)]
    Depend(#[n(0)] Vec<u64>),
    /// Calls it off.
    #[n(9)]
    Cancel,
    /// Has a done one worked on again.
    #[n(10)]
    Reopen,
    /// Promises a date, or asks somebody to.
    #[n(11)]
    Promise {
        /// Who promises, by name or id; else the caller.
        #[n(0)]
        by: Option<String>,
        /// The date; without one, the caller confirms what it was asked.
        #[n(1)]
        at: Option<When>,
    },
    /// Refuses to promise what the caller was asked.
    #[n(12)]
    Decline,
}

/// A moment. A repeated call must be the same command, so "in an hour" is worked out here.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct When {
    /// Milliseconds.
    #[n(0)]
    pub millis: u64,
    /// Whether they count from now, and not from 1970.
    #[n(1)]
    pub is_from_now: bool,
}

/// What a node has seen of the work on a task.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Sighting {
    /// Its owner has used a tool.
    #[n(0)]
    Progress,
    /// Nothing but what it has cost.
    #[n(1)]
    Cost,
    /// The agent that was started for it is this conversation.
    #[n(2)]
    Began(#[n(0)] String),
    /// That agent has ended its turn.
    #[n(3)]
    Ended {
        /// What it said last.
        #[n(0)]
        text: String,
        /// What it has left.
        #[n(1)]
        evidence: Evidence,
    },
    /// That agent did not get to the end.
    #[n(4)]
    Failed {
        /// The cause.
        #[n(0)]
        why: String,
        /// Whether somebody stopped it: then no other one is started.
        #[n(1)]
        was_stopped: bool,
    },
    /// Its worktree begins at this commit.
    #[n(5)]
    Prepared(#[n(0)] String),
}

/// A folder in which a machine starts agents for tasks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Offer {
    /// What tasks call it.
    #[n(0)]
    pub project: String,
    /// The repository.
    #[n(1)]
    pub folder: String,
    /// Which agent.
    #[n(2)]
    pub agent: String,
    /// None is started while so many work on that machine; 0 ends the offer.
    #[n(3)]
    pub most: u32,
    /// Whether they run commands without asking.
    #[n(4)]
    pub is_free: bool,
}

/// Commands of the board.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum BoardCommand {
    /// Creates a task.
    #[n(0)]
    Create(#[n(0)] Box<Plan>),
    /// Does something with one.
    #[n(1)]
    Move {
        /// Its number.
        #[n(0)]
        task: u64,
        /// The assignment that the caller means; refused if that is over.
        #[n(1)]
        epoch: Option<u64>,
        /// What the caller says about it.
        #[n(2)]
        text: String,
        /// What is done.
        #[n(3)]
        what: Move,
    },
    /// Tells of the work on one; from the node on which that is done.
    #[n(2)]
    Saw {
        /// Its number.
        #[n(0)]
        task: u64,
        /// The assignment.
        #[n(1)]
        epoch: u64,
        /// What that has cost so far, if its program has written it down.
        #[n(2)]
        tokens: Option<u64>,
        /// What was seen.
        #[n(3)]
        what: Sighting,
    },
    /// Lets the node through which a person says it start agents.
    #[n(3)]
    Offer(#[n(0)] Offer),
    /// Says after how many tokens a day that node gets no more tasks.
    #[n(4)]
    Limit(#[n(0)] Option<u64>),
    /// Says whether the day's tokens are used up; from the node itself.
    #[n(5)]
    Rest(#[n(0)] bool),
}

impl BoardCommand {
    /// Returns who may propose it.
    pub(super) fn origin(&self) -> Origin {
        match self {
            Self::Create(_) | Self::Move { .. } | Self::Offer(_) | Self::Limit(_) => Origin::Caller,
            Self::Saw { .. } | Self::Rest(_) => Origin::Member,
        }
    }

    /// Returns its name for logs, never its contents.
    pub(super) fn kind(&self) -> &'static str {
        match self {
            Self::Create(_) => "board_create",
            Self::Move { .. } => "board_move",
            Self::Saw { .. } => "board_saw",
            Self::Offer(_) => "board_offer",
            Self::Limit(_) => "board_limit",
            Self::Rest(_) => "board_rest",
        }
    }
}
