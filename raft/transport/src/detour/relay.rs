//! The streams that circuits consist of: requested, passed on, and accepted.
//!
//! A node that wants a circuit opens a stream to a relay, and names the far end. The relay opens a
//! stream to that node, and names the asking one. Each answers with an empty frame, or with the
//! reason why not. From then on, the relay passes frames on, both ways. It reaches the far end
//! directly and never through another relay, so there are no loops. Nobody has to trust it: what it
//! carries is QUIC, end to end.

use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf as _, Bytes};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::timeout;

use super::Shared;
use crate::{CallError, Duplex, FrameReceiver, FrameSender, Lane, NodeId, StreamError};

/// A stream that asks for a circuit to the node that its first frame names. If that is the relay
/// itself, it only asks for a sign of life.
pub(super) const KIND_RELAY: u8 = 128;
/// A stream that brings a circuit from the node that its first frame names.
pub(super) const KIND_RELAYED: u8 = 129;

/// The maximum number of circuits that a node relays: one for each pair in a cluster of two dozen
/// members.
pub(super) const RELAYED_MAX: usize = 256;

/// The longest refusal that is read.
const TEXT_BYTES_MAX: usize = 400;

/// The reason why a circuit was not opened.
///
/// A refusal sends this text to the asking node. It must not be empty: an empty frame accepts.
#[derive(Debug, thiserror::Error)]
pub(super) enum CircuitError {
    #[error(transparent)]
    Call(#[from] CallError),
    #[error(transparent)]
    Stream(#[from] StreamError),
    /// The other node refused, with this text.
    #[error("{0}")]
    Refused(String),
    #[error("the stream ended without an answer")]
    NoAnswer,
    #[error("node {0} did not answer in time")]
    TimedOut(NodeId),
    #[error("names no node")]
    NoNodeNamed,
    #[error("is at its relay limit")]
    RelayLimit,
    #[error("does not reach node {0} directly either")]
    NoDirectRoute(NodeId),
    #[error("the origin is the local node")]
    LocalOrigin,
}

fn name(node: NodeId) -> Bytes {
    Bytes::copy_from_slice(&node.0.to_be_bytes())
}

/// Reads the frame that names a node.
async fn read_name(receiver: &mut FrameReceiver) -> Result<NodeId, CircuitError> {
    let mut frame = receiver.recv().await.unwrap_or(Err(StreamError::Truncated))?;
    frame.try_get_u64().map(NodeId).map_err(|_short| CircuitError::NoNodeNamed)
}

/// Opens a stream, names a node on it, and reads the answer.
///
/// # Errors
/// Returns the reason why there is no circuit, as given by the node that failed or refused.
pub(super) async fn open(
    shared: &Shared,
    to: NodeId,
    kind: u8,
    named: NodeId,
    limit: Duration,
) -> Result<Duplex, CircuitError> {
    let exchange = async {
        let mut duplex = shared.direct.open(to, Lane::Relay, kind, limit).await?;
        duplex.sender.send(name(named)).await?;

        let frame = duplex.receiver.recv().await.ok_or(CircuitError::NoAnswer)??;
        if frame.is_empty() {
            return Ok(duplex);
        }
        let text = frame.get(..TEXT_BYTES_MAX).unwrap_or(&frame);
        Err(CircuitError::Refused(String::from_utf8_lossy(text).into_owned()))
    };
    timeout(limit, exchange).await.map_err(|_elapsed| CircuitError::TimedOut(to))?
}

/// Answers a stream with an empty frame or a refusal. Returns whether the stream continues.
async fn answer(sender: &mut FrameSender, refusal: Option<&CircuitError>) -> bool {
    let frame = match refusal {
        None => Bytes::new(),
        Some(error) => Bytes::from(error.to_string()),
    };
    sender.send(frame).await.is_ok() && refusal.is_none()
}

/// The relay's part: forwards frames between `from` and the node that it names.
pub(super) async fn relay(shared: &Shared, from: NodeId, duplex: Duplex) {
    let Duplex { mut sender, mut receiver } = duplex;

    // Open the far half before answering: the asking node takes the first relay that accepts.
    let far = match read_name(&mut receiver).await {
        // A probe of the direct route, which needs only the answer.
        Ok(target) if target == shared.node => Ok(None),
        Ok(target) => far_end(shared, from, target).await.map(|far| Some((far, target))),
        Err(error) => Err(error),
    };
    if !answer(&mut sender, far.as_ref().err()).await {
        return sender.finish();
    }
    let Ok(Some(((far, _permit), target))) = far else { return sender.finish() };

    metrics::counter!("nexus_detour_circuits_relayed_total").increment(1);
    tracing::debug!(from = from.0, target = target.0, "relaying between two members");
    tokio::select! {
        biased;
        () = pass(receiver, far.sender) => {}
        () = pass(far.receiver, sender) => {}
    }
}

/// Opens the second half of a circuit, if there is room and the node is reached directly.
async fn far_end(
    shared: &Shared,
    from: NodeId,
    target: NodeId,
) -> Result<(Duplex, OwnedSemaphorePermit), CircuitError> {
    let Ok(permit) = Arc::clone(&shared.relaying).try_acquire_owned() else {
        return Err(CircuitError::RelayLimit);
    };
    if target == from || shared.is_on_detour(target) {
        return Err(CircuitError::NoDirectRoute(target));
    }

    // Wait half as long as the asking node, so that it gets the refusal before its own timeout.
    let far = open(shared, target, KIND_RELAYED, from, shared.silence() / 2).await?;
    Ok((far, permit))
}

/// Passes frames on until either side ends.
async fn pass(mut receiver: FrameReceiver, mut sender: FrameSender) {
    while let Some(Ok(frame)) = receiver.recv().await {
        if sender.send(frame).await.is_err() {
            return;
        }
    }
    sender.finish();
}

/// The far end's part: exchanges packets with the node that the relay `by` names.
pub(super) async fn relayed(shared: &Arc<Shared>, by: NodeId, duplex: Duplex) {
    let Duplex { mut sender, mut receiver } = duplex;
    let origin = match read_name(&mut receiver).await {
        Ok(origin) if origin == shared.node => Err(CircuitError::LocalOrigin),
        other => other,
    };
    if !answer(&mut sender, origin.as_ref().err()).await {
        return sender.finish();
    }
    let Ok(origin) = origin else { return };

    tracing::debug!(origin = origin.0, by = by.0, "a circuit was opened from the other end");
    let circuit = shared.circuits.add(origin, by, false);
    shared.record_alive(origin);
    circuit.carry(Duplex { sender, receiver }).await;
}
