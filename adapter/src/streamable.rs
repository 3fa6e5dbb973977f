//! MCP over Streamable HTTP: what every node serves at `/mcp`.
//!
//! The server is stateless: it has no session, stream or handshake. Any request may go to any node,
//! and a restarted node answers as before. rmcp implements both versions of the protocol; messages
//! that it cannot parse are answered here, with the same errors as over stdio (`wire/jsonrpc.rs`).
//! The node checks access before it calls this module.

mod cancellations;

use std::net::IpAddr;
use std::sync::Arc;

use bytes::Bytes;
use cancellations::Cancellations;
use http::header::{ACCEPT, CONTENT_LENGTH, CONTENT_TYPE, HeaderValue};
use http::request::Parts;
use http::{HeaderMap, Response, StatusCode};
use http_body_util::combinators::BoxBody;
use http_body_util::{BodyExt as _, Full};
use nexus_contract::catalog::{self, ToolSet};
use nexus_contract::http::ToolCall;
use nexus_contract::{ApiError, ids, limits};
use nexus_rt::boxed;
use rmcp::model::{ClientJsonRpcMessage, ErrorCode, JsonRpcMessage, ProtocolVersion};
use rmcp::service::RequestContext;
use rmcp::transport::streamable_http_server::session::never::NeverSessionManager;
use rmcp::transport::streamable_http_server::{StreamableHttpServerConfig, StreamableHttpService};
use rmcp::{RoleServer, ServerHandler};
use serde_json::{Map, Value, json};

use crate::caller::{self, Process};

#[cfg(feature = "testing")]
use crate::fixtures::{self, WithFixtures};
pub use crate::lost_responses::DeliveryGuard;
use crate::lost_responses::{self, DeliveryTracker, LostResponses};
use crate::server::{self, Backend, Purpose, Server};
use crate::waiting;
use crate::wire::jsonrpc::{self, Parsed};

/// The header in which a client of 2026-07-28 names the protocol's version.
const VERSION_HEADER: &str = "mcp-protocol-version";
/// The `Accept` header that MCP requires and rmcp enforces. Many clients send only one type.
const ACCEPTED: HeaderValue = HeaderValue::from_static("application/json, text/event-stream");
const JSON: &str = "application/json";
const EVENT_STREAM: &str = "text/event-stream";

/// The body of a response.
pub type Body = BoxBody<Bytes, std::convert::Infallible>;

/// The node that executes calls.
pub trait Node: Send + Sync + 'static {
    /// Executes a call that came from an address.
    fn call(
        &self,
        call: ToolCall,
        from: IpAddr,
    ) -> impl Future<Output = Result<Map<String, Value>, ApiError>> + Send;

    /// Notes that the messages that a call was given did not reach their reader.
    fn note_undelivered(&self, call: &ToolCall);
}

/// The origin of an HTTP request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Sender {
    /// The client's IP address.
    pub address: IpAddr,
    /// The instance that its URL names, if any.
    pub instance: Option<String>,
}

/// rmcp's service for a request handler.
type Service<H> = StreamableHttpService<H, NeverSessionManager>;

/// The MCP server of a node.
pub struct McpHttpServer<N: Node> {
    service: Service<Server<InProcessBackend<N>>>,
    /// Replaces `service` in the node that the conformance suite tests.
    #[cfg(feature = "testing")]
    with_fixtures: Option<Service<WithFixtures<Server<InProcessBackend<N>>>>>,
    lost_responses: Arc<LostResponses>,
    cancellations: Cancellations,
    tool_set: ToolSet,
}

impl<N: Node> std::fmt::Debug for McpHttpServer<N> {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.debug_struct("McpHttpServer").field("tool_set", &self.tool_set).finish_non_exhaustive()
    }
}

impl<N: Node> McpHttpServer<N> {
    /// Creates the server of a node, which offers a set of tools.
    pub fn new(node: N, tool_set: ToolSet) -> Self {
        let node = Arc::new(node);
        let backend = InProcessBackend { node: Arc::clone(&node), process: Process::random() };
        let server = Server::new(backend, tool_set);
        let lost_responses = LostResponses::new(move |call| node.note_undelivered(&call));
        Self {
            #[cfg(feature = "testing")]
            with_fixtures: fixtures::are_on().then(|| service(WithFixtures(server.clone()))),
            service: service(server),
            lost_responses: Arc::new(lost_responses),
            cancellations: Cancellations::new(),
            tool_set,
        }
    }

