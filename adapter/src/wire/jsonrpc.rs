//! Parses one JSON-RPC message of a client, from a line or a body: a message that rmcp can handle,
//! or the replies to send instead.
//!
//! The codes are those of JSON-RPC: −32700 if it is not JSON, −32600 if it is not a request, −32601
//! for an unknown method, −32602 for invalid parameters. The id is the request's, even if the rest
//! of it cannot be read ([`Envelope`]): under another one, its sender would wait for ever. It is
//! null only if there is none.

use nexus_contract::catalog::ToolSet;
use nexus_contract::json::{self, JsonError};
use rmcp::model::{ClientJsonRpcMessage, ClientRequest, ErrorCode, JsonRpcMessage, RequestId};
use serde_json::{Map, Value, json};

use super::envelope::Envelope;

/// The maximum number of characters of client input that a reply quotes.
const SHOWN_CHARS_MAX: usize = 64;

/// The result of parsing a client's message.
#[derive(Debug)]
pub(crate) enum Parsed {
    /// A message for rmcp.
    Message(Box<ClientJsonRpcMessage>),
    /// Nothing for rmcp, but these replies to the client. There may be none.
    Replies(Vec<Value>),
}

/// Parses a message, given without its line end.
///
/// Error messages name the tools of `tool_set`. `stateless` is true for the protocol of 2026-07-28,
/// which has no handshake.
pub(crate) fn parse(text: &[u8], tool_set: ToolSet, stateless: bool) -> Parsed {
    let text = json::decode(text);
    let text = text.trim_ascii();
    if text.is_empty() {
        return Parsed::Replies(Vec::new());
    }
    match json::parse(text) {
        Ok(Value::Array(items)) => reject_batch(&items),
        Ok(Value::Object(fields)) => parse_object(fields, tool_set, stateless),
        Ok(other) => {
            let message =
                format!("invalid request: the message is {}; give a JSON object", describe(&other));
            reject(&Value::Null, ErrorCode::INVALID_REQUEST, &message)
        }
        Err(error) => reject_unreadable(text, &error),
    }
}

/// Rejects a message that cannot be read as a whole.
fn reject_unreadable(text: &[u8], error: &JsonError) -> Parsed {
    if let JsonError::DuplicateKey(_) = error
        && let Ok(Value::Array(items)) = json::parse_with_duplicates(text)
    {
        return reject_batch(&items);
    }
    let envelope = Envelope::of(text);
    let (code, message) = match error {
        JsonError::Malformed(error) => {
            let text = "of this message; give one JSON-RPC message at a time";
            (ErrorCode::PARSE_ERROR, format!("parse error: {error} {text}"))
        }
        JsonError::NotUtf8 { .. } => {
            (ErrorCode::PARSE_ERROR, format!("parse error: the message {error}"))
        }
        JsonError::DuplicateKey(_) | JsonError::TooManyValues(_) => {
            (ErrorCode::INVALID_REQUEST, format!("invalid request: the message {error}"))
        }
    };
    // In malformed JSON, the syntax error may hide the id.
    let is_notification = code == ErrorCode::INVALID_REQUEST && envelope.is_notification();
    if envelope.is_response() || is_notification {
        tracing::debug!("a notification or response that cannot be read is ignored");
        return Parsed::Replies(Vec::new());
    }
    reject(&envelope.id.unwrap_or_default(), code, &message)
}

/// Returns an error response.
pub(crate) fn error(id: &Value, code: ErrorCode, message: &str) -> Value {
    json!({"jsonrpc": "2.0", "id": id, "error": {"code": code.0, "message": message}})
}

/// Returns the text for an unknown method, with those that there are.
pub(crate) fn method_not_found(method: &str) -> String {
    let method = truncated(method);
    format!(
        "method not found: {method}; this server has initialize, server/discover, tools/list, \
         tools/call, resources/list, resources/templates/list, resources/read, prompts/list and \
         prompts/get"
    )
}

/// Returns the text for a request that came before the client chose a version of the protocol.
pub(super) fn before_handshake(method: &str) -> String {
    let method = truncated(method);
    format!(
        "{method} came before the handshake: send initialize first, or, as of 2026-07-28, give \
         params._meta with io.modelcontextprotocol/protocolVersion and \
         io.modelcontextprotocol/clientCapabilities in every request"
    )
}

