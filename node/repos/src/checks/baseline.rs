//! Tries setup and check on the target branch, so that no agent is blamed for this machine.

use std::env::consts::{ARCH, OS};
use std::path::Path;
use std::sync::Arc;

use nexus_agents::Executor;
use nexus_agents::repos::{Isolation, Workspace};
use nexus_contract::repos::Baseline;
use nexus_domain::{Event, RepoId, tasks};
use nexus_rt::boxed;

use super::trial::Trial;
use super::{Checks, Commands, pool};
use crate::environments::Local;
use crate::error::{RepoError, blocking};
use crate::log::{target, wait_for_event};

/// The number of the trial's method. After an upgrade that changes it, each trial is repeated.
const TRIAL_REVISION: u32 = 2;

impl Checks {
    /// Runs setup and check on the head, in a fresh workspace. With `may_reuse`, returns an earlier
    /// result for the same commands and settings instead.
    ///
    /// # Errors
    /// If the workspace or the sandbox cannot be prepared, or a registry is unreachable.
    #[boxed]
    pub async fn baseline(&self, repo: &RepoId, may_reuse: bool) -> Result<Baseline, RepoError> {
        let trial = Arc::clone(&self.pool(repo).trial);
        loop {
            tokio::select! {
                biased;
                found = self.find_baseline(repo, may_reuse) => return found,
                // The person's trial has the answer for this caller too.
                () = trial.requested(), if may_reuse => trial.answered().await,
            }
        }
    }

    /// As [`Self::baseline`], for a person, who does not wait for an automatic trial unless it
    /// answers the request.
    pub(crate) async fn requested_baseline(
        &self,
        repo: &RepoId,
        may_reuse: bool,
    ) -> Result<Baseline, RepoError> {
        let trial = Arc::clone(&self.pool(repo).trial);
        let commands = self.commands(repo, None).await?;
        let local = self.environments.read(repo)?;
        let _request =
            (!may_reuse || trial.is_outdated(&commands, &local)).then(|| trial.request());
        self.find_baseline(repo, may_reuse).await
    }

    /// Describes what a repository's trial runs now, if anything.
    pub(crate) fn trial_step(&self, repo: &RepoId) -> Option<String> {
        self.pool(repo).trial.step()
    }

    #[boxed]
    async fn find_baseline(&self, repo: &RepoId, may_reuse: bool) -> Result<Baseline, RepoError> {
        let may_reuse = may_reuse && !self.gate.is_trial_due(repo)?;
        if let Err(error) = self.environments.forget_trial_of_other_container(repo).await {
            // Otherwise `keep_baselines` would repeat a failed build after every event.
            if matches!(error, RepoError::Invalid(_))
                && self.environments.image_problem(repo).is_some()
            {
                self.environments.update(repo, |now| Ok(Local { baseline: None, ..now? }))?;
            }
            return Err(error);
        }
        // A running trial must not hold up those who can do with the last one.
        if may_reuse
            && let Some(known) =
                self.commands(repo, None).await?.current_baseline_in(&self.environments.read(repo)?)
        {
            return Ok(known.clone());
        }
        let slot = self.pool(repo).for_baseline().await;
        let target = target(&self.context.cluster, repo)?;
        let admission = self.gate.admit(repo, &target)?;
        let commands = self.commands_at(repo, &target).await?;
        self.require_labels(&commands.needs)?;
        let before = self.environments.read(repo)?;
        if may_reuse && let Some(known) = commands.current_baseline_in(&before) {
            return Ok(known.clone());
        }
        let running = Arc::clone(&self.pool(repo).trial);
        let _running = running.begin(commands.clone(), before.clone());
        Box::pin(self.replicas.fetch_clone_facts(repo)).await;
        let workspace = self.workspace(repo, slot).await?.with_trial(Arc::clone(&running));
        let head = &target.head.commit;
        let trial = Trial {
            checks: self,
            repo,
            head,
            tasks: &[],
            admission,
            commands: &commands,
            workspace,
        };
        let found = Box::pin(trial.run()).await;
        trial.workspace.delete().await?;
        let mut found = found?;
        // A cause that the trial has found pauses the worker already, and names its fix.
        let has_cause = found.missing_tool.is_some() || !found.missing_rules.is_empty();
        if let Some(failed) = found.result.as_ref().filter(|it| !it.passed && !has_cause) {
            let ask = self.pause_if_others_pass(repo, &target, &commands, &failed.output);
            found.passes_on = Box::pin(ask).await;
        }
        let hooks = trial.workspace.hooks_fingerprint().await?;
        self.memory(repo, |it| it.tried_hooks = Some(hooks));
        let baseline = Some(([commands.setup.clone(), commands.check.clone()], found.clone()));
        let trial_additions = Some(commands.additions_text());
        self.environments.update(repo, |now| {
            // The owner may have changed the rules meanwhile.
            let now = now?;
            let tried = Local { baseline, trial_additions, ..now.clone() };
            Ok(if now == before { tried } else { now })
        })?;
        Ok(found)
    }

