//! Keeps new work away from a machine that cannot run a repository's commands, and tries them on
//! the head until it can. Running tasks continue, because one of them may have the fix.

use std::time::Duration;

use futures::FutureExt as _;
use nexus_domain::RepoId;
use nexus_domain::repos::Target;
use nexus_rt::{boxed, lock};
use tokio::time::{Instant, sleep};

use super::Checks;
use super::runner::Mode;
use crate::error::RepoError;
use crate::log::{target, target_of};

/// The bounds of the interval between two tries, which is a quarter of the pause so far.
const PROBE_INTERVAL: Duration = Duration::from_secs(3);
const PROBE_INTERVAL_MAX: Duration = Duration::from_secs(300);

/// The cause of a pause.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Cause {
    /// A fault of this machine, such as a missing program.
    Machine { is_in_setup: bool },
    /// The setup fails on the head, and a task has not fixed it. The command itself may be wrong,
    /// and then every further task would pay an agent in vain.
    BrokenSetup,
    /// The head fails on this machine, and passes on another.
    PassesElsewhere,
}

/// A pause of this machine's work on one repository.
#[derive(Debug, Clone)]
pub(super) struct Pause {
    pub(super) cause: Cause,
    pub(super) why: String,
    since: Instant,
    /// The target as it was last tried. A new head or new settings are tried at once.
    target: Target,
    next_probe: Instant,
}

impl Checks {
    /// Pauses the worker if the setup is known to fail on the head, and returns the reason.
    ///
    /// # Errors
    /// If the commands are unknown.
    #[boxed]
    pub async fn pause_if_setup_is_broken(
        &self,
        repo: &RepoId,
    ) -> Result<Option<String>, RepoError> {
        let Some(setup) = self.broken_setup(repo).await? else { return Ok(None) };
        let why = format!(
            "the setup command `{setup:.200}` fails on the target branch: see `nexus repo check`, \
             then fix the branch, or correct the command with `nexus repo add --setup CMD`"
        );
        self.pause(repo, &target(&self.context.cluster, repo)?, Cause::BrokenSetup, &why);
        Ok(Some(why))
    }

    /// Returns the reason why the commands have no place to run, or that of the pause.
    #[boxed]
    pub async fn setup_problem(&self, repo: &RepoId) -> Option<String> {
        if let Err(error) = self.environments.require_place_for_checks(repo)
            && let Ok(commands) = self.commands(repo, None).await
            && (commands.setup.is_some() || commands.check.is_some())
        {
            return Some(error.to_string());
        }
        let Pause { cause, why, .. } = lock(&self.pauses).get(repo).cloned()?;
        let lasts = cause != Cause::BrokenSetup || self.broken_setup(repo).await.ok()?.is_some();
        lasts.then_some(why)
    }

    /// Forgets all results, and ends the pause, so that the next task can try to fix its cause.
    pub(crate) fn forget_results(&self, repo: &RepoId) {
        lock(&self.memories).remove(repo);
        self.resume(repo);
    }

    /// Ends each pause once its cause is gone. Never returns.
    pub(crate) async fn end_pauses(&self) {
        loop {
            let pauses = lock(&self.pauses).clone();
            if pauses.is_empty() {
                self.paused.notified().await;
            }
            for (repo, pause) in pauses {
                match self.still_fails(&repo, &pause).boxed().await {
                    Ok(true) => {}
                    Err(error) if error.is_transient() => {}
                    // The next task reports a lasting error.
                    Ok(false) | Err(_) => self.resume(&repo),
                }
            }
            sleep(PROBE_INTERVAL).await;
        }
    }

    pub(super) fn pause(&self, repo: &RepoId, target: &Target, cause: Cause, why: &str) {
        let mut pauses = lock(&self.pauses);
        let now = Instant::now();
        let (since, next_probe) =
            pauses.get(repo).map_or((now, now), |it| (it.since, it.next_probe));
        let pause = Pause { cause, why: why.to_owned(), since, target: target.clone(), next_probe };
        pauses.insert(repo.to_owned(), pause);
        self.paused.notify_one();
        self.environments.changed.notify_one();
    }

    fn resume(&self, repo: &RepoId) {
        lock(&self.pauses).remove(repo);
        self.environments.changed.notify_one();
    }

    /// Tries the commands on the head if that is due, and returns whether the pause lasts.
    async fn still_fails(&self, repo: &RepoId, pause: &Pause) -> Result<bool, RepoError> {
        let target = target_of(&self.context.cluster, repo, Some(pause.target.branch.as_str()))?;
        let has_changed = target.head.commit != pause.target.head.commit
            || target.settings != pause.target.settings;
        if has_changed {
            if pause.cause == Cause::BrokenSetup {
                return Ok(false);
            }
        } else if Instant::now() < pause.next_probe {
            return Ok(true);
        }
        lock(&self.pauses).entry(repo.to_owned()).and_modify(|it| {
            it.next_probe = Instant::now() + (it.since.elapsed() / 4).min(PROBE_INTERVAL_MAX);
            it.target = target.clone();
        });
        let slot = self.pool(repo).for_task().await;
        let mut runner = self.runner(repo, &target, &slot, None).await?;
        if !matches!(pause.cause, Cause::Machine { is_in_setup: false } | Cause::PassesElsewhere) {
            runner.commands.check = None;
        }
        let ran = runner.run(&target.head.commit, Mode::Alone).boxed().await?;
        Ok(match pause.cause {
            Cause::Machine { .. } => runner.machine_fault(&ran)?.is_some(),
            Cause::PassesElsewhere if has_changed && !ran.passed() => {
                self.worker_that_passes(repo, &target, &runner.commands).await.is_some()
            }
            Cause::BrokenSetup | Cause::PassesElsewhere => !ran.passed(),
        })
    }

    /// Returns the setup command of the repository's own branch, if it is known to fail there.
    async fn broken_setup(&self, repo: &RepoId) -> Result<Option<String>, RepoError> {
        if !self.environments.has_trial(repo)? {
            return Ok(None);
        }
        let target = target(&self.context.cluster, repo)?;
        let setup = self.commands_at(repo, &target).await?.setup;
        Ok(setup
            .filter(|setup| self.memory(repo, |it| it.setup_works(&target, setup)) == Some(false)))
    }
}
