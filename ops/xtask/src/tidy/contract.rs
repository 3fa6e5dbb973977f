//! Checks that the files and tests named in `ops/docs/contract.md` exist.

use std::collections::BTreeSet;

use crate::{Finding, Tree};

/// The page. Its entries are numbered from 1 in each section, as `**1.** …`.
const PAGE: &str = "ops/docs/contract.md";
/// The folder of the golden scripts, which count as tests.
const SCRIPTS: &str = "raft/domain/tests/scripts/";
/// The maximum distance from a test attribute to its function. Other attributes may come between.
const ATTRIBUTE_LINES: usize = 4;

/// Finds missing files and tests, entries that name none, and gaps in the numbering.
///
/// A line that starts with `Where: ` lists files, and one that starts with `Tests: ` lists tests.
/// Each name is in backticks, and a list continues to the end of the paragraph.
pub(super) fn check(tree: &Tree) -> Vec<Finding> {
    let Some(page) = tree.get(PAGE) else { return Vec::new() };
    let tests = tests(tree);
    let mut findings = Vec::new();
    let mut entry = Entry::default();
    let mut listing = Listing::None;
    for (line, at) in page.lines().zip(1..) {
        if line.starts_with("## ") {
            entry.end(&mut findings);
            (entry, listing) = (Entry::default(), Listing::None);
        } else if let Some(number) = number(line) {
            entry.end(&mut findings);
            if number != entry.number.saturating_add(1) {
                let problem = format!("entry {number} follows entry {}", entry.number);
                findings.push(Finding::new(PAGE, at, problem, "number them from 1, without a gap"));
            }
            entry = Entry { number, line: at, ..Entry::default() };
            listing = Listing::None;
        } else if line.is_empty() {
            listing = Listing::None;
        } else if line.starts_with("Where: ") {
            listing = Listing::Files;
        } else if line.starts_with("Tests: ") {
            listing = Listing::Tests;
        }
        match listing {
            Listing::None => {}
            Listing::Files => {
                for file in quoted(line) {
                    entry.has_files = true;
                    if tree.get(file).is_none() {
                        let problem = format!("there is no file {file}");
                        let remedy = "name the file as it is called now";
                        findings.push(Finding::new(PAGE, at, problem, remedy));
                    }
                }
            }
            Listing::Tests => {
                for name in quoted(line) {
                    entry.has_tests = true;
                    let is_script = tree.get(&format!("{SCRIPTS}{name}")).is_some();
                    if !is_script && !tests.contains(name) {
                        let problem = format!("there is no test {name}");
                        let remedy = "name a test or a golden script that shows it, or write one";
                        findings.push(Finding::new(PAGE, at, problem, remedy));
                    }
                }
            }
        }
    }
    entry.end(&mut findings);
    findings
}

/// The kind of list that a line belongs to.
#[derive(Clone, Copy)]
enum Listing {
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
        let is_complete = self.has_files && self.has_tests;
        if self.number > 0 && !is_complete {
            let problem =
                format!("entry {} does not say where it lives and what shows it", self.number);
            let remedy = "add a line `Where: ` and a line `Tests: `";
            findings.push(Finding::new(PAGE, self.line, problem, remedy));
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

/// Returns the parts of a line that are in backticks.
pub(super) fn quoted(line: &str) -> impl Iterator<Item = &str> {
    line.split('`').skip(1).step_by(2)
}
