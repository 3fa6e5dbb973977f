//! Carries a merger's request for a check to another worker, and the result back.
//!
//! The merge queue authorizes and runs the check. Closing the stream cancels it.

use std::time::Duration;

use nexus_domain::codec::{decode_value, encode_value};
use nexus_domain::command::repos::Check;
use nexus_domain::{NodeId, RepoId, tasks};
use nexus_node_core::replica_peers::Peer;
use tokio::sync::{Mutex, mpsc, oneshot};

use super::Replicas;
use super::channel::{Channel, WORK_TIMEOUT};
use super::protocol::CheckRequest;
use crate::error::RepoError;

/// The maximum number of requests that the merge queue has yet to take.
const WAITING_MAX: usize = 8;
/// The maximum size of a result, which has up to two long texts.
const RESULT_BYTES_MAX: usize = 16 << 20;

/// A request from another machine, which is not authorized yet.
#[derive(Debug)]
pub(crate) struct IncomingCheck {
    pub(crate) from: NodeId,
    pub(crate) request: CheckRequest,
    /// Closed once the other machine no longer waits.
    pub(crate) reply: oneshot::Sender<Result<Option<Check>, RepoError>>,
}

/// The requests on their way from a stream to the merge queue.
#[derive(Debug)]
pub(super) struct CheckRequests {
    sender: mpsc::Sender<IncomingCheck>,
    receiver: Mutex<mpsc::Receiver<IncomingCheck>>,
}

impl CheckRequests {
    pub(super) fn new() -> Self {
        let (sender, receiver) = mpsc::channel(WAITING_MAX);
        Self { sender, receiver: Mutex::new(receiver) }
    }

    pub(super) async fn answer(
        &self,
        from: NodeId,
        request: CheckRequest,
        mut channel: Channel,
    ) -> Result<(), RepoError> {
        let (reply, result) = oneshot::channel();
        // If there is no room, `reply` is dropped, which ends the wait below.
        self.sender.try_send(IncomingCheck { from, request, reply }).ok();
        let result = tokio::select! {
            result = result => result,
            () = channel.closed() => return Ok(()),
        };
        let busy = || Err(RepoError::Unavailable("it has too many checks to run".to_owned()));
        match result.ok().unwrap_or_else(busy) {
            Ok(check) => channel.send_bytes(&encode_value(&check)).await,
            Err(error) => {
                channel.fail(&error).await;
                Err(error)
            }
        }
    }
}

impl Replicas {
    /// Returns the other workers of a repository that are up, and have these labels.
    pub(crate) fn other_workers(
        &self,
        repo: &RepoId,
        needs: &[String],
    ) -> Result<Vec<Peer>, RepoError> {
        let fits = |peer: &Peer| {
            let has = self.context.cluster.read_local(|it| tasks::has_labels(it, peer.node, needs));
            peer.is_worker && has.unwrap_or(false)
        };
        Ok(self.peers(repo, &[])?.online().into_iter().filter(fits).collect())
    }

    /// Has another worker check a commit of this machine's replica. `timeout` is that of the setup
    /// and of the check, each.
    pub(crate) async fn check_on(
        &self,
        peer: &Peer,
        request: &CheckRequest,
        timeout: Duration,
    ) -> Result<Option<Check>, RepoError> {
        let mut channel = self.connect(peer, request).await?;
        let limit = timeout.saturating_mul(2).saturating_add(WORK_TIMEOUT);
        let bytes = channel.receive_bytes(limit, RESULT_BYTES_MAX).await?;
        decode_value(&[], &bytes)
            .map_err(|error| RepoError::Invalid(format!("invalid result of a check: {error}")))
    }

    /// Waits for the next request from another machine.
    pub(crate) async fn next_check(&self) -> Option<IncomingCheck> {
        self.check_requests.receiver.lock().await.recv().await
    }
}
