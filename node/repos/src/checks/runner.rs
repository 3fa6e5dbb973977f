//! Finds the cause of a failed check, which may lie outside the task.
//!
//! 1. The check runs again, alone on this machine. If it passes, the failure was a flake.
//! 2. If the failure suggests a fault of this machine, and the head shows one too, the machine
//!    pauses, and the check has no result.
//! 3. The check runs on the base. If it fails there too, even with new caches, the base is red,
//!    unless it passes on another worker. This machine then pauses, as in step 2.

use std::path::Path;

use futures::FutureExt as _;
use nexus_agents::Executor;
use nexus_agents::repos::Isolation;
use nexus_agents::runs::Fence;
use nexus_domain::command::repos::Check;
use nexus_domain::repos::Target;
use nexus_domain::{CommitId, RepoId, TaskId};

use super::memory::Inputs;
use super::pauses::Cause;
use super::workspace::CheckWorkspace;
use super::{Checks, Commands, faults};
use crate::consent_gate::Admission;
use crate::environments::file_error;
use crate::error::{RepoError, blocking};

/// The name that a failed `pre-push` hook has in place of its command.
const PRE_PUSH: &str = "pre-push hook";

/// The way in which the commands run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Mode {
    /// Not at all, if they have passed with the same inputs.
    Reuse,
    /// In any case, because this machine may have changed.
    Again,
    /// In any case, while this machine's other checks wait.
    Alone,
}

/// A target's commands, and a workspace for them.
pub(super) struct Runner<'a> {
    pub(super) checks: &'a Checks,
    pub(super) repo: &'a RepoId,
    pub(super) target: &'a Target,
    pub(super) admission: Admission<'a>,
    /// The tasks whose code runs.
    pub(super) tasks: Vec<TaskId>,
    pub(super) commands: Commands,
    pub(super) workspace: CheckWorkspace,
    pub(super) fence: Option<&'a Fence>,
}

