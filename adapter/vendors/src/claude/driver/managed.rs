//! Follows an administrator's settings in a task's sandbox.
//!
//! They may come from a file, from the system or from a server, so Claude Code is asked for them.

use serde_json::{Value, json};

use crate::driver::events::text_at;

/// The id of the request for the settings.
pub(super) const REQUEST: &str = "settings";
/// The tools that a rule for `Edit` covers too.
const EDITING: [&str; 3] = ["Write", "MultiEdit", "NotebookEdit"];

/// The managed settings that concern a run. A Claude Code that cannot tell has none.
#[derive(Debug, Default)]
pub(super) struct Managed {
    /// The tools about which a person has to be asked.
    asked: Vec<String>,
}

impl Managed {
    pub(super) fn request() -> String {
        let request = json!({"subtype": "get_settings"});
        json!({"type": "control_request", "request_id": REQUEST, "request": request}).to_string()
    }

    /// Reads the answer to [`Self::request`], or names the setting that forbids the run.
    pub(super) fn read(line: &Value) -> Result<Self, String> {
        let answer = line.pointer("/response/response").unwrap_or(&Value::Null);
        // Only a managed setting overrides that of nexus.
        if answer.pointer("/effective/sandbox/enabled") == Some(&Value::Bool(true)) {
            return Err("the managed setting sandbox.enabled requires Claude Code's own sandbox, \
                        which cannot run inside that of nexus: run `nexus repo add \
                        --sandbox=false`, or ask your administrator"
                .to_owned());
        }
        let sources = answer.get("sources").and_then(Value::as_array).into_iter().flatten();
        let managed = sources.filter(|source| text_at(source, "/source") == "policySettings");
        let rules = managed.filter_map(|it| it.pointer("/settings/permissions/ask")?.as_array());
        let tools = rules.flatten().filter_map(|rule| rule.as_str()?.split('(').next());
        Ok(Self { asked: tools.map(str::to_owned).collect() })
    }

    /// Returns whether nexus must not approve a request for this tool in a person's place.
    pub(super) fn needs_person(&self, tool: &str) -> bool {
        self.asked.iter().any(|rule| {
            let start = rule.trim_end_matches('*');
            tool == rule
                || (rule == "Edit" && EDITING.contains(&tool))
                || ((start != rule || rule.starts_with("mcp__")) && tool.starts_with(start))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_managed_rules_need_a_person() {
        let source = |name, ask| json!({"source": name, "settings": {"permissions": {"ask": ask}}});
        let sources = [
            source("userSettings", json!(["Read"])),
            source("policySettings", json!(["Bash(git push:*)", "Edit", "mcp__shop"])),
        ];
        let managed = Managed::read(&json!({"response": {"response": {"sources": sources}}}));
        let needs = |tool| managed.as_ref().unwrap().needs_person(tool);
        assert!(needs("Bash") && needs("Write") && needs("mcp__shop__buy") && !needs("Read"));
        assert!(Managed::read(&json!({"response": {"subtype": "error"}})).is_ok());
    }
}
