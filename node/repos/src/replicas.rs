//! This machine's replicas, and the transfers between machines.
//!
//! A transfer is one stream between two nodes (`channel`). The opening node asks the other to send
//! commits, to take a copy, or to send a diff (`protocol`). `server` answers by the rules in
//! `access`, and [`Peers`] chooses whom to ask. `sync` keeps the replicas up to date with the log,
//! whose refs `plan` reads, and `clone_facts` fetches the tags of other clones. `sessions` decides
//! which machines get a task's session.

mod access;
mod channel;
mod check_requests;
mod clone_facts;
mod diffs;
mod failures;
mod plan;
mod protocol;
mod purges;
mod relays;
mod server;
mod sessions;
mod sync;
mod withheld;
mod witness;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock, Weak};
use std::time::Duration;

pub(crate) use channel::Channel;
use channel::{BlockingChannel, Pacer, WORK_TIMEOUT};
use check_requests::CheckRequests;
pub(crate) use check_requests::IncomingCheck;
use failures::{OFFLINE, all_failed};
use nexus_agents::repos::{OwnerClone, Replica, Wanted, is_object_id};
use nexus_domain::command::repos::{Checkpoint, Stored};
use nexus_domain::{CommitId, NodeId, RepoId, TaskId};
use nexus_node_core::Context;
use nexus_node_core::replica_peers::{Peer, Peers};
use nexus_node_format::tasks::short_commit;
use nexus_rt::{boxed, lock};
pub(crate) use plan::logged_code;
use protocol::Request;
pub(crate) use protocol::{CheckRequest, PreviewRequest};
use serde::Serialize;
pub(crate) use server::PreviewHandler;
use server::Server;
use sessions::{Reader, Share};
use tokio::sync::{Mutex as AsyncMutex, Notify, OwnedMutexGuard, RwLock, Semaphore};
pub use withheld::hook_refusal;

use crate::error::{RepoError, blocking};
use crate::log::repository;

/// The maximum number of transfers that this node opens at once, and of those that it serves. Each
/// has a few threads, a git process and at most 4 MiB of buffers.
const TRANSFERS_MAX: usize = 8;
/// The maximum number of diffs that this node writes at once. They have a limit of their own,
/// because their readers may be slow.
const DIFFS_MAX: usize = 4;
/// The time in which another node must accept a stream.
const OPEN_TIMEOUT: Duration = Duration::from_secs(3);

/// This machine's replicas.
#[derive(Debug)]
pub struct Replicas {
    context: Context,
    pacer: Arc<Pacer>,
    /// Permits for opened transfers. Served ones have their own, so that two nodes never wait for
    /// each other.
    opened: Semaphore,
    served: Arc<Semaphore>,
    diffs: Arc<Semaphore>,
    /// The machines that did not accept the last stream. They are tried last.
    unresponsive: Mutex<BTreeSet<NodeId>>,
    locks: Mutex<BTreeMap<RepoId, Locks>>,
    /// The owner's clones as they were last opened. Opening one starts git three times.
    clones: Mutex<BTreeMap<RepoId, OwnerClone>>,
    /// Held while a replica is repacked.
    maintenance: AsyncMutex<()>,
    check_requests: CheckRequests,
    pub(crate) previews: OnceLock<Weak<dyn PreviewHandler>>,
    /// Wakes the job that deletes relay copies.
    has_relayed: Notify,
}

/// The locks of one repository.
#[derive(Debug, Clone, Default)]
struct Locks {
    /// Held from reading the log's refs until the replica has them. Its value is the head that the
    /// owner's clone has last received.
    sync: Arc<AsyncMutex<Option<CommitId>>>,
    /// The cluster's time before the last `sync` that left no ref behind, and its basis.
    caught_up: Arc<Mutex<Option<(u64, sync::Basis)>>>,
    /// Held while an empty replica is filled, so that the history is transferred once.
    first_copy: Arc<AsyncMutex<()>>,
    /// Shared while commits that the log does not name yet are copied. A purge waits for them.
    publishing: Arc<RwLock<()>>,
    /// Shared while such commits arrive. With one lock for both, two machines could deadlock.
    receiving: Arc<RwLock<()>>,
    /// Shared while a token fetches or pushes.
    relaying: Arc<RwLock<()>>,
}

