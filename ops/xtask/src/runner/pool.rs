//! Runs tests in a fixed number of slots, and counts their results.
#![expect(clippy::disallowed_methods, reason = "it times and polls real processes")]

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::Child;
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use tempfile::NamedTempFile;

use super::suites::Test;
use super::tiers;

/// Tests mostly wait, so each core has several slots.
const SLOTS_PER_CORE: usize = 3;
/// The time after which a test is killed. Its own waits end much earlier.
const TIMEOUT: Duration = Duration::from_secs(20 * 60);
const LONG_TIMEOUT: Duration = Duration::from_secs(6 * 60 * 60);
const POLL_INTERVAL: Duration = Duration::from_millis(4);
const PROGRESS_INTERVAL: Duration = Duration::from_secs(30);
/// The duration from which a passed test is named.
const SLOW: Duration = Duration::from_secs(60);

/// The result of one test.
#[derive(Debug, PartialEq, Eq)]
enum Outcome {
    Passed,
    Failed,
    Ignored,
    /// It lacks a prerequisite.
    Skipped(String),
}

impl Outcome {
    /// Reads the output of a test binary. Exit code 0 alone is no pass, because the test may have
    /// ended the process early, or not have run.
    fn of(is_success: bool, output: &str, skips: &str) -> Self {
        let summary = output.rsplit_once("test result: ").map_or("", |(_, summary)| summary);
        if is_success && summary.starts_with("ok. 0 passed; 0 failed; 1 ignored") {
            return Self::Ignored;
        }
        if !is_success || !summary.starts_with("ok. 1 passed") {
            return Self::Failed;
        }
        let reason = skips.lines().find_map(|line| line.rsplit('\t').next());
        reason.map_or(Self::Passed, |reason| Self::Skipped(reason.to_owned()))
    }
}

struct Running<'a> {
    test: &'a Test,
    child: Child,
    /// A file, because a process that the test leaves behind would keep a pipe open.
    output: NamedTempFile,
    /// The missing prerequisites, as tests/src/skip.rs records them.
    skips: NamedTempFile,
    weight: usize,
    since: Instant,
}

/// The running tests, and the results of the others.
pub(super) struct Pool<'a> {
    root: &'a Path,
    slots: usize,
    timeout: Duration,
    total: usize,
    since: Instant,
    last_progress: Instant,
    running: Vec<Running<'a>>,
    results: Vec<(&'a Test, Outcome)>,
}

