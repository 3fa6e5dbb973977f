//! The command `doctor`: checks the connection of an agent token, and prints findings.

use std::collections::BTreeSet;

use nexus_adapter::doctor::{Finding, Severity};
use nexus_adapter::remote::Remote;
use nexus_contract::http::{Health, PATH_HEALTH};
use nexus_contract::{ApiError, CONTRACT_VERSION};
use serde_json::{Value, json};

use crate::Output;

/// The width of a finding's label, with the space after it.
pub const LABEL_WIDTH: usize = 9;

/// Checks the token and every known route, and prints the findings. Returns whether agents can use
/// the cluster.
pub fn check_connection(remote: &Remote, out: &mut dyn Output) -> bool {
    let health = remote.get::<Health>(PATH_HEALTH);
    let found = match &health {
        Ok(health) => findings(remote, health),
        Err(error) => vec![failure(error)],
    };
    show(&found, out);
    health.is_ok()
}

fn findings(remote: &Remote, health: &Health) -> Vec<Finding> {
    let mut found = vec![Finding::good(format!("the token is valid, and {} answers", health.node))];
    if !health.ready {
        let text = format!("{} is starting, or reaches no majority of its cluster", health.node);
        found.push(Finding::warning(text, "run `nexus status` on that machine"));
    }
    if health.contract_version != CONTRACT_VERSION {
        let text = format!(
            "{} runs nexus {}, whose tools differ from those of this binary",
            health.node, health.version
        );
        found.push(Finding::warning(text, "install the same version here"));
    }
    found.extend(remote.check_routes().into_iter().map(|check| match check.problem {
        None => Finding::good(format!("{} is reachable", check.route)),
        Some((reason, fix)) => Finding::warning(format!("{}: {reason}", check.route), fix),
    }));
    found
}

fn failure(error: &ApiError) -> Finding {
    let new_token = || "set NEXUS_URL to a new URL from `nexus token create`".to_owned();
    Finding::bad(error.describe_call(), error.hint().map_or_else(new_token, ToString::to_string))
}

/// Prints findings with their fixes. The text shows each fix once.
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
    let mut shown = BTreeSet::new();
    for finding in found {
        let label =
            if finding.severity == Severity::Bad { "error" } else { word(finding.severity) };
        out.paragraph(&format!("{label:<LABEL_WIDTH$}{}", finding.text), LABEL_WIDTH);
        if let Some(fix) = finding.fix.as_deref().filter(|fix| shown.insert(*fix)) {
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
