//! A three-node cluster and its clients, with one interface for both systems.

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::{Context as _, bail};
use nexus_ops::harness::client::{self, value};
use tokio::process::Child;
use tokio::time::{sleep, timeout};

use crate::counts::Probe;
use crate::flags::Flags;
use crate::workspace::{Workspace, create_folder, remove_folder};
use crate::{etcd, nexus};

/// The names of the nodes.
pub(crate) const NODE_NAMES: [&str; 3] = ["one", "two", "three"];
/// The timeout for a cluster to start, and to have a leader.
const START_TIMEOUT: Duration = Duration::from_secs(60);
/// The same under a probe. callgrind needs about 20 s to start one node of the quick build.
const PROBED_START_TIMEOUT: Duration = Duration::from_secs(300);
/// The interval between checks for a leader.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The number of log lines that are shown if a cluster does not start.
const LOG_LINES: usize = 10;

/// A measured system.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum System {
    Nexus,
    Etcd,
}

impl System {
    /// Returns both systems in the order of a round. They take turns at going first.
    pub(crate) fn order(round: u32) -> [Self; 2] {
        if round % 2 == 1 { [Self::Nexus, Self::Etcd] } else { [Self::Etcd, Self::Nexus] }
    }
}

impl fmt::Display for System {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Nexus => "nexus",
            Self::Etcd => "etcd",
        })
    }
}

/// A node's role in Raft.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    Leader,
    Follower,
}

/// A running node. Dropping it kills the process.
#[derive(Debug)]
pub(crate) struct Node {
    pub(crate) child: Child,
    /// The `HOST:PORT` of its API.
    pub(crate) address: String,
    /// The API token; empty for etcd.
    pub(crate) token: String,
}

/// A running cluster.
#[derive(Debug)]
pub(crate) struct Cluster {
    system: System,
    /// The nodes, with the leader first after [`Self::find_leader`].
    pub(crate) nodes: Vec<Node>,
    folder: PathBuf,
}

impl Cluster {
    /// Starts a new cluster, stores the value that reads ask for, and reads it on every node.
    pub(crate) async fn start(
        system: System,
        flags: &Flags,
        workspace: &Workspace,
    ) -> anyhow::Result<Self> {
        Self::launch(system, None, flags, workspace).await
    }

    /// Like [`Self::start`], for nodes of nexus that a probe observes.
    pub(crate) async fn start_under(
        probe: Probe,
        flags: &Flags,
        workspace: &Workspace,
    ) -> anyhow::Result<Self> {
        Self::launch(System::Nexus, Some(probe), flags, workspace).await
    }

    async fn launch(
        system: System,
        probe: Option<Probe>,
        flags: &Flags,
        workspace: &Workspace,
    ) -> anyhow::Result<Self> {
        static NEXT: AtomicUsize = AtomicUsize::new(0);
        let name = format!("{system}-{}", NEXT.fetch_add(1, Ordering::Relaxed));
        let folder = workspace.root().join(name);
        create_folder(&folder)?;
        let start = async {
            let nodes = match system {
                System::Nexus => nexus::start(workspace, &flags.nexus, &folder, probe).await?,
                System::Etcd => etcd::start(workspace, &flags.etcd, &folder)?,
            };
            let mut cluster = Self { system, nodes, folder: folder.clone() };
            cluster.find_leader().await?;
            cluster.client(0).await?.store().await?;
            for node in 0..NODE_NAMES.len() {
                cluster.client(node).await?.read().await?;
            }
            anyhow::Ok(cluster)
        };
        let limit = if probe.is_some() { PROBED_START_TIMEOUT } else { START_TIMEOUT };
        let result = timeout(limit, Box::pin(start)).await.context("timed out").flatten();
        result
            .with_context(|| format!("cannot start {system}, which logged:\n{}", log_end(&folder)))
    }

    /// Returns the folder that has the data of all nodes.
    pub(crate) fn folder(&self) -> &Path {
        &self.folder
    }

    /// Returns the process ids of the nodes.
    pub(crate) fn processes(&self) -> anyhow::Result<Vec<u32>> {
        self.nodes.iter().map(|node| node.child.id().context("a node has ended")).collect()
    }

