//! Brings the tags and the origin of other machines' clones to a worker, whose own may lack them.

use std::collections::BTreeMap;
use std::io::Read as _;
use std::time::Duration;

use futures::future::join_all;
use nexus_agents::GitError;
use nexus_agents::repos::{CloneFacts, Replica};
use nexus_domain::{Event, RepoId, tasks};
use nexus_rt::boxed;

use super::Replicas;
use super::channel::BlockingChannel;
use super::protocol::Request;
use crate::error::{RepoError, blocking};
use crate::log::{repository, target, wait_for_event};

/// The time for which a task waits for the tags of other machines.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(2);

impl Replicas {
    /// Fetches the facts whenever a head, or the machines of a repository, change. Never returns.
    pub(super) async fn keep_clone_facts(&self) {
        let cluster = &self.context.cluster;
        let mut hints = cluster.background_hints();
        let mut fetched = BTreeMap::new();
        loop {
            let configs = cluster.read_local(|view| tasks::worker_configs(view));
            let own = configs.unwrap_or_default().remove(&cluster.node()).unwrap_or_default();
            for repo in own.offers.into_iter().map(|offer| offer.repo) {
                let Ok(row) = repository(cluster, &repo) else { continue };
                let online = self.peers(&repo, &[]).map(|it| it.online()).unwrap_or_default();
                let machines = Vec::from_iter(online.iter().map(|peer| peer.node));
                let state = (row.target.map(|target| target.head.commit), machines);
                if fetched.get(&repo) != Some(&state) {
                    self.fetch_clone_facts(&repo).await;
                    fetched.insert(repo, state);
                }
            }
            wait_for_event(&mut hints, |it| matches!(it, Event::Repo { .. } | Event::Team)).await;
        }
    }

    /// Brings the tags up to date for a new workspace, if this machine's clone has no origin from
    /// which it fetches them. A new tag moves no head, so the log does not tell of it.
    #[boxed]
    pub async fn refresh_tags(&self, repo: &RepoId) {
        let Ok(owner) = self.owner_clone(repo).await else { return };
        if matches!(blocking(&self.context.jobs, move || owner.has_origin()).await, Ok(false)) {
            tokio::time::timeout(REFRESH_TIMEOUT, self.fetch_clone_facts(repo)).await.ok();
        }
    }

    /// Asks each online machine. One that is older, or has no clone, has nothing to add.
    pub(crate) async fn fetch_clone_facts(&self, repo: &RepoId) {
        let (Ok(replica), Ok(peers)) = (self.open(repo).await, self.peers(repo, &[])) else {
            return;
        };
        let peers = peers.online();
        let ask = peers.iter().filter(|peer| !peer.is_unresponsive).map(|peer| {
            let machine = peer.node.0;
            let store = move |replica: &Replica, channel: &mut BlockingChannel| {
                let mut bytes = Vec::new();
                let read = channel.read_data().take(CloneFacts::BYTES_MAX).read_to_end(&mut bytes);
                read.map_err(GitError::Interrupted)?;
                Ok(replica.store_clone_facts(machine, &bytes)?)
            };
            self.call(peer, &replica, Request::CloneFacts { repo: repo.clone() }, store)
        });
        for error in join_all(ask).await.into_iter().filter_map(Result::err) {
            tracing::debug!(%repo, %error, "cannot fetch the tags of another clone");
        }
    }

    /// Returns the encoded facts of this machine's clone. Only tags of the target branch leave it.
    pub(super) async fn own_clone_facts(
        &self,
        repo: &RepoId,
        replica: &Replica,
    ) -> Result<Vec<u8>, RepoError> {
        let owner = self.owner_clone(repo).await?;
        let replica = replica.clone();
        let head = target(&self.context.cluster, repo)?.head;
        self.fetch_stored(repo, &head).await?;
        let read = move || Ok(CloneFacts::read(&owner, &replica, &head.commit)?.encode());
        blocking(&self.context.jobs, read).await
    }
}
