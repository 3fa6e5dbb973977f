//! Rules about single lines.

use super::COLUMNS_MAX;
use crate::{Finding, Tree};

/// The maximum length of a source file.
const LINES_MAX: usize = 600;

// Words that the rules look for are put together here, so that this file does not break them.
const FIX_ME: &str = concat!("FIX", "ME");
const TO_DO: &str = concat!("TO", "DO");
const DEBUG_PRINT: &str = concat!("dbg", "!(");
const BUILT_IN_PATH: &str = concat!("env!(\"CARGO_", "MANIFEST_DIR\")");
const IGNORE: &str = concat!("#[", "ignore]");
const EXTERN_STD: &str = concat!("extern crate ", "std");

/// Compiler settings that a script must not make: they override `.cargo/config.toml`.
const COMPILER_SETTINGS: [&str; 5] = ["RUSTFLAGS", "CFLAGS", "CXXFLAGS", "CC", "CXX"];

/// Finds long files, wide lines and trailing whitespace.
pub(super) fn sizes(tree: &Tree) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (path, text) in tree.iter().filter(|(path, text)| is_source(path, text)) {
        let code = is_rust(path) || is_script(path, text);
        let lines = text.lines().count();
        if code && lines > LINES_MAX {
            findings.push(Finding::new(
                path,
                LINES_MAX + 1,
                format!("{lines} lines, at most {LINES_MAX}"),
                "split it by subject; long tests go to foo/tests.rs",
            ));
        }
        for (line, number) in text.lines().zip(1..) {
            let columns = line.chars().count();
            if code && columns > COLUMNS_MAX && !line.contains("://") {
                findings.push(Finding::new(
                    path,
                    number,
                    format!("{columns} columns, at most {COLUMNS_MAX}"),
                    "break it (`cargo run -p nexus-xtask -- fix` breaks comments), a string \
                     after a `\\`",
                ));
            }
            if line.ends_with([' ', '\t', '\r']) {
                findings.push(Finding::new(
                    path,
                    number,
                    "blanks at the end of the line",
                    "take them out",
                ));
            }
        }
    }
    findings
}

/// Finds leftover markers, debug prints and compiled-in checkout paths.
pub(super) fn leftovers(tree: &Tree) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (path, text) in tree.iter().filter(|(path, text)| is_source(path, text)) {
        for (line, number) in text.lines().zip(1..) {
            if has_word(line, FIX_ME) {
                findings.push(Finding::new(
                    path,
                    number,
                    format!("{FIX_ME} is not for a commit"),
                    format!("fix it now, or file an issue and write {TO_DO}(#number)"),
                ));
            }
            if has_word(line, TO_DO) && !names_issue(line) {
                findings.push(Finding::new(
                    path,
                    number,
                    format!("{TO_DO} without an issue"),
                    format!("write {TO_DO}(#number), or do it"),
                ));
            }
            if is_rust(path) && line.contains(DEBUG_PRINT) {
                findings.push(Finding::new(
                    path,
                    number,
                    "a debug print",
                    "take it out, or use tracing::debug",
                ));
            }
            if is_rust(path) && line.contains(BUILT_IN_PATH) {
                findings.push(Finding::new(
                    path,
                    number,
                    "the path of the checkout that this is built in stays in the program",
                    "a target folder may outlive a checkout: ask std::env::var_os when it runs",
                ));
            }
        }
    }
    findings
}

/// Finds tests that are ignored without a reason.
pub(super) fn ignored_tests(tree: &Tree) -> Vec<Finding> {
    lines_with(tree, is_rust, IGNORE)
        .map(|(path, number)| {
            Finding::new(
                path,
                number,
                "a test is ignored without a reason",
                "write #[ignore = \"reason, and how to run it\"], or make it pass",
            )
        })
        .collect()
}

/// Finds uses of `std` in the state machine, which must stay deterministic.
pub(super) fn no_std_domain(tree: &Tree) -> Vec<Finding> {
    lines_with(tree, |path| path.starts_with("raft/domain/src/"), EXTERN_STD)
        .map(|(path, number)| {
            Finding::new(
                path,
                number,
                "the state machine is no_std, so that it can reach no clock, file or hash map",
                "use core and alloc; what needs std belongs to raft/src or a test under tests/",
            )
        })
        .collect()
}

/// Finds scripts that override the compiler settings, which rebuilds RocksDB for ten minutes.
pub(super) fn compiler_settings(tree: &Tree) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (path, text) in tree.iter().filter(|(path, text)| is_script(path, text)) {
        for (line, number) in text.lines().zip(1..) {
            for name in COMPILER_SETTINGS {
                if sets_variable(line, name) {
                    findings.push(Finding::new(
                        path,
                        number,
                        format!("{name} overrides .cargo/config.toml and rebuilds RocksDB"),
                        "leave it to .cargo/config.toml",
                    ));
                }
            }
        }
    }
    findings
}

fn is_rust(path: &str) -> bool {
    path.ends_with(".rs")
}

fn is_script(path: &str, text: &str) -> bool {
    path.ends_with(".sh") || text.starts_with("#!") && !is_rust(path)
}

/// Returns whether a file is hand-written source or documentation.
fn is_source(path: &str, text: &str) -> bool {
    [".rs", ".toml", ".md", ".py"].iter().any(|end| path.ends_with(end)) || is_script(path, text)
}

/// Returns whether a line contains `word` as a whole word.
fn has_word(line: &str, word: &str) -> bool {
    line.match_indices(word).any(|(at, _)| {
        let before = line.get(..at).and_then(|text| text.chars().next_back());
        let after = line.get(at + word.len()..).and_then(|text| text.chars().next());
        let inside = |c: Option<char>| c.is_some_and(|c| c.is_alphanumeric() || c == '_');
        !inside(before) && !inside(after)
    })
}

/// Returns whether a line has an issue number: `#` and a digit.
fn names_issue(line: &str) -> bool {
    line.split('#').skip(1).any(|rest| rest.starts_with(|c: char| c.is_ascii_digit()))
}

/// Returns whether a line of shell assigns to exactly this variable.
fn sets_variable(line: &str, name: &str) -> bool {
    let line = line.trim_start();
    !line.starts_with('#')
        && line
            .split(|c: char| !(c.is_alphanumeric() || c == '_' || c == '='))
            .any(|word| word.strip_prefix(name).is_some_and(|rest| rest.starts_with('=')))
}

fn lines_with<'a>(
    tree: &'a Tree,
    wanted: impl Fn(&str) -> bool + 'a,
    needle: &'a str,
) -> impl Iterator<Item = (&'a str, usize)> {
    tree.iter().filter(move |(path, _)| wanted(path)).flat_map(move |(path, text)| {
        text.lines()
            .zip(1..)
            .filter(move |(line, _)| line.contains(needle))
            .map(move |(_, number)| (path, number))
    })
}
