//! The leader's end of an append stream, with one of openraft's requests in flight at a time.
//!
//! Entries that arrive while the follower syncs are sent together in the next request. The follower
//! could not sync them any earlier, and one large request costs much less than many small ones.
//!
//! # Rationale
//!
//! No request is taken from openraft while an earlier one is unanswered. A commit notice is the
//! exception, because openraft never gets its answer: waiting for it would add a round trip to the
//! next write.
//!
//! Requests are taken by openraft's own task, not by a job. All request streams to a follower share
//! one position, so a job that outlived its stream could take the requests of the next stream.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::Stream;
use openraft::errors::{NetworkError, RPCError, Timeout};
use openraft::raft::{AppendEntriesRequest, AppendResult};
use tokio::sync::Notify;

use crate::conversion::converts_to;
use crate::messages::{WireAppend, WireStreamAnswer};
use crate::network::commit_notice::Coalesced;
use crate::peers::raft_view::RaftView;
use crate::store::log::entry_bytes;
use crate::transport::{Duplex, FrameReceiver, FrameSender};
use crate::types::{LogId, TypeConfig};
use crate::wire::{decode, encode_with_capacity};

/// The timeout for an answer, without the time to send the request. An fsync on a slow disk takes
/// seconds.
pub(super) const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);
/// The slowest rate at which a request may travel: 64 Kibit/s. The transport detects a dead link by
/// itself, within seconds.
const BYTES_PER_SECOND_MIN: usize = 8 << 10;

type Request = AppendEntriesRequest<TypeConfig>;
type Answer = Result<AppendResult<TypeConfig>, RPCError<TypeConfig>>;

/// An open append stream to one follower.
#[derive(Debug)]
pub(super) struct AppendStream<S> {
    requests: Coalesced<S>,
    sender: FrameSender,
    answers: Answers,
    /// The last entry that the follower has acknowledged on this stream.
    acknowledged: Option<LogId>,
    /// Signals that a caller on the follower waits for a commit notice.
    urgent: Arc<Notify>,
    raft: RaftView,
    /// The follower's state version.
    version: u32,
}

impl<S: Stream<Item = Request> + Unpin> AppendStream<S> {
    pub(super) fn new(
        requests: S,
        duplex: Duplex,
        urgent: Arc<Notify>,
        raft: RaftView,
        version: u32,
    ) -> Self {
        let Duplex { sender, receiver } = duplex;
        let requests = Coalesced::new(requests, urgent.clone());
        let answers = Answers { receiver, ignored: 0 };
        Self { requests, sender, answers, acknowledged: None, urgent, raft, version }
    }

    /// Sends the next request and returns its answer; `None` if either side has ended the stream.
    /// `timeout` describes the error for a request that stays unanswered.
    pub(super) async fn next(&mut self, timeout: &Timeout<TypeConfig>) -> Option<Answer> {
        // Pass commit notices on without waiting, until a request comes whose answer matters.
        let request = loop {
            let request = tokio::select! {
                biased;
                // No answer is due, so this is the end of the stream or an error.
                ended = self.answers.next() => return ended.filter(Result::is_err),
                request = self.requests.next() => request?,
            };
            if commits_for_later_leader(&request) {
                return None;
            }
            // A follower that lacks this entry accepts no later one either.
            if request.entries.iter().any(|entry| converts_to(entry) > Some(self.version)) {
                return Some(Err(super::outdated()));
            }
            if needs_answer(&request, self.acknowledged) {
                break request;
            }
            if let Err(error) = self.send(frame_of(&request)).await {
                return Some(Err(error));
            }
            self.answers.ignored += 1;
        };

        // A large request gets more time, or a slow link could never deliver it.
        let frame = frame_of(&request);
        let seconds = u64::try_from(frame.len() / BYTES_PER_SECOND_MIN).unwrap_or_default();
        let limit = ANSWER_TIMEOUT.saturating_add(Duration::from_secs(seconds));
        let answer = tokio::time::timeout(limit, self.exchange(request, frame)).await;
        if let Ok(Some(Ok(Ok(matching)))) = &answer {
            self.acknowledged = *matching;
        }
        answer.unwrap_or_else(|_elapsed| {
            Some(Err(RPCError::Timeout(Timeout { timeout: limit, ..timeout.clone() })))
        })
    }

