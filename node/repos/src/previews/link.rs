//! The way from the reviewer's machine to the worker, which may be the same machine.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use nexus_domain::{CommitId, NodeId, RepoId, TaskId};
use nexus_node_core::replica_peers::Peer;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::UnixStream;

use super::host::{Host, Phase, SILENCE_TIMEOUT};
use crate::checks::PreviewJob;
use crate::error::RepoError;
use crate::replicas::{Channel, PreviewRequest};

/// The time in which a worker has to accept a preview. It may have to fetch the head first.
const START_TIMEOUT: Duration = Duration::from_secs(30);
/// The time in which it has to connect to the server.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// The worker of one preview.
#[derive(Debug)]
pub(super) struct Link {
    pub(super) machine: String,
    host: Arc<Host>,
    /// `None` for this machine.
    peer: Option<Peer>,
    key: String,
}

/// An accepted preview, which stops when this is dropped.
pub(super) enum Control {
    Local(Box<PreviewJob>),
    Remote(Box<Channel>),
}

/// A connection to a preview's server.
pub(super) enum Tunnel {
    Local(UnixStream),
    Remote(Box<Channel>),
}

impl Link {
    pub(super) fn new(host: &Arc<Host>, repo: &RepoId, node: NodeId) -> Result<Self, RepoError> {
        let mut peers = host.replicas.peers(repo, &[node])?.all().into_iter();
        let peer = peers.find(|peer| peer.node == node);
        let key = format!("{:x}", u128::from_le_bytes(nexus_rt::unique_bytes()));
        Ok(Self { machine: host.machine_name(node)?, host: Arc::clone(host), peer, key })
    }

    /// Asks the worker to run a result.
    pub(super) async fn start(
        &self,
        task: TaskId,
        commit: &CommitId,
    ) -> Result<Control, RepoError> {
        let Some(peer) = &self.peer else {
            let job = self.host.admit(self.host.node(), task, commit).await?;
            return Ok(Control::Local(Box::new(job)));
        };
        let key = self.key.clone();
        let commit = commit.clone();
        let request = PreviewRequest::StartPreview { key, task, commit };
        self.ask(peer, &request, START_TIMEOUT).await.map(Control::Remote)
    }

    /// Keeps the preview running, reports its phases, and returns the reason for its end.
    pub(super) async fn follow(&self, control: Control, report: &(dyn Fn(Phase) + Sync)) -> String {
        let mut channel = match control {
            Control::Local(job) => {
                return self.host.run(self.host.node(), &self.key, &job, report).await;
            }
            Control::Remote(channel) => channel,
        };
        while let Ok(phase) = channel.receive(SILENCE_TIMEOUT).await {
            if let Phase::Stopped(why) = phase {
                return why;
            }
            report(phase);
            // The next read shows whether the worker is gone.
            channel.send(&()).await.ok();
        }
        format!("{} no longer answers: it may be asleep, or off the network", self.machine)
    }

    pub(super) async fn connect(&self) -> Result<Tunnel, RepoError> {
        let Some(peer) = &self.peer else {
            return self.host.connect(self.host.node(), &self.key).await.map(Tunnel::Local);
        };
        let request = PreviewRequest::ConnectToPreview { key: self.key.clone() };
        self.ask(peer, &request, CONNECT_TIMEOUT).await.map(Tunnel::Remote)
    }

    async fn ask(
        &self,
        peer: &Peer,
        request: &PreviewRequest,
        limit: Duration,
    ) -> Result<Box<Channel>, RepoError> {
        let mut channel = self.host.replicas.connect(peer, request).await.map_err(|error| {
            tracing::debug!(%error, "cannot reach a preview's worker");
            RepoError::Unavailable("the node does not answer: wake it, or check the network".into())
        })?;
        channel.receive::<()>(limit).await.map(|()| Box::new(channel))
    }
}

impl Tunnel {
    /// Copies between the server and a browser until both directions have ended, or one fails.
    pub(super) async fn splice(
        self,
        mut browser: impl AsyncRead + AsyncWrite + Send + Unpin,
    ) -> io::Result<()> {
        match self {
            Self::Local(mut server) => {
                tokio::io::copy_bidirectional(&mut browser, &mut server).await.map(drop)
            }
            Self::Remote(channel) => channel.splice(browser).await,
        }
    }
}
