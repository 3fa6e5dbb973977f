//! Tools, resources and prompts with fixed results, which the conformance suite of MCP expects.
//!
//! Only a test build has them (feature `testing`), and only `nexus-conformance` turns them on.
//! Everything around them, from the socket to rmcp, is what users run.
#![expect(deprecated, reason = "the suite tests features of older versions too")]

use std::sync::atomic::{AtomicBool, Ordering};

use nexus_contract::catalog::ToolSet;
use rmcp::model::{
    CallToolRequestParams, CallToolResponse, CallToolResult, ClientCapabilities,
    CompleteRequestParams, CompleteResult, CompletionInfo, DiscoverResult, ErrorData,
    GetPromptRequestParams, GetPromptResponse, GetPromptResult, InitializeResult,
    InputRequiredResult, InputResponses, ListPromptsResult, ListResourceTemplatesResult,
    ListResourcesResult, ListToolsResult, LoggingLevel, LoggingMessageNotificationParam,
    PaginatedRequestParams, ProgressNotificationParam, Prompt, ReadResourceRequestParams,
    ReadResourceResponse, ReadResourceResult, Resource, ResourceTemplate, SetLevelRequestParams,
    SubscribeRequestParams, Tool, UnsubscribeRequestParams,
};
use rmcp::service::RequestContext;
use rmcp::{RoleServer, ServerHandler};
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};
use sha2::{Digest as _, Sha256};

/// A PNG of a red dot.
const IMAGE: &str = "iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAYAAAAfFcSJAAAADUlEQVR42mP8z8BQDwAEhQGAhKm\
    MIQAAAABJRU5ErkJggg==";
/// A WAV file without sound.
const AUDIO: &str = "UklGRiQAAABXQVZFZm10IBAAAAABAAEAQB8AAIA+AAACABAAZGF0YQAAAAA=";
/// The key that signs the states of unfinished requests. It protects nothing of value.
const STATE_KEY: &[u8] = b"the seal of fixtures";

static ARE_ON: AtomicBool = AtomicBool::new(false);

/// Adds the fixtures to every server of `/mcp` that this process creates.
pub fn turn_on() {
    ARE_ON.store(true, Ordering::Relaxed);
}

pub(crate) fn are_on() -> bool {
    ARE_ON.load(Ordering::Relaxed)
}

/// A server that also has the fixtures.
#[derive(Debug, Clone)]
pub(crate) struct WithFixtures<H>(pub(crate) H);

fn parse<T: DeserializeOwned>(value: Value) -> Result<T, ErrorData> {
    serde_json::from_value(value)
        .map_err(|error| ErrorData::internal_error(format!("fixture: {error}"), None))
}

/// Returns the tools that always give the same result, with its content.
fn fixed_results() -> Vec<(&'static str, Value)> {
    let text = |text: &str| json!({"type": "text", "text": text});
    let image = json!({"type": "image", "data": IMAGE, "mimeType": "image/png"});
    let resource = |uri: &str, kind: &str, text: &str| {
        let contents = json!({"uri": uri, "mimeType": kind, "text": text});
        json!({"type": "resource", "resource": contents})
    };
    vec![
        ("test_simple_text", json!([text("This is a simple text response for testing.")])),
        ("test_image_content", json!([image])),
        ("test_audio_content", json!([{"type": "audio", "data": AUDIO, "mimeType": "audio/wav"}])),
        (
            "test_embedded_resource",
            json!([resource(
                "test://embedded-resource",
                "text/plain",
                "This is an embedded resource content."
            )]),
        ),
        (
            "test_multiple_content_types",
            json!([
                text("Multiple content types test:"),
                image,
                resource(
                    "test://mixed-content-resource",
                    "application/json",
                    "{\"test\":\"data\",\"value\":123}"
                ),
            ]),
        ),
        (
            "test_error_handling",
            json!([text("This tool intentionally returns an error for testing")]),
        ),
        ("test_tool_with_logging", json!([text("logging is done")])),
        ("test_logging_tool", json!([text("logging is done")])),
        ("test_tool_with_progress", json!([text("progress is done")])),
        ("test_reconnection", json!([text("there is no stream to come back to")])),
        ("test_missing_capability", json!([text("the capability is there")])),
        ("json_schema_2020_12_tool", json!([text("a schema")])),
        ("test_custom_header", json!([text("a header")])),
    ]
}

