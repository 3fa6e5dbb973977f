//! The stored state of a task's pull request.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};
use nexus_ids::CommitId;

use super::{Approved, PullStatus};
use crate::protocol::command::repos::Stored;
use crate::protocol::problem::Problem;

/// The state of a pull request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum PullRequestState {
    /// It waits for its merge.
    #[default]
    #[n(0)]
    Open,
    /// It was merged.
    #[n(1)]
    Merged,
    /// It was closed or deleted.
    #[n(2)]
    Closed,
}

/// A task's pull request.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct PullRequest {
    /// Its number on the forge.
    #[n(0)]
    pub number: u64,
    /// Its branch on origin.
    #[n(1)]
    pub branch: String,
    /// The commit that nexus pushed last.
    #[n(2)]
    pub tip: Stored,
    /// Its state.
    #[n(3)]
    pub state: PullRequestState,
    /// The number of times that feedback went to the agent since a person was last asked.
    #[n(4)]
    pub rounds: u32,
    /// The keys of that feedback.
    #[n(5)]
    pub seen: Vec<String>,
    /// A problem that only a person can fix.
    #[n(6)]
    pub problem: Option<Problem>,
    /// The log index at which that problem last changed.
    #[n(7)]
    pub problem_index: Option<u64>,
    /// The things for which it waits.
    #[n(8)]
    pub status: Option<PullStatus>,
    /// The feedback that has not been dealt with yet.
    #[n(9)]
    pub round: Option<FeedbackRound>,
    /// The approval of the last push, with the commits before and after that push.
    #[n(10)]
    pub published: Option<Box<Approved>>,
    /// The step with the answer that a person has approved together with a queued fix.
    #[n(11)]
    pub approved_step: Option<u64>,
    /// The approved answers that the forge may lack, oldest first.
    #[cbor(n(12), with = "crate::protocol::omitted", has_nil)]
    pub unposted: Vec<Unposted>,
    /// The number of turns that have published nothing.
    #[cbor(n(13), with = "crate::protocol::omitted", has_nil)]
    pub idle_turns: u32,
    /// True if it is followed while it is closed, even if its task is cancelled.
    #[cbor(n(14), with = "crate::protocol::omitted", has_nil)]
    pub outlives_task: bool,
}

impl PullRequest {
    /// Returns the keys of the feedback that has not been dealt with yet.
    #[must_use]
    pub fn open_keys(&self) -> &[String] {
        let count = self.round.as_ref().map_or(0, |round| round.key_count);
        let count = usize::try_from(count).unwrap_or(usize::MAX);
        self.seen.get(self.seen.len().saturating_sub(count)..).unwrap_or_default()
    }
}

/// Feedback that has gone to the agent.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct FeedbackRound {
    /// The number of its keys, which are the last ones of [`PullRequest::seen`].
    #[n(0)]
    pub key_count: u32,
    /// The step of the history that has its digest.
    #[n(1)]
    pub step: u64,
    /// True if it has used one of the rounds.
    #[n(2)]
    pub is_counted: bool,
}

/// An approved answer for a pull request.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Unposted {
    /// The step of the history that has the answer.
    #[n(0)]
    pub step: u64,
    /// The commit that was pushed with it, if any.
    #[n(1)]
    pub commit: Option<CommitId>,
}
