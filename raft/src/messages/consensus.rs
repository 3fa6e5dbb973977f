//! Raft's own messages, and their conversions to and from openraft's types.

use minicbor::{Decode, Encode};
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, TransferLeaderRequest, VoteRequest,
    VoteResponse,
};

use super::{Answer, Call, WireQuorum};
use crate::types::TypeConfig;
use crate::wire::{InvalidMembership, WireEntry, WireLogId, WireVote};

/// An append request.
#[derive(Debug, Encode, Decode)]
pub(crate) struct WireAppend {
    #[n(0)]
    pub(crate) vote: WireVote,
    #[n(1)]
    prev: Option<WireLogId>,
    #[n(2)]
    commit: Option<WireLogId>,
    #[n(3)]
    entries: Vec<WireEntry>,
    /// The freshness of the leader's state. Field number 4 was never used.
    #[n(5)]
    pub(crate) quorum: Option<WireQuorum>,
}

impl WireAppend {
    /// Converts openraft's request.
    pub(crate) fn new(
        request: &AppendEntriesRequest<TypeConfig>,
        quorum: Option<WireQuorum>,
    ) -> Self {
        Self {
            vote: request.vote.into(),
            prev: request.prev_log_id.map(Into::into),
            commit: request.leader_commit.map(Into::into),
            entries: request.entries.iter().map(Into::into).collect(),
            quorum,
        }
    }

    /// Converts this back to openraft's request.
    ///
    /// # Errors
    /// Fails if it contains an invalid membership.
    pub(crate) fn into_request(
        self,
    ) -> Result<AppendEntriesRequest<TypeConfig>, InvalidMembership> {
        let entries: Result<Vec<_>, InvalidMembership> =
            self.entries.into_iter().map(WireEntry::into_entry).collect();
        Ok(AppendEntriesRequest {
            vote: self.vote.into(),
            prev_log_id: self.prev.map(Into::into),
            entries: entries?,
            leader_commit: self.commit.map(Into::into),
        })
    }
}

/// The answer to an append request.
#[derive(Clone, Copy, Debug, Encode, Decode)]
pub(crate) enum WireAppendAnswer {
    #[n(0)]
    Success,
    #[n(1)]
    Partial(#[n(0)] Option<WireLogId>),
    #[n(2)]
    Conflict,
    #[n(3)]
    HigherVote(#[n(0)] WireVote),
}

impl From<AppendResult<TypeConfig>> for WireAppendAnswer {
    /// A follower accepts a request as a whole, or not at all.
    fn from(answer: AppendResult<TypeConfig>) -> Self {
        match answer {
            Ok(_) => Self::Success,
            Err(AppendError::Conflict { .. }) => Self::Conflict,
            Err(AppendError::HigherVote(vote)) => Self::HigherVote(vote.into()),
        }
    }
}

impl WireAppendAnswer {
    /// Converts this to the result of `request`; `None` for a conflict at the beginning of the log,
    /// which cannot happen.
    pub(crate) fn into_result(
        self,
        request: &AppendEntriesRequest<TypeConfig>,
    ) -> Option<AppendResult<TypeConfig>> {
        Some(match self {
            Self::Success => Ok(request.last_log_id()),
            Self::Partial(id) => Ok(id.map(Into::into)),
            Self::Conflict => {
                Err(AppendError::Conflict { log_id: request.prev_log_id?, hint: None })
            }
            Self::HigherVote(vote) => Err(AppendError::HigherVote(vote.into())),
        })
    }
}

/// One answer on the append stream.
#[derive(Clone, Copy, Debug, Encode, Decode)]
pub(crate) enum WireStreamAnswer {
    #[n(0)]
    Matched(#[n(0)] Option<WireLogId>),
    #[n(1)]
    Conflict(#[n(0)] WireLogId),
    #[n(2)]
    HigherVote(#[n(0)] WireVote),
}

impl From<AppendResult<TypeConfig>> for WireStreamAnswer {
    fn from(answer: AppendResult<TypeConfig>) -> Self {
        match answer {
            Ok(id) => Self::Matched(id.map(Into::into)),
            Err(AppendError::Conflict { log_id, .. }) => Self::Conflict(log_id.into()),
            Err(AppendError::HigherVote(vote)) => Self::HigherVote(vote.into()),
        }
    }
}

impl From<WireStreamAnswer> for AppendResult<TypeConfig> {
    fn from(answer: WireStreamAnswer) -> Self {
        match answer {
            WireStreamAnswer::Matched(id) => Ok(id.map(Into::into)),
            WireStreamAnswer::Conflict(id) => {
                Err(AppendError::Conflict { log_id: id.into(), hint: None })
            }
            WireStreamAnswer::HigherVote(vote) => Err(AppendError::HigherVote(vote.into())),
        }
    }
}

/// A request for a vote.
#[derive(Clone, Copy, Debug, Encode, Decode)]
pub(crate) struct WireVoteRequest {
    #[n(0)]
    pub(crate) vote: WireVote,
    #[n(1)]
    last: Option<WireLogId>,
    /// True if the leader has handed over to the candidate. Voters then do not wait for the end of
    /// its lease, so a planned handover takes milliseconds.
    #[n(2)]
    leadership_transfer: bool,
}

impl From<VoteRequest<TypeConfig>> for WireVoteRequest {
    fn from(request: VoteRequest<TypeConfig>) -> Self {
        Self {
            vote: request.vote.into(),
            last: request.last_log_id.map(Into::into),
            leadership_transfer: request.leadership_transfer_from.is_some(),
        }
    }
}

impl WireVoteRequest {
    /// Converts this back to openraft's request, on a node whose vote is `own`.
    ///
    /// The frame does not say which leader has handed over, so a transfer ends the lease of any
    /// leader. That is safe, because no read relies on a lease.
    pub(crate) fn into_request(self, own: Option<WireVote>) -> VoteRequest<TypeConfig> {
        let mut request = VoteRequest::new(self.vote.into(), self.last.map(Into::into));
        request.leadership_transfer_from =
            if self.leadership_transfer { own.map(Into::into) } else { None };
        request
    }
}

impl From<VoteResponse<TypeConfig>> for Answer {
    fn from(answer: VoteResponse<TypeConfig>) -> Self {
        Self::Vote {
            vote: answer.vote.into(),
            granted: answer.vote_granted,
            last: answer.last_log_id.map(Into::into),
        }
    }
}

impl From<TransferLeaderRequest<TypeConfig>> for Call {
    fn from(request: TransferLeaderRequest<TypeConfig>) -> Self {
        Self::Transfer {
            from: (*request.from_leader()).into(),
            to: *request.to_node_id(),
            last: request.last_log_id().copied().map(Into::into),
        }
    }
}