/// Returns the schema of a tool's arguments. The suite checks only two of them.
fn input_schema(name: &str) -> Value {
    match name {
        "json_schema_2020_12_tool" => json!({
            "$schema": "https://json-schema.org/draft/2020-12/schema",
            "type": "object",
            "$defs": {"address": {
                "$anchor": "address",
                "type": "object",
                "properties": {"street": {"type": "string"}, "city": {"type": "string"}},
            }},
            "properties": {
                "name": {"type": "string"}, "address": {"$ref": "#/$defs/address"},
            },
            "allOf": [{"anyOf": [{"required": ["name"]}, {"required": ["address"]}]}],
            "if": {"required": ["address"]},
            "then": {"properties": {"address": {"required": ["street"]}}},
            "else": {"required": ["name"]},
            "additionalProperties": false,
        }),
        "test_custom_header" => json!({
            "type": "object",
            "properties": {"value": {"type": "string", "x-mcp-header": "Value"}},
            "required": ["value"],
        }),
        _ => json!({"type": "object", "properties": {}}),
    }
}

fn elicitation(field: &str, kind: &str) -> Value {
    json!({"method": "elicitation/create", "params": {
        "mode": "form", "message": format!("what is {field}?"),
        "requestedSchema": {
            "type": "object", "properties": {field: {"type": kind}}, "required": [field],
        },
    }})
}

fn sampling() -> Value {
    json!({"method": "sampling/createMessage", "params": {
        "messages": [{"role": "user", "content": {"type": "text", "text": "a question"}}],
        "maxTokens": 100,
    }})
}

fn roots() -> Value {
    json!({"method": "roots/list"})
}

/// The input that a tool or prompt requests from the client before it returns its result.
struct InputRounds {
    /// The requests of each round, by name.
    requests: Vec<Value>,
    /// True if the client gets a signed state to send back.
    with_state: bool,
}

/// Returns the input that a tool or prompt requests, if any.
fn input_rounds(name: &str) -> Option<InputRounds> {
    let user_name = || elicitation("name", "string");
    let all = || json!({"user_name": user_name(), "greeting": sampling(), "client_roots": roots()});
    let confirm = || json!({"confirm": elicitation("ok", "boolean")});
    let (requests, with_state) = match name.strip_prefix("test_input_required_result_") {
        Some("elicitation") => (vec![json!({"user_name": user_name()})], false),
        Some("sampling") => (vec![json!({"capital_question": sampling()})], false),
        Some("list_roots") => (vec![json!({"client_roots": roots()})], false),
        Some("request_state" | "tampered_state") => (vec![confirm()], true),
        Some("multiple_inputs") => (vec![all()], true),
        Some("multi_round") => (
            vec![json!({"step1": user_name()}), json!({"step2": elicitation("color", "string")})],
            true,
        ),
        Some("capabilities") => (vec![all()], false),
        Some("prompt") => (vec![json!({"user_context": elicitation("context", "string")})], false),
        _ if name == "test_streaming_elicitation" => {
            (vec![json!({"streaming": elicitation("value", "string")})], false)
        }
        _ => return None,
    };
    Some(InputRounds { requests, with_state })
}

/// The tools that ask the client for input.
const TOOLS_WITH_INPUT_ROUNDS: [&str; 9] = [
    "test_input_required_result_elicitation",
    "test_input_required_result_sampling",
    "test_input_required_result_list_roots",
    "test_input_required_result_request_state",
    "test_input_required_result_tampered_state",
    "test_input_required_result_multiple_inputs",
    "test_input_required_result_multi_round",
    "test_input_required_result_capabilities",
    "test_streaming_elicitation",
];

/// Returns the signed state that stands for a round.
fn sign_round(round: usize) -> String {
    let mut signature = Sha256::new();
    signature.update(STATE_KEY);
    signature.update(round.to_string());
    format!("{round}.{}", data_encoding::HEXLOWER.encode(&signature.finalize()))
}

/// Returns the round that a state stands for.
fn verify_round(state: &str) -> Result<usize, ErrorData> {
    let round = state.split('.').next().and_then(|round| round.parse().ok());
    round.filter(|round| sign_round(*round) == state).ok_or_else(|| {
        ErrorData::invalid_params("params.requestState was not issued by this server", None)
    })
}

