//! Translates Responses API requests to chat completions, and the response chunks back to events.
//!
//! All tools become plain functions. Tools that the endpoint would have to run itself are dropped.

use std::collections::BTreeMap;
use std::mem;

use serde_json::{Value, json};

use super::call::CallError;
use super::thinking::Splitter;

/// Maximum number of tool calls in one response. A response with more is invalid.
const CALLS_MAX: usize = 128;

/// A response that is being assembled from chunks.
pub(super) struct Reply<'a> {
    tools: BTreeMap<String, Tool<'a>>,
    id: String,
    splitter: Splitter,
    reasoning: String,
    text: String,
    calls: Vec<ToolCall>,
    usage: Option<Value>,
    /// The finish reason; empty until the response ends.
    finish: String,
}

/// A tool of Codex.
struct Tool<'a> {
    namespace: &'a str,
    definition: &'a Value,
}

impl Tool<'_> {
    /// Returns whether the tool takes free-form text instead of JSON arguments.
    fn takes_text(&self) -> bool {
        text(self.definition, "/type") == "custom"
    }
}

#[derive(Default)]
struct ToolCall {
    index: Option<u64>,
    id: String,
    name: String,
    arguments: String,
}

#[derive(Default, serde::Serialize)]
struct Message<'a> {
    role: &'a str,
    content: Value,
    /// Reasoning models need their earlier reasoning while they use tools.
    #[serde(skip_serializing_if = "String::is_empty")]
    reasoning_content: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    tool_calls: Vec<Value>,
    #[serde(skip_serializing_if = "str::is_empty")]
    tool_call_id: &'a str,
}

/// Translates a request.
pub(super) fn request(source: &Value) -> Value {
    let function = |(name, tool): (String, Tool<'_>)| {
        let input =
            json!({"type": "string", "description": text(tool.definition, "/format/definition")});
        let parameters = match tool.takes_text() {
            true => {
                json!({"type": "object", "properties": {"input": input}, "required": ["input"]})
            }
            false => json!(tool.definition.get("parameters")),
        };
        let description = text(tool.definition, "/description");
        let definition =
            json!({"name": name, "description": description, "parameters": parameters});
        json!({"type": "function", "function": definition})
    };
    let functions: Vec<_> = tools(source).into_iter().map(function).collect();
    let mut request = json!({
        "model": source.get("model"), "messages": messages(source),
        "stream": true, "stream_options": {"include_usage": true},
    });
    if let Some(fields) = request.as_object_mut()
        && !functions.is_empty()
    {
        fields.insert("tools".to_owned(), json!(functions));
    }
    request
}

impl<'a> Reply<'a> {
    pub(super) fn to(source: &'a Value) -> Self {
        let id = format!("{:x}", u128::from_ne_bytes(nexus_rt::unique_bytes()));
        let (splitter, reasoning, text, calls, usage, finish) = Default::default();
        Self { tools: tools(source), id, splitter, reasoning, text, calls, usage, finish }
    }

    /// Adds a chunk, and returns the corresponding events.
    pub(super) fn push_chunk(&mut self, chunk: &Value) -> Result<Vec<Value>, CallError> {
        self.usage = usage(chunk).or(self.usage.take());
        if self.finish.is_empty() {
            text(chunk, "/choices/0/finish_reason").clone_into(&mut self.finish);
        }
        // Servers use either name, and some send both.
        let names = ["/choices/0/delta/reasoning_content", "/choices/0/delta/reasoning"];
        self.reasoning.extend(names.iter().map(|name| text(chunk, name)).find(|it| !it.is_empty()));
        for part in list(chunk, "/choices/0/delta/tool_calls") {
            self.push_tool_call(part)?;
        }
        let content = content_text(chunk, "/choices/0/delta/content");
        let mut answer = self.splitter.push(&content, &mut self.reasoning);
        if !self.finish.is_empty() {
            // Reasoning that was never closed is all there is to show, unless a tool is called.
            let rest = if self.calls.is_empty() { &mut answer } else { &mut self.reasoning };
            rest.push_str(&self.splitter.finish());
        }
        let mut events = Vec::new();
        if !answer.is_empty() {
            if self.text.is_empty() {
                events.extend(self.take_reasoning().map(done));
                events.push(json!({"type": "response.output_item.added", "item": self.message()}));
            }
            self.text.push_str(&answer);
            events.push(json!({"type": "response.output_text.delta", "delta": answer}));
        }
        Ok(events)
    }

