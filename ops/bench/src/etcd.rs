//! etcd: starts members with their default settings, and calls them over gRPC.

use std::net::TcpListener;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::ensure;
use etcd_client::{KeyValue, KvClient, ResponseHeader};
use nexus_ops::harness::full_node::log_file;

use crate::cluster::{NODE_NAMES, Node, Role};
use crate::workspace::Workspace;

/// The key that reads ask for.
const READ_KEY: &str = "bench";

/// Starts the members. Their flags set only names, folders and addresses.
pub(crate) fn start(
    workspace: &Workspace,
    program: &Path,
    folder: &Path,
) -> anyhow::Result<Vec<Node>> {
    let addresses = free_addresses(2 * NODE_NAMES.len())?;
    let (clients, peers) = addresses.split_at(NODE_NAMES.len());
    let members = NODE_NAMES.iter().zip(peers).map(|(name, peer)| format!("{name}=http://{peer}"));
    let members = members.collect::<Vec<_>>().join(",");
    let mut nodes = Vec::new();
    for ((name, address), peer) in NODE_NAMES.into_iter().zip(clients).zip(peers) {
        let client = format!("http://{address}");
        let peer = format!("http://{peer}");
        let child = workspace
            .command(program)
            .arg("--data-dir")
            .arg(folder.join(name))
            .args(["--name", name, "--initial-cluster", &members])
            .args(["--listen-client-urls", &client, "--advertise-client-urls", &client])
            .args(["--listen-peer-urls", &peer, "--initial-advertise-peer-urls", &peer])
            .stdout(log_file(folder)?)
            .stderr(log_file(folder)?)
            .spawn()?;
        nodes.push(Node { child, address: address.clone(), token: String::new() });
    }
    Ok(nodes)
}

/// Returns free loopback addresses, because members must know each other's ports when they start.
fn free_addresses(count: usize) -> std::io::Result<Vec<String>> {
    let listeners = (0..count).map(|_| TcpListener::bind("127.0.0.1:0"));
    let listeners = listeners.collect::<Result<Vec<_>, _>>()?;
    listeners.iter().map(|listener| Ok(listener.local_addr()?.to_string())).collect()
}

/// Returns a member's role, or `None` while it knows no leader.
pub(crate) async fn role(node: &Node) -> anyhow::Result<Option<Role>> {
    let status = connect(&node.address).await?.status().await?;
    let leads = status.header().map(ResponseHeader::member_id) == Some(status.leader());
    Ok((status.leader() != 0).then_some(if leads { Role::Leader } else { Role::Follower }))
}

/// Opens a gRPC connection, which several clients can share.
pub(crate) async fn connect(address: &str) -> anyhow::Result<etcd_client::Client> {
    Ok(etcd_client::Client::connect([format!("http://{address}")], None).await?)
}

/// A client of the key-value API.
pub(crate) struct Client(Box<KvClient>);

impl Client {
    /// Creates a client on a connection.
    pub(crate) fn new(connection: &etcd_client::Client) -> Self {
        Self(Box::new(connection.kv_client()))
    }

    /// Puts a value under a new key. Keys ascend, as the ids of messages do.
    pub(crate) async fn write(&mut self, value: &str) -> anyhow::Result<()> {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        let key = format!("m/{:010}", NEXT.fetch_add(1, Ordering::Relaxed));
        self.0.put(key, value, None).await?;
        Ok(())
    }

    /// Stores the value that [`Self::read`] reads.
    pub(crate) async fn store(&mut self, value: &str) -> anyhow::Result<()> {
        self.0.put(READ_KEY, value, None).await?;
        Ok(())
    }

    /// Reads the value, and checks it. etcd's reads are linearizable by default.
    pub(crate) async fn read(&mut self, expected: &str) -> anyhow::Result<()> {
        let response = self.0.get(READ_KEY, None).await?;
        let value = response.kvs().first().map(KeyValue::value);
        ensure!(value == Some(expected.as_bytes()), "unexpected response: {response:?}");
        Ok(())
    }
}
