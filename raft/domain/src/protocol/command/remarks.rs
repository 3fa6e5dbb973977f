//! The facts that a worker adds to a submission for its reviewer.

use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};

/// The way in which an agent's turn has ended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum Outcome {
    /// The agent has changed files, and considers the work done.
    #[n(0)]
    #[default]
    Result,
    /// The agent has answered without changing a file.
    #[n(1)]
    Answer,
    /// The agent needs a reply to continue.
    #[n(2)]
    Question,
    /// The agent cannot do the task.
    #[n(3)]
    GaveUp,
}

/// The reason why a result or an answer does not count as finished work.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum Shortfall {
    /// The agent says that it has done only a part.
    #[n(0)]
    Partial,
    /// The agent did not say how its turn has ended, although it was asked again.
    #[n(1)]
    Unclear,
}

/// The outcome of a turn, and warnings about its result.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Remarks {
    /// The outcome. Only a result is checked.
    #[n(0)]
    pub outcome: Outcome,
    /// Sentences on deleted tests, work outside the commit, and the like.
    #[n(1)]
    pub warnings: Vec<String>,
    /// The hosts that the sandbox did not let the task reach.
    #[n(2)]
    pub refused_hosts: Vec<String>,
    /// Present if the work may be unfinished.
    #[n(3)]
    pub shortfall: Option<Shortfall>,
    /// True if the answer has replies for a pull request.
    #[n(4)]
    pub has_replies: Option<bool>,
    /// True if the agent says that it has nothing to report.
    #[n(5)]
    pub is_idle: Option<bool>,
}
