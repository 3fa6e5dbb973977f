//! The handler for incoming calls: checks the sender, and dispatches to Raft or to the node.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt as _;
use futures::future::BoxFuture;
use nexus_domain::NodeId;
use nexus_domain::command::presence::NodeState;
use openraft::async_runtime::WatchReceiver as _;
use openraft::raft::{AppendEntriesRequest, TransferLeaderRequest};

use crate::core::Core;
use crate::jobs::conversion::old_releases::is_old_read;
use crate::messages::{
    Answer, Call, KIND_APPEND, KIND_APPLICATION, KIND_TOKEN, WireAppend, WireStreamAnswer, failed,
    failed_permanently,
};
use crate::peers::history::Sender;
use crate::snapshot::SnapshotFolder;
use crate::snapshot::manifest::Manifest;
use crate::snapshot::receive::Install;
use crate::transport::{
    ChannelBinding, Duplex, FrameReceiver, FrameSender, Handler, Lane, Peer, Refusal, code,
};
use crate::types::{TypeConfig, Vote};
use crate::wire::{InvalidMembership, WireError, WireVote, decode, encode};

/// The time that a signer waits to apply an admission before it issues the certificate.
const ADMISSION_TIMEOUT: Duration = Duration::from_secs(2);

/// An append request that is not passed to Raft.
#[derive(Debug, thiserror::Error)]
enum AppendRefused {
    #[error(transparent)]
    Undecodable(#[from] WireError),
    #[error(transparent)]
    Membership(#[from] InvalidMembership),
    /// The sender's identity or history is not acceptable.
    #[error("{}", .0.text)]
    Sender(#[from] Refusal),
    #[error("the cluster runs a newer nexus: run `nexus upgrade`")]
    Outdated,
}

/// A snapshot that would make openraft panic.
#[derive(Debug, thiserror::Error)]
enum UnfitSnapshot {
    #[error("snapshot: is newer than its sender's term")]
    NewerThanSender,
    #[error("snapshot: contradicts what is committed on this node")]
    ContradictsCommit,
}

/// Answers other members.
#[derive(Clone, Debug)]
pub(crate) struct Server {
    pub(crate) core: Arc<Core>,
}

impl Handler for Server {
    fn call(
        &self,
        from: &Peer,
        lane: Lane,
        request: Bytes,
    ) -> BoxFuture<'static, Result<Bytes, Refusal>> {
        let core = self.core.clone();
        let sender = Sender::from(&from.hello);
        let version = from.hello.state_version;
        let from = from.node;
        Box::pin(async move {
            // Checked for every call, because a copy of the sender may have started since it
            // connected.
            core.peers.check_connection(sender)?;
            let call: Call = decode(&request).map_err(|error| malformed(&error))?;
            check_sender(&call, from)?;

            let needs_same_rules = call.needs_same_rules() && !is_old_read(&call, version);
            let answer = match lane {
                _ if needs_same_rules && version != core.state.version() => other_version(&call),
                Lane::Log | Lane::Heartbeat | Lane::Snapshot
                    if !matches!(call, Call::Ping) && core.refuses_as_leader(from) =>
                {
                    failed(AppendRefused::Outdated)
                }
                Lane::Log | Lane::Heartbeat => core.raft_call(sender, call).await,
                Lane::Snapshot => core.snapshot_call(call).await,
                Lane::Rpc => core.member_call(from, call).await,
                // The streams of this lane are served before they get here.
                Lane::Relay => unexpected(&call),
            };
            Ok(encode(&answer))
        })
    }

    fn stream(&self, from: &Peer, lane: Lane, kind: u8, duplex: Duplex) -> BoxFuture<'static, ()> {
        let core = self.core.clone();
        let sender = Sender::from(&from.hello);
        let from = from.node;
        Box::pin(async move {
            if let Err(refusal) = core.peers.check_connection(sender) {
                tracing::debug!(from = from.0, "stream: {refusal}");
            } else if kind == KIND_APPEND && lane == Lane::Log {
                serve_append(&core, sender, duplex).await;
            } else if matches!(kind, KIND_APPLICATION | KIND_TOKEN) && lane == Lane::Snapshot {
                core.serve_stream(from, kind, duplex).await;
            } else {
                tracing::warn!(from = from.0, kind, "stream: of an unknown kind, closed");
            }
        })
    }

    fn join(
        &self,
        from: SocketAddr,
        binding: ChannelBinding,
        request: Bytes,
    ) -> BoxFuture<'static, Bytes> {
        let core = self.core.clone();
        Box::pin(async move { core.answer_join(from, binding, &request).await })
    }
}

