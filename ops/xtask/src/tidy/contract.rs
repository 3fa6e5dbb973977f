//! The page of decisions about the contract: what it names must be there.

use std::collections::BTreeSet;

use crate::{Finding, Tree};

/// The page. Its entries are numbered from 1 in each section, as `**1.** …`.
const PAGE: &str = "ops/docs/contract.md";
/// Where golden scripts stand, which are tests too.
const SCRIPTS: &str = "raft/domain/tests/scripts/";
/// How far above a function the attribute may stand that makes it a test: others stand between.
const ATTRIBUTE_LINES: usize = 4;

/// Names of files and tests that are not there, entries without them, and numbers that are left
/// out.
///
/// What follows `Where: ` at the begin of a line names files, and what follows `Tests: ` tests,
/// each between backquotes, up to the end of the paragraph.
pub(super) fn check(tree: &Tree) -> Vec<Finding> {
    let Some(page) = tree.get(PAGE) else { return Vec::new() };
    let tests = tests(tree);
    let mut findings = Vec::new();
    let mut entry = Entry::default();
    let mut names = Names::None;
    for (line, at) in page.lines().zip(1..) {
        if line.starts_with("## ") {
            entry.end(&mut findings);
            (entry, names) = (Entry::default(), Names::None);
        } else if let Some(number) = number(line) {
            entry.end(&mut findings);
            if number != entry.number.saturating_add(1) {
                let wrong = format!("entry {number} follows entry {}", entry.number);
                findings.push(Finding::new(PAGE, at, wrong, "number them from 1, without a gap"));
            }
            entry = Entry { number, line: at, ..Entry::default() };
            names = Names::None;
        } else if line.is_empty() {
            names = Names::None;
        } else if line.starts_with("Where: ") {
            names = Names::Files;
        } else if line.starts_with("Tests: ") {
            names = Names::Tests;
        }
        match names {
            Names::None => {}
            Names::Files => {
                for file in quoted(line) {
                    entry.has_files = true;
                    if tree.get(file).is_none() {
                        let wrong = format!("there is no file {file}");
                        let instead = "name the file as it is called now";
                        findings.push(Finding::new(PAGE, at, wrong, instead));
                    }
                }
            }
            Names::Tests => {
                for name in quoted(line) {
                    entry.has_tests = true;
                    let is_script = tree.get(&format!("{SCRIPTS}{name}")).is_some();
                    if !is_script && !tests.contains(name) {
                        let wrong = format!("there is no test {name}");
                        let instead = "name a test or a golden script that shows it, or write one";
                        findings.push(Finding::new(PAGE, at, wrong, instead));
                    }
                }
            }
        }
    }
    entry.end(&mut findings);
    findings
}

/// What a line names.
#[derive(Clone, Copy)]
enum Names {
    None,
    Files,
    Tests,
}

/// Returns the number of the entry that begins in this line.
fn number(line: &str) -> Option<usize> {
    line.strip_prefix("**")?.split_once(".**")?.0.parse().ok()
}

/// An entry of the page, as far as it was read.
#[derive(Default)]
struct Entry {
    /// 0 before the first one of a section.
    number: usize,
    line: usize,
    has_files: bool,
    has_tests: bool,
}

impl Entry {
    fn end(&self, findings: &mut Vec<Finding>) {
        let is_whole = self.has_files && self.has_tests;
        if self.number > 0 && !is_whole {
            let wrong =
                format!("entry {} does not say where it lives and what shows it", self.number);
            let instead = "add a line `Where: ` and a line `Tests: `";
            findings.push(Finding::new(PAGE, self.line, wrong, instead));
        }
    }
}

/// Returns the names of all functions that are tests.
pub(super) fn tests(tree: &Tree) -> BTreeSet<&str> {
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

/// Returns what stands between backquotes.
pub(super) fn quoted(line: &str) -> impl Iterator<Item = &str> {
    line.split('`').skip(1).step_by(2)
}
