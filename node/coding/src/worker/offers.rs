//! Links offered folders to replicated repositories, so that their results travel as commits.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

use nexus_agents::repos::OwnerClone;
use nexus_domain::command::board::Offer;
use nexus_domain::command::repos::{RepoCommand, Stored};
use nexus_domain::{Event, RepoId, repos};
use nexus_node_core::Context;
use nexus_node_repos::{RepoError, Repos, blocking, propose};
use tokio::time::timeout;

use super::assignments::wait_for_event;
use super::settings::WorkerSettings;

/// The interval for retrying a failed link, and for noticing agents that were installed or removed.
const REFRESH_INTERVAL: Duration = Duration::from_secs(60);

/// Keeps the log's view of this machine's offers current: their repositories, and their agents.
pub(crate) async fn keep_current(context: &Context, settings: &WorkerSettings) {
    let mut hints = context.cluster.background_hints();
    // The linked folders, and the agents that were last reported for each repository.
    let mut attached = BTreeSet::<String>::new();
    let mut reported = BTreeMap::<RepoId, Vec<String>>::new();
    loop {
        let offers = settings.own().offers;
        attached.retain(|folder| offers.iter().any(|offer| offer.folder == *folder));
        for offer in &offers {
            if let Some(repo) = &offer.repo {
                let agents = settings.other_agents_in(repo, offer).await;
                // The log may shorten the list, which must not repeat the write.
                let known = reported.get(repo).or(offer.other_agents.as_ref());
                if known != Some(&agents) {
                    let other_agents = agents.clone();
                    let command = RepoCommand::SetAgents { repo: repo.clone(), other_agents };
                    if Box::pin(propose(&context.cluster, command)).await.is_ok() {
                        reported.insert(repo.clone(), agents);
                    }
                }
            } else if !attached.contains(&offer.folder) {
                // A task reports a permanent error, when it submits only its diff.
                let result = Box::pin(attach(context, offer)).await;
                if !result.is_err_and(|error| error.is_transient()) {
                    attached.insert(offer.folder.clone());
                }
            }
        }
        let changed =
            wait_for_event(&mut hints, |event| matches!(event, Event::Team | Event::Version));
        if offers.is_empty() {
            changed.await;
        } else {
            timeout(REFRESH_INTERVAL, changed).await.ok();
        }
    }
}

/// Makes this machine a holder of an offered folder's repository, and returns its id.
pub(crate) async fn attach(context: &Context, offer: &Offer) -> Result<RepoId, RepoError> {
    let folder = PathBuf::from(&offer.folder);
    let identify = move || {
        let clone = OwnerClone::open(&folder)?;
        clone.check_complete()?;
        clone.repo_id("HEAD")
    };
    let repo = blocking(&context.jobs, identify).await?;
    let cluster = &context.cluster;
    let known = cluster.read_local(|view| repos::repository(view, &repo))?;
    let holder = known.as_ref().and_then(|known| known.holder(cluster.node()));
    let is_attached = holder.is_some_and(|holder| {
        holder.offers.contains(&offer.project) && (holder.is_added || holder.folder == offer.folder)
    });
    if !is_attached {
        let name = offer.project.clone();
        let folder = offer.folder.clone();
        propose(cluster, RepoCommand::Attach { repo: repo.clone(), name, folder }).await?;
    }
    Ok(repo)
}

/// Fetches a commit, and copies it into an offered folder. Moves no ref.
pub(crate) async fn export(
    context: &Context,
    repos: &Repos,
    repo: &RepoId,
    stored: &Stored,
    offer: &Offer,
) -> Result<(), RepoError> {
    repos.replicas.fetch_stored(repo, stored).await?;
    let replica = repos.replicas.open(repo).await?;
    let folder = PathBuf::from(&offer.folder);
    let commit = stored.commit.clone();
    blocking(&context.jobs, move || replica.export(&folder, &commit)).await
}