fn malformed(error: &WireError) -> Refusal {
    Refusal::new(code::MALFORMED, format!("request: {error}"))
}

/// Refuses a message whose leader or candidate is not the node of the certificate. openraft
/// believes any vote, so a member could otherwise pose as the leader.
fn check_sender(call: &Call, from: NodeId) -> Result<(), Refusal> {
    let claimed = match call {
        Call::Append(append) => append.vote,
        Call::Vote(request) | Call::PreVote(request) => request.vote,
        Call::Transfer { from, .. } => *from,
        Call::Offer { vote, .. } | Call::Install { vote, .. } => *vote,
        Call::Chunk { .. }
        | Call::Propose(_)
        | Call::ProposeBatch(_)
        | Call::ReadIndex(_)
        | Call::DurableVote
        | Call::Status
        | Call::Admit(_)
        | Call::Addresses
        | Call::Certify { .. }
        | Call::Digest { .. }
        | Call::Sleep
        | Call::Stop
        | Call::HandOver
        | Call::AppointSigner
        | Call::Ping
        | Call::Ask(_)
        | Call::Applied
        | Call::DescribeSnapshot { .. }
        | Call::ReadChunk { .. }
        | Call::Key => return Ok(()),
    };
    check_vote(claimed, from)
}

fn check_vote(claimed: WireVote, from: NodeId) -> Result<(), Refusal> {
    if claimed.node == from {
        return Ok(());
    }
    let text = format!("node {from} claims to be node {}: dropped", claimed.node);
    Err(Refusal::new(code::NODE, text))
}

/// Answers a call that needs the same rules on both sides.
fn other_version(call: &Call) -> Answer {
    if matches!(call, Call::Propose(_)) {
        // Any failure would be final, or leave the outcome open. This answer keeps a message
        // queued.
        return Answer::NotLeader { leader: NodeId(0), maybe_written: false };
    }
    failed("the machines run different versions of nexus: run `nexus upgrade` on the older one")
}

impl Core {
    /// Returns whether a member may neither lead this node nor get its vote. An older one may only
    /// while too few voters are upgraded to convert the cluster.
    fn refuses_as_leader(&self, node: NodeId) -> bool {
        let versions = self.peers.versions();
        versions.is_older(node)
            && (versions.has_majority() || !self.progress.is_before_conversion())
    }

