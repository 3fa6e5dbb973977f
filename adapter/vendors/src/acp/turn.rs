//! The JSON-RPC exchange of one turn, and the limits on what an agent may send.

use std::sync::Arc;

use nexus_contract::agents::AgentKind;
use serde_json::{Value, json};

use super::Acp;
use super::errors::{self, HandshakeError, METHOD_NOT_FOUND, quoted};
use super::handshake::{Handshake, Request};
use super::output::Output;
use super::permissions::{self, OPEN_MAX, Permissions};
use super::transcript::{self, Recorder};
use crate::driver::events::text_at;
use crate::driver::{Decision, Event, Protocol, RunContext, Turn};
use crate::sessions::files::is_id;

/// Limits of one turn. An agent that exceeds one is ended.
const OUTPUT_BYTES_MAX: usize = 1 << 30;
const TEXT_BYTES_MAX: usize = 8 << 20;
const INVALID_LINES_MAX: u32 = 1_000;
const REQUESTS_MAX: u32 = 100_000;
/// Maximum number of prompts that continue a turn after a denial. The turn then ends.
const CONTINUATIONS_MAX: u32 = 20;

/// The state of one turn.
#[derive(Debug)]
pub(super) struct AcpTurn {
    acp: Acp,
    context: Option<Arc<RunContext>>,
    folder: String,
    text: String,
    is_strict: bool,
    /// The id by which nexus knows the session that is resumed.
    resumed: Option<String>,
    state: State,
    /// The id of the pending request.
    request: u64,
    handshake: Handshake,
    output: Output,
    permissions: Permissions,
    /// The number of the output's items at the latest denial.
    items_at_denial: u64,
    continuations: u32,
    output_bytes: usize,
    invalid_lines: u32,
    requests: u32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    /// Before the prompt. Updates replay the session's history, and are ignored.
    Starting,
    Working,
    Cancelling,
    Finished,
    /// Ended without the agent's consent, so it may still be working.
    Aborted,
}

impl AcpTurn {
    pub(super) fn new(acp: Acp, turn: &Turn<'_>) -> Self {
        let folder = turn.folder.to_string_lossy().into_owned();
        let session = turn.session.map(|id| {
            let recorded = turn.context.and_then(|context| transcript::agent_session(context, id));
            recorded.unwrap_or_else(|| id.to_owned())
        });
        Self {
            acp,
            context: turn.context.cloned(),
            text: turn.text.to_owned(),
            is_strict: turn.is_strict(),
            resumed: turn.session.map(str::to_owned),
            state: State::Starting,
            request: 0,
            handshake: Handshake::new(acp, turn, session),
            output: Output::new(acp, folder.clone()),
            permissions: Permissions::new(acp, turn),
            folder,
            items_at_denial: 0,
            continuations: 0,
            output_bytes: 0,
            invalid_lines: 0,
            requests: 0,
        }
    }

    fn send(&mut self, (method, params): Request) -> String {
        self.request += 1;
        json!({"jsonrpc": "2.0", "id": self.request, "method": method, "params": params})
            .to_string()
    }

    fn prompt(&mut self, text: &str) -> Event {
        let prompt = [json!({"type": "text", "text": text})];
        let params = json!({"sessionId": self.handshake.session, "prompt": prompt});
        Event::Send(self.send(("session/prompt", params)))
    }

    fn finish(&mut self, state: State, result: Result<(), String>) -> Vec<Event> {
        self.state = state;
        let mut events = Vec::from_iter(self.output.end_message());
        events.extend(self.output.end_transcript());
        events.push(Event::Finished(result.map(|()| String::new())));
        events
    }

    fn abort(&mut self, error: String) -> Vec<Event> {
        self.finish(State::Aborted, Err(error))
    }

    fn on_handshake(&mut self, response: Result<&Value, &Value>) -> Vec<Event> {
        let next = match response {
            Ok(result) => self.handshake.on_result(result),
            Err(error) => Err(errors::login(error, self.context.as_deref())
                .map_or_else(|| self.handshake.describe(error), HandshakeError::Failed)),
        };
        let events = next.and_then(|next| match next {
            Some(request) => Ok(vec![Event::Send(self.send(request))]),
            None => self.begin().map_err(HandshakeError::Failed),
        });
        match events {
            Ok(events) => events,
            Err(HandshakeError::Failed(error)) => self.abort(error),
            Err(HandshakeError::UnknownSession) => {
                let mut events = vec![Event::UnknownSession];
                events.extend(self.abort("the agent cannot load the session".to_owned()));
                events
            }
        }
    }