    /// Handles a `POST`.
    ///
    /// The caller keeps the guard until the response is written. Dropping this future or the guard
    /// earlier means that the response was lost.
    #[boxed]
    pub async fn handle(
        &self,
        mut parts: Parts,
        body: &[u8],
        sender: Sender,
    ) -> (Response<Body>, DeliveryGuard) {
        let (mut guard, tracker) = DeliveryGuard::new(&self.lost_responses);
        let stateless = is_stateless(&parts.headers);
        let accepted_format = Format::accepted(&parts.headers);
        let message = match jsonrpc::parse(body, self.tool_set, stateless) {
            Parsed::Message(message) => message,
            Parsed::Replies(replies) => {
                return (
                    into_format(accepted_format, reply_with(replies, body, stateless)).await,
                    guard,
                );
            }
        };
        let request_id = if let JsonRpcMessage::Request(request) = &*message {
            Some(request.id.clone())
        } else {
            None
        };
        let id = json!(request_id);
        if accepted_format.is_some() {
            parts.headers.insert(ACCEPT, ACCEPTED);
        }
        if let Some(read) = self.cancellations.cancel(&sender, &message) {
            self.lost_responses.report_undelivered(read);
        }
        let cancellation = self.cancellations.track(&sender, &message);
        parts.extensions.insert(sender.clone());
        parts.extensions.insert(tracker);
        // Serialized again, so that rmcp handles exactly what was checked.
        let body = serde_json::to_vec::<ClientJsonRpcMessage>(&message).unwrap_or_default();
        let request = http::Request::from_parts(parts, Full::new(Bytes::from(body)));
        let responding = Box::pin(self.respond(request));
        let response = match cancellation {
            Some(cancellation) => tokio::select! {
                response = responding => response,
                () = cancellation.wait() => {
                    // Dropping the first guard ends the call, and keeps its messages unread.
                    guard = DeliveryGuard::new(&self.lost_responses).0;
                    let text = "cancelled by the client";
                    let error = jsonrpc::error(&id, ErrorCode::INTERNAL_ERROR, text);
                    json_response(StatusCode::OK, &error)
                }
            },
            None => responding.await,
        };
        if let Some((request_id, read)) = request_id.zip(guard.read()) {
            self.cancellations.note_answered(sender, request_id, read);
        }
        (into_format(accepted_format, with_our_errors(response, &id).await).await, guard)
    }

    async fn respond(&self, request: http::Request<Full<Bytes>>) -> Response<Body> {
        #[cfg(feature = "testing")]
        if let Some(service) = &self.with_fixtures {
            return Box::pin(service.handle(request)).await;
        }
        self.service.handle(request).await
    }
}

/// Creates a service without sessions.
fn service<H: ServerHandler + Clone>(handler: H) -> Service<H> {
    // rmcp's own checks of Host and Origin know only fixed names. The node's guard knows every
    // address, and checks the token too.
    let config = StreamableHttpServerConfig::default()
        .with_legacy_session_mode(false)
        .with_json_response(true)
        .with_sse_retry(None)
        .with_max_request_body_bytes(limits::CALL_BYTES_MAX)
        .disable_allowed_hosts()
        .disable_allowed_origins();
    let sessions = Arc::new(NeverSessionManager::default());
    StreamableHttpService::new(move || Ok(handler.clone()), sessions, config)
}

/// Returns the response to a body over the limit.
pub fn body_too_large() -> Response<Body> {
    let bytes_max = limits::CALL_BYTES_MAX;
    let text = format!("message is over {bytes_max} bytes: send less in one request");
    let error = jsonrpc::error(&Value::Null, ErrorCode::INVALID_REQUEST, &text);
    json_response(StatusCode::PAYLOAD_TOO_LARGE, &error)
}

/// Returns the response to a body that did not arrive completely.
pub fn body_incomplete() -> Response<Body> {
    let text = "parse error: the body did not arrive completely; send it again";
    let error = jsonrpc::error(&Value::Null, ErrorCode::PARSE_ERROR, text);
    json_response(StatusCode::BAD_REQUEST, &error)
}

fn is_stateless(headers: &HeaderMap) -> bool {
    let version = headers.get(VERSION_HEADER).and_then(|value| value.to_str().ok());
    version.is_some_and(|version| version >= ProtocolVersion::V_2026_07_28.as_str())
}

/// The format of a response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Format {
    Json,
    /// A stream of one event, for clients that read nothing else.
    Events,
}

