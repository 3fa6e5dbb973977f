//! Codex's requests during a turn: approvals for commands, edits and permissions, and questions.

use std::collections::BTreeMap;
use std::path::PathBuf;

use nexus_contract::approvals::QUESTION_TOOL;
use serde_json::{Map, Value, json};

use crate::driver::events::text_at;
use crate::driver::{ApprovalRequest, Decision, Event};

/// Request fields that do not affect what an approval allows. All other fields are shown, including
/// those that future versions add. `commandActions` is a lossy summary of `command`, and nexus
/// never accepts the proposed amendments.
const IRRELEVANT_FIELDS: [&str; 9] = [
    "threadId",
    "turnId",
    "itemId",
    "approvalId",
    "startedAtMs",
    "availableDecisions",
    "commandActions",
    "proposedExecpolicyAmendment",
    "proposedNetworkPolicyAmendments",
];

/// The unanswered requests, by their ids in JSON form.
#[derive(Debug, Default)]
pub(super) struct Approvals {
    open: BTreeMap<String, Open>,
    /// The file changes of each item. An approval request names only the item's id.
    changes: BTreeMap<String, Value>,
}

#[derive(Debug)]
struct Open {
    kind: Kind,
    params: Value,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// A command, or a change of files.
    Action,
    Permissions,
    Question,
    /// An MCP server asks the user for input.
    Form,
}

impl Approvals {
    /// Records the file changes of an item.
    pub(super) fn note(&mut self, item: Option<&Value>) {
        let item = item.unwrap_or(&Value::Null);
        if let Some(changes) = item.get("changes") {
            self.changes.insert(text_at(item, "/id").to_owned(), changes.clone());
        }
    }

    /// Handles a request of the server.
    pub(super) fn on_request(&mut self, id: &Value, method: &str, params: &Value) -> Event {
        let (kind, tool, input) = match method {
            "item/commandExecution/requestApproval" => (Kind::Action, "shell", details(params)),
            "item/fileChange/requestApproval" => {
                let mut input = details(params);
                let changes = self.changes.remove(text_at(params, "/itemId"));
                // An input of null cannot be approved: nobody would see what changes.
                match (input.as_object_mut(), changes) {
                    (Some(fields), Some(changes)) => drop(fields.insert("changes".into(), changes)),
                    _ => input = Value::Null,
                }
                (Kind::Action, "edit", input)
            }
            "item/permissions/requestApproval" => {
                (Kind::Permissions, "more rights", details(params))
            }
            "item/tool/requestUserInput" => (Kind::Question, QUESTION_TOOL, params.clone()),
            "mcpServer/elicitation/request" => {
                (Kind::Form, text_at(params, "/serverName"), details(params))
            }
            _ => {
                let error =
                    json!({"code": -32601, "message": "nexus does not support this request"});
                return Event::Send(json!({"id": id, "error": error}).to_string());
            }
        };
        let request =
            ApprovalRequest { id: id.to_string(), tool: tool.to_owned(), input, origin: None };
        self.open.insert(request.id.clone(), Open { kind, params: params.clone() });
        Event::ApprovalRequested(request)
    }

    /// Forgets a request that was answered elsewhere; returns whether it was open.
    pub(super) fn forget(&mut self, id: &str) -> bool {
        self.open.remove(id).is_some()
    }

    /// Forgets the requests of a thread that no longer waits; returns their ids.
    pub(super) fn forget_of(&mut self, thread: &str) -> Vec<String> {
        let gone = self.open.extract_if(.., |_, open| text_at(&open.params, "/threadId") == thread);
        gone.map(|(id, _)| id).collect()
    }

    /// Returns the line that adds a reason to the turn of a request, because Codex's denials have
    /// no text. Its response is ignored.
    pub(super) fn explain(&self, id: &str, reason: &str) -> Option<String> {
        let asked = &self.open.get(id)?.params;
        let params = json!({
            "threadId": asked.get("threadId")?, "expectedTurnId": asked.get("turnId")?,
            "input": [{"type": "text", "text": reason}],
        });
        let request =
            json!({"id": format!("reason-{id}"), "method": "turn/steer", "params": params});
        Some(request.to_string())
    }

    /// Returns the line that answers a request.
    pub(super) fn answer(&mut self, id: &str, decision: &Decision) -> Option<String> {
        let Open { kind, params } = self.open.remove(id)?;
        let allowed = match decision {
            Decision::Allow(input) => Some(input),
            Decision::Deny(_) | Decision::DenyWithReason(_) => None,
        };
        let result = match (kind, allowed) {
            (Kind::Action, Some(_)) => json!({"decision": "accept"}),
            (Kind::Action, None) => json!({"decision": "decline"}),
            (Kind::Permissions, Some(_)) => json!({"permissions": params.get("permissions")}),
            (Kind::Permissions, None) => json!({"permissions": {}}),
            (Kind::Question, input) => json!({"answers": answers(&params, input)}),
            (Kind::Form, Some(_)) => json!({"action": "accept", "content": {}}),
            (Kind::Form, None) => json!({"action": "decline"}),
        };
        let id: Value = serde_json::from_str(id).ok()?;
        Some(json!({"id": id, "result": result}).to_string())
    }
}

/// Returns the directory of a command, which may differ from that of its session.
pub(super) fn command_folder(input: &Value) -> Option<PathBuf> {
    input.get("cwd")?.as_str().map(PathBuf::from)
}

/// Returns the fields of a request that the approver needs to see.
fn details(params: &Value) -> Value {
    let is_default = |name: &str, value: &Value| {
        value.is_null()
            || (name == "kind" && value == "command")
            || (name == "environmentId" && value == "local")
    };
    let fields = params.as_object().into_iter().flatten();
    fields
        .filter(|(name, value)| {
            !IRRELEVANT_FIELDS.contains(&name.as_str()) && !is_default(name, value)
        })
        .map(|(name, value)| (if name == "reason" { "description" } else { name }, value.clone()))
        .collect()
}

/// Returns the chosen answers, keyed by question id instead of question text.
fn answers(params: &Value, input: Option<&Value>) -> Map<String, Value> {
    let questions = params.get("questions").and_then(Value::as_array).into_iter().flatten();
    let chosen = |question: &Value| {
        let chosen = input?.get("answers")?.get(text_at(question, "/question"))?;
        Some((text_at(question, "/id").to_owned(), json!({"answers": [chosen]})))
    };
    questions.filter_map(chosen).collect()
}
