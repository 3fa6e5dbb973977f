//! Runs Claude Code: `claude -p` with streamed JSON, and permission requests on its pipes.

mod built_in_sandbox;
mod logins;
mod outage;
mod policy;
mod sandboxed;
mod shell_hooks;
mod usage;

use std::ffi::OsString;
use std::io;
use std::path::Path;
use std::sync::Arc;

use nexus_contract::agents::{PermissionMode, Phase};
use serde_json::{Value, json};

use crate::driver::events::{failure, message_text, result, text_at, tool_label};
use crate::driver::{
    ApprovalRequest, BackgroundUi, BackgroundWork, Confinement, Decision, Driver, Event, Protocol,
    Sandbox, SandboxNeeds, TaskSandbox, Turn,
};
use outage::OutageDetector;
use policy::{Policy, REGISTRATION};

/// Any number of terminals can attach to a background session, and their input counts as the
/// user's.
static BACKGROUND: BackgroundUi = BackgroundUi {
    attach: "attach",
    stop: "stop",
    prompt: "❯",
    stash_key: "\x13",
    interrupt_key: "\x1b",
    command_prefixes: &['/', '!'],
    paste_characters_max: 400,
};

#[derive(Debug)]
pub(crate) struct ClaudeDriver;

impl Driver for ClaudeDriver {
    fn arguments(&self, turn: &Turn<'_>) -> Vec<OsString> {
        let mode = match turn.freedom {
            PermissionMode::ReadOnly => "plan",
            PermissionMode::Edit => "acceptEdits",
            PermissionMode::Full => "bypassPermissions",
        };
        let mut all = vec!["-p", "--input-format", "stream-json", "--output-format", "stream-json"];
        all.extend(["--verbose", "--permission-prompt-tool", "stdio", "--replay-user-messages"]);
        all.extend(["--include-partial-messages", "--permission-mode", mode]);
        all.extend(turn.session.into_iter().flat_map(|id| ["--resume", id]));
        all.extend(turn.is_fork.then_some("--fork-session"));
        let model = turn.model_option();
        all.extend(model.as_deref());
        // Nothing would wake the agent after its turn.
        all.extend(turn.is_task.then_some("--disallowedTools=ScheduleWakeup,CronCreate"));
        let confined = match turn.sandbox {
            Some(sandbox) => sandboxed::arguments(sandbox),
            None => policy(turn).map(|policy| policy.arguments()).unwrap_or_default(),
        };
        all.into_iter().map(OsString::from).chain(confined).collect()
    }

    fn can_confine(&self) -> bool {
        true
    }

    fn can_fork(&self) -> bool {
        true
    }

    fn protocol(&self, turn: &Turn<'_>) -> Box<dyn Protocol> {
        let text = turn.text.to_owned();
        Box::new(StreamJson {
            text,
            policy: policy(turn),
            sandbox: turn.sandbox.cloned(),
            background: BackgroundWork::new(turn.is_task),
            sent: 0,
            acknowledged: 0,
            is_interrupted: false,
            outages: OutageDetector::default(),
        })
    }

    fn sandbox(&self, confinement: &Confinement, hidden: &Path) -> io::Result<Sandbox> {
        if confinement.built_in.is_some() {
            built_in_sandbox::write_probe(confinement)?;
            return Ok(Sandbox { is_built_in: true, ..Sandbox::default() });
        }
        let shell = policy::write_shell(confinement, hidden)?;
        let probes = vec![(shell.clone(), ["-c", "true"].as_slice())];
        Ok(Sandbox { is_built_in: false, probes, shell: Some(shell) })
    }

    fn takes_sandbox(&self) -> bool {
        true
    }

    fn sandbox_needs(&self, sandbox: &TaskSandbox) -> io::Result<SandboxNeeds> {
        sandboxed::needs(sandbox)
    }

    fn background(&self) -> Option<&'static BackgroundUi> {
        Some(&BACKGROUND)
    }

    fn rejects_unknown_sessions(&self) -> bool {
        true
    }

    fn is_unknown_session(&self, error: &str) -> bool {
        let error = error.to_lowercase();
        ["no conversation found", "requires a valid session"]
            .iter()
            .any(|phrase| error.contains(phrase))
    }
}

fn policy(turn: &Turn<'_>) -> Option<Policy> {
    Some(Policy { confinement: Arc::clone(turn.confinement?), freedom: turn.freedom })
}

/// The state of a `stream-json` exchange.
#[derive(Debug)]
struct StreamJson {
    text: String,
    policy: Option<Policy>,
    sandbox: Option<Arc<TaskSandbox>>,
    background: BackgroundWork,
    /// Messages sent, and messages echoed. Claude Code echoes a message when it starts to work on
    /// it; one that arrives too late for a turn starts the next turn.
    sent: u32,
    acknowledged: u32,
    is_interrupted: bool,
    outages: OutageDetector,
}

impl StreamJson {
    fn has_callback(&self) -> bool {
        self.policy.is_some() || self.sandbox.is_some()
    }

    fn answer_callback(&self, line: &Value) -> String {
        let event = line.pointer("/request/input").unwrap_or(&Value::Null);
        let decision = match (&self.policy, &self.sandbox) {
            (Some(policy), _) => policy.decide(event),
            (None, Some(sandbox)) => sandboxed::refusal(sandbox, event).map(|why| ("deny", why)),
            (None, None) => None,
        };
        Policy::answer(line, decision)
    }

