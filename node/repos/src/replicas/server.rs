//! Answers the streams that other nodes open.

use std::sync::{Arc, Weak};
use std::time::Duration;

use futures::future::BoxFuture;
use nexus_agents::GitError;
use nexus_agents::repos::{Replica, Wanted};
use nexus_domain::{CommitId, NodeId, RepoId};
use nexus_raft::StreamHandler;
use nexus_raft::transport::Duplex;
use tokio::sync::{OwnedMutexGuard, OwnedRwLockReadGuard, OwnedSemaphorePermit, Semaphore};

use super::channel::{BlockingChannel, Channel, STALL_TIMEOUT, WORK_TIMEOUT};
use super::protocol::{self, Opening, PreviewRequest, Request};
use super::{Replicas, access};
use crate::error::RepoError;
use crate::log::read_confirmed;

/// The time for which a request waits while the limit of transfers or diffs is reached.
const PERMIT_TIMEOUT: Duration = Duration::from_secs(10);

/// The handler for streams. The reference is weak because [`Replicas`] holds the cluster, which
/// holds this. A cycle would keep the databases open.
#[derive(Debug)]
pub(super) struct Server(pub(super) Weak<Replicas>);

impl StreamHandler for Server {
    fn serve(&self, from: NodeId, stream: Duplex) -> BoxFuture<'static, ()> {
        let replicas = self.0.upgrade();
        Box::pin(async move {
            if let Some(replicas) = replicas
                && let Err(error) = replicas.answer(from, stream).await
            {
                tracing::debug!(from = from.0, "a git transfer failed: {error}");
            }
        })
    }
}

/// The component that takes the streams of previews.
pub(crate) trait PreviewHandler: Send + Sync {
    fn answer(
        &self,
        from: NodeId,
        request: PreviewRequest,
        channel: Channel,
    ) -> BoxFuture<'_, Result<(), RepoError>>;
}

/// A request that may be served now.
struct Admitted {
    replica: Replica,
    work: Work,
    _permit: OwnedSemaphorePermit,
    _first_copy: Option<OwnedMutexGuard<()>>,
    _receiving: Option<OwnedRwLockReadGuard<()>>,
}

/// This node's side of a transfer.
enum Work {
    Send(Wanted),
    Receive(Wanted),
    Diff { base: CommitId, commit: CommitId, approved: Option<[CommitId; 2]> },
    File { commit: CommitId, path: String },
    Data(Vec<u8>),
}

impl Replicas {
    async fn answer(&self, from: NodeId, stream: Duplex) -> Result<(), RepoError> {
        let mut channel = Channel::new(stream, Arc::clone(&self.pacer));
        let admitted = match channel.receive::<Opening>(STALL_TIMEOUT).await {
            Ok(Opening::Transfer(request)) => self.admit(from, request).await,
            Ok(Opening::Check(request)) => {
                return self.check_requests.answer(from, request, channel).await;
            }
            Ok(Opening::Preview(request)) => match self.previews.get().and_then(Weak::upgrade) {
                Some(previews) => return previews.answer(from, request, channel).await,
                None => Err(RepoError::Unavailable("it has not started yet".to_owned())),
            },
            Err(error) => Err(error),
        };
        match admitted {
            Ok(Admitted { replica, work, _permit, _first_copy, _receiving }) => {
                self.transfer(replica, channel, move |replica, channel| work.run(replica, channel))
                    .await
            }
            Err(error) => {
                channel.fail(&error).await;
                Err(error)
            }
        }
    }

