//! Claude Code: `claude -p` that speaks and reads JSON, and asks for permission over its pipes.

pub(super) mod background;
mod policy;
mod usage;

use std::ffi::OsString;
use std::sync::Arc;

use nexus_contract::agents::{Freedom, Phase};
use serde_json::{Value, json};

use super::said::{failure, message_text, result, text_at, tool_label};
use super::{AgentDriver, Decision, Said, Talk, Turn, Wish};
use crate::sessions::claude::Written;
use crate::sessions::reader::Reader;
use policy::{Policy, REGISTRATION};

#[derive(Debug)]
pub(super) struct Claude;

impl AgentDriver for Claude {
    fn reader(&self) -> &'static dyn Reader {
        &Written
    }

    fn arguments(&self, turn: &Turn<'_>) -> Vec<OsString> {
        let mode = match turn.freedom {
            Freedom::ReadOnly => "plan",
            Freedom::Edit => "acceptEdits",
            Freedom::Full => "bypassPermissions",
        };
        let mut all = vec!["-p", "--input-format", "stream-json", "--output-format", "stream-json"];
        all.extend(["--verbose", "--permission-prompt-tool", "stdio", "--replay-user-messages"]);
        all.extend(["--include-partial-messages", "--permission-mode", mode]);
        all.extend(turn.session.into_iter().flat_map(|id| ["--resume", id]));
        let confined = policy(turn).map(|policy| policy.arguments()).unwrap_or_default();
        all.into_iter().map(OsString::from).chain(confined).collect()
    }

    fn can_confine(&self) -> bool {
        true
    }

    fn talk(&self, turn: &Turn<'_>) -> Box<dyn Talk> {
        let text = turn.text.to_owned();
        Box::new(Pipes { text, policy: policy(turn), told: 0, taken: 0, is_interrupted: false })
    }

    fn is_unknown_session(&self, error: &str) -> bool {
        let error = error.to_lowercase();
        ["no conversation found", "requires a valid session"]
            .iter()
            .any(|says| error.contains(says))
    }
}

fn policy(turn: &Turn<'_>) -> Option<Policy> {
    Some(Policy { confinement: Arc::clone(turn.confinement?), freedom: turn.freedom })
}

/// The conversation over its pipes.
#[derive(Debug)]
struct Pipes {
    text: String,
    policy: Option<Policy>,
    /// How many messages it was told, and how many it has repeated, which it does when it begins
    /// to work on one: a message that comes too late for a turn opens the next one.
    told: u32,
    taken: u32,
    is_interrupted: bool,
}

impl Pipes {
    fn tell(&mut self, text: &str) -> String {
        self.told += 1;
        json!({"type": "user", "message": {"role": "user", "content": text}}).to_string()
    }
}

impl Talk for Pipes {
    fn begin(&mut self) -> Option<String> {
        // The prompt waits until Claude Code has confirmed the callback.
        if self.policy.is_some() {
            return Some(Policy::registration());
        }
        let text = std::mem::take(&mut self.text);
        Some(self.tell(&text))
    }

    fn hear(&mut self, line: &Value) -> Vec<Said> {
        if let Some(policy) = &self.policy {
            if text_at(line, "/request/subtype") == "hook_callback" {
                return vec![Said::Expects(policy.answer(line))];
            }
            if self.told == 0 && text_at(line, "/response/request_id") == REGISTRATION {
                if text_at(line, "/response/subtype") != "success" {
                    let error = "this version of Claude Code cannot be restricted: update it";
                    return vec![Said::Over(Err(error.to_owned()))];
                }
                let text = std::mem::take(&mut self.text);
                return vec![Said::Expects(self.tell(&text))];
            }
        }
        self.taken += u32::from(line.get("isReplay") == Some(&Value::Bool(true)));
        let mut said: Vec<_> = usage::of(line).map(Said::Used).into_iter().collect();
        said.extend(read(line));
        if self.taken > 0 && self.taken < self.told && !self.is_interrupted {
            said.retain(|said| !matches!(said, Said::Over(_)));
        }
        said
    }

    fn add(&mut self, text: &str) -> Option<String> {
        (self.told > 0).then(|| self.tell(text))
    }

    fn interrupt(&mut self) -> Option<String> {
        self.is_interrupted = true;
        let request = json!({"subtype": "interrupt"});
        let line = json!({"type": "control_request", "request_id": "stop", "request": request});
        Some(line.to_string())
    }

    fn answer(&mut self, id: &str, decision: &Decision) -> Option<String> {
        let decision = match decision {
            Decision::Allow(input) => json!({"behavior": "allow", "updatedInput": input}),
            Decision::Deny(reason) => json!({"behavior": "deny", "message": reason}),
        };
        let response = json!({"subtype": "success", "request_id": id, "response": decision});
        Some(json!({"type": "control_response", "response": response}).to_string())
    }
}

fn read(line: &Value) -> Vec<Said> {
    // Somebody whom the agent has sent speaks to the agent, not to us.
    if line.get("parent_tool_use_id").is_some_and(|id| !id.is_null()) {
        return Vec::new();
    }
    match text_at(line, "/type") {
        "system" if text_at(line, "/subtype") == "init" => {
            let model = line.get("model").and_then(Value::as_str).map(str::to_owned);
            vec![Said::Session { id: text_at(line, "/session_id").to_owned(), model }]
        }
        "stream_event" => {
            let text = text_at(line, "/event/delta/text");
            let is_text = text_at(line, "/event/delta/type") == "text_delta" && !text.is_empty();
            is_text.then(|| Said::Part(text.to_owned())).into_iter().collect()
        }
        "assistant" => spoken(line),
        "control_request" => asks(line).into_iter().collect(),
        "control_cancel_request" => vec![Said::Withdraws(text_at(line, "/request_id").to_owned())],
        "result" if text_at(line, "/subtype").is_empty() => vec![failure(line)],
        "result" => vec![result(line)],
        _ => Vec::new(),
    }
}

fn spoken(line: &Value) -> Vec<Said> {
    let text = message_text(line);
    let blocks = line.pointer("/message/content").and_then(Value::as_array);
    let tools = blocks.into_iter().flatten().filter(|block| text_at(block, "/type") == "tool_use");
    let tools = tools.map(|block| Said::Tool {
        phase: Phase::Started,
        text: tool_label(text_at(block, "/name"), block.get("input").unwrap_or(&Value::Null)),
        counts: true,
    });
    (!text.is_empty()).then_some(Said::Message(text)).into_iter().chain(tools).collect()
}

fn asks(line: &Value) -> Option<Said> {
    (text_at(line, "/request/subtype") == "can_use_tool").then(|| {
        Said::Asks(Wish {
            id: text_at(line, "/request_id").to_owned(),
            tool: text_at(line, "/request/tool_name").to_owned(),
            input: line.pointer("/request/input").cloned().unwrap_or_default(),
            place: None,
        })
    })
}
