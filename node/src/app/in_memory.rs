//! A node that runs inside a test's process, on the in-memory network (feature `testing`).
//!
//! It is assembled like the node of `nexus up`, and serves HTTP on a loopback port. It leaves out
//! what belongs to a whole process or machine: signals, sleep notifications, multicast DNS, the
//! user's coding agents and desktop, and the metrics recorder, so `/metrics` is empty. The scratch
//! folder of git is process-wide, so a test that makes nodes run git needs real processes.

use std::ffi::OsString;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use metrics_exporter_prometheus::PrometheusBuilder;
use nexus_contract::ApiError;
use nexus_node_admin::lan;
use nexus_node_config::{AgentPaths, Config, Flags, Folder};
use nexus_node_core::agent_tokens;
use nexus_raft::transport::memory::MemoryNet;
use nexus_raft::{Cluster, Role};
use nexus_vendors::Homes;
use tokio_util::sync::CancellationToken;

use super::entry::Entered;
use super::{App, Prepared, Running, raft_config};

/// A running node on the in-memory network. Dropping it cancels its jobs.
#[derive(Debug)]
pub struct InMemoryNode {
    running: Running,
    net: MemoryNet,
}

impl InMemoryNode {
    /// Starts a node with the settings in `data`, and with coding agents only from `home`.
    ///
    /// With an invite, the node joins the inviting node's cluster in that role, with the same
    /// owner. Otherwise it creates a cluster on a network of its own.
    ///
    /// # Errors
    /// If the settings are invalid, or the node cannot join or start.
    pub async fn start(
        name: &str,
        data: &Path,
        home: &Path,
        invite: Option<(&Self, Role)>,
    ) -> anyhow::Result<Self> {
        let (app, net) = Box::pin(Self::assemble(name, data, home, invite, true)).await?;
        Ok(Self { running: app.spawn()?, net })
    }

    /// Like [`Self::start`] with an invite, for another person's machine.
    ///
    /// # Errors
    /// If the settings are invalid, or the node cannot join or start.
    pub async fn start_as_colleague(
        name: &str,
        data: &Path,
        home: &Path,
        invite: (&Self, Role),
    ) -> anyhow::Result<Self> {
        let (app, net) = Box::pin(Self::assemble(name, data, home, Some(invite), false)).await?;
        Ok(Self { running: app.spawn()?, net })
    }

    /// Starts a cluster of one that answers requests, and does nothing by itself. It is for
    /// [`Cluster::show_state`], on whose tasks a worker would otherwise act.
    ///
    /// # Errors
    /// If the settings are invalid, or the node cannot start.
    pub async fn start_without_jobs(name: &str, data: &Path, home: &Path) -> anyhow::Result<Self> {
        let (app, net) = Box::pin(Self::assemble(name, data, home, None, true)).await?;
        Arc::clone(&app.shared.node).first_read(app.jobs.token()).await;
        Ok(Self { running: app.serve()?, net })
    }

    async fn assemble(
        name: &str,
        data: &Path,
        home: &Path,
        invite: Option<(&Self, Role)>,
        is_own: bool,
    ) -> anyhow::Result<(App, MemoryNet)> {
        let (prepared, lock) = Prepared::new(load_config(name, data, home)?).await?;
        let Prepared { config, clock, jobs, .. } = &prepared;
        let discovery = lan::start_discovery(config, clock, jobs);
        let raft = raft_config(config, clock, jobs);
        let net = match invite {
            Some((inviter, role)) => {
                if is_own {
                    inviter.cluster().admit_own_in_memory(&raft, role).await?;
                } else {
                    inviter.cluster().admit_in_memory(&raft, role).await?;
                }
                inviter.net.clone()
            }
            None => MemoryNet::new(1),
        };
        let entered = Entered { cluster: Cluster::open_in_memory(&net, raft).await?, lock };
        let metrics = PrometheusBuilder::new().build_recorder().handle();
        let app = prepared.assemble(entered, discovery, metrics, CancellationToken::new()).await?;
        Ok((app, net))
    }

    /// Returns `http://ADDRESS:PORT`.
    pub fn url(&self) -> &str {
        &self.running.url
    }

    /// Returns the node's log and state.
    pub fn cluster(&self) -> &Cluster {
        &self.running.node.cluster
    }

    /// Issues a token as for a sandboxed run in a folder, and returns its name and secret.
    ///
    /// # Errors
    /// If the socket cannot be opened.
    pub async fn issue_run_token(
        &self,
        folder: &Path,
        resumes: Option<&str>,
        room: Option<&str>,
    ) -> Result<(String, String), ApiError> {
        let context = &self.running.node.context;
        let valid_for = Duration::from_secs(3_600);
        let token = agent_tokens::issue_for_run(context, folder, resumes, room, valid_for).await?;
        Ok((token.name, token.secret))
    }

    /// Stops writing the activity of callers, so that a refused call never changes the state.
    pub fn ignore_activity(&self) {
        self.running.node.context.presence.ignore_calls();
    }

    /// Returns the network of the node's cluster.
    pub fn net(&self) -> &MemoryNet {
        &self.net
    }
}

impl Drop for InMemoryNode {
    fn drop(&mut self) {
        // The network holds the node's handler, and with it the databases.
        self.net.detach(self.cluster().node());
        self.running.node.stopping.cancel();
        self.running.jobs.token().cancel();
    }
}

/// Loads the settings, and replaces everything that depends on this machine or its user.
fn load_config(name: &str, data: &Path, home: &Path) -> anyhow::Result<Config> {
    let flags = Flags {
        name: Some(name.to_owned()),
        http: Some(SocketAddr::from((Ipv4Addr::LOCALHOST, 0))),
        no_mdns: true,
        ..Flags::default()
    };
    let config = Config::load(Folder::find(Some(data))?, flags)?;
    let agent_paths = AgentPaths {
        homes: Homes::find(home, |_variable| None),
        home: home.to_owned(),
        search_path: OsString::new(),
    };
    Ok(Config { agent_paths, desktop: None, portable: false, ..config })
}
