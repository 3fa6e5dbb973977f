//! Transfers of commits over the simulated network. The product's [`Peers`] chooses the machines,
//! and decides when a commit has enough copies.

use std::fmt;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use nexus_domain::command::repos::Stored;
use nexus_domain::{CommitId, NodeId};
use nexus_node_core::replica_peers::{Peer, Peers};
use nexus_raft::{AskError, AskHandler};
use nexus_rt::lock;

use super::commits::ROOT;
use super::machine::{Machine, World};
use crate::workloads::host::read;

/// The timeout of a transfer: the time in which a real node must accept a stream.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(3);
/// The time that a receiver takes to write a commit.
const WRITE_DURATION: Duration = Duration::from_millis(20);
/// The request to take a copy of a commit.
const COPY: &str = "copy";
/// The request to send a commit.
const FETCH: &str = "fetch";

/// Answers the transfers of other nodes. It has no handle of its node, which would never be freed.
struct Server {
    node: NodeId,
    world: Arc<Mutex<World>>,
}

impl fmt::Debug for Server {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "replica of node {}", self.node)
    }
}

impl AskHandler for Server {
    fn answer(
        &self,
        _from: NodeId,
        question: Bytes,
    ) -> BoxFuture<'static, Result<Bytes, AskError>> {
        let node = self.node;
        let world = Arc::clone(&self.world);
        Box::pin(async move {
            let (request, commit) = str::from_utf8(&question).unwrap().split_once(' ').unwrap();
            let commit = &commit.into();
            if request == COPY {
                tokio::time::sleep(WRITE_DURATION).await;
                lock(&world).commits.store(node, commit);
            }
            let has_commit = lock(&world).commits.has(node, commit);
            Ok(Bytes::from(vec![u8::from(has_commit)]))
        })
    }
}

/// Starts to answer the transfers of other nodes.
pub(super) fn serve(machine: &Machine) {
    let server = Server { node: machine.id(), world: Arc::clone(&machine.shared_world) };
    machine.host.node.cluster.set_ask_handler(Arc::new(server));
}

/// Copies a commit of this machine to a second one, as `Replicas::publish` does.
pub(super) async fn publish(machine: &Machine, commit: &CommitId) -> Result<Stored, String> {
    let peers = peers(machine, &[])?;
    let send = |peer: Peer| transfer(machine, peer.node, format!("{COPY} {commit}"));
    let copies = peers.copy(machine.id(), send).await.map_err(|failures| {
        let reasons: Vec<String> = failures.into_iter().map(|(_, why)| why).collect();
        format!("cannot copy {commit:.7}: {}", reasons.join("; "))
    })?;
    machine.host.node.trace.count(if copies.len() > 1 { "commit copied" } else { "single copy" });
    Ok(Stored { commit: commit.to_owned(), copies })
}

/// Brings a commit to this machine, as `Replicas::fetch_stored` does.
pub(super) async fn fetch(machine: &Machine, stored: &Stored) -> Result<(), String> {
    let commit = &stored.commit;
    if machine.world().commits.has(machine.id(), commit) {
        return Ok(());
    }
    let peers = peers(machine, &stored.copies)?.all();
    let mut is_fetched = false;
    for peer in &peers {
        is_fetched = transfer(machine, peer.node, format!("{FETCH} {commit}")).await.is_ok();
        if is_fetched {
            break;
        }
    }
    let mut world = machine.world();
    if !is_fetched {
        if peers.iter().any(|peer| world.commits.still_has(peer.node, commit)) {
            return Err(format!("cannot fetch {commit:.7}"));
        }
        // All machines with a copy are gone, which only a backup survives.
        machine.host.node.trace.count("commit restored");
    }
    world.commits.store(machine.id(), commit);
    Ok(())
}

fn peers(machine: &Machine, first: &[NodeId]) -> Result<Peers, String> {
    let unresponsive = lock(&machine.unresponsive).clone();
    read(&machine.host.node, |view| {
        Peers::read(view, &ROOT.into(), machine.id(), first, &unresponsive)
    })
    .ok_or_else(|| "cannot read the holders".to_owned())
}

/// Sends a request, and succeeds if the other machine has the commit afterwards.
async fn transfer(machine: &Machine, to: NodeId, request: String) -> Result<(), String> {
    let cluster = &machine.host.node.cluster;
    let answer = Box::pin(cluster.ask(to, request.into_bytes(), TRANSFER_TIMEOUT)).await;
    let Ok(answer) = answer else {
        lock(&machine.unresponsive).insert(to);
        return Err(format!("node {to} does not answer"));
    };
    lock(&machine.unresponsive).remove(&to);
    if answer.first() == Some(&1) { Ok(()) } else { Err(format!("node {to} lacks the commit")) }
}
