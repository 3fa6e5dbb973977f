//! openraft's network over the transport: one object per target and lane.
//!
//! `append_stream` replicates the log, `commit_notice` coalesces messages that only announce a
//! commit, and `snapshots` sends snapshots. `followers` is the state that they share with the node.
//!
//! Every message that claims to come from a leader or candidate is checked where it arrives,
//! against the certificate of its sender: openraft would let any node claim any vote.
//!
//! A member with older rules would stop at a Convert entry or a migrated snapshot, so it gets
//! neither. After the conversion it gets only heartbeats, from which it knows whom to ask for the
//! status. openraft does not see their answers, so the member counts as offline.

mod append_stream;
mod commit_notice;
pub(crate) mod followers;
pub(crate) mod snapshots;

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use futures::{Stream, StreamExt as _};
use nexus_domain::NodeId;
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{
    NetworkError, RPCError, ReplicationClosed, StreamingError, Timeout, Unreachable,
};
use openraft::network::{RPCOption, RPCTypes, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::{EmptyNode, OptionalSend};
use tokio::time::Instant;

use crate::messages::{Answer, Call, KIND_APPEND, WireAppend};
use crate::network::append_stream::{ANSWER_TIMEOUT, AppendStream};
use crate::network::followers::Followers;
use crate::peers::clocks::Clocks;
use crate::peers::conflicts::Conflicts;
use crate::peers::freshness::Freshness;
use crate::peers::raft_view::RaftView;
use crate::peers::versions::Versions;
use crate::progress::Progress;
use crate::snapshot::{Snapshot, SnapshotFolder};
use crate::transport::{CallError, Lane, Transport};
use crate::types::{TypeConfig, Vote};
use crate::wire::{decode, encode};

/// The timeout for opening the append stream. A dial on a LAN takes milliseconds.
const OPEN_TIMEOUT: Duration = Duration::from_secs(2);

/// Creates the network objects.
#[derive(Clone, Debug)]
pub(crate) struct Factory {
    pub(crate) node: NodeId,
    pub(crate) transport: Arc<dyn Transport>,
    pub(crate) raft: RaftView,
    pub(crate) followers: Arc<Followers>,
    pub(crate) freshness: Arc<Freshness>,
    pub(crate) clocks: Arc<Clocks>,
    pub(crate) conflicts: Arc<Conflicts>,
    pub(crate) versions: Arc<Versions>,
    pub(crate) progress: Arc<Progress>,
}

impl RaftNetworkFactory<TypeConfig> for Factory {
    type Network = Network;

    async fn new_client(&mut self, target: NodeId, _node: &EmptyNode) -> Network {
        Network { factory: self.clone(), target, lane: Lane::Log }
    }

    async fn new_heartbeat_client(&mut self, target: NodeId, _node: &EmptyNode) -> Network {
        Network { factory: self.clone(), target, lane: Lane::Heartbeat }
    }

    async fn new_snapshot_client(&mut self, target: NodeId, _node: &EmptyNode) -> Network {
        Network { factory: self.clone(), target, lane: Lane::Snapshot }
    }
}

/// The connection to one target on one lane.
#[derive(Debug)]
pub(crate) struct Network {
    factory: Factory,
    target: NodeId,
    lane: Lane,
}

type Rpc = RPCError<TypeConfig>;

impl Network {
    /// Makes a short call. An answer that reports a failure becomes an error.
    async fn call(&self, call: &Call, kind: RPCTypes, timeout: Duration) -> Result<Answer, Rpc> {
        let request = encode(call);
        let answer = self.factory.transport.call(self.target, self.lane, request, timeout).await;
        if let Err(CallError::Refused { code, sent: true, .. }) = &answer {
            self.factory.conflicts.record_refusal(self.target, *code);
        }

        let bytes = answer.map_err(|error| self.rpc_error(&error, kind, timeout))?;
        let answer = decode(&bytes).map_err(|error| network_error(format!("answer: {error}")))?;
        if let Answer::Failed { text, .. } = answer {
            return Err(network_error(text));
        }
        Ok(answer)
    }

    /// Returns whether the target has older rules, and the cluster has been converted without it.
    fn is_left_behind(&self) -> bool {
        self.factory.versions.is_older(self.target) && !self.factory.progress.is_before_conversion()
    }

    /// Converts a transport error. openraft backs off after `Unreachable`.
    fn rpc_error(&self, error: &CallError, action: RPCTypes, timeout: Duration) -> Rpc {
        match error {
            CallError::Unreachable { .. } | CallError::Refused { sent: false, .. } => {
                RPCError::Unreachable(Unreachable::new(error))
            }
            CallError::TimedOut { .. } => RPCError::Timeout(Timeout {
                action,
                id: self.factory.node,
                target: self.target,
                timeout,
            }),
            CallError::Broken { .. } | CallError::Refused { .. } | CallError::TooLarge { .. } => {
                RPCError::Network(NetworkError::new(error))
            }
        }
    }

    async fn vote_call(
        &self,
        call: Call,
        timeout: Duration,
    ) -> Result<VoteResponse<TypeConfig>, Rpc> {
        let answer = self.call(&call, RPCTypes::Vote, timeout).await?;
        let Answer::Vote { vote, granted, last } = answer else { return Err(unexpected(&answer)) };
        Ok(VoteResponse::new(Vote::from(vote), last.map(Into::into), granted))
    }

    /// Sends each request as a short call. Used for heartbeats, whose streams have only one
    /// request.
    fn append_each<S>(
        &mut self,
        input: S,
        option: RPCOption,
    ) -> BoxStream<'_, Result<AppendResult<TypeConfig>, Rpc>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
    {
        let network = &*self;
        Box::pin(input.then(move |request| {
            let option = option.clone();
            async move { network.append_once(&request, &option).await }
        }))
    }

    /// Sends one append request as a short call, and records what its answer says of the follower.
    async fn append_once(
        &self,
        request: &AppendEntriesRequest<TypeConfig>,
        option: &RPCOption,
    ) -> Result<AppendResult<TypeConfig>, Rpc> {
        let quorum = self.factory.freshness.report_for(self.target);
        let call = Call::Append(WireAppend::new(request, quorum));

        let begun = Instant::now();
        let answer = self.call(&call, RPCTypes::AppendEntries, option.soft_ttl()).await;
        match &answer {
            Ok(_) => self.factory.followers.record_heartbeat(self.target, Some(begun.elapsed())),
            Err(RPCError::Timeout(_)) => self.factory.followers.record_heartbeat(self.target, None),
            Err(_) => {}
        }

        let answer = answer?;
        if self.is_left_behind() {
            return Err(outdated());
        }
        self.factory.followers.record_contact(self.target);
        let Answer::Append(result, reading, wall_millis, portable, conflicts) = answer else {
            return Err(unexpected(&answer));
        };

        if let Some(reading) = reading {
            self.factory.freshness.record_clock(self.target, reading);
        }
        if let Some(wall_millis) = wall_millis {
            self.factory.clocks.record(self.target, wall_millis);
        }
        self.factory.conflicts.record_relayed(self.target, conflicts);
        if let Some(portable) = portable {
            self.factory.followers.record_portable(self.target, portable);
        }

        result
            .into_result(request)
            .ok_or_else(|| network_error("conflict at the beginning of the log"))
    }

    /// Opens the long stream that replicates the log, and returns its answers.
    ///
    /// The first request is taken before the stream is opened: openraft's pause after an error is
    /// part of its request stream, and a call that fails without taking a request is repeated at
    /// once.
    async fn append_stream<S>(
        &self,
        mut input: S,
    ) -> Result<BoxStream<'static, Result<AppendResult<TypeConfig>, Rpc>>, Rpc>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
    {
        let Some(first) = input.next().await else {
            return Ok(Box::pin(futures::stream::empty()));
        };
        let input = futures::stream::iter([first]).chain(input);

        let opened =
            self.factory.transport.open(self.target, self.lane, KIND_APPEND, OPEN_TIMEOUT).await;
        let duplex = opened.map_err(|error| {
            self.factory.followers.record_unreachable(self.target);
            self.rpc_error(&error, RPCTypes::AppendEntries, OPEN_TIMEOUT)
        })?;

        // The member has connected by now, so its version is known.
        if self.is_left_behind() {
            return Err(outdated());
        }
        let version = self.factory.versions.of(self.target).unwrap_or_default();

        let urgent = self.factory.followers.commit_signal(self.target);
        let stream = AppendStream::new(input, duplex, urgent, self.factory.raft.clone(), version);
        let timeout = Timeout {
            action: RPCTypes::AppendEntries,
            id: self.factory.node,
            target: self.target,
            timeout: ANSWER_TIMEOUT,
        };

        // The stream ends after an error, a conflict or a higher vote. openraft then opens another
        // if it still leads.
        Ok(Box::pin(futures::stream::unfold(Some((stream, timeout)), |state| async move {
            let (mut stream, timeout) = state?;
            let answer = stream.next(&timeout).await?;
            let continues = matches!(&answer, Ok(Ok(_)));
            Some((answer, continues.then_some((stream, timeout))))
        })))
    }
}

/// Returns the error for a member that cannot take what it is due. openraft backs off after it.
fn outdated() -> Rpc {
    RPCError::Unreachable(Unreachable::from_string("the member runs an older nexus"))
}

fn network_error(text: impl ToString) -> Rpc {
    RPCError::Network(NetworkError::from_string(text))
}

fn unexpected(answer: &Answer) -> Rpc {
    let name = format!("{answer:?}");
    let name = name.split([' ', '(', '{']).next().unwrap_or_default();
    network_error(format!("answer: {name} was not expected"))
}

impl RaftNetworkV2<TypeConfig> for Network {
    type SnapshotData = SnapshotFolder;

    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<AppendResult<TypeConfig>, Rpc> {
        self.append_once(&rpc, &option).await
    }

    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, Result<AppendResult<TypeConfig>, Rpc>>, Rpc>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
    {
        Box::pin(async move {
            if self.lane == Lane::Heartbeat {
                return Ok(self.append_each(input, option));
            }
            let answers = self.append_stream(input).await?;
            let answers: BoxStream<'s, _> = answers;
            Ok(answers)
        })
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, Rpc> {
        self.vote_call(Call::Vote(rpc.into()), option.soft_ttl()).await
    }

    async fn pre_vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, Rpc> {
        self.vote_call(Call::PreVote(rpc.into()), option.soft_ttl()).await
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let transport = self.factory.transport.as_ref();
        let versions = &self.factory.versions;
        if versions.of(self.target).is_none() {
            // Any call connects, and so tells the member's version.
            let ping = transport.call(self.target, Lane::Rpc, encode(&Call::Ping), OPEN_TIMEOUT);
            let _connected = ping.await;
        }
        if versions.of(self.target) < Some(versions.own()) {
            return Err(outdated().into());
        }

        let kind = RPCTypes::InstallSnapshot;
        let sending = snapshots::send(transport, self.target, vote, &snapshot.snapshot);
        tokio::select! {
            biased;
            closed = cancel => Err(StreamingError::Closed(closed)),
            sent = sending => match sent {
                Ok(vote) => Ok(SnapshotResponse::new(vote)),
                Err(snapshots::SendError::Call(error)) => {
                    Err(self.rpc_error(&error, kind, snapshots::CHUNK_TIMEOUT).into())
                }
                Err(error) => Err(StreamingError::Network(NetworkError::new(&error))),
            },
        }
    }

    async fn transfer_leader(
        &mut self,
        req: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, Rpc> {
        let call = Call::from(req);
        let answer = self.call(&call, RPCTypes::TransferLeader, option.soft_ttl()).await?;
        let Answer::Transfer(refusal) = answer else { return Err(unexpected(&answer)) };
        match refusal {
            None => Ok(Ok(())),
            Some(text) => Err(network_error(text)),
        }
    }
}
