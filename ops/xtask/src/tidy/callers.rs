//! Only `nexus_ids::callers` reads the prefix of a caller's id.

use crate::{Finding, Tree};

/// Parts of the paths that may read it.
const EXEMPT: [&str; 5] = ["raft/ids/", "ops/", "tests/", "tests.rs", "/testing/"];
const TESTS: [&str; 3] = [".starts_with(", ".strip_prefix(", ".trim_start_matches("];
const PREFIXES: [&str; 6] =
    ["PERSON)", "profiles::PREFIX)", "bus::PREFIX)", "\"person:\"", "\"profile:\"", "\"bus:\""];

/// Finds product code that compares an id with a prefix.
pub(super) fn check(tree: &Tree) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (path, text) in tree.rust().filter(|(path, _)| !EXEMPT.iter().any(|it| path.contains(it))) {
        let product = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
        for (line, text) in (1..).zip(product.lines()) {
            let mut arguments = TESTS.iter().filter_map(|test| Some(text.split_once(test)?.1));
            if arguments.any(|rest| PREFIXES.iter().any(|it| rest.contains(it))) {
                let what = "the prefix of a caller's id is read outside its decoder";
                findings.push(Finding::new(path, line, what, "use `caller_kind()`"));
            }
        }
    }
    findings
}
