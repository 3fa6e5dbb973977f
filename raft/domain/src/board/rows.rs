//! What the board keeps.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};

use crate::command::board::Evidence;
use crate::command::tasks::TaskStatus;
use crate::entry::NodeId;

/// Where a task is on the board.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum Stage {
    /// Its risk is high, and no person has confirmed it.
    #[n(0)]
    #[default]
    Unconfirmed,
    /// A task on which it depends is not done.
    #[n(1)]
    Waiting,
    /// It can be claimed, and is handed out.
    #[n(2)]
    Ready,
    /// Its owner works on it.
    #[n(3)]
    InProgress,
    /// It was handed in.
    #[n(4)]
    Review,
    /// A person has to assign or cancel it.
    #[n(5)]
    Escalated,
    /// It was accepted.
    #[n(6)]
    Done,
    /// It was called off.
    #[n(7)]
    Cancelled,
}

impl Stage {
    /// Returns the status that it has as a task.
    #[must_use]
    pub fn status(self) -> TaskStatus {
        match self {
            Self::Unconfirmed | Self::Waiting | Self::Ready | Self::Escalated => {
                TaskStatus::Pending
            }
            Self::InProgress | Self::Review => TaskStatus::Running,
            Self::Done => TaskStatus::Completed,
            Self::Cancelled => TaskStatus::Cancelled,
        }
    }

    /// Returns how a sentence goes on that begins with the task.
    #[must_use]
    pub fn words(self) -> &'static str {
        match self {
            Self::Unconfirmed => "waits for a person to confirm it",
            Self::Waiting => "waits for the tasks on which it depends",
            Self::Ready => "is ready",
            Self::InProgress => "is in progress",
            Self::Review => "is in review",
            Self::Escalated => "waits for a person to assign or cancel it",
            Self::Done => "is done",
            Self::Cancelled => "is cancelled",
        }
    }

    /// Returns its number in keys. These numbers never change.
    pub(crate) fn number(self) -> u8 {
        match self {
            Self::Unconfirmed => 0,
            Self::Waiting => 1,
            Self::Ready => 2,
            Self::InProgress => 3,
            Self::Review => 4,
            Self::Escalated => 5,
            Self::Done => 6,
            Self::Cancelled => 7,
        }
    }
}

/// What the board knows of a task.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Work {
    /// Where it is.
    #[n(0)]
    pub stage: Stage,
    /// By what it is accepted.
    #[n(1)]
    pub criteria: Vec<String>,
    /// Who does it, did it, or is to do it.
    #[n(2)]
    pub owner: Option<String>,
    /// Who was named to accept it.
    #[n(3)]
    pub approver: Option<String>,
    /// The tasks on which it depends.
    #[n(4)]
    pub needs: Vec<u64>,
    /// Whether its risk is high.
    #[n(5)]
    pub is_risky: bool,
    /// Whether a person has written or confirmed it: only then is an agent started for it.
    #[n(6)]
    pub is_vouched: bool,
    /// The name of the folder in which it is done; empty for any.
    #[n(7)]
    pub project: String,
    /// How many assignments there have been.
    #[n(8)]
    pub epoch: u64,
    /// How long its owner may show no progress.
    #[n(9)]
    pub lease_ticks: u64,
    /// When the lease ends, or the wait for the next owner or for the approver.
    #[n(10)]
    pub until_tick: Option<u64>,
    /// Whether that was put off because the cluster had stood still.
    #[n(11)]
    pub has_respite: bool,
    /// When the latest assignment began.
    #[n(12)]
    pub began_tick: u64,
    /// The same in milliseconds since 1970.
    #[n(13)]
    pub began_at: u64,
    /// Where an agent was started for it.
    #[n(14)]
    pub started: Option<Started>,
    /// Who has let it go, since a person last had a say.
    #[n(15)]
    pub former: Vec<String>,
    /// How often in a row it was handed in without evidence.
    #[n(16)]
    pub refusals: u32,
    /// How often conversations have returned it, since a person last had a say.
    #[n(17)]
    pub returns: u32,
    /// How often it came to review.
    #[n(18)]
    pub deliveries: u32,
    /// In review: who is asked; else any person is.
    #[n(19)]
    pub reviewer: Option<String>,
    /// Why a person has to look at it.
    #[n(20)]
    pub trouble: Option<String>,
    /// Why it was accepted or cancelled.
    #[n(21)]
    pub reason: Option<String>,
    /// The date that was promised last.
    #[n(22)]
    pub promise: Option<Promise>,
    /// After how many tokens a person is asked.
    #[n(23)]
    pub tokens_max: Option<u64>,
    /// What earlier assignments have cost, as far as programs wrote it down.
    #[n(24)]
    pub earlier_tokens: Option<u64>,
    /// What the latest has.
    #[n(25)]
    pub latest_tokens: Option<u64>,
    /// How long the assignments took that have ended.
    #[n(26)]
    pub worked_ticks: u64,
    /// The number of its newest step.
    #[n(27)]
    pub steps: u64,
    /// The commit from which its started agent began; another machine needs it after a move.
    #[n(28)]
    pub base: Option<String>,
}