    /// Answers Raft's own messages.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "each lane has its own calls; any other is a protocol error"
    )]
    async fn raft_call(&self, sender: Sender, call: Call) -> Answer {
        let raft = self.raft();
        match call {
            Call::Append(append) => {
                let request = match self.accept_append(sender, append) {
                    Ok(request) => request,
                    Err(error) => return failed(error),
                };

                match raft.append_entries(request).await {
                    Ok(answer) => {
                        let reading = self.freshness.clock_reading();
                        let wall_millis = self.clock.wall_millis();
                        let portable = self.followers.is_portable(self.node);
                        let conflicts = Some(self.conflicts().reported(self.node));
                        Answer::Append(
                            answer.into(),
                            Some(reading),
                            Some(wall_millis),
                            Some(portable),
                            conflicts.filter(|all| !all.is_empty()),
                        )
                    }
                    Err(error) => failed(error),
                }
            }
            Call::DurableVote => Answer::DurableVote(self.durable_vote()),
            Call::Ping => self.answer_ping(),
            Call::Applied => Answer::Applied { index: self.applied() },
            Call::Vote(request) => match raft.vote(request.into_request(self.durable_vote())).await
            {
                Ok(answer) => answer.into(),
                Err(error) => failed(error),
            },
            Call::PreVote(request) => match raft.pre_vote(request.into_request(None)).await {
                Ok(answer) => {
                    if !answer.vote_granted {
                        metrics::counter!("nexus_pre_votes_refused_total").increment(1);
                    }
                    answer.into()
                }
                Err(error) => failed(error),
            },
            Call::Transfer { from, to, last } => {
                let request =
                    TransferLeaderRequest::<TypeConfig>::new(from.into(), to, last.map(Into::into));
                match raft.handle_transfer_leader(request).await {
                    Ok(Ok(())) => Answer::Transfer(None),
                    Ok(Err(error)) => Answer::Transfer(Some(error.to_string())),
                    Err(error) => failed(error),
                }
            }
            other => unexpected(&other),
        }
    }

    /// Checks an append request against this node's history, and records that its leader is alive.
    fn accept_append(
        &self,
        leader: Sender,
        append: WireAppend,
    ) -> Result<AppendEntriesRequest<TypeConfig>, AppendRefused> {
        let report = append.quorum;
        let request = append.into_request()?;
        let applied = self.progress.applied.borrow().id;
        if let Some(applied) = applied {
            self.peers.history.check_append(leader, &request, applied)?;
        }

        // Only after the check: a leader with another history must not count as a sign of life.
        self.reach.record_append(leader.node);
        self.reach.pauses().record_leader(request.vote.leader_id, tokio::time::Instant::now());
        if let Some(report) = report {
            self.freshness.take_report(report);
        }
        Ok(request)
    }

    /// Answers the calls of a snapshot transfer.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "each lane has its own calls; any other is a protocol error"
    )]
    async fn snapshot_call(self: &Arc<Self>, call: Call) -> Answer {
        let core = self.clone();
        match call {
            Call::DescribeSnapshot { from } => self.describe_snapshot(from).await,
            Call::ReadChunk { id, file, offset, length } => {
                self.read_chunk(&id, file, offset, length).await
            }
            Call::Offer { vote, manifest } => {
                if let Some(higher) = self.higher_vote(vote) {
                    return Answer::Installed { vote: higher };
                }
                if let Err(error) = self.snapshot_fits(&manifest, vote) {
                    return failed_permanently(error.to_string());
                }

                self.snapshots.receiver().record_offer();
                let own = self.snapshots.newest_folder();
                let id = manifest.id();
                let begin = move || core.snapshots.receiver().begin(manifest, own.as_ref());
                match self.blocking("snapshot-begin", begin).await {
                    Ok(missing) => Answer::OfferAccepted { id, missing },
                    Err(error) => failed(error),
                }
            }
            Call::Chunk { id, file, offset, bytes } => {
                self.snapshots.receiver().record_offer();
                let write = move || core.snapshots.receiver().chunk(&id, file, offset, &bytes);
                match self.blocking("snapshot-chunk", write).await {
                    Ok(()) => Answer::Written,
                    Err(error) => failed(error),
                }
            }
            Call::Install { id, vote } => self.answer_install(id, vote).await,
            other => unexpected(&other),
        }
    }

    /// Answers a request to install. A repeated one waits for the first, and gets the same answer.
    async fn answer_install(self: &Arc<Self>, id: String, vote: WireVote) -> Answer {
        let mut last = self.snapshots.receiver().lock_install().await;
        if let Some(same) = last.as_ref().filter(|last| last.id == id && last.requested == vote) {
            return Answer::Installed { vote: same.answered };
        }

        let answer = self.install(&id, vote.into()).await;
        if let Answer::Installed { vote: answered } = answer {
            *last = Some(Install { id, requested: vote, answered });
        }
        answer
    }

    /// Checks everything before openraft sees the snapshot, because its install must not fail
    /// (decision 13).
    async fn install(self: &Arc<Self>, id: &str, vote: Vote) -> Answer {
        let core = self.clone();
        let id = id.to_owned();
        let finish = move || {
            let folder = core.snapshots.receiver().finish(&id)?;
            let too_new = folder.verify(core.state.version())?;
            Ok((folder, too_new))
        };
        let folder = match self.blocking("snapshot-finish", finish).await {
            Ok((folder, None)) => folder,
            Ok((_unused, Some(text))) => {
                // The log that follows the snapshot would stop this node as well.
                tracing::error!("snapshot: {text}");
                self.progress.stop_node(&text);
                return failed_permanently(text);
            }
            Err(error) => return failed(error),
        };

        // Checked again, because this node may have committed more entries since the offer.
        if let Err(error) = self.snapshot_fits(folder.manifest(), vote.into()) {
            return failed_permanently(error.to_string());
        }
        match self.accept_snapshot(folder, vote).await {
            Ok(vote) => Answer::Installed { vote: vote.into() },
            Err(error) => failed(error),
        }
    }

    /// Gives a snapshot to openraft, and returns this node's vote once the snapshot's entries are
    /// on this disk.
    ///
    /// # Errors
    /// Fails if Raft has stopped, or the log cannot be synced.
    pub(crate) async fn accept_snapshot(
        &self,
        folder: SnapshotFolder,
        vote: Vote,
    ) -> io::Result<Vote> {
        let snapshot = openraft::Snapshot { meta: folder.manifest().meta()?, snapshot: folder };
        let answer = self.raft().install_full_snapshot(vote, snapshot).await;
        let answer = answer.map_err(io::Error::other)?;

        // openraft skips a snapshot of entries that it knows to be committed, and answers even if
        // they are not synced yet. The leader would count them as stored.
        self.log.flusher().all_on_disk().await?;
        Ok(answer.vote)
    }

    /// Rejects snapshots that would make openraft panic: one from beyond its sender's leadership,
    /// or one that contradicts the entries committed here.
    fn snapshot_fits(&self, manifest: &Manifest, vote: WireVote) -> Result<(), UnfitSnapshot> {
        let Some(last) = manifest.meta.last else { return Ok(()) };
        if (last.term, last.node) > (vote.term, vote.node) {
            return Err(UnfitSnapshot::NewerThanSender);
        }

        let metrics = self.raft().metrics();
        let committed = metrics.borrow_watched().local_committed;
        let contradicts = committed.is_some_and(|committed| {
            crate::types::LogId::from(last) > committed && last.index <= committed.index
        });
        if contradicts {
            return Err(UnfitSnapshot::ContradictsCommit);
        }
        Ok(())
    }

    /// Returns this node's vote if it is above the sender's, which tells the sender to step down.
    fn higher_vote(&self, theirs: WireVote) -> Option<WireVote> {
        let ours = self.raft().metrics().borrow_watched().vote;
        (ours > Vote::from(theirs)).then(|| ours.into())
    }

    /// Answers calls between members.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "each lane has its own calls; any other is a protocol error"
    )]
    pub(crate) async fn member_call(self: &Arc<Self>, from: NodeId, call: Call) -> Answer {
        self.followers.record_contact(from);
        match call {
            Call::Propose(bytes) => self.propose_forwarded(from, &bytes).await,
            Call::ProposeBatch(proposals) => self.propose_batch(from, &proposals).await,
            Call::ReadIndex(vote) => self.answer_read_index(from, vote).await,
            Call::Status => match self.leader_status() {
                Some(status) => Answer::Status(status),
                None => failed("this node is not the leader"),
            },
            Call::Admit(request) => Answer::Joined(self.admit_machine(request).await),
            Call::Addresses => {
                Answer::Addresses(self.peers.member_addresses(), self.peers.recorded_authority())
            }
            Call::Certify { node } => {
                // A node's id is the index of its admission, which may not have been applied here
                // yet.
                self.wait_applied(node.0, ADMISSION_TIMEOUT).await;
                self.certify(node).map_or_else(failed, Answer::Certificate)
            }
            Call::Digest { index, majority } => self.answer_digest(from, index, majority).await,
            Call::Sleep => self.record_leave(from, NodeState::Asleep).await,
            Call::Stop => self.record_leave(from, NodeState::Down).await,
            Call::HandOver => self.answer_handover(from).await,
            Call::AppointSigner => self.answer_signer_request(from).await,
            Call::Ping => self.answer_ping(),
            Call::Key => self.answer_key_request(from),
            Call::Ask(question) => self.answer_question(from, question).await,
            other => unexpected(&other),
        }
    }
}