impl Replicas {
    /// Creates the component, and starts to answer the streams of other nodes.
    pub fn new(context: &Context) -> Arc<Self> {
        let replicas = Arc::new(Self {
            context: context.clone(),
            pacer: Arc::default(),
            opened: Semaphore::new(TRANSFERS_MAX),
            served: Arc::new(Semaphore::new(TRANSFERS_MAX)),
            diffs: Arc::new(Semaphore::new(DIFFS_MAX)),
            unresponsive: Mutex::default(),
            locks: Mutex::default(),
            clones: Mutex::default(),
            maintenance: AsyncMutex::default(),
            check_requests: CheckRequests::new(),
            previews: OnceLock::new(),
            has_relayed: Notify::new(),
        });
        context.cluster.set_stream_handler(Arc::new(Server(Arc::downgrade(&replicas))));
        replicas
    }

    /// Returns the folder of a repository's replica, whether it exists or not.
    ///
    /// # Errors
    /// If the id is invalid.
    pub fn folder(&self, repo: &RepoId) -> Result<PathBuf, RepoError> {
        if !is_object_id(repo) {
            return Err(RepoError::Invalid(format!("invalid repository id {repo:?}")));
        }
        Ok(self.context.data.join("repos").join(format!("{repo}.git")))
    }

    /// Returns a repository's replica, and creates an empty one if there is none.
    ///
    /// # Errors
    /// If the id is invalid, or the replica cannot be created.
    #[boxed]
    pub async fn open(&self, repo: &RepoId) -> Result<Replica, RepoError> {
        let folder = self.folder(repo)?;
        let repo = repo.to_owned();
        blocking(&self.context.jobs, move || Replica::open(&folder, &repo)).await
    }

    /// Returns the clone from which this machine's owner has added or offered a repository.
    ///
    /// # Errors
    /// If this machine does not hold the repository, or the clone was deleted, moved or replaced.
    #[boxed]
    pub async fn owner_clone(&self, repo: &RepoId) -> Result<OwnerClone, RepoError> {
        let cluster = &self.context.cluster;
        let row = repository(cluster, repo)?;
        let fix = "run `nexus repo add` in a clone of it";
        let holder = row.holder(cluster.node()).filter(|holder| !holder.folder.is_empty());
        let holder = holder.ok_or_else(|| {
            RepoError::Invalid(format!("this machine does not have {}: {fix}", row.name))
        })?;
        let folder = holder.folder.clone();
        let root = repo.to_owned();
        let known = lock(&self.clones).get(repo).cloned();
        let open = move || {
            if known.as_ref().is_some_and(|it| it.root() == Path::new(&folder) && it.is_unchanged())
            {
                return Ok(known);
            }
            let clone = OwnerClone::open(Path::new(&folder))?;
            Ok(clone.has_commit(&CommitId(root.0))?.then_some(clone))
        };
        let clone = blocking(&self.context.jobs, open).await?.ok_or_else(|| {
            let folder = &holder.folder;
            let name = &row.name;
            RepoError::Invalid(format!("{folder} has another history than {name}: {fix}"))
        })?;
        lock(&self.clones).insert(repo.clone(), clone.clone());
        Ok(clone)
    }

    /// Brings commits into this machine's replica, unless they are there. It asks the machines in
    /// `from` first, and then the other holders.
    ///
    /// # Errors
    /// [`RepoError::Unavailable`] if no machine that has them can be reached.
    #[boxed]
    pub async fn fetch(
        &self,
        repo: &RepoId,
        commits: &[CommitId],
        from: &[NodeId],
    ) -> Result<(), RepoError> {
        self.fetch_from(repo, commits, &self.peers(repo, from)?.all()).await
    }

    /// Like [`Self::fetch`], for one commit that the log names.
    ///
    /// # Errors
    /// As for [`Self::fetch`].
    #[boxed]
    pub async fn fetch_stored(&self, repo: &RepoId, stored: &Stored) -> Result<(), RepoError> {
        self.fetch(repo, std::slice::from_ref(&stored.commit), &stored.copies).await
    }