fn reject(id: &Value, code: ErrorCode, message: &str) -> Parsed {
    Parsed::Replies(vec![error(id, code, message)])
}

/// Rejects a batch with one reply for each request, since the client waits for each of them.
fn reject_batch(items: &[Value]) -> Parsed {
    let message =
        "invalid request: a batch, which MCP removed in 2025-06-18; give one message at a time";
    let requests = items.iter().filter(|item| item.get("method").is_some());
    let replies: Vec<Value> = requests
        .filter_map(|request| request.get("id"))
        .filter(|id| can_answer(id))
        .map(|id| error(id, ErrorCode::INVALID_REQUEST, message))
        .collect();
    if replies.is_empty() {
        return reject(&Value::Null, ErrorCode::INVALID_REQUEST, message);
    }
    Parsed::Replies(replies)
}

fn parse_object(mut fields: Map<String, Value>, tool_set: ToolSet, stateless: bool) -> Parsed {
    if is_response(&fields) {
        return pass_on_without_reply(fields);
    }
    let given = fields.get("id").cloned();
    let id = given.clone().filter(can_answer).unwrap_or_default();
    let invalid = |problem: &str| {
        reject(&id, ErrorCode::INVALID_REQUEST, &format!("invalid request: {problem}"))
    };
    if let Some(bad_id) = given.filter(|given| !is_id(given)) {
        return invalid(&format!("id is {}; give a string or a whole number", describe(&bad_id)));
    }
    if fields.get("jsonrpc").and_then(Value::as_str) != Some("2.0") {
        return invalid("jsonrpc is missing or has another version; give \"2.0\"");
    }
    let method = match fields.get("method") {
        Some(Value::String(method)) => method.clone(),
        Some(other) => return invalid(&format!("method is {}; give a string", describe(other))),
        None => return invalid("method is missing; give a string"),
    };
    if has_outcome(&fields) {
        return invalid("it has a method and a result; give one of them");
    }
    if !fields.contains_key("id") {
        return pass_on_without_reply(fields);
    }
    if stateless && method == "initialize" {
        return reject(&id, ErrorCode::METHOD_NOT_FOUND, &method_not_found(&method));
    }
    read_arguments(&mut fields);
    let known = METHODS.contains(&method.as_str());
    if known && let Some(problem) = check_params(&method, fields.get("params"), tool_set) {
        return reject(&id, ErrorCode::INVALID_PARAMS, &invalid_params(&method, &problem));
    }
    match serde_json::from_value::<ClientJsonRpcMessage>(Value::Object(fields)) {
        Ok(JsonRpcMessage::Request(request))
            if !matches!(request.request, ClientRequest::CustomRequest(_)) =>
        {
            Parsed::Message(Box::new(JsonRpcMessage::Request(request)))
        }
        // If rmcp cannot read the parameters of a method that it knows, it takes the request for a
        // custom one.
        Ok(_) | Err(_) if known => {
            let problem = "params do not match the schema of MCP";
            reject(&id, ErrorCode::INVALID_PARAMS, &invalid_params(&method, problem))
        }
        Ok(_) | Err(_) => reject(&id, ErrorCode::METHOD_NOT_FOUND, &method_not_found(&method)),
    }
}

/// Reads arguments that are given as JSON text, as some models and clients write them.
fn read_arguments(fields: &mut Map<String, Value>) {
    let arguments = fields.get_mut("params").and_then(|params| params.get_mut("arguments"));
    if let Some(arguments) = arguments
        && let Some(text) = arguments.as_str()
        && let Ok(object @ Value::Object(_)) = json::parse(text.as_bytes())
    {
        *arguments = object;
    }
}

/// Returns whether a message is a response of the client.
fn is_response(fields: &Map<String, Value>) -> bool {
    has_outcome(fields) && !fields.contains_key("method")
}

fn has_outcome(fields: &Map<String, Value>) -> bool {
    fields.contains_key("result") || fields.contains_key("error")
}

/// Passes a notification or response on to rmcp. It never gets a reply, even if it cannot be read.
fn pass_on_without_reply(fields: Map<String, Value>) -> Parsed {
    match serde_json::from_value(Value::Object(fields)) {
        Ok(message) => Parsed::Message(Box::new(message)),
        // The error may quote the message, so it is not logged.
        Err(_) => {
            tracing::debug!("a notification or response that cannot be read is ignored");
            Parsed::Replies(Vec::new())
        }
    }
}