impl Format {
    /// Returns the format that a client accepts; `None` if it accepts neither.
    fn accepted(headers: &HeaderMap) -> Option<Self> {
        let kinds: Vec<&str> = headers
            .get_all(ACCEPT)
            .iter()
            .flat_map(|value| value.to_str().unwrap_or_default().split(','))
            .map(|kind| kind.split(';').next().unwrap_or_default().trim())
            .collect();
        let names = |kind: &str| kinds.iter().any(|named| named.eq_ignore_ascii_case(kind));
        if kinds.is_empty() || [JSON, "application/*", "*/*"].into_iter().any(names) {
            Some(Self::Json)
        } else {
            names(EVENT_STREAM).then_some(Self::Events)
        }
    }
}

/// Converts a JSON response to the format that its client accepts.
async fn into_format(accepted_format: Option<Format>, response: Response<Body>) -> Response<Body> {
    if accepted_format != Some(Format::Events) || !is_json(&response) {
        return response;
    }
    let (mut parts, body) = response.into_parts();
    let Ok(json) = body.collect().await;
    // JSON from here has no line breaks, so it is one line of an event.
    let event = [b"event: message\ndata: ", &*json.to_bytes(), b"\n\n"].concat();
    parts.headers.remove(CONTENT_LENGTH);
    parts.headers.insert(CONTENT_TYPE, HeaderValue::from_static(EVENT_STREAM));
    Response::from_parts(parts, Full::new(Bytes::from(event)).boxed())
}

fn is_json(response: &Response<Body>) -> bool {
    let kind = response.headers().get(CONTENT_TYPE).and_then(|value| value.to_str().ok());
    kind.is_some_and(|kind| kind.starts_with(JSON))
}

/// Returns the response to a body that is not for rmcp.
fn reply_with(mut replies: Vec<Value>, body: &[u8], stateless: bool) -> Response<Body> {
    if replies.is_empty() {
        if body.trim_ascii().is_empty() {
            let text = "parse error: the body is empty; give one JSON-RPC message at a time";
            let error = jsonrpc::error(&Value::Null, ErrorCode::PARSE_ERROR, text);
            return json_response(StatusCode::BAD_REQUEST, &error);
        }
        // Notifications and responses get no reply.
        return empty_response(StatusCode::ACCEPTED);
    }
    let reply = if replies.len() == 1 { replies.remove(0) } else { Value::Array(replies) };
    let status = if has_code(&reply, ErrorCode::METHOD_NOT_FOUND) && stateless {
        StatusCode::NOT_FOUND
    } else if has_code(&reply, ErrorCode::METHOD_NOT_FOUND)
        || has_code(&reply, ErrorCode::INVALID_PARAMS)
    {
        // The request could be read, so its client expects a JSON-RPC response, not an HTTP error.
        StatusCode::OK
    } else {
        StatusCode::BAD_REQUEST
    };
    json_response(status, &reply)
}

/// Turns rmcp's errors into JSON-RPC errors with the same texts as over stdio, under the id of the
/// request.
async fn with_our_errors(response: Response<Body>, id: &Value) -> Response<Body> {
    let is_json = is_json(&response);
    let failed = response.status().is_client_error() || response.status().is_server_error();
    if !is_json && !failed {
        return response;
    }
    let (parts, body) = response.into_parts();
    let Ok(collected) = body.collect().await;
    let bytes = collected.to_bytes();
    if !is_json {
        // rmcp reports invalid headers as plain text.
        let text: String = String::from_utf8_lossy(&bytes).chars().take(512).collect();
        let text = format!("invalid request: {text}");
        let error = jsonrpc::error(id, ErrorCode::INVALID_REQUEST, &text);
        let mut response = json_response(parts.status, &error);
        if let Some(allow) = parts.headers.get(http::header::ALLOW) {
            response.headers_mut().insert(http::header::ALLOW, allow.clone());
        }
        return response;
    }
    let mut reply: Value = match serde_json::from_slice(&bytes) {
        Ok(reply) if has_code(&reply, ErrorCode::METHOD_NOT_FOUND) => reply,
        Ok(_) | Err(_) => return Response::from_parts(parts, Full::new(bytes).boxed()),
    };
    if let Some(message) = reply.pointer_mut("/error/message") {
        // rmcp gives only the method's name.
        *message = json!(jsonrpc::method_not_found(message.as_str().unwrap_or_default()));
    }
    json_response(parts.status, &reply)
}

fn has_code(reply: &Value, code: ErrorCode) -> bool {
    reply.pointer("/error/code").and_then(Value::as_i64) == Some(i64::from(code.0))
}

