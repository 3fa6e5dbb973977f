//! A violation of a tidy rule.

use std::fmt;

/// A rule violation, with its location and its fix.
#[derive(Clone, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub struct Finding {
    /// The file, from the root of the checkout.
    pub path: String,
    /// The line number, from 1. It is 1 for a finding about the whole file.
    pub line: usize,
    /// The description of the violation.
    pub problem: String,
    /// The suggested fix.
    pub remedy: String,
}

impl Finding {
    /// Makes a finding.
    pub fn new(
        path: &str,
        line: usize,
        problem: impl Into<String>,
        remedy: impl Into<String>,
    ) -> Self {
        Self { path: path.to_owned(), line, problem: problem.into(), remedy: remedy.into() }
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}: {}: {}", self.path, self.line, self.problem, self.remedy)
    }
}
