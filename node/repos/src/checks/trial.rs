//! Rehearses a task on the head: setup, services, the check, a commit, and a check that must fail.

use futures::FutureExt as _;
use nexus_agents::Executor;
use nexus_agents::sandbox::{Sandbox, remove_folder};
use nexus_contract::board::Check;
use nexus_contract::repos::Baseline;
use nexus_domain::limits::team::OUTPUT_CHARS_MAX;
use nexus_domain::{CommitId, RepoId, TaskId};
use nexus_node_format::tasks::check_view;
use nexus_text::shorten;

use super::explanation::Tried;
use super::workspace::{CheckWorkspace, Checkout};
use super::{Checks, Commands, faults};
use crate::consent_gate::Admission;
use crate::environments::file_error;
use crate::error::{RepoError, blocking};

/// The length of a hook's output that is kept.
const HOOK_OUTPUT_CHARS_MAX: usize = 6_000;
/// The way to the whole output of a trial.
const RERUN: &str = "Run the command in your clone to see all.";

/// The commands that are tried, and their place.
pub(super) struct Trial<'a> {
    pub(super) checks: &'a Checks,
    pub(super) repo: &'a RepoId,
    pub(super) head: &'a CommitId,
    /// The tasks whose code that commit has, unless it is the target's head.
    pub(super) tasks: &'a [TaskId],
    pub(super) admission: Admission<'a>,
    pub(super) commands: &'a Commands,
    pub(super) workspace: CheckWorkspace,
}