    async fn fetch_from(
        &self,
        repo: &RepoId,
        commits: &[CommitId],
        peers: &[Peer],
    ) -> Result<(), RepoError> {
        let replica = self.open(repo).await?;
        let (mut wanted, _first_copy) = self.wanted(repo, &replica, commits).await?;
        let mut failures = Vec::new();
        for peer in peers {
            if wanted.commits.is_empty() {
                break;
            }
            let request = Request::Fetch { repo: repo.to_owned(), wanted: wanted.clone() };
            let received = self.call(peer, &replica, request, protocol::receive_commits).await;
            if let Ok(received) = &received {
                wanted.commits.retain(|commit| !received.contains(commit));
                wanted.haves.extend_from_slice(received);
            }
            // The machine may only be behind, so this is no reason to give up.
            let lacks = || RepoError::Unavailable("it does not have the commit".to_owned());
            failures.push((peer, received.err().unwrap_or_else(lacks)));
        }
        let Some(commit) = wanted.commits.first() else { return Ok(()) };
        Err(all_failed(&format!("cannot fetch commit {}", short_commit(commit)), &failures))
    }

    /// Copies a commit of this machine's replica to a second machine, and returns the machines that
    /// have it on disk. The session, which this machine has written, goes along if that machine may
    /// have it, so such machines are asked first. If both machines are temporary members, a
    /// permanent one gets the commit too.
    ///
    /// If no other holder is up, there is one copy until the sync job of a holder makes the second.
    ///
    /// # Errors
    /// If the repository has a target branch, other holders are up, and none of them takes the
    /// copy. The error is transient unless all of them reject the commit itself.
    #[boxed]
    pub async fn publish(
        &self,
        repo: &RepoId,
        commit: &CommitId,
        session: Option<&CommitId>,
    ) -> Result<Stored, RepoError> {
        self.publish_for(None, repo, commit, session).await
    }

    /// Like [`Self::publish`], but sends nothing once the task has been purged.
    ///
    /// # Errors
    /// As for [`Self::publish`]. With a task, each copy also needs a quorum.
    #[boxed]
    pub async fn publish_for(
        &self,
        task: Option<TaskId>,
        repo: &RepoId,
        commit: &CommitId,
        session: Option<&CommitId>,
    ) -> Result<Stored, RepoError> {
        let replica = self.open(repo).await?;
        let _publishing = self.locks(repo).publishing.read_owned().await;
        let files = vec![commit.to_owned()];
        let both = [files.clone(), Vec::from_iter(session.cloned())].concat();
        let own = replica.clone();
        let commits = both.clone();
        if let Some(missing) = blocking(&self.context.jobs, move || own.keep(&commits)).await?.pop()
        {
            return Err(RepoError::Invalid(format!("commit {missing} is not on this machine")));
        }
        let mut peers = self.peers(repo, &[])?;
        let mut readers = BTreeSet::new();
        if session.is_some() {
            for peer in peers.online() {
                if self.reader(repo, peer.node)?.reads(self.context.cluster.node()) {
                    readers.insert(peer.node);
                }
            }
        }
        peers.prefer(&readers);

        let send = |peer: Peer| {
            let commits = if readers.contains(&peer.node) { both.clone() } else { files.clone() };
            let request = Request::Copy { repo: repo.to_owned(), commits: commits.clone() };
            let replica = &replica;
            async move {
                if let Some(task) = task {
                    self.check_not_purged(task).await?;
                }
                let side = move |replica: &Replica, channel: &mut BlockingChannel| {
                    protocol::send_copy(replica, channel, &commits)
                };
                self.call(&peer, replica, request, side).await
            }
        };
        let (asked, errors): (Vec<Peer>, Vec<RepoError>) =
            match peers.copy(self.context.cluster.node(), send).await {
                Ok(copies) => return Ok(Stored { commit: commit.to_owned(), copies }),
                Err(failures) => failures.into_iter().unzip(),
            };
        let action = format!("cannot copy commit {} to a second machine", short_commit(commit));
        Err(all_failed(&action, &asked.iter().zip(errors).collect::<Vec<_>>()))
    }

