//! Pauses a worker whose `setup` fails on the target branch, once a task has not fixed it.
//!
//! The command itself may be wrong, and then every further task would pay an agent in vain.

use nexus_domain::{CommitId, RepoId};
use nexus_rt::{boxed, lock};

use super::Checks;
use crate::error::RepoError;
use crate::log::target;

/// A setup command, and the head on which it fails. The pause ends when either changes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct BrokenSetup {
    command: String,
    head: CommitId,
}

impl Checks {
    /// Pauses the worker if the setup fails on the target branch, and returns the reason.
    /// `failed` is the command that has failed on a task's commit, if the task has a commit.
    ///
    /// # Errors
    /// As [`Self::baseline`].
    #[boxed]
    pub async fn pause_if_setup_is_broken(
        &self,
        repo: &RepoId,
        failed: Option<&str>,
    ) -> Result<Option<String>, RepoError> {
        let Some(setup) = self.current_setup(repo).await? else { return Ok(None) };
        if failed.is_some_and(|it| it != setup.command) || !self.environments.has_trial(repo)? {
            return Ok(None);
        }
        let mut trial = self.baseline(repo, true).await?.result;
        if trial.as_ref().is_some_and(|ran| !ran.passed && ran.commit != setup.head) {
            trial = self.baseline(repo, false).await?.result;
        }
        if trial.is_none_or(|ran| ran.passed || ran.command != setup.command) {
            return Ok(None);
        }
        let why = setup.reason();
        lock(&self.broken_setups).insert(repo.to_owned(), setup);
        self.environments.changed.notify_one();
        Ok(Some(why))
    }

    /// Returns the reason for the pause while it lasts. Running tasks continue, because one of them
    /// may have the fix.
    #[boxed]
    pub async fn setup_problem(&self, repo: &RepoId) -> Option<String> {
        let broken = lock(&self.broken_setups).get(repo).cloned()?;
        // New rules, such as an allowed host, delete the result of the trial.
        let (_, trial) = self.environments.read(repo).ok()?.baseline?;
        (!trial.passed() && self.current_setup(repo).await.ok()?? == broken)
            .then(|| broken.reason())
    }

    /// Ends the pause, so that the next task can try to fix the setup.
    pub(crate) fn forget_broken_setup(&self, repo: &RepoId) {
        lock(&self.broken_setups).remove(repo);
    }

    async fn current_setup(&self, repo: &RepoId) -> Result<Option<BrokenSetup>, RepoError> {
        let target = target(&self.context.cluster, repo)?;
        let command = self.commands_at(repo, &target).await?.setup;
        Ok(command.map(|command| BrokenSetup { command, head: target.head.commit }))
    }
}

impl BrokenSetup {
    fn reason(&self) -> String {
        format!(
            "the setup command `{:.200}` fails on the target branch: see `nexus repo check`, then \
             fix the branch, or correct the command with `nexus repo add --setup CMD`",
            self.command
        )
    }
}
