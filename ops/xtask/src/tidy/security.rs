//! The security page: every guarantee names a test that exists.

use std::collections::BTreeSet;

use crate::{Finding, Tree};

const PAGE: &str = "ops/docs/dev/guarantees.md";
/// The header of a table of guarantees.
const HEADER: &str = "| Guarantee | Tests |";
/// The maximum distance from a test attribute to its function. Other attributes may come between.
const ATTRIBUTE_LINES: usize = 4;

/// Finds guarantees without a test, and names of tests that do not exist.
pub(super) fn check(tree: &Tree) -> Vec<Finding> {
    let Some(page) = tree.get(PAGE) else { return Vec::new() };
    let tests = tests(tree);
    let mut findings = Vec::new();
    let mut in_table = false;
    for (line, number) in page.lines().zip(1..) {
        let is_guarantee = in_table && line.starts_with('|') && !line.starts_with("| ---");
        in_table = line == HEADER || (in_table && line.starts_with('|'));
        if !is_guarantee {
            continue;
        }
        let last_cell = line.trim_end_matches('|').rsplit('|').next().unwrap_or_default();
        let mut report = |problem| {
            findings.push(Finding::new(PAGE, number, problem, "name a test that shows it"));
        };
        if quoted(last_cell).next().is_none() {
            report("this guarantee has no test".to_owned());
        }
        for name in quoted(last_cell).filter(|name| !tests.contains(name)) {
            report(format!("there is no test {name}"));
        }
    }
    findings
}

/// Returns the names of all functions that are tests.
fn tests(tree: &Tree) -> BTreeSet<&str> {
    let mut found = BTreeSet::new();
    for (_, text) in tree.rust() {
        let mut lines_left = 0_usize;
        for line in text.lines().map(str::trim_start) {
            if line.starts_with("#[test]") || line.starts_with("#[tokio::test") {
                lines_left = ATTRIBUTE_LINES;
            } else if lines_left > 0 {
                lines_left -= 1;
                let name = line.strip_prefix("async fn ").or_else(|| line.strip_prefix("fn "));
                if let Some((name, _)) = name.and_then(|name| name.split_once('(')) {
                    found.insert(name);
                    lines_left = 0;
                }
            }
        }
    }
    found
}

/// Returns the parts of a line that are in backticks.
fn quoted(line: &str) -> impl Iterator<Item = &str> {
    line.split('`').skip(1).step_by(2)
}
