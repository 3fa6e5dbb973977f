//! Interfaces show a task by its `Situation`, which the node decides once.
//!
//! An interface that tests the `Stage` decides for itself, and misses cases such as an open pull
//! request. The existing uses have a budget for each file, which can only fall.

use std::collections::BTreeMap;

use crate::{Finding, Tree};

/// The list of budgets: a number and a path on each line.
const BUDGETS: &str = "ops/xtask/stage_budgets.txt";
const INTERFACES: [&str; 5] =
    ["node/cli/src/", "node/format/src/", "node/notify/src/", "node/tools/src/", "node/web/src/"];
/// The file that derives the situation from the stage.
const STANDING: &str = "node/tools/src/work/tasks/standing.rs";

/// Finds files whose uses of `Stage` differ from their budget.
pub(super) fn check(tree: &Tree) -> Vec<Finding> {
    let mut uses = BTreeMap::new();
    for (path, text) in tree.rust().filter(|(path, _)| is_interface(path)) {
        uses.insert(path, lines_of_uses(text));
    }

    let mut findings = Vec::new();
    let mut budgets = BTreeMap::new();
    for (line, text) in (1..).zip(tree.get(BUDGETS).unwrap_or_default().lines()) {
        if text.is_empty() || text.starts_with('#') {
            continue;
        }
        let Some((budget, path)) = parse_budget(text) else {
            let what = "the line is not a budget";
            findings.push(Finding::new(BUDGETS, line, what, "write a number and a path"));
            continue;
        };
        budgets.insert(path, budget);
        // Otherwise a new use could take the place of a removed one.
        let count = uses.get(path).map_or(0, Vec::len);
        if count < budget {
            let what = format!("the budget of {path} is {budget}, but it has only {count}");
            let fix = "lower the budget, or delete the line if no use is left";
            findings.push(Finding::new(BUDGETS, line, what, fix));
        }
    }

    for (path, lines) in uses {
        let budget = budgets.get(path).copied().unwrap_or(0);
        if let Some(line) = lines.get(budget) {
            let count = lines.len();
            let what = format!("too many uses of `Stage`: {count}, with a budget of {budget}");
            let fix = format!("use the task's `Situation`, which {STANDING} decides");
            findings.push(Finding::new(path, *line, what, fix));
        }
    }
    findings
}

fn is_interface(path: &str) -> bool {
    let is_test = path.ends_with("/tests.rs") || path.contains("/tests/");
    INTERFACES.iter().any(|folder| path.starts_with(folder)) && !is_test && path != STANDING
}

fn parse_budget(line: &str) -> Option<(usize, &str)> {
    let (budget, path) = line.split_once(' ')?;
    Some((budget.parse().ok()?, path))
}

/// Returns a line number for each time that product code names a variant of `Stage`.
fn lines_of_uses(text: &str) -> Vec<usize> {
    let product = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
    let mut lines = Vec::new();
    for (line, text) in (1..).zip(product.lines()) {
        if text.trim_start().starts_with("//") {
            continue;
        }
        for (at, _) in text.match_indices("Stage::") {
            let before = text.get(..at).unwrap_or_default();
            if !before.ends_with(char::is_alphanumeric) {
                lines.push(line);
            }
        }
    }
    lines
}