fn json_response(status: StatusCode, body: &Value) -> Response<Body> {
    let mut response = Response::new(Full::new(Bytes::from(body.to_string())).boxed());
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    response
}

fn empty_response(status: StatusCode) -> Response<Body> {
    let mut response = Response::new(Full::default().boxed());
    *response.status_mut() = status;
    response
}

/// The backend that executes calls on the node in this process.
struct InProcessBackend<N> {
    node: Arc<N>,
    process: Process,
}

impl<N: Node> InProcessBackend<N> {
    /// Returns the id of the calling instance, and whether the client chose that id.
    fn instance(
        tool: &str,
        meta: &Map<String, Value>,
        sender: &Sender,
        client: Option<&str>,
    ) -> Result<(String, bool), ApiError> {
        let invalid = |violation| ApiError::invalid_arguments(tool, violation);
        if let Some(given) = meta.get(caller::INSTANCE_ID) {
            let id = given.as_str().unwrap_or_default();
            ids::check_instance("_meta.instanceId", id).map_err(invalid)?;
            return Ok((id.to_owned(), true));
        }
        match &sender.instance {
            Some(id) => {
                ids::check_instance("instance of the URL", id).map_err(invalid)?;
                Ok((id.clone(), true))
            }
            None => Ok((caller::http_instance_id(sender.address, client), false)),
        }
    }
}

impl<N: Node> Backend for InProcessBackend<N> {
    fn build_call(
        &self,
        tool: &str,
        arguments: Map<String, Value>,
        context: &RequestContext<RoleServer>,
    ) -> Result<ToolCall, ApiError> {
        let sender = from_request::<Sender>(context)?;
        let claim = caller::claim(&context.meta);
        // In the older protocol only the handshake names the client, and that may have gone to
        // another node.
        let client = context.meta.client_info().map(|info| info.name);
        let has_idempotency_key = context.meta.contains_key(caller::IDEMPOTENCY_KEY);
        let request_id = caller::request_id(tool, &context.meta, claim.call_id)?;
        let (instance_id, instance_given) =
            Self::instance(tool, &context.meta, sender, client.as_deref())?;
        let mut call = ToolCall {
            tool: tool.to_owned(),
            args: Value::Object(arguments),
            instance_id: Some(instance_id),
            instance_given,
            caller: claim.caller,
            conversation: claim.conversation,
            subagent: claim.subagent,
            request_id,
            request_id_is_optional: !has_idempotency_key,
            client_name: client,
            ..ToolCall::default()
        };
        let tracker = from_request::<DeliveryTracker>(context)?;
        if server::marks_as_read(tool) {
            // Lost messages are delivered again anyway, so the call needs no id.
            tracker.expect_messages(&call);
            return Ok(call);
        }
        // A read can simply be repeated, so it needs no id.
        let is_read = catalog::find(tool).is_some_and(|spec| spec.hints.read_only);
        if call.request_id.is_none() && !is_read {
            let key = lost_responses::call_key(&call);
            let id = tracker.assign_request_id(key, || self.process.next_request_id());
            let gone = || ApiError::internal("the client has disconnected; nothing was done");
            call.request_id = Some(id.ok_or_else(gone)?);
        }
        Ok(call)
    }

    async fn execute(
        &self,
        call: ToolCall,
        _purpose: Purpose,
        context: &RequestContext<RoleServer>,
    ) -> Result<Map<String, Value>, ApiError> {
        let from = from_request::<Sender>(context)?.address;
        let tracker = from_request::<DeliveryTracker>(context)?;
        // rmcp finishes a call whose client has gone, and a wait would then take its messages.
        let waits = !waiting::duration(&call).is_zero();
        let outcome = tokio::select! {
            biased;
            () = tracker.ended(), if waits => Err(ApiError::internal("the client has gone")),
            outcome = self.node.call(call, from) => outcome,
        };
        if outcome.as_ref().is_err_and(|error| error.code.is_retryable()) {
            tracker.keep_for_retry();
        }
        outcome
    }

    /// Over HTTP, the [`DeliveryGuard`] notices a closed connection, and [`Cancellations`] a
    /// notification, even after the call has ended.
    async fn report_cancelled(&self, _call: ToolCall) {}
}

/// Returns what [`McpHttpServer::handle`] attached to a request.
fn from_request<T: Send + Sync + 'static>(
    context: &RequestContext<RoleServer>,
) -> Result<&T, ApiError> {
    let found = context.extensions.get::<Parts>().and_then(|parts| parts.extensions.get());
    found.ok_or_else(|| ApiError::internal("an HTTP request has lost its sender"))
}
