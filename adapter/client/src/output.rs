//! The output of shared commands. Each binary prints in its own way.

use std::io::Write as _;

use nexus_rt::terminal::escaped;
use serde_json::Value;

/// A command's output: data goes to standard output, and everything else to standard error.
pub trait Output {
    /// Returns whether results are JSON.
    fn is_json(&self) -> bool;
    /// Writes a result as JSON.
    fn json(&mut self, value: &Value);
    /// Writes one line of data.
    fn line(&mut self, text: &str);
    /// Writes prose as data. If it is wrapped, continuations are indented by `indent`.
    fn paragraph(&mut self, text: &str, indent: usize);
    /// Writes a remark that is not data.
    fn note(&mut self, text: &str);
    /// Writes a hint.
    fn hint(&mut self, text: &str);
    /// Writes a warning.
    fn warning(&mut self, text: &str);
    /// Writes an error.
    fn error(&mut self, text: &str);
}

/// The output of `nexus-client`. It escapes control sequences, and does not wrap lines.
#[derive(Debug)]
pub(crate) struct PlainOutput {
    pub(crate) is_json: bool,
}

impl Output for PlainOutput {
    fn is_json(&self) -> bool {
        self.is_json
    }

    fn json(&mut self, value: &Value) {
        self.line(&format!("{value:#}"));
    }

    fn line(&mut self, text: &str) {
        // A closed pipe is not an error.
        writeln!(std::io::stdout().lock(), "{}", escaped(text)).ok();
    }

    fn paragraph(&mut self, text: &str, _indent: usize) {
        self.line(text);
    }

    fn note(&mut self, text: &str) {
        // A closed pipe is not an error.
        writeln!(std::io::stderr().lock(), "{}", escaped(text)).ok();
    }

    fn hint(&mut self, text: &str) {
        self.note(&format!("hint: {text}"));
    }

    fn warning(&mut self, text: &str) {
        self.note(&format!("warning: {text}"));
    }

    fn error(&mut self, text: &str) {
        self.note(&format!("error: {text}"));
    }
}