impl Work {
    /// Returns what it has cost, if anything was written down.
    #[must_use]
    pub fn tokens(&self) -> Option<u64> {
        self.earlier_tokens.into_iter().chain(self.latest_tokens).reduce(u64::saturating_add)
    }

    /// Returns who is at work on it: its owner, and the machine that has started that.
    pub(crate) fn workers(&self) -> Vec<String> {
        if self.stage != Stage::InProgress {
            return Vec::new();
        }
        let machine = self.started.as_ref().map(|started| machine(started.node));
        self.owner.clone().into_iter().chain(machine).collect()
    }
}

/// Returns what a machine is called among workers; ids of conversations have no `/`.
pub(super) fn machine(node: NodeId) -> String {
    format!("node/{node}")
}

/// Where an agent is started for a task.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Started {
    /// The machine.
    #[n(0)]
    pub node: NodeId,
    /// Which of its offers.
    #[n(1)]
    pub project: String,
}

/// Something that was done with a task.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Step {
    /// When, milliseconds since 1970.
    #[n(0)]
    pub at: u64,
    /// By whom.
    #[n(1)]
    pub by: String,
    /// What.
    #[n(2)]
    pub did: Did,
    /// What was said about it.
    #[n(3)]
    pub text: String,
    /// What was handed in.
    #[n(4)]
    pub evidence: Option<Evidence>,
}

/// What was done with a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum Did {
    /// A person has let it begin.
    #[n(0)]
    Confirmed,
    /// It was given to somebody, or taken.
    #[n(1)]
    Assigned,
    /// Its owner has let it go, or the lease has ended.
    #[n(2)]
    Released,
    /// It was handed in without evidence.
    #[n(3)]
    Refused,
    /// It came to review.
    #[n(4)]
    HandedIn,
    /// It was not accepted.
    #[n(5)]
    Returned,
    /// It was.
    #[n(6)]
    Accepted,
    /// A person was asked.
    #[n(7)]
    Escalated,
    /// It was called off.
    #[n(8)]
    Cancelled,
    /// It was done, and is no more.
    #[n(9)]
    Reopened,
    /// A promise was made, or has ended.
    #[n(10)]
    Promised,
}

/// A date by which a task is to be handed in.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Promise {
    /// Who promises.
    #[n(0)]
    pub by: String,
    /// The date, milliseconds since 1970.
    #[n(1)]
    pub at: u64,
    /// What has become of it.
    #[n(2)]
    pub standing: Standing,
    /// When to look at it next.
    #[n(3)]
    pub alarm_at: Option<u64>,
    /// How often its maker was told that it is broken.
    #[n(4)]
    pub nags: u32,
}

/// What has become of a promise.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum Standing {
    /// Somebody was asked for it. That does not count yet.
    #[n(0)]
    Asked,
    /// It was given.
    #[n(1)]
    Confirmed,
    /// What was accepted had been handed in by then.
    #[n(2)]
    Kept,
    /// It had not.
    #[n(3)]
    Broken,
    /// It was never given, or the task was cancelled.
    #[n(4)]
    Void,
}

/// How the tasks of a conversation have ended.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct History {
    /// How many were accepted.
    #[n(0)]
    pub(crate) done: u32,
    /// How many were cancelled or escalated, or outlasted their lease.
    #[n(1)]
    pub(crate) failed: u32,
}
