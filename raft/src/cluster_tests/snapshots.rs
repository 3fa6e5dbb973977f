//! Snapshot transfers that lose the request to install, or its answer.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use nexus_domain::NodeId;
use openraft::async_runtime::WatchReceiver as _;

use super::world::World;
use super::{TIMEOUT, wait_for};
use crate::Role;
use crate::messages::{Answer, Call};
use crate::network::snapshots;
use crate::transport::memory::MemoryTransport;
use crate::transport::{CallError, Duplex, Lane, Transport};
use crate::wire::{decode, encode};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Lost {
    Request,
    Answer,
}

/// A transport that loses a part of the first call to install.
#[derive(Debug)]
struct Lossy {
    inner: MemoryTransport,
    lost: Lost,
    is_first: AtomicBool,
}

impl Transport for Lossy {
    fn call(
        &self,
        to: NodeId,
        lane: Lane,
        request: Bytes,
        limit: Duration,
    ) -> BoxFuture<'static, Result<Bytes, CallError>> {
        let is_install = matches!(decode(&request), Ok(Call::Install { .. }));
        let call = self.inner.call(to, lane, request, limit);
        let lost = self.lost;
        if !(is_install && self.is_first.swap(false, Ordering::SeqCst)) {
            return call;
        }
        async move {
            if lost == Lost::Answer {
                call.await?;
            }
            tokio::time::sleep(limit).await;
            Err(CallError::TimedOut { node: to, sent: true })
        }
        .boxed()
    }

    fn open(
        &self,
        to: NodeId,
        lane: Lane,
        kind: u8,
        limit: Duration,
    ) -> BoxFuture<'static, Result<Duplex, CallError>> {
        self.inner.open(to, lane, kind, limit)
    }

    fn disconnect(&self, to: NodeId) {
        self.inner.disconnect(to);
    }

    fn redial(&self, to: NodeId) {
        self.inner.redial(to);
    }

    fn is_port_closed(&self, to: NodeId) -> BoxFuture<'static, bool> {
        self.inner.is_port_closed(to)
    }

    fn local_address(&self) -> Option<SocketAddr> {
        self.inner.local_address()
    }

    fn close(&self, code: u32, reason: &str) -> BoxFuture<'static, ()> {
        self.inner.close(code, reason)
    }
}

async fn transfer_ends_despite(lost: Lost) {
    let world = World::found().await;
    let one = &world.one;
    let two = world.join("two", Role::Learner).await;
    world.wait_until_applied(&two).await;
    one.core.raft().trigger().snapshot().await.unwrap();
    let newest = || one.core.snapshots.newest_folder();
    let snapshot = wait_for("a snapshot", newest, Option::is_some).await.unwrap();
    let vote = one.core.raft().metrics().borrow_watched().vote;
    let lossy = Lossy { inner: one.transport.clone(), lost, is_first: AtomicBool::new(true) };

    let sent = tokio::time::timeout(TIMEOUT, snapshots::send(&lossy, two.id(), vote, &snapshot));
    assert_eq!(sent.await.expect("the sender still waits").unwrap(), vote);
    assert!(!lossy.is_first.load(Ordering::SeqCst), "nothing was lost");

    // The remembered answer confirms no other snapshot, and nothing in another term.
    let mut later = vote;
    later.leader_id.term += 1;
    for (id, vote) in [("other".to_owned(), vote), (snapshot.manifest().id(), later)] {
        let install = encode(&Call::Install { id, vote: vote.into() });
        let answer = one.transport.call(two.id(), Lane::Snapshot, install, TIMEOUT).await.unwrap();
        let answer: Answer = decode(&answer).unwrap();
        assert!(matches!(answer, Answer::Failed { .. }), "{answer:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_request_to_install_is_repeated() {
    transfer_ends_despite(Lost::Request).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_answer_to_an_install_is_given_again() {
    transfer_ends_despite(Lost::Answer).await;
}
