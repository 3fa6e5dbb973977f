//! Tells a failing branch from a fault of this machine, by asking the other workers.

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use nexus_domain::RepoId;
use nexus_domain::repos::Target;
use nexus_node_format::tasks::short_commit;
use nexus_rt::lock;

use super::pauses::Cause;
use super::{Checks, Commands};
use crate::error::RepoError;
use crate::replicas::CheckRequest;

impl Checks {
    /// Pauses this worker if a head that has failed here passes on another. Returns that machine's
    /// name. The caller must not hold a turn, because the other worker may be asking too.
    pub(super) async fn pause_if_others_pass(
        &self,
        repo: &RepoId,
        target: &Target,
        commands: &Commands,
        failure: &str,
    ) -> Option<String> {
        let machine = self.worker_that_passes(repo, target, commands).await?;
        let error = failure.trim().lines().next_back().unwrap_or_default();
        let why = format!(
            "commit {} passes the check on {machine}, but not on this machine, where it ends with \
             {error:.200}: run `nexus repo check` here to see what is missing",
            short_commit(&target.head.commit)
        );
        self.pause(repo, target, Cause::PassesElsewhere, &why);
        Some(machine)
    }

    /// Has the other workers check the head. One that is busy, or too old, has no opinion.
    pub(super) async fn worker_that_passes(
        &self,
        repo: &RepoId,
        target: &Target,
        commands: &Commands,
    ) -> Option<String> {
        let branch = target.branch.clone();
        let head = target.head.commit.clone();
        let commit = head.clone();
        let request = &CheckRequest { repo: repo.clone(), branch, head, commit, tasks: Vec::new() };
        let workers = self.replicas.other_workers(repo, &commands.needs).ok()?;
        let mut answers = FuturesUnordered::from_iter(workers.iter().map(|peer| async move {
            let check = self.replicas.check_on(peer, request, commands.timeout).await.ok()??;
            check.passed().then(|| peer.name.clone())
        }));
        while let Some(answer) = answers.next().await {
            if answer.is_some() {
                return answer;
            }
        }
        None
    }

    /// Fails while this worker is paused because the head passes only elsewhere.
    ///
    /// # Errors
    /// [`RepoError::Unavailable`], with the reason.
    pub fn require_same_results(&self, repo: &RepoId) -> Result<(), RepoError> {
        match lock(&self.pauses).get(repo).filter(|it| it.cause == Cause::PassesElsewhere) {
            Some(pause) => Err(RepoError::Unavailable(pause.why.clone())),
            None => Ok(()),
        }
    }
}
