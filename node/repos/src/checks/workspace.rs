//! Merges and checks in one workspace of the pool.
//!
//! Every operation starts with a reset, so it does not matter where the previous one was cut off.

use std::fs;
use std::time::Duration;

use futures::FutureExt as _;
use nexus_agents::repos::{Merged, Workspace, run_command};
use nexus_agents::runs::Fence;
use nexus_agents::sandbox::{NetworkLog, remove_folder};
use nexus_agents::{Executor, GitError};
use nexus_domain::CommitId;
use nexus_domain::command::repos::Check;
use nexus_domain::limits::team::{NOTE_CHARS_MAX, OUTPUT_CHARS_MAX};
use nexus_rt::{Jobs, error_chain};

use super::pool::Slot;
use crate::environments::file_error;
use crate::error::{RepoError, blocking};
use crate::text::clipped;

/// The start of the output of a failed setup command.
const SETUP_FAILED: &str = "The setup command failed, so the check did not run.\n";

/// A workspace, and the exclusive use of it.
#[derive(Debug, Clone)]
pub(super) struct CheckWorkspace {
    workspace: Workspace,
    slot: Slot,
    jobs: Jobs,
    executor: Executor,
}

impl CheckWorkspace {
    pub(super) fn new(workspace: Workspace, slot: Slot, jobs: Jobs) -> Self {
        Self { workspace, slot, jobs, executor: Executor::HOST }
    }

    pub(super) fn with_executor(self, executor: Executor) -> Self {
        Self { executor, ..self }
    }

    /// Returns the connections that the last check could not make.
    pub(super) fn network_log(&self) -> NetworkLog {
        self.workspace.network_log()
    }

    /// Deletes the files, including ignored ones.
    pub(super) async fn delete(&self) -> Result<(), RepoError> {
        self.git(|it| remove_folder(it.folder()).map_err(file_error(it.folder()))).await
    }

    /// Checks out a commit, and returns notes on what the workspace lacks.
    pub(super) async fn reset(&self, commit: &CommitId) -> Result<Vec<String>, RepoError> {
        let commit = commit.to_owned();
        self.git(move |workspace| reset_or_recreate(workspace, &commit)).await
    }

    pub(super) async fn merge(
        &self,
        onto: &CommitId,
        commit: &CommitId,
        message: &str,
    ) -> Result<Merged, RepoError> {
        self.reset(onto).await?;
        let (commit, message) = (commit.to_owned(), message.to_owned());
        self.git(move |workspace| workspace.merge(&commit, &message)).await
    }

    /// Runs `setup` and then `check` on a commit, and returns the last command that ran.
    pub(super) async fn check(
        &self,
        commit: &CommitId,
        setup: Option<&str>,
        check: &str,
        timeout: Duration,
        fence: Option<&Fence>,
    ) -> Result<Check, RepoError> {
        let notes = self.reset(commit).await?;
        let notes: String = notes.iter().flat_map(|note| ["Note: ", note, "\n"]).collect();
        let notes = clipped(&notes, NOTE_CHARS_MAX);
        let executor = self.executor.clone();
        let executor = self.git(move |workspace| workspace.mount(executor)).await?;
        let place = (&executor, fence);
        self.workspace.clear_network_log();
        let mut setup_millis = 0;
        if let Some(setup) = setup {
            let ran =
                self.run(commit, setup, timeout, place, format!("{SETUP_FAILED}{notes}")).await?;
            if !ran.passed() {
                return Ok(ran);
            }
            setup_millis = ran.millis;
        }
        let ran = self.run(commit, check, timeout, place, notes).await?;
        Ok(Check { millis: ran.millis.saturating_add(setup_millis), ..ran })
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
        let room = OUTPUT_CHARS_MAX.saturating_sub(preface.chars().count());
        let folder = self.workspace.folder();
        // Erasing the type keeps the callers' futures within the compiler's depth limit.
        let ran = run_command(command, folder, executor, timeout, room, fence).boxed().await;
        let ran = ran.map_err(|error| {
            RepoError::Unavailable(format!("cannot start `{command}`: {error}"))
        })?;
        tracing::info!(%commit, exit_code = ran.exit_code, took = ?ran.duration, "setup or check \
                                                                                 ended");
        Ok(Check {
            command: command.to_owned(),
            commit: commit.to_owned(),
            exit_code: ran.exit_code,
            timed_out: ran.timed_out,
            output: preface + &ran.output,
            millis: u64::try_from(ran.duration.as_millis()).unwrap_or(u64::MAX),
        })
    }

    /// Runs git work, which keeps the slot until it ends, even if this future is dropped.
    async fn git<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Workspace) -> Result<T, GitError> + Send + 'static,
    ) -> Result<T, RepoError> {
        let (workspace, slot) = (self.workspace.clone(), self.slot.clone());
        blocking(&self.jobs, move || {
            let _slot = slot;
            work(&workspace)
        })
        .await
    }
}

/// A killed node or a check may leave any damage behind. The folder is only a cache, so it is
/// replaced if it cannot be reset.
fn reset_or_recreate(workspace: &Workspace, commit: &CommitId) -> Result<Vec<String>, GitError> {
    let folder = workspace.folder();
    let is_reused = folder.exists();
    match workspace.reset(commit) {
        Err(error) if is_reused => {
            tracing::info!("recreating {}: {}", folder.display(), error_chain(&error));
            fs::remove_dir_all(folder)
                .map_err(|source| GitError::File { path: folder.to_owned(), source })?;
            workspace.reset(commit)
        }
        result => result,
    }
}

#[cfg(test)]
mod tests;
