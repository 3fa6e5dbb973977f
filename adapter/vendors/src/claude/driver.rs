//! Runs Claude Code: `claude -p` with streamed JSON, and permission requests on its pipes.

mod built_in_sandbox;
mod configured_files;
pub(super) mod ending;
mod instructions;
mod logins;
mod managed;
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

use crate::driver::events::{failure, message_text, result, step_text, text_at, tool_label};
use crate::driver::{
    ApprovalRequest, BackgroundUi, BackgroundWork, Confinement, Decision, Driver, Event, Protocol,
    Sandbox, SandboxNeeds, TaskSandbox, Turn, TurnEnd, WorkKind,
};
use ending::LastMessage;
use managed::Managed;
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

const SCHEMA_OPTION: &str = "--json-schema";
/// Removes the tools that a read-only run must not use.
const NO_EDITS: &str =
    "--disallowedTools=Edit,Write,NotebookEdit,EnterPlanMode,ExitPlanMode,EnterWorktree";

#[derive(Debug)]
pub(crate) struct ClaudeDriver;

impl Driver for ClaudeDriver {
    fn arguments(&self, turn: &Turn<'_>) -> Vec<OsString> {
        let mode = match turn.permission_mode {
            // Plan mode would tell the model to write a plan file, and to ask for its approval.
            PermissionMode::ReadOnly => "default",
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
        all.extend((turn.permission_mode == PermissionMode::ReadOnly).then_some(NO_EDITS));
        let schema = turn.schema.map(Value::to_string);
        all.extend(schema.iter().flat_map(|schema| [SCHEMA_OPTION, schema]));
        let confined = match turn.sandbox {
            Some(sandbox) => sandboxed::arguments(sandbox),
            None => policy(turn).map(|policy| policy.arguments()).unwrap_or_default(),
        };
        all.into_iter().map(OsString::from).chain(confined).collect()
    }

    fn can_confine(&self) -> bool {
        true
    }

    fn takes_schema(&self) -> bool {
        true
    }

    fn is_schema_unsupported(&self, error: &str) -> bool {
        error.contains(SCHEMA_OPTION)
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
            managed: Managed::default(),
            sent: 0,
            acknowledged: 0,
            is_interrupted: false,
            outages: OutageDetector::default(),
            last_message: LastMessage::default(),
            has_tool_result: false,
        })
    }

    fn sandbox(
        &self,
        confinement: &Confinement,
        hidden: &Path,
        permission_mode: PermissionMode,
    ) -> io::Result<Sandbox> {
        if confinement.built_in.is_some() {
            built_in_sandbox::write_probe(confinement)?;
            return Ok(Sandbox { is_built_in: true, ..Sandbox::default() });
        }
        let shell = policy::write_shell(confinement, hidden, permission_mode)?;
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
    Some(Policy {
        confinement: Arc::clone(turn.confinement?),
        permission_mode: turn.permission_mode,
    })
}

/// The state of a `stream-json` exchange.
#[derive(Debug)]
struct StreamJson {
    text: String,
    policy: Option<Policy>,
    sandbox: Option<Arc<TaskSandbox>>,
    managed: Managed,
    background: BackgroundWork,
    /// Messages sent, and messages echoed. Claude Code echoes a message when it starts to work on
    /// it; one that arrives too late for a turn starts the next turn.
    sent: u32,
    acknowledged: u32,
    is_interrupted: bool,
    outages: OutageDetector,
    last_message: LastMessage,
    /// True if the main agent has got a tool result since the last notification.
    has_tool_result: bool,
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
    fn intercept(&mut self, event: Event) -> Vec<Event> {
        match (&event, &self.sandbox) {
            (Event::ApprovalRequested(request), Some(sandbox)) => {
                let decision = sandboxed::decide(sandbox, request);
                if matches!(decision, Decision::Allow(_))
                    && self.managed.needs_person(&request.tool)
                {
                    return vec![event];
                }
                vec![self.answer(&request.id, &decision).map_or(event, Event::Send)]
            }
            (Event::Ending(ending), _) => {
                vec![Event::Ending(self.background.complete_ending(ending.clone()))]
            }
            (Event::Finished(Ok(_)), _) if !self.is_interrupted => {
                match self.background.at_end_of_turn() {
                    // Claude Code starts a turn when a subagent finishes.
                    TurnEnd::Wait => Vec::new(),
                    TurnEnd::Continue(text) => vec![Event::Send(self.user_message(text))],
                    TurnEnd::Over(stopped) if stopped.is_empty() => vec![event],
                    TurnEnd::Over(stopped) => vec![Event::StoppedWork(stopped), event],
                }
            }
            _ => vec![event],
        }
    }