fn unexpected(call: &Call) -> Answer {
    let name = format!("{call:?}");
    let name = name.split([' ', '(', '{']).next().unwrap_or_default().to_owned();
    failed_permanently(format!("{name} does not belong on this lane"))
}

/// Serves the append stream of a leader: requests in, answers out, in order.
async fn serve_append(core: &Arc<Core>, leader: Sender, duplex: Duplex) {
    let Duplex { sender, receiver } = duplex;
    let heard = core.clone();
    let requests = futures::stream::unfold(receiver, move |receiver| {
        let core = heard.clone();
        async move { next_append(&core, leader, receiver).await }
    });
    let answers = core.raft().stream_append(requests);
    answer_appends(answers, sender, leader.node).await;
}

/// Returns the stream's next request. `None` ends the stream, also for a request that is refused.
async fn next_append(
    core: &Core,
    leader: Sender,
    mut receiver: FrameReceiver,
) -> Option<(AppendEntriesRequest<TypeConfig>, FrameReceiver)> {
    let from = leader.node;
    let frame = match receiver.recv().await? {
        Ok(frame) => frame,
        Err(error) => {
            tracing::debug!(from = from.0, "append stream: {error}");
            return None;
        }
    };

    match accept_append_frame(core, leader, &frame) {
        Ok(request) => Some((request, receiver)),
        Err(AppendRefused::Outdated) => None,
        Err(error) => {
            tracing::warn!(from = from.0, "append stream: {error}");
            None
        }
    }
}

