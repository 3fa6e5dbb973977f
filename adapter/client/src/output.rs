//! The output of shared commands. Each binary prints in its own way.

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
