//! The list of tidy rules.

mod callers;
mod data;
mod docs;
mod layers;
mod manifests;
mod migrations;
mod modules;
mod platform;
mod security;
mod stages;
mod statements;
mod text;

use crate::{Finding, Tree};

/// The maximum line width. rustfmt has the same limit, but leaves comments and strings alone.
pub(crate) const COLUMNS_MAX: usize = 100;

/// Returns the findings of all rules, sorted by path and line.
#[must_use]
pub fn check(tree: &Tree) -> Vec<Finding> {
    let rules: [fn(&Tree) -> Vec<Finding>; 17] = [
        text::sizes,
        text::leftovers,
        text::ignored_tests,
        text::no_std_domain,
        text::compiler_settings,
        statements::check,
        modules::unreached,
        layers::check,
        platform::check,
        data::unread,
        manifests::check,
        docs::modules,
        docs::pages_and_limits,
        security::check,
        stages::check,
        migrations::check,
        callers::check,
    ];
    let mut findings: Vec<Finding> = rules.iter().flat_map(|rule| rule(tree)).collect();
    findings.sort();
    findings
}