/// Decodes and checks one request of an append stream. The sender is checked for every request,
/// because a copy of its node may have started since the stream was opened.
fn accept_append_frame(
    core: &Core,
    leader: Sender,
    frame: &[u8],
) -> Result<AppendEntriesRequest<TypeConfig>, AppendRefused> {
    let append: WireAppend = decode(frame)?;
    check_vote(append.vote, leader.node)?;
    core.peers.check_connection(leader)?;
    if core.refuses_as_leader(leader.node) {
        return Err(AppendRefused::Outdated);
    }
    core.accept_append(leader, append)
}

/// Sends Raft's answers to the leader, until either side ends the stream.
async fn answer_appends<S, E>(answers: S, mut sender: FrameSender, from: NodeId)
where
    S: futures::Stream<Item = Result<openraft::raft::AppendResult<TypeConfig>, E>>,
    E: std::fmt::Display,
{
    let mut answers = std::pin::pin!(answers);
    while let Some(answer) = answers.next().await {
        let answer = match answer {
            Ok(answer) => answer,
            Err(error) => {
                tracing::warn!(from = from.0, "append stream: {error}");
                return;
            }
        };
        if let Err(error) = sender.send(encode(&WireStreamAnswer::from(answer))).await {
            tracing::debug!(from = from.0, "append stream: {error}");
            return;
        }
    }
    sender.finish();
}