    /// Returns the event that keeps the text of an answer which the server cut off.
    pub(super) fn partial_text(&self) -> Option<Value> {
        let is_truncated = CallError::from_finish_reason(&self.finish).is_some();
        (is_truncated && !self.text.is_empty()).then(|| done(self.message()))
    }

    /// Returns the final events. An incomplete response is an error, and calls no tool.
    pub(super) fn end(mut self) -> Result<Vec<Value>, CallError> {
        if self.finish.is_empty() {
            return Err(CallError::Truncated);
        }
        if let Some(error) = CallError::from_finish_reason(&self.finish) {
            return Err(error);
        }
        let mut items = Vec::from_iter((!self.text.is_empty()).then(|| self.message()));
        items.extend(self.take_reasoning());
        for (position, call) in self.calls.iter().enumerate() {
            items.push(self.call(position, call)?);
        }
        let response = json!({"id": format!("resp_{}", self.id), "usage": self.usage});
        let last = json!({"type": "response.completed", "response": response});
        Ok(items.into_iter().map(done).chain([last]).collect())
    }

    fn push_tool_call(&mut self, part: &Value) -> Result<(), CallError> {
        // Some servers identify a call by its index, others only by its id.
        let index = part.get("index").and_then(Value::as_u64);
        let id = text(part, "/id");
        let is_same_call =
            |call: &ToolCall| call.index == index && (id.is_empty() || call.id == id);
        if !self.calls.iter().any(is_same_call) && self.calls.len() < CALLS_MAX {
            self.calls.push(ToolCall { index, id: id.to_owned(), ..ToolCall::default() });
        }
        let too_many = || CallError::InvalidResponse(format!("more than {CALLS_MAX} tool calls"));
        let call = self.calls.iter_mut().rfind(|call| is_same_call(call)).ok_or_else(too_many)?;
        if call.name.is_empty() {
            text(part, "/function/name").clone_into(&mut call.name);
        }
        match part.pointer("/function/arguments") {
            Some(Value::String(piece)) => call.arguments.push_str(piece),
            // Some servers send the arguments as an object, and an empty one before they are known.
            Some(Value::Object(fields)) if fields.is_empty() => {}
            None | Some(Value::Null) => {}
            Some(whole) => call.arguments = whole.to_string(),
        }
        Ok(())
    }

    fn call(&self, position: usize, call: &ToolCall) -> Result<Value, CallError> {
        let arguments = if call.arguments.is_empty() { "{}" } else { &call.arguments };
        let read: Value = serde_json::from_str(arguments).map_err(|_where| {
            CallError::InvalidResponse(format!(
                "the arguments for {} are not valid JSON",
                call.name
            ))
        })?;
        // An unknown tool is passed on, and Codex reports the error to the model.
        let tool = self.tools.get(&call.name);
        let name = tool.map_or(call.name.as_str(), |tool| text(tool.definition, "/name"));
        let namespace = tool.map(|tool| tool.namespace).filter(|name| !name.is_empty());
        let id = if call.id.is_empty() { &format!("call_{}{position}", self.id) } else { &call.id };
        let (kind, field, value) = match tool.is_some_and(Tool::takes_text) {
            true => ("custom_tool_call", "input", text(&read, "/input")),
            false => ("function_call", "arguments", arguments),
        };
        Ok(json!({"type": kind, "call_id": id, "name": name, "namespace": namespace, field: value}))
    }

    fn message(&self) -> Value {
        let id = format!("msg_{}", self.id);
        let content = json!([{"type": "output_text", "text": self.text}]);
        json!({"type": "message", "id": id, "role": "assistant", "content": content})
    }

    fn take_reasoning(&mut self) -> Option<Value> {
        let reasoning =
            Some(mem::take(&mut self.reasoning)).filter(|reasoning| !reasoning.is_empty())?;
        let content = json!([{"type": "reasoning_text", "text": reasoning}]);
        Some(json!({"type": "reasoning", "summary": [], "content": content}))
    }
}

/// Returns the string at a JSON pointer; empty if there is none.
pub(super) fn text<'a>(value: &'a Value, pointer: &str) -> &'a str {
    value.pointer(pointer).and_then(Value::as_str).unwrap_or_default()
}

fn list<'a>(value: &'a Value, pointer: &str) -> &'a [Value] {
    value.pointer(pointer).and_then(Value::as_array).map_or(&[], Vec::as_slice)
}

fn done(item: Value) -> Value {
    json!({"type": "response.output_item.done", "item": item})
}

