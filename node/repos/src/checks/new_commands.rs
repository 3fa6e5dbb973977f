//! Judges the result of a task that works out a repository's commands: its check is the trial.
//!
//! This is the one check whose commands come from the commit under test. They run only in the
//! sandbox, and the commit may change nothing that they would test.

use std::fmt::Write as _;
use std::sync::Arc;

use futures::FutureExt as _;
use nexus_agents::Executor;
use nexus_agents::repos::ProjectFile;
use nexus_contract::board::TestCounts;
use nexus_contract::repos::{Baseline, Hidden, HiddenKind};
use nexus_domain::command::repos::Check;
use nexus_domain::repos::Target;
use nexus_domain::{CommitId, RepoId, TaskId};

use super::commands::BUILT_IN_CHECK;
use super::trial::Trial;
use super::{Checks, Commands};
use crate::consent::has_colleagues_work;
use crate::error::{RepoError, blocking};

/// The files that such a task may change.
const CHANGEABLE: [&str; 2] = [ProjectFile::NAME, ".gitignore"];
/// The number of other files that a refusal names.
const NAMES_MAX: usize = 5;

const NO_CHECK: &str = "the file has no check: add the command that runs the project's tests";
const NO_SANDBOX: &str = "an agent can work out the commands only in the sandbox: run `nexus repo \
                          add --sandbox`, or write .nexus.toml yourself";
const CANNOT_FAIL: &str = "the check also passes when every source file has a syntax error, so it \
                           tests nothing: it must run the project's tests on this folder's sources";
const NO_TESTS: &str = "the check ran no test: it must run the project's tests";

impl Checks {
    /// Tries the commands in a result's `.nexus.toml`.
    pub(super) async fn try_new_commands(
        &self,
        repo: &RepoId,
        target: &Target,
        task: TaskId,
        [base, commit]: [&CommitId; 2],
    ) -> Result<Check, RepoError> {
        let refusal = |output: String| Check {
            command: BUILT_IN_CHECK.to_owned(),
            commit: commit.clone(),
            exit_code: Some(1),
            output,
            ..Check::default()
        };
        if let Some(why) = self.find_other_changes(repo, base, commit).await? {
            return Ok(refusal(why));
        }
        let commands = match self.commands_in_file(repo, commit).await? {
            Ok(commands) if commands.check.is_some() => commands,
            Ok(_) => return Ok(refusal(NO_CHECK.to_owned())),
            Err(why) => return Ok(refusal(why)),
        };

        let mut executor = self.environments.executor(repo, None).await?.for_checks();
        if has_colleagues_work(&self.context.cluster, &[task])? {
            executor = executor.for_colleagues();
        }
        let Executor::Sandbox(sandbox) = executor else {
            return Err(RepoError::Unavailable(NO_SANDBOX.to_owned()));
        };
        let slot = self.pool(repo).for_baseline().await;
        let running = Arc::clone(&self.pool(repo).trial);
        let trial = Trial {
            checks: self,
            repo,
            head: commit,
            tasks: &[task],
            admission: self.gate.admit(repo, target)?,
            commands: &commands,
            workspace: self.workspace(repo, slot).await?.with_trial(running),
        };
        let found = trial.run_confined(&sandbox).boxed().await;
        trial.workspace.delete().await?;
        Ok(verdict(found?, commit))
    }

    /// Returns the commands of a commit's own file. The inner error describes an invalid one.
    pub(super) async fn commands_in_file(
        &self,
        repo: &RepoId,
        commit: &CommitId,
    ) -> Result<Result<Commands, String>, RepoError> {
        let replica = self.replicas.open(repo).await?;
        let commit = commit.clone();
        blocking(&self.context.jobs, move || Commands::of_file(&replica, &commit)).await
    }

    /// Returns the refusal of a commit that changes other files than [`CHANGEABLE`].
    async fn find_other_changes(
        &self,
        repo: &RepoId,
        base: &CommitId,
        commit: &CommitId,
    ) -> Result<Option<String>, RepoError> {
        let replica = self.replicas.open(repo).await?;
        let base = base.clone();
        let commit = commit.clone();
        let list = move || Ok(replica.changes(&base, &commit, 0)?.files);
        let mut files = blocking(&self.context.jobs, list).await?;
        files.retain(|file| !CHANGEABLE.contains(&file.as_str()));
        files.truncate(NAMES_MAX);
        Ok((!files.is_empty()).then(|| {
            format!(
                "this task may change only .nexus.toml and .gitignore: restore or ignore files \
                 such as {}",
                files.join(", ")
            )
        }))
    }
}

/// Turns a trial into a check, whose output tells the agent what to change.
fn verdict(found: Baseline, commit: &CommitId) -> Check {
    let ran = found.result.clone().unwrap_or_default();
    let objection = if !ran.passed {
        None
    } else if let Some(failure) = &found.failed_hook
        && found.hook_stops_tasks
    {
        Some(format!("after the setup, {failure}"))
    } else if found.fails_on_broken_sources == Some(false) {
        Some(CANNOT_FAIL.to_owned())
    } else {
        ran.tests.is_some_and(TestCounts::is_none_run).then(|| NO_TESTS.to_owned())
    };

    let mut check = Check {
        command: ran.command,
        commit: commit.clone(),
        exit_code: ran.exit_code,
        timed_out: ran.timed_out,
        output: ran.output,
        millis: ran.duration_ms,
        ..Check::default()
    };
    if let Some(why) = objection {
        // The history must not say that a command has failed which has passed.
        BUILT_IN_CHECK.clone_into(&mut check.command);
        check.exit_code = Some(1);
        check.output = format!("nexus refused this file: {why}\n");
    }
    if !check.passed() {
        check.output.insert_str(0, &describe_hidden(&found.hidden));
    }
    check
}

/// Names the hosts, ports and files that the agent could ask for.
fn describe_hidden(hidden: &[Hidden]) -> String {
    let mut lines = String::new();
    for Hidden { kind, name, .. } in hidden.iter().filter(|it| it.is_in_output) {
        let key = match kind {
            HiddenKind::Host | HiddenKind::Port => "allow-host",
            HiddenKind::IgnoredFile | HiddenKind::Path | HiddenKind::Device => "allow-path",
            HiddenKind::Engine | HiddenKind::Variable | HiddenKind::Login | HiddenKind::Other => {
                continue;
            }
        };
        writeln!(lines, "The sandbox hid {name}. To ask for it, add `# {key}: {name}`.").ok();
    }
    lines
}
