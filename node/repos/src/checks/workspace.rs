//! Applies changes and runs checks in one workspace of the pool.
//!
//! Every operation starts with a reset, so it does not matter where the previous one was cut off.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hasher as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::FutureExt as _;
use nexus_agents::containers::ComposeProject;
use nexus_agents::repos::{HookFailure, Merged, Workspace, run_command};
use nexus_agents::runs::Fence;
use nexus_agents::sandbox::NetworkLog;
use nexus_agents::{Executor, GitError};
use nexus_domain::CommitId;
use nexus_domain::command::repos::Check;
use nexus_domain::limits::team::{LONG_TEXT_CHARS_MAX, NOTE_CHARS_MAX, OUTPUT_CHARS_MAX};
use nexus_domain::tasks::Commits;
use nexus_node_format::test_counts;
use nexus_rt::disk::Space;
use nexus_rt::{Jobs, error_chain};
use nexus_text::{shorten, truncate};

use super::leftovers::clear_away;
use super::pool::Slot;
use super::running_trial::RunningTrial;
use super::{Commands, faults};
use crate::error::{RepoError, blocking};

/// The length of a command in a trial's progress.
const STEP_CHARS_MAX: usize = 60;
/// The start of the output of a failed setup command.
const SETUP_FAILED: &str = "The setup command failed, so the check did not run.\n";

/// The differences between a clean checkout and its commit.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Checkout {
    /// Lines on the content that is missing.
    notes: String,
    /// A hash of the names, sizes and times of the files of `.worktreeinclude`.
    included: u64,
    /// True if unreviewed code may have written its caches. The queue does not reuse such a pass.
    has_unreviewed_caches: bool,
    /// True if it has the caches of other people's code. The owner's checks reuse no such pass.
    is_for_colleagues: bool,
}

/// A workspace, and the exclusive use of it.
#[derive(Debug, Clone)]
pub(super) struct CheckWorkspace {
    workspace: Workspace,
    slot: Slot,
    jobs: Jobs,
    executor: Executor,
    /// The trial that learns of each command.
    trial: Option<Arc<RunningTrial>>,
    /// Set once a command has used Compose.
    uses_compose: Arc<AtomicBool>,
}

impl CheckWorkspace {
    pub(super) fn new(workspace: Workspace, slot: Slot, jobs: Jobs) -> Self {
        Self {
            workspace,
            slot,
            jobs,
            executor: Executor::HOST,
            trial: None,
            uses_compose: Arc::default(),
        }
    }

    pub(super) fn reporting(self, uses_compose: Arc<AtomicBool>) -> Self {
        Self { uses_compose, ..self }
    }

    pub(super) fn with_trial(self, trial: Arc<RunningTrial>) -> Self {
        Self { trial: Some(trial), ..self }
    }

    fn report(&self, step: &str) {
        self.trial.iter().for_each(|trial| trial.set_step(step.to_owned()));
    }

    pub(super) fn with_executor(self, executor: Executor) -> Self {
        Self { executor, ..self }
    }

    pub(super) fn is_for_colleagues(&self) -> bool {
        self.slot.is_for_colleagues()
    }

    /// Returns the connections that the last check could not make.
    pub(super) fn network_log(&self) -> NetworkLog {
        self.workspace.network_log()
    }

    /// Deletes the files, including ignored ones.
    pub(super) async fn delete(&self) -> Result<(), RepoError> {
        self.clear_home().await?;
        self.git(|it| clear_away(it.folder())).await
    }

    /// Deletes what commands have left in the sandbox's home. The next checkout would, too.
    pub(super) async fn clear_home(&self) -> Result<(), RepoError> {
        self.git(Workspace::clear_sandbox_home).await
    }

    /// Returns the workspace's folder as its sandbox has it.
    pub(super) fn real_folder(&self) -> PathBuf {
        self.workspace.folder().canonicalize().unwrap_or_else(|_| self.workspace.folder().into())
    }

    pub(super) fn clone_folder(&self) -> &Path {
        self.workspace.clone_folder()
    }

    /// As [`Workspace::try_hooks`].
    pub(super) async fn try_hooks(
        &self,
        timeout: Duration,
    ) -> Result<Option<HookFailure>, RepoError> {
        let executor = self.executor.clone();
        self.report("the commit hooks");
        self.git(move |it| it.clone().with_executor(executor).try_hooks(timeout)).await
    }

    /// As [`Workspace::hooks_fingerprint`].
    pub(super) async fn hooks_fingerprint(&self) -> Result<String, RepoError> {
        self.git(Workspace::hooks_fingerprint).await
    }

