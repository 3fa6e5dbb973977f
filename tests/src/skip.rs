//! Tests whose prerequisite is missing: a failure in CI, and a counted skip elsewhere.
//!
//! Rust's test runners cannot skip a test that has started, so they report it as passed. `ops/test`
//! corrects its closing line from the file that `NEXUS_TEST_SKIPS` names.

use std::ffi::OsStr;
use std::fmt::Display;
use std::fs::File;
use std::io::Write as _;

/// Records that the running test cannot check `what`. The caller returns afterwards.
///
/// # Panics
/// In CI, where every prerequisite must be present, and when the skip cannot be recorded.
#[expect(clippy::print_stderr, reason = "a test that is run by hand says that it was skipped")]
pub fn skip(what: &str, why: impl Display) {
    let reason = format!("{what}: {why}").replace(['\n', '\t'], " ");
    assert!(
        !is_ci(std::env::var_os("CI").as_deref()),
        "a prerequisite is missing, and CI skips no test: {reason}"
    );
    eprintln!("skipped: {reason}");
    if let Some(path) = std::env::var_os("NEXUS_TEST_SKIPS") {
        // The process and the thread tell tests apart under both `ops/test` and `cargo test`.
        let thread = std::thread::current();
        let line = format!("{}\t{}\t{reason}\n", std::process::id(), thread.name().unwrap_or(""));
        File::options()
            .create(true)
            .append(true)
            .open(path)
            .and_then(|mut file| file.write_all(line.as_bytes()))
            .expect("NEXUS_TEST_SKIPS names a writable file");
    }
}

/// Interprets the variable `CI` as `ops/test` does.
fn is_ci(value: Option<&OsStr>) -> bool {
    value.is_some_and(|value| !["", "0", "false"].iter().any(|off| value.eq_ignore_ascii_case(off)))
}