    /// Returns whether this machine may use the session in the checkpoint of an unfinished task.
    ///
    /// # Errors
    /// If the local state cannot be read.
    pub fn may_use_session(
        &self,
        repo: &RepoId,
        checkpoint: &Checkpoint,
    ) -> Result<bool, RepoError> {
        let own = self.reader(repo, self.context.cluster.node())?;
        Ok(own.share(checkpoint, false) != Share::Denied)
    }

    fn reader(&self, repo: &RepoId, node: NodeId) -> Result<Reader, RepoError> {
        let now = self.context.clock.wall_millis();
        Ok(self.context.cluster.read_local(|view| Reader::load(view, repo, node, now))?)
    }

    pub(crate) fn peers(&self, repo: &RepoId, first: &[NodeId]) -> Result<Peers, RepoError> {
        let cluster = &self.context.cluster;
        let unresponsive = lock(&self.unresponsive).clone();
        let own = cluster.node();
        Ok(cluster.read_local(|view| Peers::read(view, repo, own, first, &unresponsive))?)
    }

    fn locks(&self, repo: &RepoId) -> Locks {
        lock(&self.locks).entry(repo.to_owned()).or_default().clone()
    }

    /// Returns the request for the commits that a replica lacks. For an empty replica, it waits for
    /// any transfer that is filling it, and returns a guard that makes the next one wait.
    async fn wanted(
        &self,
        repo: &RepoId,
        replica: &Replica,
        commits: &[CommitId],
    ) -> Result<(Wanted, Option<OwnedMutexGuard<()>>), RepoError> {
        let mut guard = None;
        loop {
            let replica = replica.clone();
            let commits = commits.to_vec();
            let wanted = blocking(&self.context.jobs, move || replica.wanted(&commits)).await?;
            if wanted.commits.is_empty() || !wanted.haves.is_empty() {
                return Ok((wanted, None));
            }
            if guard.is_some() {
                return Ok((wanted, guard));
            }
            guard = Some(self.locks(repo).first_copy.lock_owned().await);
        }
    }

    /// Opens a stream to a machine, and sends the request.
    pub(crate) async fn connect(
        &self,
        peer: &Peer,
        request: &(impl Serialize + Sync),
    ) -> Result<Channel, RepoError> {
        let opened = self.context.cluster.open_stream(peer.node, OPEN_TIMEOUT).await;
        if opened.is_ok() {
            lock(&self.unresponsive).remove(&peer.node);
        } else {
            lock(&self.unresponsive).insert(peer.node);
        }
        let stream = opened.map_err(|error| {
            RepoError::Unavailable(if peer.is_up { error.to_string() } else { OFFLINE.into() })
        })?;
        let mut channel = Channel::new(stream, Arc::clone(&self.pacer));
        channel.send(request).await?;
        Ok(channel)
    }

    /// Sends a request to a machine, and runs this side of the transfer.
    async fn call<T: Send + 'static>(
        &self,
        peer: &Peer,
        replica: &Replica,
        request: Request,
        side: impl FnOnce(&Replica, &mut BlockingChannel) -> Result<T, RepoError> + Send + 'static,
    ) -> Result<T, RepoError> {
        let permit = tokio::time::timeout(WORK_TIMEOUT, self.opened.acquire()).await;
        let Ok(Ok(_permit)) = permit else {
            return Err(RepoError::Unavailable("this machine has too many transfers".to_owned()));
        };
        let channel = self.connect(peer, &request).await?;
        self.transfer(replica.clone(), channel, side).await
    }

    /// Runs one side of a transfer on a thread of its own, and tells the other side if it fails.
    /// Dropping the future ends the transfer and its git processes.
    async fn transfer<T: Send + 'static>(
        &self,
        replica: Replica,
        channel: Channel,
        side: impl FnOnce(&Replica, &mut BlockingChannel) -> Result<T, RepoError> + Send + 'static,
    ) -> Result<T, RepoError> {
        let token = self.context.jobs.token().child_token();
        let _cancel = token.clone().drop_guard();
        let replica = replica.until(token.clone());
        let mut channel = BlockingChannel::new(channel, token);
        let work = move || {
            let ended = side(&replica, &mut channel).map_err(channel::first_cause);
            ended.inspect_err(|error| channel.fail(error))
        };
        let ended = self.context.jobs.blocking("git transfer", work).await;
        ended.map_err(|error| RepoError::Unavailable(error.to_string()))?
    }
}