/// Returns the client's input as text once it is complete, and until then what to ask the client.
/// Returns `None` for a tool or prompt that asks for nothing.
fn collect_input(
    name: &str,
    responses: Option<&InputResponses>,
    state: Option<&str>,
    capabilities: &ClientCapabilities,
) -> Option<Result<Result<String, InputRequiredResult>, ErrorData>> {
    let rounds = input_rounds(name)?;
    Some(next_round(name, &rounds, responses, state, capabilities))
}

fn next_round(
    name: &str,
    rounds: &InputRounds,
    responses: Option<&InputResponses>,
    state: Option<&str>,
    capabilities: &ClientCapabilities,
) -> Result<Result<String, InputRequiredResult>, ErrorData> {
    let current = state.map_or(Ok(0), verify_round)?;
    let requests = |round: usize| {
        let all =
            rounds.requests.get(round).and_then(Value::as_object).cloned().unwrap_or_default();
        all.into_iter()
            .filter(|(_, request)| {
                let method = request.get("method").and_then(Value::as_str).unwrap_or_default();
                !name.ends_with("capabilities")
                    || (method.starts_with("elicitation") && capabilities.elicitation.is_some())
                    || (method.starts_with("sampling") && capabilities.sampling.is_some())
                    || (method.starts_with("roots") && capabilities.roots.is_some())
            })
            .collect::<Map<String, Value>>()
    };
    let given = serde_json::to_value(responses).unwrap_or_default();
    let has = |key: &String| given.get(key).is_some_and(Value::is_object);
    let is_complete = requests(current).keys().all(has);
    let next = if is_complete { current.saturating_add(1) } else { current };
    if next >= rounds.requests.len() {
        return Ok(Ok(format!("state-ok, given: {given}")));
    }
    let mut response = json!({"resultType": "input_required", "inputRequests": requests(next)});
    if rounds.with_state
        && let Some(fields) = response.as_object_mut()
    {
        fields.insert("requestState".to_owned(), sign_round(next).into());
    }
    Ok(Err(parse(response)?))
}

/// Sends the notifications that the suite expects before a tool's result.
async fn notify(name: &str, context: &RequestContext<RoleServer>) {
    let level = match name {
        "test_tool_with_logging" => Some(LoggingLevel::Info),
        "test_logging_tool" => context.meta.log_level(),
        _ => None,
    };
    if let Some(level) = level {
        for text in ["Tool execution started", "Tool processing data", "Tool execution completed"] {
            let message = LoggingMessageNotificationParam::new(level, json!(text));
            context.peer.notify_logging_message(message).await.ok();
        }
    }
    if name == "test_tool_with_progress"
        && let Some(token) = context.meta.get_progress_token()
    {
        for progress in [0.0, 50.0, 100.0] {
            let progress =
                ProgressNotificationParam::new(token.clone(), progress).with_total(100.0);
            context.peer.notify_progress(progress).await.ok();
        }
    }
}

/// Returns the prompts, with their arguments and messages.
fn prompts() -> Vec<(&'static str, Value, Value)> {
    let text = |text: &str| json!({"role": "user", "content": {"type": "text", "text": text}});
    vec![
        ("test_simple_prompt", json!([]), json!([text("This is a simple prompt for testing.")])),
        (
            "test_prompt_with_arguments",
            json!([{"name": "arg1", "required": true}, {"name": "arg2", "required": true}]),
            json!([]),
        ),
        (
            "test_prompt_with_embedded_resource",
            json!([{"name": "resourceUri", "required": true}]),
            json!([
                {"role": "user", "content": {"type": "resource", "resource": {
                    "uri": "test://example-resource", "mimeType": "text/plain",
                    "text": "Embedded resource content for testing.",
                }}},
                text("Please process the embedded resource above."),
            ]),
        ),
        (
            "test_prompt_with_image",
            json!([]),
            json!([
                {"role": "user", "content": {
                    "type": "image", "data": IMAGE, "mimeType": "image/png",
                }},
                text("Please analyze the image above."),
            ]),
        ),
        ("test_input_required_result_prompt", json!([]), json!([])),
    ]
}

