//! Runs tests in parallel, each in its own process, with nothing but cargo.
//!
//! `cargo test` runs one binary at a time, in threads that share the process's state, and knows no
//! weights. cargo-nextest has to be installed, and cannot stop at a time limit between shards.
//!
//! `suites` lists the tests, `tiers` says when each runs, and `pool` runs them. No test is retried:
//! one that fails now and then shows a fault that happens now and then.
#![expect(clippy::print_stdout, reason = "the report is its output")]

mod pool;
mod suites;
mod tiers;

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use pool::Pool;
use suites::Test;
use tiers::{SHARDS, Tier};

/// The tests that a run asks for.
#[derive(Debug)]
enum Selection {
    /// This tier and the earlier ones.
    UpTo(Tier),
    /// Shards of the last tier: `first`, and each following one that begins within the time.
    Shards { first: u64, within: Duration },
    /// The tests whose ids contain one of these texts.
    Named(Vec<String>),
    /// The tests with processes, for `ops/test --long`.
    Long,
}

impl Selection {
    fn parse(mut words: impl Iterator<Item = String>) -> anyhow::Result<Self> {
        let mode = words.next().unwrap_or_default();
        let mut number = || words.next().and_then(|it| it.parse().ok()).context("give a number");
        Ok(match mode.as_str() {
            "quick" => Self::UpTo(Tier::InProcess),
            "default" => Self::UpTo(Tier::Default),
            "full" => Self::UpTo(Tier::Full),
            "long" => Self::Long,
            "shards" => Self::Shards { first: number()?, within: Duration::from_secs(number()?) },
            "named" => Self::Named(words.collect()),
            _ => {
                bail!("usage: test quick|default|full|long | shards FIRST SECONDS | named TEXT...")
            }
        })
    }

    /// Returns the position of a test's batch; `None` if it is not selected.
    fn batch(&self, id: &str) -> Option<u64> {
        match self {
            Self::UpTo(last) => (Tier::of(id) <= *last).then_some(0),
            Self::Shards { first, .. } => (Tier::of(id) == Tier::Full)
                .then(|| (tiers::shard(id) + SHARDS - first % SHARDS) % SHARDS),
            Self::Long => tiers::starts_processes(id).then_some(0),
            Self::Named(texts) => texts.iter().any(|text| id.contains(text)).then_some(0),
        }
    }
}

/// Builds the tests of the checkout at `root`, and runs those that the arguments select.
///
/// # Errors
/// If the build or a test fails, or no test is selected.
pub fn main(root: &Path, arguments: impl Iterator<Item = String>) -> anyhow::Result<()> {
    let selection = Selection::parse(arguments)?;
    let root = root.canonicalize()?;
    let tests = suites::list(&root)?;
    tiers::check_names(&tests)?;
    let mut batches = BTreeMap::<u64, Vec<&Test>>::new();
    let mut left_out = Vec::new();
    for test in &tests {
        match selection.batch(&test.id) {
            Some(batch) => batches.entry(batch).or_default().push(test),
            None if matches!(selection, Selection::UpTo(_)) => left_out.push(test),
            None => {}
        }
    }
    ensure!(!batches.is_empty(), "no test has such a name");
    let missing = tiers::missing_prerequisites();
    let mut pool = Pool::new(&root, batches.values().map(Vec::len).sum());
    if matches!(selection, Selection::Long) {
        pool.allow_long_runs();
    }
    for (position, mut batch) in batches {
        if let Selection::Shards { first, within } = selection {
            if position > 0 && pool.elapsed() >= within {
                left_out.extend(batch);
                continue;
            }
            println!("Shard {} of {SHARDS}", (first + position) % SHARDS + 1);
        }
        // Long tests start first, so that all end together.
        batch.sort_by_key(|test| std::cmp::Reverse(tiers::rank(&test.id)));
        for test in batch {
            match missing.iter().find(|prerequisite| prerequisite.is_needed_by(&test.id)) {
                Some(prerequisite) => pool.skip(test, prerequisite.reason)?,
                None => pool.start(test)?,
            }
        }
    }
    let result = pool.finish();
    print_left_out(&left_out);
    result
}

fn print_left_out(tests: &[&Test]) {
    let mut counts = BTreeMap::<&str, BTreeMap<&str, usize>>::new();
    for test in tests {
        let mut parts = test.id.split("::");
        let modules = counts.entry(parts.next().unwrap_or_default()).or_default();
        *modules.entry(parts.next().unwrap_or_default()).or_default() += 1;
    }
    if !tests.is_empty() {
        println!("\nLeft out: {} tests, which `ops/test --full` runs.", tests.len());
    }
    for (suite, modules) in counts {
        let list: Vec<_> = modules.iter().map(|(name, count)| format!("{name} {count}")).collect();
        println!("  {suite}: {}", list.join(", "));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_test_is_in_the_default_run_or_in_a_shard_but_not_in_both() {
        let shards = Selection::Shards { first: 4_000_000_000, within: Duration::ZERO };
        for (id, is_default) in [
            ("nexus_raft::new", true),
            ("cluster::quick_build::new", true),
            ("cluster::new::test", false),
            ("clients::new", false),
        ] {
            assert_eq!(Selection::UpTo(Tier::Default).batch(id).is_some(), is_default, "{id}");
            assert_eq!(shards.batch(id).is_none(), is_default, "{id}");
            assert!(Selection::UpTo(Tier::Full).batch(id).is_some());
        }
    }
}
