//! Turns the updates of a turn into events and transcript lines: messages, tool calls and usage.

use std::collections::BTreeMap;

use nexus_contract::agents::{Phase, Usage};
use serde_json::Value;

use super::Acp;
use super::calls::ToolCall;
use super::transcript::Recorder;
use crate::driver::Event;
use crate::driver::events::{count_at, step_text, text_at};

/// Maximum number of calls that have not ended. Beyond that, one of them is forgotten.
const OPEN_CALLS_MAX: usize = 1_000;
/// The keys of `_meta` with which OpenCode and Qwen Code mark the updates of a subagent.
const SUBAGENT_KEYS: [&str; 2] = ["opencode/child-session", "parentToolCallId"];

/// The output of one turn.
#[derive(Debug)]
pub(super) struct Output {
    acp: Acp,
    folder: String,
    /// The text of the current message, and the agent's id for it.
    message: String,
    message_id: String,
    /// The total size of all messages.
    pub(super) text_bytes: usize,
    /// The number of messages and tool calls.
    pub(super) items: u64,
    /// The calls that have not ended, by id.
    pub(super) calls: BTreeMap<String, ToolCall>,
    /// An error that the agent has reported as a message, if nothing has followed it.
    pub(super) error: Option<String>,
    /// The tokens that were reported so far.
    usage: Option<Usage>,
    /// True if updates carry the tokens, which the end of the turn would then repeat.
    has_usage_updates: bool,
    session_cost_usd: Option<f64>,
    pub(super) recorder: Option<Recorder>,
}

impl Output {
    pub(super) fn new(acp: Acp, folder: String) -> Self {
        Self {
            acp,
            folder,
            message: String::new(),
            message_id: String::new(),
            text_bytes: 0,
            items: 0,
            calls: BTreeMap::new(),
            error: None,
            usage: None,
            has_usage_updates: false,
            session_cost_usd: None,
            recorder: None,
        }
    }

    /// Handles a part of a message.
    pub(super) fn on_chunk(&mut self, update: &Value) -> Vec<Event> {
        let mut events = Vec::new();
        if let Some(usage) = update.pointer("/_meta/usage") {
            self.has_usage_updates = true;
            events.push(self.add_usage(parse_usage(usage)));
        }
        let text = text_at(update, "/content/text");
        let is_subagent = |meta: &Value| SUBAGENT_KEYS.iter().any(|key| meta.get(key).is_some());
        if text.is_empty() || update.get("_meta").is_some_and(is_subagent) {
            return events;
        }
        self.text_bytes = self.text_bytes.saturating_add(text.len());
        if self.acp.reports_in_messages
            && self.message.is_empty()
            && let Some((level @ ("Error" | "Warning" | "Info"), report)) = text.split_once(": ")
        {
            if level == "Error" {
                self.error = Some(report.to_owned());
            }
            events.push(Event::Warning(step_text(report)));
            return events;
        }
        let id = text_at(update, "/messageId");
        if id != self.message_id {
            events.extend(self.end_message());
            id.clone_into(&mut self.message_id);
        }
        if self.message.is_empty() {
            self.begin_item();
        }
        self.message.push_str(text);
        events.push(Event::Delta(text.to_owned()));
        events
    }

    /// Handles the size and cost of the session.
    pub(super) fn on_cost(&mut self, update: &Value) {
        let amount = update.pointer("/cost/amount").and_then(Value::as_f64);
        let is_dollars = text_at(update, "/cost/currency") == "USD";
        // An agent reports 0 for a model whose price it does not know.
        let amount = amount.filter(|amount| is_dollars && *amount > 0.0);
        self.session_cost_usd = amount.or(self.session_cost_usd);
    }

    /// Applies an update to its call, and reports the call's start once it can be described.
    pub(super) fn on_call(&mut self, id: &str, update: &Value, is_asking: bool) -> Vec<Event> {
        let mut events = Vec::new();
        if !self.calls.contains_key(id) {
            events.extend(self.end_message());
            self.begin_item();
            if self.calls.len() >= OPEN_CALLS_MAX {
                self.calls.pop_first();
            }
        }
        let call = self.calls.entry(id.to_owned()).or_default();
        call.update(update);
        if call.step.is_none() && (is_asking || call.is_described()) {
            let text = call.label(&self.folder);
            call.step = Some(text.clone());
            if let Some(recorder) = &mut self.recorder {
                recorder.call(id, &text, call.tool_use(&self.folder));
            }
            events.push(Event::Tool { phase: Phase::Started, text, counts: true });
        }
        events
    }

    /// Reports the end of a call.
    pub(super) fn end_call(&mut self, id: &str, call: &ToolCall) -> Event {
        if let Some(recorder) = &mut self.recorder {
            recorder.result(id, call.status == "completed", &call.text(), call.edits(&self.folder));
        }
        let text = call.step.clone().unwrap_or_default();
        Event::Tool { phase: Phase::Completed, text, counts: false }
    }

    /// Reports the current message as complete.
    pub(super) fn end_message(&mut self) -> Option<Event> {
        let text = Some(std::mem::take(&mut self.message)).filter(|text| !text.is_empty())?;
        if let Some(recorder) = &mut self.recorder {
            recorder.message(&text);
        }
        Some(Event::Message(text))
    }

    /// Reports the tokens in the result of a prompt.
    pub(super) fn on_result(&mut self, result: &Value) -> Option<Event> {
        let usage = result.get("usage").filter(|it| it.is_object() && !self.has_usage_updates)?;
        let mut usage = parse_usage(usage);
        if self.acp.sums_usage
            && let Some(earlier) = self.usage
        {
            usage.input_tokens = usage.input_tokens.saturating_sub(earlier.input_tokens);
            usage.output_tokens = usage.output_tokens.saturating_sub(earlier.output_tokens);
            usage.cached_input_tokens =
                usage.cached_input_tokens.saturating_sub(earlier.cached_input_tokens);
        }
        Some(self.add_usage(usage))
    }

    fn add_usage(&mut self, usage: Usage) -> Event {
        let usage = Usage { session_cost_usd: self.session_cost_usd, ..usage };
        self.usage.get_or_insert_default().add(usage);
        Event::Usage(usage)
    }

    fn begin_item(&mut self) {
        self.items += 1;
        self.error = None;
    }

    /// Ends the turn in the transcript. Returns a warning if a line could not be written.
    pub(super) fn end_transcript(&mut self) -> Option<Event> {
        let error = self.recorder.take()?.end(self.usage).err()?;
        Some(Event::Warning(format!("cannot write the transcript: {error}")))
    }
}

impl Drop for Output {
    fn drop(&mut self) {
        // The agent was killed, or has exited during its turn.
        self.end_message();
        self.end_transcript();
    }
}

/// Parses token counts. Some agents count cached and thought tokens apart from the input and the
/// output, which their total reveals.
fn parse_usage(usage: &Value) -> Usage {
    let count = |pointer| count_at(usage, pointer);
    let input = count("/inputTokens");
    let output = count("/outputTokens");
    let cached = count("/cachedReadTokens").saturating_add(count("/cachedWriteTokens"));
    let apart = count("/totalTokens").saturating_sub(input.saturating_add(output));
    let cached_apart = if apart >= cached { cached } else { 0 };
    Usage {
        input_tokens: input.saturating_add(cached_apart),
        cached_input_tokens: count("/cachedReadTokens"),
        output_tokens: output.saturating_add(count("/thoughtTokens").min(apart - cached_apart)),
        session_cost_usd: None,
    }
}
