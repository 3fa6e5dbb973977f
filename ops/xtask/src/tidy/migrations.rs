//! Only a conversion knows old data, and no rule of the state machine asks for a version.

use crate::{Finding, Tree};

/// The state machine's source.
const DOMAIN: &str = "raft/domain/src/";
/// Parts of the paths that may use the state machine's `migrate` module.
const CONVERTERS: [&str; 2] = ["raft/domain/src/migrate", "raft/src/conversion"];
/// Ways to name that module from the state machine, and from other crates.
const OWN_IMPORTS: [&str; 3] = ["migrate::", "::migrate;", "::migrate,"];
const FOREIGN_IMPORTS: [&str; 3] = ["nexus_domain::migrate", " migrate,", " migrate}"];
/// The files of the state machine that store, decode or report the version. They have no rules.
const VERSION_KEEPERS: [&str; 5] =
    ["kernel/version.rs", "kernel/codec.rs", "src/cluster.rs", "protocol.rs", "lib.rs"];
/// Ways to ask for the version.
const VERSION_READS: [&str; 3] = ["state_version(", "STATE_VERSION", "proposal.version"];

/// Finds product code that uses `migrate`, and rules that read a version.
pub(super) fn check(tree: &Tree) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (path, text) in tree.rust().filter(|(path, _)| is_live(path)) {
        let product = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
        let code = (1..).zip(product.lines()).filter(|(_, it)| !it.trim_start().starts_with("//"));
        for (line, text) in code {
            if imports_migrate(path, text) {
                let fix = "convert the old data in `migrate`, so that live code needs no old shape";
                findings.push(Finding::new(path, line, "live code uses `migrate`", fix));
            } else if reads_version(path, text) {
                let fix = "change the rule for all, and extend the migration";
                findings.push(Finding::new(path, line, "a rule asks for the state version", fix));
            }
        }
    }
    findings
}

fn is_live(path: &str) -> bool {
    let is_test =
        ["tests/", "tests.rs", "/testing", "ops/xtask"].iter().any(|it| path.contains(it));
    !is_test && !CONVERTERS.iter().any(|it| path.starts_with(it))
}

fn imports_migrate(path: &str, line: &str) -> bool {
    if path.starts_with(DOMAIN) {
        return OWN_IMPORTS.iter().any(|it| line.contains(it));
    }
    line.contains("nexus_domain") && FOREIGN_IMPORTS.iter().any(|it| line.contains(it))
}

fn reads_version(path: &str, line: &str) -> bool {
    path.starts_with(DOMAIN)
        && !VERSION_KEEPERS.iter().any(|it| path.ends_with(it))
        && VERSION_READS.iter().any(|it| line.contains(it))
}