fn usage(chunk: &Value) -> Option<Value> {
    let count = |pointer| chunk.pointer(pointer).and_then(Value::as_u64);
    let input = count("/usage/prompt_tokens")?;
    let output = count("/usage/completion_tokens")?;
    let cached = count("/usage/prompt_tokens_details/cached_tokens").unwrap_or(0);
    Some(json!({
        "input_tokens": input, "input_tokens_details": {"cached_tokens": cached},
        "output_tokens": output, "total_tokens": input.saturating_add(output),
    }))
}

/// Returns the tools of a request by the names that the model is given.
fn tools(source: &Value) -> BTreeMap<String, Tool<'_>> {
    let all = list(source, "/tools").iter().flat_map(|outer| {
        let namespace = text(outer, "/name");
        let within =
            list(outer, "/tools").iter().map(move |definition| Tool { namespace, definition });
        within.chain([Tool { namespace: "", definition: outer }])
    });
    let own = all.filter(|tool| matches!(text(tool.definition, "/type"), "function" | "custom"));
    own.map(|tool| (flat_name(tool.namespace, text(tool.definition, "/name")), tool)).collect()
}

fn flat_name(namespace: &str, name: &str) -> String {
    if namespace.is_empty() { name.to_owned() } else { format!("{namespace}__{name}") }
}

/// Converts the input items to chat messages. Many models accept only one system message, at the
/// start, and a tool result only directly after its call.
fn messages(source: &Value) -> Vec<Message<'_>> {
    let mut system = text(source, "/instructions").to_owned();
    let mut all: Vec<Message<'_>> = Vec::new();
    for item in list(source, "/input") {
        match (text(item, "/type"), text(item, "/role")) {
            (_, "system" | "developer") if all.is_empty() => {
                system = format!("{system}\n\n{}", content_text(item, "/content"));
            }
            (_, "system" | "developer" | "user") => {
                all.push(user(content_text(item, "/content"), images(item, "/content")));
            }
            (_, "assistant") | ("reasoning" | "function_call" | "custom_tool_call", _) => {
                let begun = all.pop_if(|last| last.role == "assistant");
                let new =
                    || Message { role: "assistant", content: json!(""), ..Message::default() };
                all.push(with_item(begun.unwrap_or_else(new), item));
            }
            ("function_call_output" | "custom_tool_call_output", _) => {
                let content = json!(content_text(item, "/output"));
                let tool_call_id = text(item, "/call_id");
                let position =
                    all.iter().rposition(|it| it.role != "user").map_or(0, |last| last + 1);
                all.insert(
                    position,
                    Message { role: "tool", content, tool_call_id, ..Message::default() },
                );
                let shown = Some(images(item, "/output")).filter(|shown| !shown.is_empty());
                all.extend(
                    shown.map(|shown| user("The tool returned these images.".to_owned(), shown)),
                );
            }
            _ => {}
        }
    }
    if !system.is_empty() {
        all.insert(
            0,
            Message { role: "system", content: json!(system.trim()), ..Message::default() },
        );
    }
    all
}

/// Adds an item with reasoning, text or a tool call to an assistant message.
fn with_item<'a>(mut message: Message<'a>, item: &Value) -> Message<'a> {
    let call = |arguments: &str| {
        let name = flat_name(text(item, "/namespace"), text(item, "/name"));
        let function = json!({"name": name, "arguments": arguments});
        json!({"type": "function", "id": item.get("call_id"), "function": function})
    };
    match text(item, "/type") {
        "reasoning" => message.reasoning_content.push_str(&content_text(item, "/content")),
        "function_call" => message.tool_calls.push(call(text(item, "/arguments"))),
        "custom_tool_call" => {
            message.tool_calls.push(call(&json!({"input": item.get("input")}).to_string()));
        }
        _ => {
            message.content =
                json!([text(&message.content, ""), &content_text(item, "/content")].concat());
        }
    }
    message
}

fn user(content_text: String, mut images: Vec<Value>) -> Message<'static> {
    let content = if images.is_empty() {
        Value::String(content_text)
    } else {
        images.insert(0, json!({"type": "text", "text": content_text}));
        Value::Array(images)
    };
    Message { role: "user", content, ..Message::default() }
}

/// Returns the string at a JSON pointer, or the joined texts of a list of parts.
fn content_text(item: &Value, pointer: &str) -> String {
    let parts = list(item, pointer).iter().map(|part| text(part, "/text"));
    let texts = parts.chain([text(item, pointer)]).filter(|text| !text.is_empty());
    texts.collect::<Vec<_>>().join("\n")
}

fn images(item: &Value, pointer: &str) -> Vec<Value> {
    let addresses = list(item, pointer).iter().filter_map(|part| part.get("image_url"));
    addresses.map(|url| json!({"type": "image_url", "image_url": {"url": url}})).collect()
}