impl<'a> Pool<'a> {
    pub(super) fn new(root: &'a Path, total: usize) -> Self {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        Self {
            root,
            slots: cores * SLOTS_PER_CORE,
            timeout: TIMEOUT,
            total,
            since: Instant::now(),
            last_progress: Instant::now(),
            running: Vec::new(),
            results: Vec::new(),
        }
    }

    /// Gives each test the whole machine, and hours.
    pub(super) fn allow_long_runs(&mut self) {
        self.slots = 1;
        self.timeout = LONG_TIMEOUT;
    }

    pub(super) fn elapsed(&self) -> Duration {
        self.since.elapsed()
    }

    /// Waits for free slots, and starts a test.
    pub(super) fn start(&mut self, test: &'a Test) -> anyhow::Result<()> {
        let weight = tiers::weight(&test.id).min(self.slots);
        self.wait_for_slots(weight)?;
        let output = NamedTempFile::new()?;
        let skips = NamedTempFile::new()?;
        let mut command = test.command(self.root);
        command.env("NEXUS_TEST_SKIPS", skips.path());
        command.stdout(output.as_file().try_clone()?).stderr(output.as_file().try_clone()?);
        let child = command.spawn().with_context(|| format!("cannot start {}", test.id))?;
        self.running.push(Running { test, child, output, skips, weight, since: Instant::now() });
        Ok(())
    }

    /// Records that a test cannot run here. CI skips no test, so there it runs and fails.
    pub(super) fn skip(&mut self, test: &'a Test, reason: &str) -> anyhow::Result<()> {
        if std::env::var("CI").is_ok_and(|value| value == "true") {
            return self.start(test);
        }
        self.results.push((test, Outcome::Skipped(reason.to_owned())));
        Ok(())
    }

    /// Waits for the last tests, and prints the counts in the form of `cargo test`.
    pub(super) fn finish(mut self) -> anyhow::Result<()> {
        self.wait_for_slots(self.slots)?;
        let mut reasons = BTreeMap::<&str, usize>::new();
        for (test, outcome) in &self.results {
            match outcome {
                Outcome::Failed => println!("To repeat a failure: ops/test {}", test.id),
                Outcome::Skipped(reason) => *reasons.entry(reason).or_default() += 1,
                Outcome::Ignored => *reasons.entry("benchmarks and long runs").or_default() += 1,
                Outcome::Passed => {}
            }
        }
        for (reason, count) in &reasons {
            println!("Skipped {count}: {reason}");
        }
        let passed = self.count(&Outcome::Passed);
        let failed = self.count(&Outcome::Failed);
        let ignored: usize = reasons.values().sum();
        let verdict = if failed == 0 { "ok" } else { "FAILED" };
        println!("test result: {verdict}. {passed} passed; {failed} failed; {ignored} ignored");
        ensure!(failed == 0, "{failed} of {} tests failed", self.results.len());
        Ok(())
    }

    fn count(&self, wanted: &Outcome) -> usize {
        self.results.iter().filter(|(_, outcome)| outcome == wanted).count()
    }

    fn wait_for_slots(&mut self, wanted: usize) -> anyhow::Result<()> {
        while self.running.iter().map(|it| it.weight).sum::<usize>() + wanted > self.slots {
            std::thread::sleep(POLL_INTERVAL);
            for running in std::mem::take(&mut self.running) {
                self.poll(running)?;
            }
            if self.last_progress.elapsed() >= PROGRESS_INTERVAL {
                self.last_progress = Instant::now();
                let failed = self.count(&Outcome::Failed);
                println!("  {} of {} tests done, {failed} failed", self.results.len(), self.total);
            }
        }
        Ok(())
    }

    /// Records the result of a test that has ended, or puts it back.
    fn poll(&mut self, mut running: Running<'a>) -> anyhow::Result<()> {
        let elapsed = running.since.elapsed();
        let Some(status) = running.child.try_wait()? else {
            if elapsed > self.timeout {
                running.child.kill()?;
            }
            self.running.push(running);
            return Ok(());
        };
        let output = fs::read(running.output.path())?;
        let output = String::from_utf8_lossy(&output);
        let outcome = Outcome::of(status.success(), &output, &fs::read_to_string(&running.skips)?);
        let id = &running.test.id;
        if outcome == Outcome::Failed {
            println!("\nFAILED {id}, after {elapsed:.0?} ({status})");
            output.lines().for_each(|line| println!("    {line}"));
        } else if elapsed >= SLOW {
            println!("  {id} took {elapsed:.0?}");
        }
        self.results.push((running.test, outcome));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_test_that_ran_to_its_end_has_passed() {
        let passed = "test result: ok. 1 passed; 0 failed; 0 ignored";
        assert_eq!(Outcome::of(true, passed, ""), Outcome::Passed);
        assert_eq!(Outcome::of(false, passed, ""), Outcome::Failed);
        assert_eq!(Outcome::of(true, "running 1 test", ""), Outcome::Failed);
        let none = "test result: ok. 0 passed; 0 failed;";
        assert_eq!(Outcome::of(true, &format!("{none} 0 ignored"), ""), Outcome::Failed);
        assert_eq!(Outcome::of(true, &format!("{none} 1 ignored"), ""), Outcome::Ignored);
        assert_eq!(
            Outcome::of(true, passed, "1\ta\tno tmux\n"),
            Outcome::Skipped("no tmux".to_owned())
        );
    }
}
