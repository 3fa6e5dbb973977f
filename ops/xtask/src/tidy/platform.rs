//! Platform-specific code outside `nexus_rt::platform`.
//!
//! Only one system compiles such code, so mistakes in it go unnoticed on the other.

use crate::{Finding, Tree};

/// Parts of a line that test for an operating system, or name a file that only Linux has.
const MARKERS: [&str; 9] = [
    "target_os",
    "target_vendor",
    "target_family",
    "cfg(unix",
    "cfg!(unix",
    "cfg(windows",
    "cfg!(windows",
    "\"/proc/",
    "\"/sys/",
];

/// Prefixes of exempt paths: the module itself, the module lists that differ on Windows, the
/// allocator, the sleep notifications, the watcher of system calls, the benchmarks, and this rule.
const EXEMPT: [&str; 11] = [
    "ops/rt/src/platform",
    "ops/rt/src/lib.rs",
    "adapter/client/src/lib.rs",
    "node/src/main.rs",
    "node/src/allocator.rs",
    "node/sleep/",
    "adapter/syscalls/",
    "node/src/sleep",
    "ops/bench/",
    "ops/src/bench",
    "ops/xtask/",
];

/// Finds platform-specific lines in product code. Tests and build scripts may have them.
pub(super) fn check(tree: &Tree) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (path, text) in tree.rust().filter(|(path, _)| is_checked(path)) {
        for (line, number) in text.lines().take_while(|line| *line != "mod tests {").zip(1..) {
            let is_comment = line.trim_start().starts_with("//");
            if !is_comment && MARKERS.iter().any(|marker| line.contains(marker)) {
                findings.push(Finding::new(
                    path,
                    number,
                    "platform-specific code",
                    "move it to nexus_rt::platform, with a side for Linux and one for macOS",
                ));
            }
        }
    }
    findings
}

fn is_checked(path: &str) -> bool {
    let is_test = path.split('/').any(|part| part == "tests" || part == "tests.rs");
    path.contains("/src/") && !is_test && !EXEMPT.iter().any(|prefix| path.starts_with(prefix))
}
