//! State versions are named only in `compat`, so that every other place says what it switches.

use crate::{Finding, Tree};

/// The file that defines them.
const VERSIONS: &str = "raft/domain/src/protocol/compat/versions.rs";
/// Parts of the paths that may name them.
const EXEMPT: [&str; 6] =
    ["/compat/", "apply/upgrades.rs", "domain/src/lib.rs", "tests/", "tests.rs", "/testing/"];

/// Finds product code that names a state version.
pub(super) fn check(tree: &Tree) -> Vec<Finding> {
    let defined = tree.rust().find(|(path, _)| *path == VERSIONS).map_or("", |(_, text)| text);
    let names: Vec<&str> = defined
        .lines()
        .filter_map(|line| Some(line.strip_prefix("pub const ")?.split_once(':')?.0))
        .filter(|name| name.starts_with("VERSION_"))
        .collect();
    let mut findings = Vec::new();
    for (path, text) in tree.rust().filter(|(path, _)| !EXEMPT.iter().any(|it| path.contains(it))) {
        let product = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
        for (line, text) in (1..).zip(product.lines()) {
            findings.extend(names.iter().find(|name| text.contains(**name)).map(|name| {
                Finding::new(
                    path,
                    line,
                    format!("{name} is named outside compat"),
                    "ask for a `Rule` of raft/domain/src/protocol/compat/rules.rs",
                )
            }));
        }
    }
    findings
}