impl Trial<'_> {
    pub(super) async fn run(&self) -> Result<Baseline, RepoError> {
        let executor = self.checks.environments.executor(self.repo, None).await?.for_checks();
        let Executor::Sandbox(sandbox) = &executor else {
            let found = self.judge(self.run_in(executor.clone()).await?, &executor)?;
            return self.try_broken_sources(found, executor).boxed().await;
        };
        let has_caches = sandbox.downloads.0.exists();
        let tried = self.try_sandbox(sandbox).boxed().await?;
        let first = self.explain(sandbox, tried).boxed().await?;
        if first.passed() || first.missing_tool.is_some() {
            return self.try_broken_sources(first, executor).boxed().await;
        }
        // New caches mean a download of everything. That cannot allow a host, and is unlikely to
        // help a check that has never passed.
        let is_in_setup =
            first.result.as_ref().map(|it| &it.command) == self.commands.setup.as_ref();
        let may_be_damaged = sandbox.downloads.has_worked() || (has_caches && is_in_setup);
        let may_retry = may_be_damaged && first.missing_rules.is_empty();
        if may_retry && let Some(passed) = self.retry_with_new_caches(sandbox).boxed().await? {
            return Ok(passed);
        }
        if !self.checks.environments.read(self.repo)?.allows_host() {
            return Ok(Baseline { kept_in_sandbox: true, ..first });
        }
        // With the host as a way out, the worker does not pause.
        let first = Baseline { missing_rules: Vec::new(), ..first };
        let outside = self.try_host(first).boxed().await?;
        if !outside.passed() {
            return Ok(outside);
        }
        // One flaky failure must not take the commands out of the sandbox.
        if !may_retry && let Some(passed) = self.retry_with_new_caches(sandbox).boxed().await? {
            return Ok(passed);
        }
        Ok(outside)
    }

    /// Like [`Self::run`], without a second try with new caches or on the host.
    pub(super) async fn run_confined(&self, sandbox: &Sandbox) -> Result<Baseline, RepoError> {
        let tried = self.try_sandbox(sandbox).boxed().await?;
        let found = self.explain(sandbox, tried).boxed().await?;
        self.try_broken_sources(found, Executor::Sandbox(Box::new(sandbox.clone()))).boxed().await
    }

    pub(super) fn report(&self, circumstances: &'static str) {
        self.checks.pool(self.repo).trial.set_circumstances(circumstances);
    }

    /// Tries the commands on the host, after they have failed in the sandbox.
    async fn try_host(&self, inside: Baseline) -> Result<Baseline, RepoError> {
        let host = self.checks.environments.host(self.repo)?;
        self.report("outside the sandbox");
        let result = self.run_in(host.clone()).await?;
        if result.as_ref().is_none_or(|it| !it.passed) {
            return Ok(Baseline { failed_on_host: result, ..inside });
        }
        let found = Baseline { result, failed_in_sandbox: inside.result.clone(), ..inside };
        self.try_broken_sources(found, host).await
    }

    /// Adds the program that a failed command lacks.
    fn judge(&self, result: Option<Check>, executor: &Executor) -> Result<Baseline, RepoError> {
        let environments = &self.checks.environments;
        let mut missing_tool = None;
        if let Some(failed) = result.as_ref().filter(|result| !result.passed)
            && let Some(tool) = faults::missing_tool(failed.exit_code, &failed.output)
            && (matches!(executor, Executor::Container(_))
                || (environments.has_trial(self.repo)?
                    && !environments.has_tool(self.repo, tool)?))
        {
            missing_tool = Some(tool.to_owned());
        }
        Ok(Baseline { result, missing_tool, ..Baseline::default() })
    }

    /// Runs the commands and the commit hooks in a sandbox.
    async fn try_sandbox(&self, sandbox: &Sandbox) -> Result<Tried, RepoError> {
        let executor = Executor::Sandbox(Box::new(sandbox.clone()));
        let mut found = self.judge(self.run_in(executor.clone()).await?, &executor)?;
        let mut output = found.result.as_ref().map(|it| it.output.clone()).unwrap_or_default();

        // A hook may need what the setup installs, or run the tests too.
        if found.passed() {
            sandbox.downloads.record_pass();
            if found.result.is_none() {
                self.workspace.check_out(self.head, self.commands).await?;
            }
            self.admission.require(self.tasks, &executor)?;
            let workspace = self.workspace.clone().with_executor(executor);
            if let Some(failed) = workspace.try_hooks(self.commands.timeout).await? {
                output = nexus_rt::secrets::redact(&failed.text);
                let log = self.workspace.network_log();
                self.checks.environments.check_network(self.repo, &log, &output)?;
                found.hook_stops_tasks = !failed.is_verdict;
                found.failed_hook = Some(shorten(&output, HOOK_OUTPUT_CHARS_MAX, RERUN));
            }
        }
        Ok(Tried { found, output, refused: self.workspace.network_log().refused })
    }

    /// Breaks the sources of the workspace in which a check has just passed, and checks again.
    async fn try_broken_sources(
        &self,
        found: Baseline,
        executor: Executor,
    ) -> Result<Baseline, RepoError> {
        let Commands { setup, check, is_serial, .. } = self.commands;
        let named = Vec::from_iter(setup.iter().chain(check).cloned()).join("\n");
        if check.is_none() || !found.passed() || !self.workspace.break_sources(named).await? {
            return Ok(found);
        }
        self.report("on broken sources");
        let _turn = self.checks.turn(self.repo, *is_serial).await?;
        self.admission.require(self.tasks, &executor)?;
        let workspace = self.workspace.clone().with_executor(executor);
        let checkout = Checkout::default();
        let only_check = Commands { setup: None, ..self.commands.clone() };
        let mut ran = workspace.check(self.head, &checkout, &only_check, None).boxed().await?;
        // The setup may build or install the sources that the check then tests.
        if ran.passed() && setup.is_some() {
            ran = workspace.check(self.head, &checkout, self.commands, None).boxed().await?;
        }
        Ok(Baseline { fails_on_broken_sources: Some(!ran.passed()), ..found })
    }

    /// Runs the commands with empty caches, which replace the old ones if that helps.
    async fn retry_with_new_caches(&self, old: &Sandbox) -> Result<Option<Baseline>, RepoError> {
        self.report("with empty caches");
        let current = old.downloads.clone();
        let new = old.downloads.candidate();
        let tried = self.try_sandbox(&Sandbox { downloads: new.clone(), ..old.clone() }).await?;
        let has_passed = tried.found.passed();
        let settle = move || {
            let done = if has_passed { current.replace(Some(&new)) } else { remove_folder(&new.0) };
            done.map_err(file_error(&current.0))
        };
        blocking(&self.checks.context.jobs, settle).await?;
        if !has_passed {
            return Ok(None);
        }

        let found = self.explain(old, tried).boxed().await?;
        self.try_broken_sources(found, Executor::Sandbox(Box::new(old.clone()))).await.map(Some)
    }

    pub(super) async fn run_in(&self, executor: Executor) -> Result<Option<Check>, RepoError> {
        let commands = self.commands;
        if commands.setup.is_none() && commands.check.is_none() {
            return Ok(None);
        }
        self.workspace.delete().await?;
        let workspace = self.workspace.clone().with_executor(executor.clone());
        let checkout = workspace.check_out(self.head, commands).await?;
        let _turn = self.checks.turn(self.repo, commands.is_serial).await?;
        self.admission.require(self.tasks, &executor)?;
        let ran = Box::pin(workspace.check(self.head, &checkout, commands, None)).await?;
        // The host has other caches and temporary files, so the commands might pass there.
        if !ran.passed() && faults::is_disk_full(&ran.output) {
            let text = format!("`{}` {}", ran.command, faults::DISK_FULL);
            return Err(RepoError::Unavailable(text));
        }
        let mut check = self.checks.explain(self.repo, &workspace, ran)?;
        // A trial belongs to no task. Its result is cached, and listed with its repository.
        check.output = shorten(&check.output, OUTPUT_CHARS_MAX, RERUN);
        Ok(Some(check_view(check)))
    }
}