impl Runner<'_> {
    /// Runs the commands on a clean checkout of a commit.
    pub(super) async fn run(&self, commit: &CommitId, mode: Mode) -> Result<Check, RepoError> {
        let checks = self.checks;
        let repo = self.repo;
        let commands = &self.commands;
        let executor = self.executor(commands.check.is_some()).await?;
        let checkout = self.workspace.check_out(commit, commands).await?;
        let replica = checks.replicas.open(repo).await?;
        let own = commit.to_owned();
        let tree = blocking(&checks.context.jobs, move || replica.tree_at(&own, "")).await?;
        let inputs = Inputs {
            tree: tree.unwrap_or_else(|| commit.to_string()),
            checkout,
            commands: commands.clone(),
            environment: format!("{executor:?}"),
        };
        if mode == Mode::Reuse
            && let Some(passed) = checks.memory(repo, |it| it.pass(&inputs))
        {
            checks.memory(repo, |it| it.record_refused(commit, it.refused(&passed.commit)));
            return Ok(Check { commit: commit.to_owned(), ..passed });
        }
        let _turn = checks.turn(repo, commands.is_serial || mode == Mode::Alone).await?;
        self.admission.require(&self.tasks, &executor)?;
        let workspace = self.workspace.clone().with_executor(executor);
        let ran = workspace.check(commit, &inputs.checkout, commands, self.fence).boxed().await?;
        workspace.clear_home().await?;
        checks.memory(repo, |it| it.record_refused(commit, workspace.network_log().refused));
        let ran = checks.explain(repo, &workspace, ran)?;
        if ran.passed() && !workspace.is_for_colleagues() {
            checks.environments.downloads(repo).of_checks().record_pass();
        }
        checks.memory(repo, |it| it.record(self.target, inputs, &ran));
        Ok(ran)
    }

    /// Returns the place for the commands, with the downloads that belong to the workspace.
    async fn executor(&self, is_check: bool) -> Result<Executor, RepoError> {
        let executor = self.checks.executor(self.repo, None, is_check).await?.for_checks();
        Ok(if self.workspace.is_for_colleagues() { executor.for_colleagues() } else { executor })
    }

    /// Returns the verdict on a commit whose first run has failed.
    pub(super) async fn confirm(
        &self,
        base: &CommitId,
        failed: &Check,
    ) -> Result<Check, RepoError> {
        let mut last = self.run_again(failed).await?;
        if self.machine_fault(&last)?.is_some() {
            self.passes_on_head().boxed().await?;
            // The fault may have ended before the head was tried.
            last = self.run_again(failed).await?;
        }
        if last.passed() {
            return Ok(last);
        }
        let on_base = self.run(base, Mode::Alone).boxed().await?;
        // A setup needs servers, whose outage may have ended just before the base was tried.
        if on_base.passed() && !self.commands.is_failed_setup(&last) {
            return Ok(last);
        }
        let failure = on_base.output.clone();
        if on_base.passed() || self.repair(on_base).boxed().await?.passed() {
            return self.run_again(failed).await;
        }
        if *base == self.target.head.commit {
            let checks = self.checks;
            let repo = self.repo;
            checks.pause_if_others_pass(repo, self.target, &self.commands, &failure).boxed().await;
            checks.require_same_results(repo)?;
        }
        if self.commands.is_failed_setup(&last) {
            self.checks.pause_if_setup_is_broken(self.repo).await?;
        }
        Ok(Check { red_base: Some(base.to_owned()), ..last })
    }

    /// Tries the head. If it fails because of this machine, pauses that and returns an error.
    pub(super) async fn passes_on_head(&self) -> Result<bool, RepoError> {
        let ran = self.run(&self.target.head.commit, Mode::Alone).boxed().await?;
        let ran = if ran.passed() { ran } else { self.repair(ran).boxed().await? };
        let Some(why) = self.machine_fault(&ran)? else { return Ok(ran.passed()) };
        let cause = Cause::Machine { is_in_setup: self.commands.is_failed_setup(&ran) };
        self.checks.pause(self.repo, self.target, cause, &why);
        Err(RepoError::Unavailable(why))
    }

    /// Describes the fault of this machine that a run suggests, with its fix.
    pub(super) fn machine_fault(&self, ran: &Check) -> Result<Option<String>, RepoError> {
        let has_passed_before = self.commands.is_failed_setup(ran)
            && self.checks.memory(self.repo, |it| it.setup_works(self.target, &ran.command))
                == Some(true);
        let unexplained = has_passed_before.then(|| {
            format!(
                "the setup command `{:.200}` has stopped working on this machine: `nexus repo \
                 check` shows its output",
                ran.command
            )
        });
        Ok(self.fault_in_output(ran)?.or(unexplained))
    }

    /// Runs the `pre-push` hook, and returns its failure. `push` is the branch and its old commit.
    pub(super) async fn pre_push(
        &self,
        push: (&str, Option<&CommitId>),
        commit: &CommitId,
    ) -> Result<Option<Check>, RepoError> {
        let Some(hooks) = self.workspace.find_pre_push().await? else { return Ok(None) };
        let first = self.run_hook(&hooks, push, commit, self.commands.is_serial).boxed().await?;
        if first.passed() {
            return Ok(None);
        }
        if self.machine_fault(&first)?.is_some() {
            let head = &self.target.head.commit;
            let on_head = self.run_hook(&hooks, (push.0, Some(head)), head, true).boxed().await?;
            if let Some(why) = self.machine_fault(&on_head)? {
                return Err(RepoError::Unavailable(why));
            }
        }
        // Many hooks run the tests, which may flake.
        let second = self.run_hook(&hooks, push, commit, true).boxed().await?;
        Ok((!second.passed()).then_some(second))
    }

    /// Runs the setup, which installs the hook's tools, and then the hook.
    async fn run_hook(
        &self,
        hooks: &Path,
        push: (&str, Option<&CommitId>),
        commit: &CommitId,
        is_alone: bool,
    ) -> Result<Check, RepoError> {
        let executor = self.executor(true).await?;
        let checkout = self.workspace.check_out(commit, &self.commands).await?;
        let (hook, executor) =
            self.workspace.pre_push_command(hooks, executor, push, commit).await?;
        let commands = Commands { check: Some(hook), ..self.commands.clone() };
        let _turn = self.checks.turn(self.repo, is_alone).await?;
        self.admission.require(&self.tasks, &executor)?;
        let workspace = self.workspace.clone().with_executor(executor);
        let mut ran = workspace.check(commit, &checkout, &commands, self.fence).boxed().await?;
        if !commands.is_failed_setup(&ran) {
            PRE_PUSH.clone_into(&mut ran.command);
        }
        self.checks.explain(self.repo, &workspace, ran)
    }

    /// Repeats a failed run, and marks a pass as a flake.
    async fn run_again(&self, failed: &Check) -> Result<Check, RepoError> {
        let ran = self.run(&failed.commit, Mode::Alone).boxed().await?;
        let flake = ran.passed().then(|| failed.output.clone());
        Ok(Check { flake, ..ran })
    }

    /// Repeats a failed run of a base with new caches. That is a cold build, so a base that still
    /// fails is not tried again.
    async fn repair(&self, failed: Check) -> Result<Check, RepoError> {
        let checks = self.checks;
        let repo = self.repo;
        let red = Some((failed.commit.clone(), failed.command.clone()));
        if self.fault_in_output(&failed)?.is_some() || checks.memory(repo, |it| it.red == red) {
            return Ok(failed);
        }
        self.workspace.delete().await?;
        if self.workspace.is_for_colleagues() {
            let damaged = checks.environments.downloads(repo).of_checks().of_colleagues();
            let empty = move || damaged.replace(None).map_err(file_error(&damaged.0));
            blocking(&checks.context.jobs, empty).await?;
        }
        // The trial replaces the owner's package caches, and finds a new need for the host.
        if checks.environments.has_trial(repo)? && checks.baseline(repo, true).await?.passed() {
            checks.baseline(repo, false).await?;
        }
        let ran = self.run(&failed.commit, Mode::Alone).boxed().await?;
        checks.memory(repo, |it| it.red = if ran.passed() { None } else { red });
        Ok(ran)
    }

    fn fault_in_output(&self, ran: &Check) -> Result<Option<String>, RepoError> {
        if ran.passed() {
            return Ok(None);
        }
        let environments = &self.checks.environments;
        let isolation = environments.isolation(self.repo, None)?;
        // All machines have the same image, and a sandbox logs its connections.
        let why = if let Some(tool) = faults::missing_tool(ran.exit_code, &ran.output)
            && !matches!(isolation, Isolation::Container { .. })
            && !environments.has_tool(self.repo, tool)?
        {
            format!(
                "needs {tool}, which is not in the PATH: install it, or run `nexus repo add` in a \
                 shell that has it"
            )
        } else if faults::is_disk_full(&ran.output) {
            faults::DISK_FULL.to_owned()
        } else if let Some(port) = faults::taken_port(&ran.output) {
            faults::port_advice(port)
        } else if isolation != Isolation::Sandbox && faults::is_offline(&ran.output) {
            "cannot reach a server: check this machine's network, and see `nexus repo check`".into()
        } else {
            return Ok(None);
        };
        Ok(Some(format!("`{:.200}` {why}", ran.command)))
    }
}
