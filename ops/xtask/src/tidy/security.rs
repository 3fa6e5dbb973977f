//! The security page: every guarantee names a test that exists.

use super::contract::{quoted, tests};
use crate::{Finding, Tree};

const PAGE: &str = "ops/docs/security.md";
/// The header of a table of guarantees.
const HEADER: &str = "| Guarantee | Tests |";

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