    /// Refuses a trial that would fail only because this machine is not meant to run the commands.
    fn require_labels(&self, needs: &[String]) -> Result<(), RepoError> {
        let cluster = &self.context.cluster;
        let configs = cluster.read_local(|view| tasks::worker_configs(view))?;
        let added = configs.get(&cluster.node()).map(|it| it.added_labels.clone());
        let has = |label: &&String| {
            [OS, ARCH].contains(&label.as_str()) || added.iter().flatten().any(|it| it == *label)
        };
        needs.iter().find(|label| !has(label)).map_or(Ok(()), |label| {
            Err(RepoError::Unavailable(format!(
                "this machine runs no task of this repository, because .nexus.toml needs the label \
                 {label}: see `nexus machine labels --help`"
            )))
        })
    }

    /// Tries setup and check in a repository's container, unless that was done before.
    ///
    /// # Errors
    /// As [`Self::baseline`], and [`RepoError::Unavailable`] if the image lacks a tool.
    #[boxed]
    pub async fn try_container(&self, repo: &RepoId) -> Result<(), RepoError> {
        self.baseline(repo, true).await?;
        self.environments.image_problem(repo).map_or(Ok(()), Err)
    }

    /// Returns the place for one of a repository's commands. In a sandboxed repository, that is the
    /// host if the owner allows it, and the command passes only there on the target branch. A check
    /// includes its setup.
    ///
    /// # Errors
    /// [`RepoError::Unavailable`] while this machine cannot run the commands.
    #[boxed]
    pub async fn executor(
        &self,
        repo: &RepoId,
        image: Option<&str>,
        is_check: bool,
    ) -> Result<Executor, RepoError> {
        let executor = self.environments.executor(repo, image).await?;
        if matches!(executor, Executor::Container(_)) || !self.environments.has_trial(repo)? {
            return Ok(executor);
        }
        let failed = self.baseline(repo, true).await?.failed_in_sandbox;
        self.environments.check_usable(repo).await?;
        let Some(failed) = failed else { return Ok(executor) };
        let is_affected =
            is_check || self.commands(repo, None).await?.setup == Some(failed.command);
        if is_affected && Box::pin(self.still_fails_in(repo, executor.clone().for_checks())).await?
        {
            return self.environments.host(repo);
        }
        Ok(executor)
    }

    /// Tries the target branch in the sandbox again, so that a temporary fault does not last.
    async fn still_fails_in(&self, repo: &RepoId, sandbox: Executor) -> Result<bool, RepoError> {
        let slot = self.pool(repo).for_baseline().await;
        let target = target(&self.context.cluster, repo)?;
        let admission = self.gate.admit(repo, &target)?;
        let commands = self.commands_at(repo, &target).await?;
        let head = &target.head.commit;
        let workspace = self.workspace(repo, slot).await?;
        let trial = Trial {
            checks: self,
            repo,
            head,
            tasks: &[],
            admission,
            commands: &commands,
            workspace,
        };
        let result = Box::pin(trial.run_in(sandbox)).await;
        trial.workspace.delete().await?;
        if result?.is_some_and(|ran| !ran.passed) {
            return Ok(true);
        }
        self.environments.update(repo, |now| Ok(Local { baseline: None, ..now? })).map(|()| false)
    }

