//! Tells the log which origin this machine's clone has, and compares it with the recorded one.

use std::time::Duration;

use nexus_domain::command::repos::RepoCommand;
use nexus_domain::{Event, Fault, NodeId, Read, RepoId, repos};
use nexus_rt::{boxed, lock};

use super::Origins;
use crate::error::{RepoError, blocking};
use crate::forges::{origin_address, ssh_host};
use crate::jobs::run_due;
use crate::log::{propose, repository};

/// The delay before a failed first report is repeated.
const RETRY_DELAY: Duration = Duration::from_secs(10);

impl Origins {
    /// Returns the address of the clone's origin; empty if it has none.
    #[boxed]
    pub(crate) async fn address(&self, repo: &RepoId) -> Result<String, RepoError> {
        let owner = self.replicas.owner_clone(repo).await?;
        let known = lock(&self.addresses).get(repo).cloned();
        let read = move || {
            if !owner.has_origin()? {
                return Ok((String::new(), String::new()));
            }
            // Resolving an ssh alias starts a process.
            let url = owner.origin_url()?;
            let known = known.filter(|(earlier, _)| *earlier == url);
            Ok(known.unwrap_or_else(|| (url.clone(), origin_address(&url, owner.root(), ssh_host))))
        };
        let (url, address) = blocking(&self.context.jobs, read).await?;
        lock(&self.addresses).insert(repo.clone(), (url, address.clone()));
        Ok(address)
    }

    /// Reports the clone's origin if it has changed. Returns why this machine must not use it.
    #[boxed]
    pub(crate) async fn compare_address(&self, repo: &RepoId) -> Result<Option<String>, RepoError> {
        let cluster = &self.context.cluster;
        let node = self.context.cluster.node();
        let holder = repository(cluster, repo)?.holder(node).cloned();
        let Some(holder) = holder.filter(|it| it.is_added) else { return Ok(None) };
        let address = self.address(repo).await?;
        if holder.origin.as_ref() != Some(&address) {
            let report = RepoCommand::ReportOrigin { repo: repo.clone(), address: address.clone() };
            propose(cluster, report).await?;
        }
        let found = repository(cluster, repo)?;
        Ok(cluster.read_local(|view| repos::other_origin(view, &found, node, Some(&address)))?)
    }

    /// Returns the addresses to which the clone pushes, but from which it does not fetch.
    #[boxed]
    pub(crate) async fn push_addresses(&self, repo: &RepoId) -> Result<Vec<String>, RepoError> {
        let owner = self.replicas.owner_clone(repo).await?;
        let read = move || {
            let urls = owner.fetch_and_push_urls()?;
            let mut all = urls.iter().map(|url| origin_address(url, owner.root(), ssh_host));
            let fetched = all.next();
            Ok(all.filter(|address| Some(address) != fetched.as_ref()).collect())
        };
        blocking(&self.context.jobs, read).await
    }

    /// Returns why this machine must not push, if a push URL is not an address of origin.
    #[boxed]
    pub(crate) async fn compare_push_urls(
        &self,
        repo: &RepoId,
    ) -> Result<Option<String>, RepoError> {
        let recorded = repository(&self.context.cluster, repo)?.origin.unwrap_or_default();
        let other = self.push_addresses(repo).await?.into_iter().find(|it| !recorded.contains(it));
        Ok(other.map(|address| {
            format!(
                "remote.origin.pushurl leads to {address}, which is not the recorded origin, so \
                 nothing was pushed. Remove that setting from the clone. If both are one \
                 repository, run `nexus repo add --origin alias` there"
            )
        }))
    }

    /// Makes the first report for each repository whose origin the log lacks. Never returns.
    #[boxed]
    pub(super) async fn report_addresses(&self) {
        let cluster = &self.context.cluster;
        let due = || {
            let mut due = Vec::new();
            for repo in
                cluster.read_local(|view| unreported(view, cluster.node())).unwrap_or_default()
            {
                due.push((repo.clone(), async move {
                    if let Err(error) = self.compare_address(&repo).await {
                        tracing::debug!(%repo, %error, "cannot report the origin");
                        tokio::time::sleep(RETRY_DELAY).await;
                    }
                }));
            }
            due
        };
        let is_relevant = |event: &Event| matches!(event, Event::Repo { .. });
        run_due(cluster.background_hints(), is_relevant, due).await;
    }
}

fn unreported(state: &dyn Read, node: NodeId) -> Result<Vec<RepoId>, Fault> {
    let mut all = repos::all(state)?;
    all.retain(|repo| repo.holder(node).is_some_and(|it| it.is_added && it.origin.is_none()));
    Ok(all.into_iter().map(|repo| repo.id).collect())
}
