//! Rules about documentation.

use crate::{Finding, Tree};

/// The maximum length of the manual, which keeps it short enough to read and to keep correct.
const MANUAL_WORDS_MAX: usize = 25_000;

/// Finds modules without a header comment.
///
/// Unit tests in `foo/tests.rs` need not: they are about `foo`.
pub(super) fn modules(tree: &Tree) -> Vec<Finding> {
    tree.rust()
        .filter(|(path, _)| !path.ends_with("/tests.rs") || path.ends_with("/tests/tests.rs"))
        .filter(|(_, text)| {
            !text
                .lines()
                .map(str::trim)
                .find(|line| !line.is_empty() && !line.starts_with("#!["))
                .is_some_and(|line| line.starts_with("//!"))
        })
        .map(|(path, _)| {
            Finding::new(
                path,
                1,
                "the module does not say what it is for",
                "begin the file with `//!` and one sentence",
            )
        })
        .collect()
}

/// Finds Markdown pages without exactly one title, and undocumented constants in `limits.rs`.
pub(super) fn pages_and_limits(tree: &Tree) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (path, text) in tree.iter() {
        if path.ends_with(".md") {
            titles(path, text, &mut findings);
        } else if path == "limits.rs" || path.ends_with("/limits.rs") {
            reasons(path, text, &mut findings);
        }
    }
    findings
}

/// Checks the total length of `README.md`, `ARCHITECTURE.md` and the pages in `ops/docs`.
///
/// A word has a letter or a digit, so table borders and list markers do not count.
pub(super) fn manual_length(tree: &Tree) -> Vec<Finding> {
    let words = tree
        .iter()
        .filter(|(path, _)| is_in_manual(path))
        .flat_map(|(_, text)| text.split_whitespace())
        .filter(|word| word.contains(char::is_alphanumeric))
        .count();
    if words <= MANUAL_WORDS_MAX {
        return Vec::new();
    }
    vec![Finding::new(
        "README.md",
        1,
        format!("the manual has {words} words, at most {MANUAL_WORDS_MAX}"),
        "shorten README.md, ARCHITECTURE.md or the pages in ops/docs",
    )]
}

fn is_in_manual(path: &str) -> bool {
    matches!(path, "README.md" | "ARCHITECTURE.md")
        || (path.starts_with("ops/docs/") && path.ends_with(".md"))
}

fn titles(path: &str, text: &str, findings: &mut Vec<Finding>) {
    let mut inside_code = false;
    let mut count = 0;
    for (line, number) in text.lines().zip(1..) {
        if line.trim_start().starts_with("```") {
            inside_code = !inside_code;
        } else if !inside_code && line.starts_with("# ") {
            count += 1;
            if count > 1 {
                findings.push(Finding::new(
                    path,
                    number,
                    "a second title",
                    "make it a section (`##`), or a page of its own",
                ));
            }
        }
    }
    if count == 0 {
        findings.push(Finding::new(path, 1, "a page without a title", "begin it with `# `"));
    }
}

fn reasons(path: &str, text: &str, findings: &mut Vec<Finding>) {
    let mut documented = false;
    for (line, number) in text.lines().zip(1..) {
        let line = line.trim();
        let constant = ["const ", "pub const ", "pub(crate) const "]
            .iter()
            .find_map(|start| line.strip_prefix(start))
            .filter(|name| !name.starts_with("_:") && !name.starts_with("fn "));
        if let Some(name) = constant {
            if !documented {
                let name = name.split(':').next().unwrap_or(name);
                findings.push(Finding::new(
                    path,
                    number,
                    format!("the bound {name} gives no reason"),
                    "say in a `///` line why it is so and what breaks beyond it",
                ));
            }
            documented = false;
        } else if line.starts_with("///") {
            documented = true;
        } else if !line.starts_with("#[") {
            documented = false;
        }
    }
}