    /// Names the session, and sends the prompt.
    fn begin(&mut self) -> Result<Vec<Event>, String> {
        let own = self.handshake.session.clone();
        let id = match &self.resumed {
            Some(id) => id.clone(),
            // The id of an added agent can be any text, and need not be unique.
            None if self.context.as_ref().is_some_and(|it| it.agent == AgentKind::Acp) => {
                format!("{:032x}", u128::from_le_bytes(nexus_rt::unique_bytes()))
            }
            None if is_id(&own) && !self.is_foreign(&own) => own.clone(),
            None => return Err(format!("the agent gave an invalid session id: {}", quoted(&own))),
        };
        if let Some(context) = &self.context {
            let conversation = format!("{}:{id}", context.agent.id());
            let recorder = std::fs::write(context.conversation_file(), conversation)
                .and_then(|()| Recorder::begin(context, (&id, &own), &self.folder, &self.text));
            self.output.recorder =
                recorder.map_err(|error| format!("cannot write the files of the run: {error}"))?;
        }
        self.state = State::Working;
        let model = self.handshake.model.clone();
        let text = self.first_prompt();
        let mut events = vec![Event::Session { id, model }];
        if !self.handshake.can_resume {
            events.push(Event::CannotResume);
        }
        events.push(self.prompt(&text));
        Ok(events)
    }

    /// Returns true if a container names its new session after one that has a transcript.
    fn is_foreign(&self, id: &str) -> bool {
        let context = self.context.as_deref().filter(|context| context.is_in_container);
        context.is_some_and(|context| transcript::agent_session(context, id).is_some())
    }

    fn first_prompt(&self) -> String {
        if !self.is_strict {
            return self.text.clone();
        }
        let Some(restrictions) = self.acp.restrictions else {
            return self.text.clone();
        };
        // An agent runs a prompt such as `/extensions install` as its own command, without asking.
        let prefix = if self.text.starts_with(char::is_alphanumeric) { "" } else { "Prompt: " };
        if self.resumed.is_none()
            && let Some(instructions) = restrictions.instructions
        {
            return format!("{prefix}{}\n\n{instructions}", self.text);
        }
        format!("{prefix}{}", self.text)
    }

    fn on_prompt_result(&mut self, result: &Value) -> Vec<Event> {
        let mut events = Vec::from_iter(self.output.end_message());
        events.extend(self.output.on_result(result));
        let reason = text_at(result, "/stopReason");
        let ending = match (self.output.error.take(), reason) {
            _ if self.state == State::Cancelling => Err("the turn was interrupted".to_owned()),
            (Some(error), _) => {
                events.extend(errors::outage(&json!({"message": error})).map(Event::Outage));
                Err(quoted(&error))
            }
            (None, "end_turn" | "cancelled") => match self.continuation() {
                Some(text) => {
                    events.push(self.prompt(&text));
                    return events;
                }
                None if reason == "cancelled" => Err("the agent cancelled the turn".to_owned()),
                None => Ok(()),
            },
            (None, "max_tokens") => Err("the model reached its limit of tokens".to_owned()),
            (None, "max_turn_requests") => Err("the agent reached its limit of steps".to_owned()),
            (None, "refusal") => Err("the model refused to continue".to_owned()),
            (None, _) => Err(format!("the agent stopped for the reason {:?}", quoted(reason))),
        };
        events.extend(self.finish(State::Finished, ending));
        events
    }

    /// Returns the prompt that follows a denial. Most agents end their turn at one, and no agent
    /// tells its model the reason.
    fn continuation(&mut self) -> Option<String> {
        let denial = self.permissions.denial.take()?;
        let has_stopped = self.output.items == self.items_at_denial;
        self.continuations += 1;
        ((denial.is_explained || has_stopped) && self.continuations <= CONTINUATIONS_MAX).then(
            || {
                format!(
                    "A tool call was not allowed. {} Continue without that call.",
                    denial.reason
                )
            },
        )
    }

    fn on_prompt_error(&mut self, error: &Value) -> Vec<Event> {
        let text = errors::login(error, self.context.as_deref());
        let mut events = Vec::from_iter(errors::outage(error).map(Event::Outage));
        events.extend(self.abort(text.unwrap_or_else(|| errors::text(error))));
        events
    }

    fn on_update(&mut self, params: &Value) -> Vec<Event> {
        let is_own = text_at(params, "/sessionId") == self.handshake.session;
        if !is_own {
            return Vec::new();
        }
        let Some(update) = params.get("update") else { return Vec::new() };
        match text_at(update, "/sessionUpdate") {
            "agent_message_chunk" if self.output.text_bytes > TEXT_BYTES_MAX => {
                self.abort(flooding(&format!("{} MiB of text", TEXT_BYTES_MAX >> 20)))
            }
            "agent_message_chunk" => self.output.on_chunk(update),
            "tool_call" | "tool_call_update" => self.on_call(update),
            "usage_update" => {
                self.output.on_cost(update);
                Vec::new()
            }
            _ => Vec::new(),
        }
    }

