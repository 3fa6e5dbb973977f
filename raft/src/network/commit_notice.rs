//! Commit notices: append requests without entries, which only say how far the log is committed.
//!
//! A leader that writes one entry after another would send each follower two requests per write:
//! the entry, and then the notice that it is committed. The next entry can carry that notice, too.
//! So while writes follow each other closely, a notice is delayed briefly, unless a caller on that
//! follower is waiting for it. The notice of a lone write is sent at once: it may wake an agent.
//!
//! A quick series of single entries announces its commits only every few milliseconds. The follower
//! then applies several entries in one batch, which costs little more than applying one.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::stream::{Fuse, Stream, StreamExt as _};
use nexus_domain::NodeId;
use nexus_rt::lock;
use openraft::raft::AppendEntriesRequest;
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::types::{LogId, TypeConfig};

/// The delay of a notice: longer than a write takes when messages cost as much as the disk, and too
/// short for users to notice.
const NOTICE_WAIT: Duration = Duration::from_millis(2);
/// The time for which single entries withhold new commits, as a multiple of a notice's delay.
const WITHHOLD_FACTOR: u32 = 4;

type Request = AppendEntriesRequest<TypeConfig>;

/// The signal for each node by which its commit notice is sent immediately.
#[derive(Debug, Default)]
pub(crate) struct Notices {
    urgent: Mutex<BTreeMap<NodeId, Arc<Notify>>>,
}

impl Notices {
    /// Sends `node` its commit notice immediately, because a caller there is waiting for it.
    pub(crate) fn send_now(&self, node: NodeId) {
        self.signal_for(node).notify_one();
    }

    /// Returns the signal that a node needs its notice immediately.
    pub(crate) fn signal_for(&self, node: NodeId) -> Arc<Notify> {
        lock(&self.urgent).entry(node).or_default().clone()
    }
}

/// Requests to one follower, with notices merged into the entries that follow.
///
/// openraft counts acknowledgements by log id, not by request. So it does not miss a request that
/// was left out because the next one says the same and more.
#[derive(Debug)]
pub(crate) struct Coalesced<S> {
    input: Fuse<S>,
    urgent: Arc<Notify>,
    /// A request that was taken from `input` and not returned yet. Keeping it here makes
    /// [`Self::next`] cancel safe.
    next: Option<Request>,
    /// The delay of a notice; tests change it.
    wait: Duration,
    /// The time since which the stream has been ready for more entries.
    idle_since: Option<Instant>,
    /// True if the latest entries came within `wait` of `idle_since`: writes follow each other
    /// closely.
    is_busy: bool,
    /// The commit that was last passed on unchanged, and the time of that.
    announced: Option<(Option<LogId>, Instant)>,
}

impl<S: Stream<Item = Request> + Unpin> Coalesced<S> {
    pub(crate) fn new(input: S, urgent: Arc<Notify>) -> Self {
        Self {
            input: input.fuse(),
            urgent,
            next: None,
            wait: NOTICE_WAIT,
            idle_since: None,
            is_busy: false,
            announced: None,
        }
    }

    /// Returns the next request to send. Cancel safe: a dropped call loses nothing.
    pub(crate) async fn next(&mut self) -> Option<Request> {
        let idle_since = *self.idle_since.get_or_insert_with(Instant::now);
        let mut request = self.coalesce().await?;
        if !request.entries.is_empty() {
            self.is_busy = idle_since.elapsed() < self.wait;
            self.idle_since = None;
        }
        self.withhold_commit(&mut request);
        Some(request)
    }

    /// Replaces the commit of a single entry in a quick series by the one that was last announced.
    fn withhold_commit(&mut self, request: &mut Request) {
        // The commit of this entry causes another request, so nothing is withheld for long.
        let is_single_uncommitted = match request.entries.as_slice() {
            [entry] => request.leader_commit < Some(entry.log_id),
            _ => false,
        };
        let limit = self.wait.saturating_mul(WITHHOLD_FACTOR);
        match self.announced {
            Some((commit, at)) if self.is_busy && is_single_uncommitted && at.elapsed() < limit => {
                request.leader_commit = commit;
            }
            Some(_) | None => self.announced = Some((request.leader_commit, Instant::now())),
        }
    }

    /// Returns the next request. While writes follow closely, a notice first waits for a request
    /// that supersedes it.
    async fn coalesce(&mut self) -> Option<Request> {
        if self.next.is_none() {
            self.next = Some(self.input.next().await?);
        }

        let until = Instant::now() + self.wait;
        while let Some(request) = &self.next
            && request.entries.is_empty()
            && self.is_busy
        {
            let following = tokio::select! {
                biased;
                following = self.input.next() => following,
                () = self.urgent.notified() => break,
                () = tokio::time::sleep_until(until) => break,
            };
            match following {
                Some(following) if supersedes(&following, request) => self.next = Some(following),
                other => return std::mem::replace(&mut self.next, other),
            }
        }
        self.next.take()
    }
}