    /// Sends a request and waits for its answer. Meanwhile it sends urgent commit notices, which
    /// would otherwise wait for the follower's disk.
    async fn exchange(&mut self, request: Request, frame: Bytes) -> Option<Answer> {
        if let Err(error) = self.send(frame).await {
            return Some(Err(error));
        }

        // A notice continues where the request ends. The follower answers in order, so the answers
        // to these notices come after the one that is awaited here.
        let last = request.entries.last().map(|entry| entry.log_id).or(request.prev_log_id);
        let mut notice = Request { prev_log_id: last, entries: Vec::new(), ..request };
        let mut notices = 0;
        let mut is_notice_owed = false;
        loop {
            tokio::select! {
                biased;
                answer = self.answers.next() => {
                    self.answers.ignored = notices;
                    if is_notice_owed {
                        self.urgent.notify_one();
                    }
                    return answer;
                }
                () = self.urgent.notified() => {}
            }

            let committed = self.raft.with_metrics(|metrics| metrics.local_committed).flatten();
            // The metrics may describe a later leader already.
            let committed = committed.filter(|id| id.leader_id == notice.vote.leader_id);
            // They may also lack the awaited commit yet. Then the next notice must not be delayed.
            is_notice_owed = committed <= notice.leader_commit;
            if !is_notice_owed {
                notice.leader_commit = committed;
                if let Err(error) = self.send(frame_of(&notice)).await {
                    return Some(Err(error));
                }
                notices += 1;
            }
        }
    }

    async fn send(&mut self, frame: Bytes) -> Result<(), RPCError<TypeConfig>> {
        self.sender.send(frame).await.map_err(|error| RPCError::Network(NetworkError::new(&error)))
    }
}

fn frame_of(request: &Request) -> Bytes {
    let bytes = request.entries.iter().map(entry_bytes).sum();
    encode_with_capacity(&WireAppend::new(request, None), bytes)
}

/// Returns whether the answer to a request can tell openraft more than `acknowledged` did.
fn needs_answer(request: &Request, acknowledged: Option<LogId>) -> bool {
    !request.entries.is_empty() || acknowledged.is_none() || request.prev_log_id != acknowledged
}

/// Returns whether a request names a commit of a later leader than its sender.
///
/// openraft reads the commit after it has checked that it still leads. With such a request, the
/// follower would apply entries that the later leader has replaced.
fn commits_for_later_leader(request: &Request) -> bool {
    request.leader_commit.is_some_and(|commit| commit.leader_id > request.vote.leader_id)
}

/// The follower's answers to openraft's requests.
#[derive(Debug)]
struct Answers {
    receiver: FrameReceiver,
    /// The number of upcoming answers that belong to commit notices.
    ignored: usize,
}

impl Answers {
    /// Returns the next answer, or `None` at the end of the stream. Cancel safe.
    async fn next(&mut self) -> Option<Answer> {
        loop {
            let frame = match self.receiver.recv().await? {
                Ok(frame) => frame,
                Err(error) => return Some(Err(RPCError::Network(NetworkError::new(&error)))),
            };
            if self.ignored > 0 {
                self.ignored -= 1;
                continue;
            }
            return Some(match decode::<WireStreamAnswer>(&frame) {
                Ok(answer) => Ok(answer.into()),
                Err(error) => Err(super::network_error(format!("answer: {error}"))),
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{LogEntry, Payload, Vote, log_id};
    use nexus_domain::NodeId;

    #[test]
    fn only_a_notice_after_acknowledged_entries_needs_no_answer() {
        let earlier = Some(log_id(2, NodeId(2), 8));
        let last = Some(log_id(2, NodeId(2), 9));
        let mut request = Request {
            vote: Vote::new_committed(2, NodeId(2)),
            prev_log_id: last,
            entries: Vec::new(),
            leader_commit: last,
        };
        assert!(!needs_answer(&request, last));
        assert!(needs_answer(&request, None) && needs_answer(&request, earlier));
        request
            .entries
            .push(LogEntry { log_id: log_id(2, NodeId(2), 10), payload: Payload::Blank });
        assert!(needs_answer(&request, last));
    }

    #[test]
    fn commit_of_a_later_leader_is_detected() {
        let notice = |commit| Request {
            vote: Vote::new_committed(2, NodeId(2)),
            prev_log_id: Some(log_id(2, NodeId(2), 9)),
            entries: Vec::new(),
            leader_commit: commit,
        };
        assert!(!commits_for_later_leader(&notice(None)));
        assert!(!commits_for_later_leader(&notice(Some(log_id(1, NodeId(3), 5)))));
        assert!(!commits_for_later_leader(&notice(Some(log_id(2, NodeId(2), 9)))));
        assert!(commits_for_later_leader(&notice(Some(log_id(2, NodeId(3), 8)))));
        assert!(commits_for_later_leader(&notice(Some(log_id(3, NodeId(1), 8)))));
    }
}
