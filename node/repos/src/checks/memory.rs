//! The results of a repository's commands on this machine. A restart forgets them, because the
//! node's variables may then differ.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use nexus_domain::CommitId;
use nexus_domain::command::repos::Check;
use nexus_domain::repos::Target;
use tokio::time::Instant;

use super::Commands;
use super::workspace::Checkout;

/// The number of passes that are kept.
const PASSES_MAX: usize = 64;
/// The time after which a pass no longer counts, because tools may have been upgraded.
const PASS_AGE_MAX: Duration = Duration::from_secs(24 * 3_600);
/// The time for which a setup that has worked on other commits may fail on a head, before that
/// head gets the blame.
const OUTAGE_MAX: Duration = Duration::from_secs(120);

/// The known inputs of a run.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Inputs {
    pub(super) tree: String,
    pub(super) checkout: Checkout,
    pub(super) commands: Commands,
    /// The description of the executor: its `PATH`, its sandbox rules, or its image and limits.
    pub(super) environment: String,
}

/// The earlier results of one repository.
#[derive(Debug, Default)]
pub(super) struct Memory {
    /// The passes, the latest first.
    passes: VecDeque<(Inputs, Check, Instant)>,
    /// For each target branch: its head, its setup command, and the time from which that counts as
    /// broken; `None` if it has worked on that head.
    setups: BTreeMap<String, (CommitId, String, Option<Instant>)>,
    /// The setup command that has passed last, on any commit.
    working_setup: Option<String>,
    /// The latest base that has failed even with new caches, and the command.
    pub(super) red: Option<(CommitId, String)>,
    /// The fingerprint of the commit hooks at the last trial.
    pub(super) tried_hooks: Option<String>,
    /// The hosts and ports that the sandbox has refused to the latest checks, by their commits.
    refused: VecDeque<(CommitId, BTreeSet<String>)>,
}

impl Memory {
    /// Returns the pass with these inputs, unless they have failed since.
    pub(super) fn pass(&self, inputs: &Inputs) -> Option<Check> {
        let (_, passed, at) = self.passes.iter().find(|(known, ..)| known == inputs)?;
        (at.elapsed() < PASS_AGE_MAX).then(|| passed.clone())
    }

    /// Returns whether a setup command should work on the head; `None` if unknown.
    pub(super) fn setup_works(&self, target: &Target, setup: &str) -> Option<bool> {
        match self.setups.get(&target.branch) {
            Some((head, command, broken)) if *head == target.head.commit && command == setup => {
                Some(broken.is_none_or(|from| Instant::now() < from))
            }
            _ => (self.working_setup.as_deref() == Some(setup)).then_some(true),
        }
    }

    pub(super) fn refused(&self, commit: &CommitId) -> BTreeSet<String> {
        let known = self.refused.iter().find(|(known, _)| known == commit);
        known.map(|(_, hosts)| hosts.clone()).unwrap_or_default()
    }

    pub(super) fn record_refused(&mut self, commit: &CommitId, hosts: BTreeSet<String>) {
        self.refused.push_front((commit.clone(), hosts));
        self.refused.truncate(PASSES_MAX);
    }

    pub(super) fn record(&mut self, target: &Target, inputs: Inputs, ran: &Check) {
        if let Some(setup) = &inputs.commands.setup {
            let head = &target.head.commit;
            let works = !inputs.commands.is_failed_setup(ran);
            let known = self.setups.get(&target.branch);
            let is_known = known.is_some_and(|it| it.0 == *head && it.1 == *setup);
            // A task's commit may break the setup, fix it, or build on an older head.
            if ran.commit == *head && (works || !is_known) {
                let has_worked = self.working_setup.as_ref() == Some(setup);
                let delay = if has_worked { OUTAGE_MAX } else { Duration::ZERO };
                let broken = (!works).then(|| Instant::now() + delay);
                self.setups.insert(target.branch.clone(), (head.clone(), setup.clone(), broken));
            }
            if works {
                self.working_setup = Some(setup.clone());
            }
        }
        self.passes.retain(|(known, ..)| *known != inputs);
        if ran.passed() {
            self.passes.push_front((inputs, ran.clone(), Instant::now()));
            self.passes.truncate(PASSES_MAX);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ran(commit: &str, exit_code: i32) -> Check {
        let command = "npm ci".to_owned();
        let commit = commit.into();
        Check { command, commit, exit_code: Some(exit_code), ..Check::default() }
    }

    #[test]
    fn pass_counts_for_the_same_inputs_until_they_fail() {
        let mut memory = Memory::default();
        let target = Target::default();
        memory.record(&target, Inputs::default(), &ran("a", 0));
        assert_eq!(memory.pass(&Inputs::default()), Some(ran("a", 0)));
        assert_eq!(memory.pass(&Inputs { environment: "other".into(), ..Inputs::default() }), None);
        memory.record(&target, Inputs::default(), &ran("a", 1));
        assert_eq!(memory.pass(&Inputs::default()), None);
    }

    #[test]
    fn setup_that_has_worked_on_another_commit_is_an_outage_at_first() {
        let mut memory = Memory::default();
        let mut target = Target::default();
        target.head.commit = "head".into();
        let commands = Commands { setup: Some("npm ci".into()), ..Commands::default() };
        let inputs = Inputs { commands, ..Inputs::default() };
        memory.record(&target, inputs.clone(), &ran("task", 0));
        for works in [true, false] {
            memory.record(&target, inputs.clone(), &ran("head", 1));
            assert_eq!(memory.setup_works(&target, "npm ci"), Some(works));
            // The time for an outage ends.
            memory.setups.get_mut(&target.branch).unwrap().2 = Some(Instant::now());
        }
    }

    #[test]
    fn setup_is_broken_only_if_it_has_never_worked_on_this_head() {
        let mut memory = Memory::default();
        let mut target = Target::default();
        target.head.commit = "head".into();
        let commands = Commands { setup: Some("npm ci".into()), ..Commands::default() };
        let inputs = Inputs { commands, ..Inputs::default() };
        for (commit, exit_code, works) in [
            ("task", 1, None),
            ("head", 1, Some(false)),
            ("fix", 0, Some(false)),
            ("head", 0, Some(true)),
            ("head", 1, Some(true)),
        ] {
            memory.record(&target, inputs.clone(), &ran(commit, exit_code));
            assert_eq!(memory.setup_works(&target, "npm ci"), works, "{commit} {exit_code}");
        }
    }
}