    async fn admit(&self, from: NodeId, request: Request) -> Result<Admitted, RepoError> {
        let is_diff = matches!(request, Request::Diff { .. } | Request::File { .. });
        let permit = permit(if is_diff { &self.diffs } else { &self.served }).await?;
        let mut withheld = Vec::new();
        if !self.check_access(from, &request).await.is_ok_and(|withheld| withheld.is_empty()) {
            // The other node may have applied an entry that this one has not. A refusal is final,
            // so it must not rest on a stale read.
            read_confirmed(&self.context.cluster, |_| Ok(())).await?;
            withheld = self.check_access(from, &request).await?;
        }
        let mut receiving = None;
        let (replica, work, first_copy) = match request {
            Request::Fetch { repo, mut wanted } => {
                wanted.commits.retain(|commit| !withheld.contains(commit));
                (self.existing(&repo)?, Work::Send(wanted), None)
            }
            Request::Diff { repo, base, commit, approved } => {
                (self.existing(&repo)?, Work::Diff { base, commit, approved }, None)
            }
            Request::File { repo, commit, path } => {
                (self.existing(&repo)?, Work::File { commit, path }, None)
            }
            Request::CloneFacts { repo } => {
                let replica = self.existing(&repo)?;
                let facts = self.own_clone_facts(&repo, &replica).await?;
                (replica, Work::Data(facts), None)
            }
            Request::Copy { repo, commits } => {
                receiving = Some(self.locks(&repo).receiving.read_owned().await);
                let replica = self.open(&repo).await?;
                let (wanted, first_copy) = self.wanted(&repo, &replica, &commits).await?;
                (replica, Work::Receive(wanted), first_copy)
            }
        };
        Ok(Admitted {
            replica,
            work,
            _permit: permit,
            _first_copy: first_copy,
            _receiving: receiving,
        })
    }

    /// Checks a request, and returns the commits that its answer has to leave out.
    async fn check_access(
        &self,
        from: NodeId,
        request: &Request,
    ) -> Result<Vec<CommitId>, RepoError> {
        let reader = self.reader(request.repo(), from)?;
        let replica = Replica::existing(&self.folder(request.repo())?);
        let cluster = self.context.cluster.clone();
        let request = request.clone();
        let check = move || access::check(&cluster, replica.as_ref(), from, &reader, &request);
        let checked = self.context.jobs.blocking("git access", check).await;
        checked.map_err(|error| RepoError::Unavailable(error.to_string()))?
    }

    fn existing(&self, repo: &RepoId) -> Result<Replica, RepoError> {
        Replica::existing(&self.folder(repo)?)
            .ok_or_else(|| RepoError::Unavailable("it has no copy of the repository".to_owned()))
    }
}

impl Work {
    fn run(self, replica: &Replica, channel: &mut BlockingChannel) -> Result<(), RepoError> {
        match self {
            Self::Send(mut wanted) => {
                let missing = replica.missing(&wanted.commits)?;
                wanted.commits.retain(|commit| !missing.contains(commit));
                protocol::send_commits(replica, channel, &wanted)
            }
            Self::Receive(wanted) => protocol::receive_copy(replica, channel, &wanted),
            Self::Data(bytes) => channel.write_data(STALL_TIMEOUT, |to| {
                to.write_all(&bytes).map_err(GitError::Interrupted)
            }),
            Self::File { commit, path } => {
                if !replica.has(&commit)? {
                    return Err(RepoError::Unavailable("it does not have the commit".to_owned()));
                }
                channel.send(&())?;
                channel.write_data(WORK_TIMEOUT, |to| replica.write_contents(&commit, &path, to))
            }
            Self::Diff { base, commit, approved } => {
                let needed = approved.iter().flatten().chain([&base, &commit]).cloned();
                if !replica.missing(&Vec::from_iter(needed))?.is_empty() {
                    return Err(RepoError::Unavailable("it does not have the commit".to_owned()));
                }
                channel.send(&())?;
                // A person may be reading the diff in a pager.
                channel.write_data(WORK_TIMEOUT, |to| {
                    replica.write_diff_since(approved.as_ref(), [&base, &commit], to)
                })
            }
        }
    }
}

/// Waits briefly for one of a limited number of permits.
pub(super) async fn permit(permits: &Arc<Semaphore>) -> Result<OwnedSemaphorePermit, RepoError> {
    let permit = tokio::time::timeout(PERMIT_TIMEOUT, Arc::clone(permits).acquire_owned()).await;
    permit.ok().and_then(Result::ok).ok_or_else(|| {
        RepoError::Unavailable("too many transfers are running: try again in a moment".to_owned())
    })
}
