//! Tries setup and check on the target branch, so that no agent is blamed for this machine.

use std::fs;
use std::path::Path;

use nexus_agents::Executor;
use nexus_agents::repos::Isolation;
use nexus_agents::sandbox::{Sandbox, remove_folder};
use nexus_contract::board::Check;
use nexus_contract::repos::Baseline;
use nexus_domain::{CommitId, Event, RepoId, tasks};
use nexus_node_format::tasks::check_view;
use nexus_rt::boxed;

use super::workspace::CheckWorkspace;
use super::{Checks, Commands, faults, missing_rules};
use crate::consent_gate::Admission;
use crate::environments::{Local, file_error};
use crate::error::{RepoError, blocking};
use crate::log::{target, wait_for_event};

/// The commands that are tried, and their place.
struct Attempt<'a> {
    checks: &'a Checks,
    repo: &'a RepoId,
    head: &'a CommitId,
    admission: Admission<'a>,
    commands: &'a Commands,
    workspace: CheckWorkspace,
}

impl Checks {
    /// Runs setup and check on the head, in a fresh workspace. With `may_reuse`, returns an earlier
    /// result for the same commands and settings instead.
    ///
    /// # Errors
    /// If the workspace or the sandbox cannot be prepared, or a registry is unreachable.
    #[boxed]
    pub async fn baseline(&self, repo: &RepoId, may_reuse: bool) -> Result<Baseline, RepoError> {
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
                self.commands(repo, None).await?.baseline_in(&self.environments.read(repo)?)
        {
            return Ok(known.clone());
        }
        let slot = self.pool(repo).for_baseline().await;
        let target = target(&self.context.cluster, repo)?;
        let admission = self.gate.admit(repo, &target)?;
        let commands = self.commands_at(repo, &target).await?;
        let before = self.environments.read(repo)?;
        if let Some(known) = commands.baseline_in(&before).filter(|_| may_reuse) {
            return Ok(known.clone());
        }
        let (head, workspace) = (&target.head.commit, self.workspace(repo, slot).await?);
        let attempt =
            Attempt { checks: self, repo, head, admission, commands: &commands, workspace };
        let found = Box::pin(attempt.run()).await;
        attempt.workspace.delete().await?;
        let found = found?;
        let baseline = Some(([commands.setup.clone(), commands.check.clone()], found.clone()));
        let trial_lacked_consent = !found.passed()
            && before.allows_host()
            && !attempt.admission.has_head
            && self.environments.isolation(repo, None)? == Isolation::Sandbox;
        self.environments.update(repo, |now| {
            // The owner may have changed the rules meanwhile.
            let now = now?;
            Ok(if now == before { Local { baseline, trial_lacked_consent, ..now } } else { now })
        })?;
        Ok(found)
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
        if is_affected && Box::pin(self.still_fails_in(repo, executor.clone())).await? {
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
        let (head, workspace) = (&target.head.commit, self.workspace(repo, slot).await?);
        let attempt =
            Attempt { checks: self, repo, head, admission, commands: &commands, workspace };
        let result = Box::pin(attempt.run_in(sandbox)).await;
        attempt.workspace.delete().await?;
        let found = Baseline { result: result?, ..Baseline::default() };
        if !found.passed() {
            return Ok(true);
        }
        let baseline = Some(([commands.setup.clone(), commands.check.clone()], found));
        self.environments.update(repo, |now| Ok(Local { baseline, ..now? })).map(|()| false)
    }

    /// Tries the commands of this worker's repositories whenever they have changed. Never returns.
    pub(crate) async fn keep_baselines(&self) {
        let cluster = &self.context.cluster;
        let mut hints = cluster.background_hints();
        loop {
            let configs = cluster.read_local(|view| tasks::worker_configs(view));
            let own = configs.unwrap_or_default().remove(&cluster.node()).unwrap_or_default();
            for repo in own.offers.into_iter().filter_map(|offer| offer.repo) {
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
}

impl Attempt<'_> {
    async fn run(&self) -> Result<Baseline, RepoError> {
        let environments = &self.checks.environments;
        let executor = environments.executor(self.repo, None).await?;
        let has_caches = matches!(&executor, Executor::Sandbox(it) if it.caches.exists());
        let first =
            Baseline { result: self.run_in(executor.clone()).await?, ..Baseline::default() };
        let Some(failed) = first.result.as_ref().filter(|result| !result.passed) else {
            return Ok(first);
        };
        if let Some(tool) = faults::missing_tool(failed.exit_code, &failed.output)
            && (matches!(executor, Executor::Container(_))
                || (environments.has_trial(self.repo)?
                    && !environments.has_tool(self.repo, tool)?))
        {
            return Ok(Baseline { missing_tool: Some(tool.to_owned()), ..first });
        }
        let Executor::Sandbox(sandbox) = executor else { return Ok(first) };
        let refused = self.workspace.network_log().refused;
        if has_caches && let Some(passed) = self.retry_with_new_caches(&sandbox).await? {
            return Ok(passed);
        }
        if !environments.read(self.repo)?.allows_host() {
            let missing_rules = missing_rules::find(&failed.output, &refused, &sandbox);
            return Ok(Baseline { missing_rules, kept_in_sandbox: true, ..first });
        }
        let outside = match self.run_in(environments.host(self.repo)?).await {
            // The commands stay in the sandbox, and the trial is repeated after the consent.
            Err(RepoError::NeedsConsent { .. }) if !self.admission.has_head => None,
            ran => ran?.filter(|it| it.passed),
        };
        if outside.is_none() {
            return Ok(first);
        }
        // One flaky failure must not take the commands out of the sandbox.
        if !has_caches && let Some(passed) = self.retry_with_new_caches(&sandbox).await? {
            return Ok(passed);
        }
        Ok(Baseline { result: outside, failed_in_sandbox: first.result, ..Baseline::default() })
    }

    /// Runs the commands with empty caches, which replace the old ones if that helps.
    async fn retry_with_new_caches(&self, old: &Sandbox) -> Result<Option<Baseline>, RepoError> {
        let (current, new) = (old.caches.clone(), old.caches.with_extension("new"));
        let sandbox = Box::new(Sandbox { caches: new.clone(), ..old.clone() });
        let result = self.run_in(Executor::Sandbox(sandbox)).await?.filter(|it| it.passed);
        let has_passed = result.is_some();
        let settle = move || {
            let done = if has_passed { replace(&current, &new) } else { remove_folder(&new) };
            done.map_err(file_error(&current))
        };
        blocking(&self.checks.context.jobs, settle).await?;
        Ok(has_passed.then(|| Baseline { result, ..Baseline::default() }))
    }

    async fn run_in(&self, executor: Executor) -> Result<Option<Check>, RepoError> {
        let commands = self.commands;
        if commands.setup.is_none() && commands.check.is_none() {
            return Ok(None);
        }
        self.workspace.delete().await?;
        let workspace = self.workspace.clone().with_executor(executor.clone());
        let checkout = workspace.check_out(self.head, commands).await?;
        let _turn = self.checks.pool(self.repo).turn(commands.is_serial).await;
        self.admission.require(&[], &executor)?;
        let ran = Box::pin(workspace.check(self.head, &checkout, commands, None)).await?;
        // The host has other caches and temporary files, so the commands might pass there.
        if !ran.passed() && faults::is_disk_full(&ran.output) {
            let text = format!("`{}` {}", ran.command, faults::DISK_FULL);
            return Err(RepoError::Unavailable(text));
        }
        self.checks.explain(self.repo, &workspace, ran).map(check_view).map(Some)
    }
}

/// Replaces the caches. Running tasks still use the old ones, which go at the next replacement.
fn replace(current: &Path, new: &Path) -> std::io::Result<()> {
    let old = current.with_extension("old");
    remove_folder(&old)?;
    fs::rename(current, old).and_then(|()| fs::rename(new, current))
}