    /// Replaces an event that nexus answers by itself with that answer.
    fn intercept(&mut self, event: Event) -> Event {
        let answer = match (&event, &self.sandbox) {
            (Event::ApprovalRequested(request), Some(sandbox)) => {
                let decision = sandboxed::decide(sandbox, request);
                self.answer(&request.id, &decision)
            }
            (Event::Finished(Ok(_)), _) if !self.is_interrupted => {
                self.background.reminder().map(|text| self.user_message(text))
            }
            _ => None,
        };
        answer.map_or(event, Event::Send)
    }

    fn user_message(&mut self, text: &str) -> String {
        self.sent += 1;
        json!({"type": "user", "message": {"role": "user", "content": text}}).to_string()
    }
}

impl Protocol for StreamJson {
    fn start(&mut self) -> Option<String> {
        // The prompt waits until Claude Code has confirmed the callback.
        if self.has_callback() {
            return Some(Policy::registration());
        }
        let text = std::mem::take(&mut self.text);
        Some(self.user_message(&text))
    }

    fn on_line(&mut self, line: &Value) -> Vec<Event> {
        if self.has_callback() {
            if text_at(line, "/request/subtype") == "hook_callback" {
                return vec![Event::Send(self.answer_callback(line))];
            }
            if self.sent == 0 && text_at(line, "/response/request_id") == REGISTRATION {
                if text_at(line, "/response/subtype") != "success" {
                    let error = "this version of Claude Code cannot be restricted: update it";
                    return vec![Event::Finished(Err(error.to_owned()))];
                }
                let text = std::mem::take(&mut self.text);
                return vec![Event::Send(self.user_message(&text))];
            }
        }
        self.acknowledged += u32::from(line.get("isReplay") == Some(&Value::Bool(true)));
        let mut events: Vec<_> = usage::of(line).map(Event::Usage).into_iter().collect();
        events.extend(self.outages.on_line(line).map(Event::Outage));
        events.extend(read(line));
        events.extend(self.sandbox.iter().flat_map(|it| sandboxed::missing_servers(it, line)));
        if self.acknowledged > 0 && self.acknowledged < self.sent && !self.is_interrupted {
            events.retain(|events| !matches!(events, Event::Finished(_)));
        }
        if let kind @ ("task_started" | "task_notification") = text_at(line, "/subtype") {
            self.background.set(text_at(line, "/task_id"), kind == "task_started");
        }
        events.into_iter().map(|event| self.intercept(event)).collect()
    }

    fn ends_tool_call(&self, line: &Value) -> bool {
        let blocks = line.pointer("/message/content").and_then(Value::as_array);
        blocks.into_iter().flatten().any(|block| text_at(block, "/type") == "tool_result")
    }

    fn steer(&mut self, text: &str) -> Option<String> {
        (self.sent > 0).then(|| self.user_message(text))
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
            Decision::Deny(reason) | Decision::DenyWithReason(reason) => {
                json!({"behavior": "deny", "message": reason})
            }
        };
        let response = json!({"subtype": "success", "request_id": id, "response": decision});
        Some(json!({"type": "control_response", "response": response}).to_string())
    }
}

fn read(line: &Value) -> Vec<Event> {
    // Output of a subagent is addressed to its parent agent.
    if line.get("parent_tool_use_id").is_some_and(|id| !id.is_null()) {
        return Vec::new();
    }
    match text_at(line, "/type") {
        "system" if text_at(line, "/subtype") == "init" => {
            let model = line.get("model").and_then(Value::as_str).map(str::to_owned);
            vec![Event::Session { id: text_at(line, "/session_id").to_owned(), model }]
        }
        "stream_event" => {
            let text = text_at(line, "/event/delta/text");
            let is_text = text_at(line, "/event/delta/type") == "text_delta" && !text.is_empty();
            is_text.then(|| Event::Delta(text.to_owned())).into_iter().collect()
        }
        "assistant" => assistant_events(line),
        "control_request" => approval_request(line).into_iter().collect(),
        "control_cancel_request" => {
            vec![Event::ApprovalWithdrawn(text_at(line, "/request_id").to_owned())]
        }
        "result" if text_at(line, "/subtype").is_empty() => vec![failure(line)],
        "result" => vec![result(line)],
        _ => Vec::new(),
    }
}

fn assistant_events(line: &Value) -> Vec<Event> {
    let text = message_text(line);
    let blocks = line.pointer("/message/content").and_then(Value::as_array);
    let tools = blocks.into_iter().flatten().filter(|block| text_at(block, "/type") == "tool_use");
    let tools = tools.map(|block| Event::Tool {
        phase: Phase::Started,
        text: tool_label(text_at(block, "/name"), block.get("input").unwrap_or(&Value::Null)),
        counts: true,
    });
    (!text.is_empty()).then_some(Event::Message(text)).into_iter().chain(tools).collect()
}

fn approval_request(line: &Value) -> Option<Event> {
    (text_at(line, "/request/subtype") == "can_use_tool").then(|| {
        Event::ApprovalRequested(ApprovalRequest {
            id: text_at(line, "/request_id").to_owned(),
            tool: text_at(line, "/request/tool_name").to_owned(),
            input: line.pointer("/request/input").cloned().unwrap_or_default(),
            origin: None,
        })
    })
}
