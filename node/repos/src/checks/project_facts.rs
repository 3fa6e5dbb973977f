//! Copies the parts of `.nexus.toml` that the scheduler and other machines need into the log.

use std::collections::BTreeMap;

use nexus_domain::command::repos::RepoCommand;
use nexus_domain::command::workers::ProjectFacts;
use nexus_domain::repos::{self, Repository};
use nexus_domain::{CommitId, Event, RepoId};
use tokio::time::{Duration, timeout};

use super::{Checks, read_project_file};
use crate::error::{RepoError, blocking};
use crate::log::{propose, wait_for_event};

/// The delay before a failed report is retried.
const RETRY_DELAY: Duration = Duration::from_secs(5);

impl Checks {
    /// Reports the project file of each head, if it differs from the log's. Never returns.
    pub(crate) async fn keep_project_facts(&self) {
        let cluster = &self.context.cluster;
        let mut hints = cluster.background_hints();
        let mut read = BTreeMap::<RepoId, (CommitId, Option<ProjectFacts>)>::new();
        loop {
            let mut all = cluster.read_local(|view| repos::all(view)).unwrap_or_default();
            all.retain(|repo| repo.holder(cluster.node()).is_some_and(|it| it.is_added));
            read.retain(|id, _| all.iter().any(|repo| repo.id == *id));
            let mut has_failed = false;
            for repo in &all {
                has_failed |= Box::pin(self.report_project(repo, &mut read)).await.is_err();
            }
            let is_relevant = |event: &Event| matches!(event, Event::Repo { .. });
            let changed = wait_for_event(&mut hints, is_relevant);
            if has_failed {
                timeout(RETRY_DELAY, changed).await.ok();
            } else {
                changed.await;
            }
        }
    }

    /// `read` has the last head that was read of each repository. An invalid file has no facts, and
    /// leaves the earlier ones in force.
    async fn report_project(
        &self,
        repo: &Repository,
        read: &mut BTreeMap<RepoId, (CommitId, Option<ProjectFacts>)>,
    ) -> Result<(), RepoError> {
        let Some(head) = repo.target.as_ref().map(|target| &target.head) else { return Ok(()) };
        if read.get(&repo.id).is_none_or(|(commit, _)| *commit != head.commit) {
            self.replicas.fetch_stored(&repo.id, head).await?;
            let replica = self.replicas.open(&repo.id).await?;
            let commit = head.commit.clone();
            let file = blocking(&self.context.jobs, move || read_project_file(&replica, &commit));
            let facts = file.await?.ok().map(|it| ProjectFacts {
                needs: it.needs,
                has_preview: it.preview.command.is_some(),
            });
            read.insert(repo.id.clone(), (head.commit.clone(), facts));
        }
        let facts = read.get(&repo.id).and_then(|(_, facts)| facts.clone());
        let Some(facts) = facts.filter(|it| *it != repo.project.clone().unwrap_or_default()) else {
            return Ok(());
        };
        let repo = repo.id.clone();
        let head = head.commit.clone();
        propose(&self.context.cluster, RepoCommand::ReportProject { repo, head, facts }).await
    }
}