/// Returns whether `following` makes `request`, which has no entries, unnecessary.
fn supersedes(following: &Request, request: &Request) -> bool {
    following.vote == request.vote
        && following.prev_log_id == request.prev_log_id
        && following.leader_commit >= request.leader_commit
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;
    use openraft::EntryPayload;
    use tokio::time::timeout;

    use super::*;
    use crate::types::{LogEntry, Vote, log_id};

    /// Longer than any test may take, so a call that returns did not wait.
    const FOREVER: Duration = Duration::from_secs(600);
    const TIMEOUT: Duration = Duration::from_secs(30);

    /// A request of the leader of `term`, after the first entry.
    fn request(term: u64, commit: u64, entries: std::ops::Range<u64>) -> Request {
        let entry = |index| LogEntry {
            log_id: log_id(term, NodeId(1), index),
            payload: EntryPayload::Blank,
        };
        AppendEntriesRequest {
            vote: Vote::new_committed(term, NodeId(1)),
            prev_log_id: Some(log_id(1, NodeId(1), 1)),
            entries: entries.map(entry).collect(),
            leader_commit: Some(log_id(1, NodeId(1), commit)),
        }
    }

    /// Returns the requests that are sent, if openraft produces none after `requests`.
    async fn sent(requests: Vec<Request>, wait: Duration, urgent: bool) -> Vec<(u64, usize)> {
        let notices = Notices::default();
        let count = requests.len();
        let input = futures::stream::iter(requests).chain(futures::stream::pending());
        let signal = notices.signal_for(NodeId(2));
        let mut joined = Coalesced { wait, is_busy: true, ..Coalesced::new(input, signal) };
        let mut sent = Vec::new();
        if urgent {
            notices.send_now(NodeId(2));
        }
        for _ in 0..count {
            let next = match joined.next().now_or_never() {
                Some(next) => next,
                None if wait == FOREVER => break,
                None => timeout(TIMEOUT, joined.next()).await.expect("no request in time"),
            };
            let request = next.expect("the stream is open");
            sent.push((request.leader_commit.unwrap().index, request.entries.len()));
        }
        sent
    }

    #[tokio::test]
    async fn entries_carry_the_notice_before_them() {
        let requests = vec![request(1, 1, 0..0), request(1, 1, 2..4)];
        assert_eq!(sent(requests, FOREVER, false).await, [(1, 2)]);
    }

    #[tokio::test]
    async fn newer_notice_supersedes_older_one() {
        let requests = vec![request(1, 1, 0..0), request(1, 2, 0..0), request(1, 3, 2..3)];
        assert_eq!(sent(requests, FOREVER, false).await, [(3, 1)]);
    }

    #[tokio::test]
    async fn lone_notice_is_sent_eventually() {
        assert_eq!(sent(vec![request(1, 1, 0..0)], FOREVER, false).await, []);
        assert_eq!(sent(vec![request(1, 1, 0..0)], NOTICE_WAIT, false).await, [(1, 0)]);
    }

    #[tokio::test]
    async fn notice_is_delayed_only_while_writes_follow_closely() {
        for (wait, is_delayed) in [(FOREVER, true), (Duration::ZERO, false)] {
            let requests = [request(1, 1, 2..3), request(1, 2, 0..0)];
            let input = futures::stream::iter(requests).chain(futures::stream::pending());
            let mut joined = Coalesced { wait, ..Coalesced::new(input, Arc::default()) };
            assert_eq!(joined.next().await.unwrap().entries.len(), 1);
            assert_eq!(joined.is_busy, is_delayed);
            assert_eq!(joined.next().now_or_never().is_none(), is_delayed);
        }
    }

    #[tokio::test]
    async fn single_entries_withhold_the_commit_until_a_notice_follows() {
        let requests = vec![request(1, 1, 2..3), request(1, 2, 3..4), request(1, 3, 4..6)];
        assert_eq!(sent(requests, FOREVER, false).await, [(1, 1), (1, 1), (3, 2)]);
        let requests = vec![request(1, 1, 2..3), request(1, 2, 3..4), request(1, 3, 0..0)];
        assert_eq!(sent(requests, FOREVER, true).await, [(1, 1), (1, 1), (3, 0)]);
    }

    #[tokio::test]
    async fn committed_entry_carries_its_commit() {
        let requests = vec![request(1, 1, 2..3), request(1, 3, 3..4)];
        assert_eq!(sent(requests, FOREVER, false).await, [(1, 1), (3, 1)]);
    }

    #[tokio::test]
    async fn awaited_notice_is_sent_immediately() {
        assert_eq!(sent(vec![request(1, 1, 0..0)], FOREVER, true).await, [(1, 0)]);
    }

    #[tokio::test]
    async fn request_of_another_leadership_supersedes_no_notice() {
        let requests = vec![request(1, 1, 0..0), request(2, 1, 2..3)];
        assert_eq!(sent(requests, FOREVER, false).await, [(1, 0), (1, 1)]);
    }

    #[tokio::test]
    async fn end_of_stream_flushes_pending_notice() {
        let input = futures::stream::iter([request(1, 1, 0..0)]);
        let mut joined =
            Coalesced { wait: FOREVER, is_busy: true, ..Coalesced::new(input, Arc::default()) };
        assert!(joined.next().await.is_some());
        assert!(joined.next().await.is_none());
    }
}