    /// Finds out whether a hook that has refused a task's commit does the same without any task.
    ///
    /// # Errors
    /// [`RepoError::Unavailable`] if it does, which pauses the worker. Otherwise as
    /// [`Self::baseline`].
    #[boxed]
    pub async fn rule_out_broken_hook(
        &self,
        repo: &RepoId,
        workspace: &Workspace,
        refusal: &str,
    ) -> Result<(), RepoError> {
        if self.environments.isolation(repo, None)? != Isolation::Sandbox {
            return Ok(());
        }
        let own = workspace.clone();
        let hooks = blocking(&self.context.jobs, move || own.hooks_fingerprint()).await?;
        let is_tried = self.memory(repo, |it| it.tried_hooks == Some(hooks));
        let found = self.baseline(repo, is_tried).await?;
        let trial_folder = self.folder.join(repo.as_str()).join(pool::BASELINE);
        let is_same = |failed: &String| {
            without_details(failed, &trial_folder) == without_details(refusal, workspace.folder())
        };
        if found.failed_hook.as_ref().is_some_and(is_same) {
            self.environments.update(repo, |now| {
                let mut now = now?;
                now.baseline.iter_mut().for_each(|(_, it)| it.hook_stops_tasks = true);
                Ok(now)
            })?;
        }
        self.environments.check_usable(repo).await
    }

    /// Returns the last trial of a repository's current commands, without running one.
    ///
    /// # Errors
    /// If the commands or the settings cannot be read.
    #[boxed]
    pub async fn last_baseline(&self, repo: &RepoId) -> Result<Option<Baseline>, RepoError> {
        Ok(self.commands(repo, None).await?.baseline_in(&self.environments.read(repo)?).cloned())
    }

    /// Tries the commands of this worker's repositories whenever they have changed. Never returns.
    pub(crate) async fn keep_baselines(&self) {
        let cluster = &self.context.cluster;
        let mut hints = cluster.background_hints();
        loop {
            let configs = cluster.read_local(|view| tasks::worker_configs(view));
            let own = configs.unwrap_or_default().remove(&cluster.node()).unwrap_or_default();
            for repo in own.offers.into_iter().map(|offer| offer.repo) {
                // No task would start the next trial of an image that lacks a tool.
                let lacks_tool = self.environments.image_problem(&repo).is_some();
                if (lacks_tool || matches!(self.environments.has_trial(&repo), Ok(true)))
                    && let Err(error) = self.baseline(&repo, true).await
                {
                    tracing::debug!(%repo, %error, "cannot try the setup and the check");
                }
            }
            wait_for_event(&mut hints, |it| matches!(it, Event::Repo { .. } | Event::Team)).await;
        }
    }
}

impl Commands {
    /// Returns the recorded result, if it is that of these commands.
    pub(crate) fn baseline_in<'a>(&self, local: &'a Local) -> Option<&'a Baseline> {
        let ([setup, check], baseline) = local.baseline.as_ref()?;
        (*setup == self.setup && *check == self.check).then_some(baseline)
    }

    /// As [`Self::baseline_in`], if that trial also had these variables and services.
    fn current_baseline_in<'a>(&self, local: &'a Local) -> Option<&'a Baseline> {
        if local.trial_additions == Some(self.additions_text()) {
            self.baseline_in(local)
        } else {
            None
        }
    }

    fn additions_text(&self) -> String {
        format!("{TRIAL_REVISION} {:?}", self.additions)
    }
}

/// Returns a hook's output without what differs between two runs: its folder, times and ids.
fn without_details(output: &str, folder: &Path) -> String {
    let folder = folder.canonicalize().unwrap_or_else(|_| folder.to_owned());
    output.replace(&*folder.to_string_lossy(), "").replace(char::is_numeric, "")
}