impl<H: ServerHandler> ServerHandler for WithFixtures<H> {
    fn get_info(&self) -> InitializeResult {
        let mut info = self.0.get_info();
        let additional = json!({
            "logging": {}, "completions": {}, "resources": {"subscribe": true},
        });
        let mut capabilities = serde_json::to_value(&info.capabilities).unwrap_or_default();
        if let (Some(all), Some(additional)) =
            (capabilities.as_object_mut(), additional.as_object())
        {
            all.extend(additional.clone());
        }
        if let Ok(all) = serde_json::from_value(capabilities) {
            info.capabilities = all;
        }
        info
    }

    async fn discover(
        &self,
        _context: RequestContext<RoleServer>,
    ) -> Result<DiscoverResult, ErrorData> {
        let mut info = self.get_info();
        // Newer clients subscribe by subscriptions/listen, which this server does not have.
        if let Some(resources) = &mut info.capabilities.resources {
            resources.subscribe = None;
        }
        let versions = self.supported_protocol_versions().into_owned();
        Ok(DiscoverResult::from_server_info(versions, info))
    }

    fn get_tool(&self, name: &str) -> Option<Tool> {
        let fixture = tools().into_iter().find(|tool| tool.name == name);
        fixture.or_else(|| self.0.get_tool(name))
    }

    async fn list_tools(
        &self,
        request: Option<PaginatedRequestParams>,
        context: RequestContext<RoleServer>,
    ) -> Result<ListToolsResult, ErrorData> {
        let mut listed = self.0.list_tools(request, context).await?;
        listed.tools.extend(tools());
        Ok(listed)
    }

    async fn call_tool(
        &self,
        request: CallToolRequestParams,
        context: RequestContext<RoleServer>,
    ) -> Result<CallToolResponse, ErrorData> {
        let name = request.name.as_ref();
        let capabilities = context.client_capabilities().unwrap_or_default();
        let responses = request.input_responses.as_ref();
        let state = request.request_state.as_deref();
        if let Some(outcome) = collect_input(name, responses, state, &capabilities) {
            return Ok(match outcome? {
                Ok(text) => {
                    let content = json!([{"type": "text", "text": text}]);
                    parse::<CallToolResult>(json!({"resultType": "complete", "content": content}))?
                        .into()
                }
                Err(input_required) => input_required.into(),
            });
        }
        let Some((_, content)) = fixed_results().into_iter().find(|(known, _)| *known == name)
        else {
            return self.0.call_tool(request, context).await;
        };
        if name == "test_missing_capability" && capabilities.sampling.is_none() {
            let required = ClientCapabilities::builder().enable_sampling().build();
            return Err(ErrorData::missing_required_client_capability(required));
        }
        notify(name, &context).await;
        let failed = name == "test_error_handling";
        let result = json!({"resultType": "complete", "content": content, "isError": failed});
        Ok(parse::<CallToolResult>(result)?.into())
    }

    async fn list_resources(
        &self,
        request: Option<PaginatedRequestParams>,
        context: RequestContext<RoleServer>,
    ) -> Result<ListResourcesResult, ErrorData> {
        let mut listed = self.0.list_resources(request, context).await?;
        for name in ["static-text", "static-binary", "watched-resource"] {
            let resource = Resource::new(format!("test://{name}"), name);
            listed.resources.push(resource.with_description("a fixture"));
        }
        Ok(listed)
    }

    async fn list_resource_templates(
        &self,
        request: Option<PaginatedRequestParams>,
        context: RequestContext<RoleServer>,
    ) -> Result<ListResourceTemplatesResult, ErrorData> {
        let mut listed = self.0.list_resource_templates(request, context).await?;
        let template = ResourceTemplate::new("test://template/{id}/data", "template");
        listed.resource_templates.push(template.with_description("a fixture"));
        Ok(listed)
    }

