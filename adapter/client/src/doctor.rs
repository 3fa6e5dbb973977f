//! The command `doctor`: prints findings.

use nexus_adapter::doctor::{Finding, Severity};
use serde_json::{Value, json};

use crate::Output;

/// The width of a finding's label, with the space after it.
pub const LABEL_WIDTH: usize = 9;

/// Prints findings with their fixes.
pub fn show(found: &[Finding], out: &mut dyn Output) {
    if out.is_json() {
        let all: Vec<Value> = found
            .iter()
            .map(|finding| {
                json!({"grade": word(finding.severity), "text": finding.text, "cure": finding.fix})
            })
            .collect();
        let ok = found.iter().all(|finding| finding.severity != Severity::Bad);
        out.json(&json!({"ok": ok, "findings": all}));
        return;
    }
    for finding in found {
        let label =
            if finding.severity == Severity::Bad { "error" } else { word(finding.severity) };
        out.paragraph(&format!("{label:<LABEL_WIDTH$}{}", finding.text), LABEL_WIDTH);
        if let Some(fix) = &finding.fix {
            // Not wrapped: a fix may be a command to copy.
            out.line(&format!("{:<LABEL_WIDTH$}-> {fix}", ""));
        }
    }
}

/// Returns the value of `grade` in JSON.
fn word(severity: Severity) -> &'static str {
    match severity {
        Severity::Good => "ok",
        Severity::Warning => "warning",
        Severity::Bad => "wrong",
    }
}