    /// As [`Workspace::break_sources`].
    pub(super) async fn break_sources(&self, commands: String) -> Result<bool, RepoError> {
        self.git(move |workspace| workspace.break_sources(&commands)).await
    }

    /// As [`Workspace::ignored_in_clone`].
    pub(super) async fn ignored_in_clone(
        &self,
        names: Vec<PathBuf>,
    ) -> Result<BTreeSet<PathBuf>, RepoError> {
        self.git(move |workspace| workspace.ignored_in_clone(&names)).await
    }

    /// Checks out a commit, and keeps all ignored files.
    pub(super) async fn reset(&self, commit: &CommitId) -> Result<(), RepoError> {
        let commit = commit.to_owned();
        self.git(move |it| reset_or_recreate(it.folder(), &|| it.reset(&commit)).map(drop)).await
    }

    /// Checks out a commit, and keeps only the caches of these commands.
    pub(super) async fn check_out(
        &self,
        commit: &CommitId,
        commands: &Commands,
    ) -> Result<Checkout, RepoError> {
        let commit = commit.to_owned();
        let caches = commands.caches.clone();
        let is_for_queue = self.slot.is_for_queue();
        let is_for_colleagues = self.is_for_colleagues();
        self.git(move |workspace| {
            let reset = || workspace.reset_clean(&commit, caches.as_deref());
            let notes = reset_or_recreate(workspace.folder(), &reset)?;
            let notes: String = notes.iter().flat_map(|note| ["Note: ", note, "\n"]).collect();
            let mut included = DefaultHasher::new();
            included.write(&workspace.included_fingerprints()?);
            Ok(Checkout {
                notes: shorten(&notes, NOTE_CHARS_MAX, ""),
                included: included.finish(),
                has_unreviewed_caches: !is_for_queue && workspace.has_caches()?,
                is_for_colleagues,
            })
        })
        .await
    }

    pub(super) async fn apply(
        &self,
        onto: &CommitId,
        change: &Commits,
        message: Option<&str>,
    ) -> Result<Merged, RepoError> {
        self.merge(onto, change, None, message).await
    }

    /// As [`Workspace::apply_merging`].
    pub(super) async fn merge(
        &self,
        onto: &CommitId,
        change: &Commits,
        merged: Option<CommitId>,
        message: Option<&str>,
    ) -> Result<Merged, RepoError> {
        self.reset(onto).await?;
        let Commits { base, result } = change.clone();
        let message = message.map(str::to_owned);
        self.git(move |workspace| {
            workspace.apply_merging([&base, &result], merged.as_ref(), message.as_deref())
        })
        .await
    }

    /// As [`Workspace::find_pre_push`].
    pub(super) async fn find_pre_push(&self) -> Result<Option<PathBuf>, RepoError> {
        self.git(Workspace::find_pre_push).await
    }

    /// As [`Workspace::pre_push_command`].
    pub(super) async fn pre_push_command(
        &self,
        hooks: &Path,
        executor: Executor,
        (branch, old): (&str, Option<&CommitId>),
        commit: &CommitId,
    ) -> Result<(String, Executor), RepoError> {
        let hooks = hooks.to_owned();
        let branch = branch.to_owned();
        let old = old.cloned();
        let commit = commit.to_owned();
        self.git(move |workspace| {
            workspace.pre_push_command(&hooks, executor, (branch.as_str(), old.as_ref()), &commit)
        })
        .await
    }

    /// Returns the executor with this workspace, and with the project's variables and services.
    pub(super) async fn mounted(&self, commands: &Commands) -> Result<Executor, RepoError> {
        let executor = self.executor.clone();
        let mut executor = self.git(move |workspace| workspace.mount(executor)).await?;
        executor.require(&commands.additions);
        Ok(executor)
    }

    /// Gives commands on the host a Compose project of their own, if they may need one.
    async fn begin_compose(
        &self,
        commands: &Commands,
        executor: &mut Executor,
    ) -> Result<Option<ComposeProject>, RepoError> {
        let text = String::from_iter(commands.setup.iter().chain(&commands.check).cloned());
        let is_on_host = matches!(executor, Executor::Host { .. });
        if !is_on_host || !self.git(move |workspace| workspace.may_use_compose(&text)).await? {
            return Ok(None);
        }
        let begun = ComposeProject::begin(self.workspace.folder(), executor).await;
        begun.map_err(|error| RepoError::Unavailable(error.to_string()))
    }