    /// Waits until all nodes have a leader, and moves it to the front. Returns whether it moved.
    pub(crate) async fn find_leader(&mut self) -> anyhow::Result<bool> {
        let leader = timeout(START_TIMEOUT, self.wait_for_leader()).await;
        let leader = leader.with_context(|| format!("{} elected no leader", self.system))??;
        self.nodes.swap(0, leader);
        Ok(leader != 0)
    }

    async fn wait_for_leader(&mut self) -> anyhow::Result<usize> {
        loop {
            let mut roles = Vec::new();
            for node in &mut self.nodes {
                if let Some(status) = node.child.try_wait()? {
                    bail!("a node of {} has ended: {status}", self.system);
                }
                let role = match self.system {
                    System::Nexus => nexus::role(node).await,
                    System::Etcd => etcd::role(node).await,
                };
                // A node that is still starting refuses the request.
                roles.extend(role.ok().flatten());
            }
            let leader = roles.iter().position(|role| *role == Role::Leader);
            if let Some(leader) = leader
                && roles.len() == self.nodes.len()
            {
                return Ok(leader);
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Connects one client to a node.
    pub(crate) async fn client(&self, node: usize) -> anyhow::Result<Client> {
        self.clients(node, 1, 1).await?.pop().context("no client was connected")
    }

    /// Connects clients to a node. etcd's clients share `etcd_connections`; HTTP/1.1 needs one
    /// connection for each client.
    pub(crate) async fn clients(
        &self,
        node: usize,
        count: usize,
        etcd_connections: usize,
    ) -> anyhow::Result<Vec<Client>> {
        let Node { address, token, .. } = self.nodes.get(node).context("no such node")?;
        let mut clients = Vec::new();
        match self.system {
            System::Nexus => {
                for _ in 0..count {
                    clients.push(Client::Nexus(
                        client::Client::connect(address, token).await?.with_request_ids(true),
                    ));
                }
            }
            System::Etcd => {
                let mut connections = Vec::new();
                for _ in 0..etcd_connections.min(count) {
                    connections.push(etcd::connect(address).await?);
                }
                let shared = connections.iter().cycle().take(count);
                clients.extend(shared.map(etcd::Client::new).map(Client::Etcd));
            }
        }
        Ok(clients)
    }

    /// Kills the nodes and removes their data.
    pub(crate) async fn stop(mut self) -> anyhow::Result<()> {
        for node in &mut self.nodes {
            if node.child.try_wait()?.is_none() {
                node.child.kill().await?;
            }
        }
        remove_folder(&self.folder)
    }
}

/// A client of either system.
pub(crate) enum Client {
    Nexus(client::Client),
    Etcd(etcd::Client),
}

impl Client {
    /// Leaves out the request ids, which only nexus has.
    pub(crate) fn without_request_ids(self) -> Self {
        match self {
            Self::Nexus(client) => Self::Nexus(client.with_request_ids(false)),
            Self::Etcd(_) => self,
        }
    }

    /// Makes one durable write.
    pub(crate) async fn write(&mut self) -> anyhow::Result<()> {
        let value = client::next_value();
        match self {
            Self::Nexus(client) => client.write(value).await,
            Self::Etcd(client) => client.write(value).await,
        }
    }

    /// Makes one linearizable read, and checks its result.
    pub(crate) async fn read(&mut self) -> anyhow::Result<()> {
        match self {
            Self::Nexus(client) => client.read(value(0)).await,
            Self::Etcd(client) => client.read(value(0)).await,
        }
    }

    async fn store(&mut self) -> anyhow::Result<()> {
        match self {
            Self::Nexus(client) => client.store(value(0)).await,
            Self::Etcd(client) => client.store(value(0)).await,
        }
    }
}

fn log_end(folder: &Path) -> String {
    let log = std::fs::read_to_string(folder.join("log")).unwrap_or_default();
    let earlier = log.lines().count().saturating_sub(LOG_LINES);
    log.lines().skip(earlier).collect::<Vec<_>>().join("\n")
}
