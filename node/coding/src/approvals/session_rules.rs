//! "Allow for this session": requests that are approved without asking again.
//!
//! A rule covers the same call in the same session and folder, or further edits of the same files.
//! It ends with the session, with the node's process, or with its author's permission to steer.

use std::collections::VecDeque;
use std::sync::Mutex;

use nexus_contract::agents::AgentKind;
use nexus_contract::approvals::AskCall;
use nexus_domain::NodeId;
use serde_json::Value;

/// The maximum number of rules on a machine. The oldest is dropped, so its call is asked again.
const RULES_MAX: usize = 256;

/// The person who made a rule, and the machine that they used.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Author {
    pub(super) person: String,
    pub(super) node: NodeId,
}

/// The calls that a rule covers.
#[derive(Debug, PartialEq)]
struct Scope {
    agent: AgentKind,
    session: String,
    folder: String,
    tool: String,
    input: Value,
}

impl Scope {
    fn of(call: &AskCall) -> Self {
        let mut input = call.input.clone();
        let ignored: &[&str] = match call.tool.as_str() {
            "Bash" | "shell" => &["description", "timeout"],
            "Edit" | "Write" => &["old_string", "new_string", "replace_all", "content"],
            "edit" => &["description"],
            _ => &[],
        };
        if let Some(fields) = input.as_object_mut() {
            fields.retain(|name, _| !ignored.contains(&name.as_str()));
        }
        let changes = if call.tool == "edit" { input.get_mut("changes") } else { None };
        for change in changes.and_then(Value::as_array_mut).into_iter().flatten() {
            change.as_object_mut().and_then(|fields| fields.remove("diff"));
        }
        let session = call.session_id.clone();
        let folder = call.cwd.clone();
        let tool = call.tool.clone();
        Self { agent: call.agent, session, folder, tool, input }
    }
}

/// The rules of this machine's sessions, newest first.
#[derive(Debug, Default)]
pub(super) struct SessionRules(Mutex<VecDeque<(Scope, Author)>>);

impl SessionRules {
    /// Approves further calls like `call`.
    pub(super) fn add(&self, call: &AskCall, author: Author) {
        let mut rules = nexus_rt::lock(&self.0);
        rules.push_front((Scope::of(call), author));
        rules.truncate(RULES_MAX);
    }

    /// Returns whether a rule covers a call. It first removes those for the call whose author may
    /// not steer, so that a later grant does not revive them.
    pub(super) fn covers(&self, call: &AskCall, may_steer: impl Fn(&Author) -> bool) -> bool {
        let scope = Scope::of(call);
        let mut rules = nexus_rt::lock(&self.0);
        rules.retain(|(known, author)| *known != scope || may_steer(author));
        rules.iter().any(|(known, _)| *known == scope)
    }

    /// Removes the rules of a session that has ended.
    pub(super) fn end_session(&self, session: &str) {
        nexus_rt::lock(&self.0).retain(|(scope, _)| scope.session != session);
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn call(tool: &str, input: Value) -> AskCall {
        let call = json!({"id": "1", "agent": "claude", "sessionId": "s", "cwd": "/shop"});
        let mut call = call.as_object().unwrap().clone();
        call.extend([("tool".to_owned(), json!(tool)), ("input".to_owned(), input)]);
        serde_json::from_value(Value::Object(call)).unwrap()
    }

    fn covers(first: &AskCall, second: &AskCall) -> bool {
        let rules = SessionRules::default();
        rules.add(first, Author { person: "person:ann".to_owned(), node: NodeId(1) });
        let is_covered = rules.covers(second, |_| true);
        rules.end_session("s");
        assert!(!rules.covers(first, |_| true));
        is_covered
    }

    #[test]
    fn rule_covers_only_the_same_command_in_the_same_session_and_folder() {
        let make = call("Bash", json!({"command": "make", "description": "Build"}));
        assert!(covers(&make, &call("Bash", json!({"command": "make", "description": "Again"}))));
        for other in [
            call("Bash", json!({"command": "make; rm -r ."})),
            call("Bash", json!({"command": "make", "dangerouslyDisableSandbox": true})),
            call("other", make.input.clone()),
            AskCall { session_id: "t".to_owned(), ..make.clone() },
            AskCall { cwd: "/".to_owned(), ..make.clone() },
        ] {
            assert!(!covers(&make, &other), "{other:?}");
        }
    }

    #[test]
    fn rule_ends_with_the_permission_of_its_own_author() {
        let rules = SessionRules::default();
        let make = call("Bash", json!({"command": "make"}));
        for node in [1, 2] {
            rules.add(&make, Author { person: "person:ann".to_owned(), node: NodeId(node) });
        }
        assert!(rules.covers(&make, |author| author.node == NodeId(1)));
        assert!(!rules.covers(&make, |author| author.node == NodeId(2)));
        assert!(!rules.covers(&make, |_| true));
    }

    #[test]
    fn rule_covers_further_edits_of_the_same_files() {
        let edit = |path, new| call("Edit", json!({"file_path": path, "new_string": new}));
        assert!(covers(&edit("a", "1"), &edit("a", "2")));
        assert!(!covers(&edit("a", "1"), &edit("b", "1")));
        let change = |path, kind, diff| {
            call("edit", json!({"changes": [{"path": path, "kind": kind, "diff": diff}]}))
        };
        assert!(covers(&change("a", "update", "+1"), &change("a", "update", "+2")));
        assert!(!covers(&change("a", "update", "+1"), &change("a", "delete", "+1")));
        assert!(!covers(&change("a", "update", "+1"), &change("b", "update", "+1")));
    }
}