    /// Runs the setup and then the check on a checkout, and returns the last command that ran.
    pub(super) async fn check(
        &self,
        commit: &CommitId,
        checkout: &Checkout,
        commands: &Commands,
        fence: Option<&Fence>,
    ) -> Result<Check, RepoError> {
        let mut executor = self.mounted(commands).await?;
        let compose = self.begin_compose(commands, &mut executor).await?;
        let for_setup = executor.clone().for_setup();
        self.workspace.clear_network_log();
        let setup_failed = if commands.check.is_some() { SETUP_FAILED } else { "" };
        let mut last = Check { commit: commit.to_owned(), exit_code: Some(0), ..Check::default() };
        let steps = [(&commands.setup, &for_setup, setup_failed), (&commands.check, &executor, "")];
        for (command, executor, start) in steps {
            if let Some(command) = command
                && last.passed()
            {
                let preface = format!("{start}{}", checkout.notes);
                let ran =
                    self.run(commit, command, commands.timeout, (executor, fence), preface).await?;
                last = Check { millis: ran.millis.saturating_add(last.millis), ..ran };
            }
        }

        if let Some(compose) = compose
            && compose.end(last.exit_code.is_some()).await
        {
            self.uses_compose.store(true, Ordering::Relaxed);
        }
        if !last.passed()
            && let Some(port) = faults::taken_port(&last.output)
        {
            last.output.insert_str(0, &format!("The command {}.\n", faults::port_advice(port)));
        }
        Ok(last)
    }

    /// Runs a command. Its output follows `preface`.
    async fn run(
        &self,
        commit: &CommitId,
        command: &str,
        timeout: Duration,
        (executor, fence): (&Executor, Option<&Fence>),
        preface: String,
    ) -> Result<Check, RepoError> {
        let reserved = preface.chars().count() + test_counts::TOTAL_CHARS_MAX;
        let room = LONG_TEXT_CHARS_MAX.saturating_sub(reserved);
        let folder = self.workspace.folder();
        self.report(&format!("`{}`", truncate(command, STEP_CHARS_MAX)));
        // Erasing the type keeps the callers' futures within the compiler's depth limit.
        let ran = run_command(command, folder, executor, timeout, room, fence).boxed().await;
        let ran = ran.map_err(|error| {
            RepoError::Unavailable(format!("cannot start `{command}`: {error}"))
        })?;
        tracing::info!(%commit, exit_code = ran.exit_code, took = ?ran.duration, "setup or check \
                                                                                 ended");
        // The base may need no new files, and would then pass.
        if ran.exit_code != Some(0)
            && faults::is_disk_full(&ran.output)
            && Space::of(folder).is_some_and(|space| space.usable_bytes() == 0)
        {
            return Err(RepoError::Unavailable(format!("`{command:.200}` {}", faults::DISK_FULL)));
        }
        let mut output = preface + &ran.output;
        // Lists read only the start and the end of a long output.
        if output.len() > OUTPUT_CHARS_MAX
            && let Some(uncut) = ran.uncut.or((!ran.is_cut).then_some(ran.output))
        {
            let count = move || Ok(test_counts::count(&uncut).map(test_counts::total_line));
            output.extend(blocking(&self.jobs, count).await?);
        }
        Ok(Check {
            command: command.to_owned(),
            commit: commit.to_owned(),
            exit_code: ran.exit_code,
            timed_out: ran.timed_out,
            output,
            millis: u64::try_from(ran.duration.as_millis()).unwrap_or(u64::MAX),
            ..Check::default()
        })
    }

    /// Runs git work, which keeps the slot until it ends, even if this future is dropped.
    async fn git<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Workspace) -> Result<T, GitError> + Send + 'static,
    ) -> Result<T, RepoError> {
        let workspace = self.workspace.clone();
        let slot = self.slot.clone();
        blocking(&self.jobs, move || {
            let _slot = slot;
            work(&workspace)
        })
        .await
    }
}

/// A killed node or a check may leave any damage behind. The folder is only a cache, so it is
/// replaced if it cannot be reset.
fn reset_or_recreate(
    folder: &Path,
    reset: &dyn Fn() -> Result<Vec<String>, GitError>,
) -> Result<Vec<String>, GitError> {
    let is_reused = folder.exists();
    match reset() {
        Err(error) if is_reused => {
            tracing::info!("recreating {}: {}", folder.display(), error_chain(&error));
            clear_away(folder)?;
            reset()
        }
        result => result,
    }
}

#[cfg(test)]
mod tests;