    fn track_background_work(&mut self, line: &Value) {
        let id = text_at(line, "/task_id");
        match (text_at(line, "/type"), text_at(line, "/subtype")) {
            ("system", "task_started") => {
                let is_subagent = text_at(line, "/task_type").ends_with("_agent");
                let kind = if is_subagent { WorkKind::Subagent } else { WorkKind::Command };
                self.background.start(id, kind, text_at(line, "/description"));
            }
            ("system", "task_notification") => self.background.finish(id),
            ("system", "init") => self.background.note_request(),
            // No request follows the result of the tool that ends the turn.
            ("stream_event", _)
                if text_at(line, "/event/type") == "message_start"
                    && !is_from_subagent(line)
                    && self.has_tool_result =>
            {
                self.background.note_request();
            }
            _ => {}
        }
        match text_at(line, "/subtype") {
            // The request after an earlier result may have been sent before this.
            "task_notification" => self.has_tool_result = false,
            _ => self.has_tool_result |= !is_from_subagent(line) && self.ends_tool_call(line),
        }
    }

    /// Takes the next step of the handshake, if a line answers the last one.
    fn continue_handshake(&mut self, line: &Value) -> Option<Event> {
        match text_at(line, "/response/request_id") {
            REGISTRATION if text_at(line, "/response/subtype") != "success" => {
                let error = "this version of Claude Code cannot be restricted: update it";
                return Some(Event::Finished(Err(error.to_owned())));
            }
            REGISTRATION if self.sandbox.is_some() => return Some(Event::Send(Managed::request())),
            REGISTRATION => {}
            managed::REQUEST => match Managed::read(line) {
                Ok(managed) => self.managed = managed,
                Err(error) => return Some(Event::Finished(Err(error))),
            },
            _ => return None,
        }
        let text = std::mem::take(&mut self.text);
        Some(Event::Send(self.user_message(&text)))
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

    fn start_with_handshake(&mut self) -> Option<String> {
        Some(Policy::registration())
    }

    fn on_line(&mut self, line: &Value) -> Vec<Event> {
        if self.has_callback() && text_at(line, "/request/subtype") == "hook_callback" {
            return vec![Event::Send(self.answer_callback(line))];
        }
        if self.sent == 0
            && let Some(event) = self.continue_handshake(line)
        {
            return vec![event];
        }
        self.acknowledged += u32::from(line.get("isReplay") == Some(&Value::Bool(true)));
        let mut events: Vec<_> = usage::of(line).map(Event::Usage).into_iter().collect();
        events.extend(self.outages.on_line(line));
        if !is_from_subagent(line) {
            events.extend(self.last_message.on_line(line));
        }
        events.extend(read(line));
        events.extend(self.sandbox.iter().flat_map(|it| sandboxed::missing_servers(it, line)));
        if self.acknowledged > 0 && self.acknowledged < self.sent && !self.is_interrupted {
            events.retain(|events| !matches!(events, Event::Finished(_)));
        }
        self.track_background_work(line);
        events.into_iter().flat_map(|event| self.intercept(event)).collect()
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

fn is_from_subagent(line: &Value) -> bool {
    line.get("parent_tool_use_id").is_some_and(|id| !id.is_null())
}

fn read(line: &Value) -> Vec<Event> {
    // Output of a subagent is addressed to its parent agent.
    if is_from_subagent(line) {
        return Vec::new();
    }
    match text_at(line, "/type") {
        "system" if text_at(line, "/subtype") == "init" => {
            let model = line.get("model").and_then(Value::as_str).map(str::to_owned);
            vec![Event::Session { id: text_at(line, "/session_id").to_owned(), model }]
        }
        "system" if text_at(line, "/subtype") == "task_progress" => {
            let text = format!("subagent: {}", step_text(text_at(line, "/description")));
            vec![Event::Tool { phase: Phase::Note, text, counts: false }]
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
        // The model has done its work, but has not described it in the schema's form.
        "result" if text_at(line, "/subtype") == "error_max_structured_output_retries" => {
            vec![Event::Finished(Ok(String::new()))]
        }
        "result" if line.get("structured_output").is_some_and(Value::is_object) => {
            vec![Event::Finished(Ok(String::new()))]
        }
        "result" => vec![result(line)],
        _ => Vec::new(),
    }
}

fn assistant_events(line: &Value) -> Vec<Event> {
    let text = message_text(line);
    let blocks = line.pointer("/message/content").and_then(Value::as_array);
    let tools = blocks.into_iter().flatten().filter(|block| text_at(block, "/type") == "tool_use");
    let tools =
        tools.filter(|block| text_at(block, "/name") != ending::TOOL).map(|block| Event::Tool {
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
