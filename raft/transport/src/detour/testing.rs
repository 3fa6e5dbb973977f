//! Inspection and fault injection for tests of whole nodes.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use nexus_rt::lock;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::Instant;

use super::relay::{KIND_RELAY, RELAYED_MAX};
use super::{Detours, Shared};
use crate::{ChannelBinding, Duplex, Handler, Lane, NodeId, Peer, Refusal};

impl Detours {
    /// Returns the relay through which a node is called, if it is not called directly.
    pub fn relay_to(&self, node: NodeId) -> Option<NodeId> {
        let (_, by) = self.shared.circuits.newest(node)?;
        self.shared.is_on_detour(node).then_some(by)
    }

    /// Postpones the next search for a relay to a node by an hour.
    pub fn postpone_search(&self, node: NodeId) {
        let mut routes = lock(&self.shared.routes);
        let later = Instant::now() + Duration::from_secs(3600);
        routes.entry(node).or_default().search_after = Some(later);
    }

    /// Acquires all relay permits, waiting for them if necessary: on a busy machine, members may
    /// briefly have used a detour.
    pub async fn exhaust_relay_capacity(&self) -> Option<OwnedSemaphorePermit> {
        let all = u32::try_from(RELAYED_MAX).ok()?;
        Arc::clone(&self.shared.relaying).acquire_many_owned(all).await.ok()
    }

    /// Returns a handler that terminates every circuit itself, and so poses as the requested node.
    pub fn impersonate(&self, handler: Arc<dyn Handler>) -> Arc<dyn Handler> {
        self.shared.tunnel.serve(Arc::clone(&handler));
        Arc::new(Impersonator { shared: Arc::clone(&self.shared), handler })
    }
}

struct Impersonator {
    shared: Arc<Shared>,
    handler: Arc<dyn Handler>,
}

impl Handler for Impersonator {
    fn call(
        &self,
        from: &Peer,
        lane: Lane,
        request: Bytes,
    ) -> BoxFuture<'static, Result<Bytes, Refusal>> {
        self.handler.call(from, lane, request)
    }

    fn stream(&self, from: &Peer, lane: Lane, kind: u8, duplex: Duplex) -> BoxFuture<'static, ()> {
        if kind != KIND_RELAY {
            return self.handler.stream(from, lane, kind, duplex);
        }
        let shared = Arc::clone(&self.shared);
        let from = from.node;
        async move {
            let Duplex { mut sender, mut receiver } = duplex;
            let _named = receiver.recv().await;
            if sender.send(Bytes::new()).await.is_ok() {
                let circuit = shared.circuits.add(from, from, false);
                circuit.carry(Duplex { sender, receiver }).await;
            }
        }
        .boxed()
    }

    fn join(
        &self,
        from: SocketAddr,
        binding: ChannelBinding,
        request: Bytes,
    ) -> BoxFuture<'static, Bytes> {
        self.handler.join(from, binding, request)
    }
}