/// Returns whether a client can have a request of that id, even if rmcp cannot read it.
fn can_answer(id: &Value) -> bool {
    id.is_string() || id.is_number()
}

/// Returns whether rmcp can read a value as the id of a request.
fn is_id(value: &Value) -> bool {
    serde_json::from_value::<RequestId>(value.clone()).is_ok()
}

/// The methods whose parameters are checked here.
const METHODS: [&str; 10] = [
    "initialize",
    "server/discover",
    "ping",
    "tools/list",
    "tools/call",
    "resources/list",
    "resources/templates/list",
    "resources/read",
    "prompts/list",
    "prompts/get",
];

fn invalid_params(method: &str, problem: &str) -> String {
    format!("invalid params of {method}: {problem}")
}

/// Returns what is wrong with the parameters of a known method, if anything is.
///
/// JSON-RPC also allows an array of parameters, and rmcp would accept it. MCP has only objects.
fn check_params(method: &str, params: Option<&Value>, tool_set: ToolSet) -> Option<String> {
    match params {
        Some(Value::Object(params)) => check_fields(method, params, tool_set),
        None | Some(Value::Null) => check_fields(method, &Map::new(), tool_set),
        Some(other) => Some(format!("params is {}; give an object", describe(other))),
    }
}

/// Returns what is wrong with the first invalid field, and what would be right.
fn check_fields(method: &str, params: &Map<String, Value>, tool_set: ToolSet) -> Option<String> {
    let required =
        |path: &str, found: Option<&Value>, is_valid: fn(&Value) -> bool, right: &str| {
            let problem = match found {
                Some(found) if is_valid(found) => return None,
                Some(found) => format!("is {}", describe(found)),
                None => "is missing".to_owned(),
            };
            Some(format!("{path} {problem}; give {right}"))
        };
    let optional = |path: &str, key: &str, is_valid: fn(&Value) -> bool, right: &str| {
        let found = params.get(key).filter(|found| !found.is_null())?;
        required(path, Some(found), is_valid, right)
    };
    let problem = match method {
        "tools/call" => {
            let right = format!("a tool's name: one of {}", tool_set.names());
            required("params.name", params.get("name"), Value::is_string, &right).or_else(|| {
                optional("params.arguments", "arguments", Value::is_object, "an object")
            })
        }
        "tools/list" | "resources/list" | "resources/templates/list" | "prompts/list" => {
            optional("params.cursor", "cursor", Value::is_string, "a string")
        }
        "resources/read" => {
            let right = "a resource's uri, such as \"nexus://strategy\"";
            required("params.uri", params.get("uri"), Value::is_string, right)
        }
        "prompts/get" => {
            let right = "a prompt's name from prompts/list";
            required("params.name", params.get("name"), Value::is_string, right).or_else(|| {
                optional("params.arguments", "arguments", Value::is_object, "an object")
            })
        }
        "initialize" => {
            let client = params.get("clientInfo");
            let of_client = |key: &str| client.and_then(|client| client.get(key));
            let version = params.get("protocolVersion");
            let right = "a version, such as \"2025-11-25\"";
            required("params.protocolVersion", version, Value::is_string, right)
                .or_else(|| {
                    let found = params.get("capabilities");
                    required("params.capabilities", found, Value::is_object, "an object")
                })
                .or_else(|| {
                    let right = "an object with name and version";
                    required("params.clientInfo", client, Value::is_object, right)
                })
                .or_else(|| {
                    let found = of_client("name");
                    required("params.clientInfo.name", found, Value::is_string, "a string")
                })
                .or_else(|| {
                    let found = of_client("version");
                    required("params.clientInfo.version", found, Value::is_string, "a string")
                })
        }
        _ => None,
    };
    problem.or_else(|| optional("params._meta", "_meta", Value::is_object, "an object"))
}

/// Describes a value briefly, in JSON's terms. Strings are never shown: an error must not repeat
/// the text of a message.
fn describe(value: &Value) -> String {
    match value {
        Value::Null => "null".to_owned(),
        Value::Bool(_) | Value::Number(_) => truncated(&value.to_string()),
        Value::String(_) => "a string".to_owned(),
        Value::Array(_) => "an array".to_owned(),
        Value::Object(_) => "an object".to_owned(),
    }
}

fn truncated(text: &str) -> String {
    text.chars().take(SHOWN_CHARS_MAX).collect()
}