    async fn read_resource(
        &self,
        request: ReadResourceRequestParams,
        context: RequestContext<RoleServer>,
    ) -> Result<ReadResourceResponse, ErrorData> {
        let uri = request.uri.clone();
        let id = uri.strip_prefix("test://template/").and_then(|rest| rest.strip_suffix("/data"));
        let contents = match (uri.as_str(), id) {
            ("test://static-text", _) => json!({
                "uri": uri, "mimeType": "text/plain",
                "text": "This is the content of the static text resource.",
            }),
            ("test://static-binary", _) => {
                json!({"uri": uri, "mimeType": "image/png", "blob": IMAGE})
            }
            ("test://watched-resource", _) => {
                json!({"uri": uri, "mimeType": "text/plain", "text": "watched"})
            }
            (_, Some(id)) => {
                let text =
                    json!({"id": id, "templateTest": true, "data": format!("Data for ID: {id}")});
                json!({"uri": uri, "mimeType": "application/json", "text": text.to_string()})
            }
            (_, None) => return self.0.read_resource(request, context).await,
        };
        Ok(ReadResourceResult::new(vec![parse(contents)?]).into())
    }

    async fn list_prompts(
        &self,
        request: Option<PaginatedRequestParams>,
        context: RequestContext<RoleServer>,
    ) -> Result<ListPromptsResult, ErrorData> {
        let mut listed = self.0.list_prompts(request, context).await?;
        for (name, arguments, _) in prompts() {
            let prompt = json!({"name": name, "description": "a fixture", "arguments": arguments});
            listed.prompts.push(parse::<Prompt>(prompt)?);
        }
        Ok(listed)
    }

    async fn get_prompt(
        &self,
        request: GetPromptRequestParams,
        context: RequestContext<RoleServer>,
    ) -> Result<GetPromptResponse, ErrorData> {
        let name = request.name.as_str();
        let capabilities = context.client_capabilities().unwrap_or_default();
        let responses = request.input_responses.as_ref();
        let message =
            |text: String| json!([{"role": "user", "content": {"type": "text", "text": text}}]);
        let state = request.request_state.as_deref();
        let messages = match collect_input(name, responses, state, &capabilities).transpose()? {
            Some(Err(input_required)) => return Ok(input_required.into()),
            Some(Ok(text)) => message(text),
            None if name == "test_prompt_with_arguments" => {
                let given = request.arguments.unwrap_or_default();
                let of = |key: &str| {
                    given.get(key).and_then(Value::as_str).unwrap_or_default().to_owned()
                };
                message(format!(
                    "Prompt with arguments: arg1='{}', arg2='{}'",
                    of("arg1"),
                    of("arg2")
                ))
            }
            None => match prompts().into_iter().find(|(known, _, _)| *known == name) {
                Some((_, _, messages)) => {
                    let given = request.arguments.unwrap_or_default();
                    let uri = given.get("resourceUri").and_then(Value::as_str);
                    let text = messages.to_string();
                    let text = text.replace(
                        "test://example-resource",
                        uri.unwrap_or("test://example-resource"),
                    );
                    serde_json::from_str(&text).unwrap_or(messages)
                }
                None => return self.0.get_prompt(request, context).await,
            },
        };
        Ok(parse::<GetPromptResult>(json!({"resultType": "complete", "messages": messages}))?
            .into())
    }

    async fn complete(
        &self,
        request: CompleteRequestParams,
        _context: RequestContext<RoleServer>,
    ) -> Result<CompleteResult, ErrorData> {
        let values = vec![format!("{}-completed", request.argument.value)];
        let values = CompletionInfo::new(values);
        Ok(CompleteResult::new(values.map_err(|error| ErrorData::internal_error(error, None))?))
    }

    async fn set_level(
        &self,
        _request: SetLevelRequestParams,
        _context: RequestContext<RoleServer>,
    ) -> Result<(), ErrorData> {
        Ok(())
    }

    async fn subscribe(
        &self,
        _request: SubscribeRequestParams,
        _context: RequestContext<RoleServer>,
    ) -> Result<(), ErrorData> {
        Ok(())
    }

    async fn unsubscribe(
        &self,
        _request: UnsubscribeRequestParams,
        _context: RequestContext<RoleServer>,
    ) -> Result<(), ErrorData> {
        Ok(())
    }
}

fn tools() -> Vec<Tool> {
    let names = fixed_results().into_iter().map(|(name, _)| name).chain(TOOLS_WITH_INPUT_ROUNDS);
    let tools = names.map(|name| {
        assert!(ToolSet::All.find(name).is_none(), "{name} is a tool of nexus");
        let schema = input_schema(name).as_object().cloned().unwrap_or_default();
        Tool::new(name, "a fixture of the conformance suite", schema)
    });
    tools.collect()
}
