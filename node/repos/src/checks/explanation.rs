//! Explains why a trial has failed or skipped tests in the sandbox, by running it again, watched.
//!
//! Watching can make a correct command fail. So the second run only adds names of files and ports,
//! and the first one decides which of them matter.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use futures::FutureExt as _;
use nexus_agents::Executor;
use nexus_agents::sandbox::{PROXY_PORT, Sandbox, Watched};
use nexus_contract::repos::Baseline;

use super::Commands;
use super::hidden::{self, Observed};
use super::trial::Trial;
use super::workspace::Checkout;
use crate::error::RepoError;

/// The start of a check that does without the sandbox's proxy.
const NO_PROXY: &str = "unset http_proxy https_proxy HTTP_PROXY HTTPS_PROXY; ";
/// The time for which a command that has timed out is watched. It may wait for a hidden server.
const HUNG_WATCH: Duration = Duration::from_secs(60);

/// The first run of a trial in a sandbox.
pub(super) struct Tried {
    pub(super) found: Baseline,
    /// The output of the last command, or of the hook that failed.
    pub(super) output: String,
    /// The hosts that the proxy has refused.
    pub(super) refused: BTreeSet<String>,
}

impl Trial<'_> {
    /// Adds what the commands have missed in the sandbox. Their workspace must be as they left it.
    pub(super) async fn explain(
        &self,
        sandbox: &Sandbox,
        Tried { mut found, output, mut refused }: Tried,
    ) -> Result<Baseline, RepoError> {
        let has_failed = !found.passed() || found.failed_hook.is_some();
        let mut watched = Watched::default();
        if has_failed || has_skipped(&found) {
            watched = self.watch(sandbox, &found).boxed().await?;
        }
        refused.append(&mut watched.ports);

        // The workspace has the clone's path, so a miss there is a file that only the clone has.
        let clone = self.workspace.clone_folder();
        let in_clone = watched.misses.iter().filter_map(|miss| miss.top.strip_prefix(clone).ok());
        let in_clone = BTreeSet::from_iter(in_clone.map(PathBuf::from));
        let mut sandbox = sandbox.clone();
        sandbox.additions.clone_from(&self.commands.additions);
        let observed = Observed {
            sandbox: &sandbox,
            clone,
            refused: &refused,
            misses: &watched.misses,
            ignored: &self.workspace.ignored_in_clone(Vec::from_iter(in_clone)).await?,
            output: &output,
            has_failed,
        };

        found.hidden = observed.hidden();
        found.unwatched = watched.failure.map(str::to_owned);
        found.unset_variables = observed.variables();
        found.unset_variables.retain(|name| found.hidden.iter().all(|it| it.name != *name));
        if !found.passed() && output.contains(&format!(":{PROXY_PORT}")) {
            // Tests of proxy settings expect to find none.
            let check = self.commands.check.as_ref().filter(|it| !it.starts_with(NO_PROXY));
            found.check_without_proxy = check.map(|check| format!("{NO_PROXY}{check}"));
        }
        if has_failed && found.missing_tool.is_none() {
            found.missing_rules = hidden::missing_rules(&found.hidden);
            found.hook_stops_tasks |= found.passed() && !found.missing_rules.is_empty();
        }
        Ok(found)
    }

    /// Repeats the steps that have failed or skipped tests.
    async fn watch(&self, sandbox: &Sandbox, found: &Baseline) -> Result<Watched, RepoError> {
        let scratch = nexus_git::scratch_folder()?;
        let log = scratch.path().join("watched");
        let sandbox = Sandbox { watch_log: Some(log.clone()), ..sandbox.clone() };
        let executor = Executor::Sandbox(Box::new(sandbox));
        let workspace = self.workspace.clone().with_executor(executor.clone());
        self.report("again, to find files and ports that the sandbox hides");

        let mut commands = Commands { setup: None, ..self.commands.clone() };
        match &found.result {
            Some(last) if last.timed_out => {
                commands.timeout = commands.timeout.min(HUNG_WATCH);
                if self.commands.setup.as_ref() == Some(&last.command) {
                    commands.setup = Some(last.command.clone());
                }
            }
            // A check may fail for what its setup has silently left out.
            Some(last) if !last.passed => {
                commands.setup.clone_from(&self.commands.setup);
                self.workspace.delete().await?;
                workspace.check_out(self.head, &commands).await?;
            }
            _ if !has_skipped(found) => commands.check = None,
            _ => {}
        }

        let _turn = self.checks.turn(self.repo, commands.is_serial).await?;
        self.admission.require(self.tasks, &executor)?;
        workspace.check(self.head, &Checkout::default(), &commands, None).boxed().await?;
        if found.failed_hook.is_some() {
            workspace.try_hooks(commands.timeout.min(HUNG_WATCH)).await?;
        }
        self.report("");
        Ok(Watched::read(&log))
    }
}

/// Returns whether the check has skipped tests, or has run none.
fn has_skipped(found: &Baseline) -> bool {
    let tests = found.result.as_ref().and_then(|result| result.tests);
    tests.is_some_and(|tests| tests.skipped > 0 || tests.is_none_run())
}
