//! A self-test at every start: a refused pre-vote arrives as refused.
//!
//! openraft's default network silently grants every pre-vote. A network that did not implement the
//! call would disable the protection of the leader without any sign.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use nexus_domain::NodeId;
use nexus_rt::SystemClock;
use openraft::EmptyNode;
use openraft::network::{RPCOption, RaftNetworkFactory as _, RaftNetworkV2 as _};
use openraft::raft::VoteRequest;

use crate::messages::Answer;
use crate::network::Factory;
use crate::peers::clocks::Clocks;
use crate::peers::conflicts::Conflicts;
use crate::peers::freshness::Freshness;
use crate::peers::raft_view::RaftView;
use crate::peers::versions::Versions;
use crate::progress::Progress;
use crate::start::open::OpenError;
use crate::transport::{CallError, Duplex, Lane, Transport};
use crate::types::{Vote, log_id};
use crate::wire::{WireVote, encode};

fn nowhere(node: NodeId) -> CallError {
    CallError::Unreachable { node, cause: "this peer only votes".to_owned() }
}

/// A transport whose one peer refuses every vote.
#[derive(Debug)]
struct Refusing;

impl Transport for Refusing {
    fn call(
        &self,
        _to: NodeId,
        _lane: Lane,
        _request: Bytes,
        _limit: Duration,
    ) -> BoxFuture<'static, Result<Bytes, CallError>> {
        let vote = WireVote { term: 7, node: NodeId(2), committed: true };
        let answer = Answer::Vote { vote, granted: false, last: None };
        Box::pin(async move { Ok(encode(&answer)) })
    }

    fn open(
        &self,
        to: NodeId,
        _lane: Lane,
        _kind: u8,
        _limit: Duration,
    ) -> BoxFuture<'static, Result<Duplex, CallError>> {
        Box::pin(async move { Err(nowhere(to)) })
    }

    fn disconnect(&self, _to: NodeId) {}

    fn redial(&self, _to: NodeId) {}

    fn local_address(&self) -> Option<SocketAddr> {
        None
    }

    fn close(&self, _code: u32, _reason: &str) -> BoxFuture<'static, ()> {
        Box::pin(async {})
    }
}

/// Asks a peer that refuses all votes for a pre-vote.
///
/// # Errors
/// Fails if the network reports it as granted.
pub(crate) async fn pre_vote_can_be_refused() -> Result<(), OpenError> {
    let clock = Arc::new(SystemClock);
    let progress = Arc::new(Progress::new());
    let freshness = Freshness::new(NodeId(1), 1, clock, progress.clone(), RaftView::default());
    let transport = Arc::new(Refusing);
    let freshness = Arc::new(freshness);
    let clocks = Arc::new(Clocks::new(Arc::new(SystemClock)));
    let mut factory = Factory {
        node: NodeId(1),
        transport,
        raft: RaftView::default(),
        followers: Arc::default(),
        freshness,
        clocks,
        conflicts: Arc::new(Conflicts::new(Arc::new(SystemClock))),
        versions: Arc::new(Versions::new(nexus_domain::STATE_VERSION)),
        progress,
    };

    let mut network = factory.new_client(NodeId(2), &EmptyNode::new()).await;
    let request = VoteRequest::new(Vote::new(8, NodeId(1)), Some(log_id(7, NodeId(2), 1)));
    let option = RPCOption::new(Duration::from_secs(1));
    match network.pre_vote(request, option).await {
        Ok(answer) if answer.vote_granted => {
            Err(OpenError::Raft("self-test: a refused pre-vote came out as granted".to_owned()))
        }
        Ok(_) => Ok(()),
        Err(error) => Err(OpenError::Raft(format!("self-test: pre-vote: {error}"))),
    }
}