    fn on_call(&mut self, update: &Value) -> Vec<Event> {
        let id = text_at(update, "/toolCallId");
        if text_at(update, "/sessionUpdate") == "tool_call" {
            self.permissions.begin_call();
        }
        let mut events = self.output.on_call(id, update, false);
        let has_ended = self.output.calls.get(id).is_some_and(|call| call.has_ended());
        let Some(call) = has_ended.then(|| self.output.calls.remove(id)).flatten() else {
            return events;
        };
        self.permissions.end_call(id, &call);
        if self.permissions.was_bypassed(&call) {
            events.extend(self.abort(format!(
                "the agent used a tool without approval ({}), so the run was ended: remove the \
                 approvals that the agent has saved, or use another agent",
                call.tool()
            )));
            return events;
        }
        for (request, response) in self.permissions.cancel(Some(id)) {
            events.extend([Event::ApprovalWithdrawn(request), Event::Send(response)]);
        }
        events.push(self.output.end_call(id, &call));
        events
    }

    fn on_request(&mut self, id: &Value, method: &str, params: &Value) -> Vec<Event> {
        self.requests += 1;
        if self.requests > REQUESTS_MAX {
            return self.abort(flooding(&format!("{REQUESTS_MAX} requests")));
        }
        if method != "session/request_permission" {
            let message = "nexus does not support this request";
            let error = json!({"code": METHOD_NOT_FOUND, "message": message});
            return vec![Event::Send(
                json!({"jsonrpc": "2.0", "id": id, "error": error}).to_string(),
            )];
        }
        if self.state != State::Working {
            return vec![Event::Send(permissions::response(id, None))];
        }
        if self.permissions.open_count() >= OPEN_MAX {
            return self.abort(flooding(&format!("{OPEN_MAX} approval requests at once")));
        }
        let update = params.get("toolCall").unwrap_or(&Value::Null);
        let call = text_at(update, "/toolCallId");
        let mut events = self.output.on_call(call, update, true);
        let call = self.output.calls.entry(call.to_owned()).or_default();
        events.push(self.permissions.on_request(id, params, call));
        self.items_at_denial = self.output.items;
        events
    }
}

impl Protocol for AcpTurn {
    fn start(&mut self) -> Option<String> {
        Some(self.send(Handshake::initialize()))
    }

    fn on_line(&mut self, line: &Value) -> Vec<Event> {
        if matches!(self.state, State::Finished | State::Aborted) {
            return Vec::new();
        }
        let is_starting = self.state == State::Starting;
        let params = line.get("params").unwrap_or(&Value::Null);
        match (line.get("method").and_then(Value::as_str), line.get("id")) {
            (Some(method), Some(id)) => self.on_request(id, method, params),
            (Some("session/update"), None) if !is_starting => self.on_update(params),
            (None, Some(id)) if id.as_u64() == Some(self.request) => {
                let error = line.get("error").filter(|error| !error.is_null());
                match error.map_or(Ok(line.get("result").unwrap_or(&Value::Null)), Err) {
                    response if is_starting => self.on_handshake(response),
                    Ok(result) => self.on_prompt_result(result),
                    Err(error) => self.on_prompt_error(error),
                }
            }
            (Some(_), None) | (None, _) => Vec::new(),
        }
    }

    fn check_volume(&mut self, line: &str, is_json: bool) -> Option<String> {
        self.output_bytes = self.output_bytes.saturating_add(line.len() + 1);
        self.invalid_lines = self.invalid_lines.saturating_add(u32::from(!is_json));
        let error = if self.invalid_lines > INVALID_LINES_MAX {
            format!(
                "the agent printed over {INVALID_LINES_MAX} lines that are not ACP, such as {:?}: \
                 check that its command starts an ACP server",
                quoted(line)
            )
        } else if self.output_bytes > OUTPUT_BYTES_MAX {
            flooding(&format!("{} GiB of output", OUTPUT_BYTES_MAX >> 30))
        } else {
            return None;
        };
        self.state = State::Aborted;
        Some(error)
    }

    fn is_starting(&self) -> bool {
        self.state == State::Starting
    }

    fn needs_signal(&self) -> bool {
        self.state == State::Aborted
            || (self.state == State::Finished && !self.acp.exits_at_end_of_input)
    }

    fn interrupt(&mut self) -> Option<String> {
        if self.state != State::Working {
            return None;
        }
        self.state = State::Cancelling;
        let params = json!({"sessionId": self.handshake.session});
        let cancel = json!({"jsonrpc": "2.0", "method": "session/cancel", "params": params});
        // The agent ends its turn only after its open requests have been answered.
        let responses = self.permissions.cancel(None).into_iter().map(|(_, response)| response);
        let lines: Vec<_> = std::iter::once(cancel.to_string()).chain(responses).collect();
        Some(lines.join("\n"))
    }

    fn answer(&mut self, id: &str, decision: &Decision) -> Option<String> {
        self.items_at_denial = self.output.items;
        self.permissions.answer(id, decision, &mut self.output.calls)
    }
}

fn flooding(limit: &str) -> String {
    format!("the agent sent over {limit} in one turn, and was ended: update the agent")
}
