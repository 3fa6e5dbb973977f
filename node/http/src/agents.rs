//! The API for agent tokens, which the Unix socket and the TLS listener serve.
//!
//! It has a router of its own, so a route of the main API is refused here unless it is added. Every
//! request needs an agent token; the node's token is not accepted. `nexus_node_core::agent_tokens`
//! decides as whom a request acts. `relay` passes it on if this node lacks the key of the token's
//! direct messages.

mod listeners;
mod relay;
mod task_code;

use std::any::Any;
use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::{Arc, Mutex};

use axum::body::{Body, Bytes, to_bytes};
use axum::extract::rejection::BytesRejection;
use axum::extract::{ConnectInfo, DefaultBodyLimit, Request, State};
use axum::http::header::{AUTHORIZATION, CONNECTION};
use axum::http::{HeaderMap, HeaderValue, Method, Uri};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse as _, Response};
use axum::routing::{get, post};
use axum::{Extension, Json, Router};
use nexus_contract::approvals::{AskAnswer, PATH_ASK};
use nexus_contract::catalog::ToolSet;
use nexus_contract::hook::{HookAnswer, HookCall, WaitAnswer, WaitCall};
use nexus_contract::http::{
    AgentNodes, Body as _, Done, Health, PATH_CALL, PATH_HEALTH, PATH_HOOK, PATH_MCP, PATH_NODES,
    PATH_READINGS, PATH_TOOLS, PATH_WAIT, PrintedReadings, ToolAnswer, ToolCall, ToolList,
};
use nexus_contract::limits::{BODY_BYTES_MAX, CALL_BYTES_MAX};
use nexus_contract::tokens::PATH_TASK_CODE;
use nexus_contract::{ApiError, CONTRACT_VERSION, ErrorCode, Reason, ToolSpec};
use nexus_node_admin::tokens;
use nexus_node_config::Config;
use nexus_node_core::Context;
use nexus_node_core::agent_tokens::{Bearer, Channel};
use tokio::time::Instant;
use tower_http::catch_panic::CatchPanicLayer;

use crate::mcp::{self, Mcp, ThisNode};
use crate::respond::{ErrorResponse, panicked, parse_body};
use crate::socket::ClientConnection;
use crate::{BodyLimits, Limiter, Shared, guard, health, hook, readings};

/// The rate of a token as a multiple of a caller's. All of its agents share it, for calls and
/// hooks.
const CALLERS_PER_TOKEN: u32 = 5;

/// The paths that one node must serve for a client, because they share the state of its agents.
const RELAYED_PATHS: [&str; 5] = [PATH_CALL, PATH_MCP, PATH_HOOK, PATH_WAIT, PATH_READINGS];

type Answer<T> = Result<Json<T>, ErrorResponse>;

/// Serves the clients of agent tokens.
#[derive(Debug)]
pub struct AgentServer {
    shared: Arc<Shared>,
    /// The port of the TLS listener; 0 for any.
    port: u16,
    /// Limits each token, which could otherwise evade the limit of a caller with new ids.
    limiter: Limiter,
    /// A budget apart from that of the main API, which a token therefore cannot use up.
    bodies: BodyLimits,
    transfers: task_code::Transfers,
    /// The MCP server of each token, by its key. A server remembers its lost responses.
    mcp_servers: Mutex<BTreeMap<String, (Bearer, Arc<Mcp>)>>,
}

impl AgentServer {
    /// Creates the server. Nothing listens until [`Self::run`] finds a token.
    pub fn new(shared: Arc<Shared>, config: &Config) -> Arc<Self> {
        let [rate, burst] = [config.rate_limit, config.rate_burst]
            .map(|limit| limit.saturating_mul(CALLERS_PER_TOKEN));
        Arc::new(Self {
            port: config.agent_port,
            limiter: Limiter::new(rate, burst),
            bodies: BodyLimits::new(shared.jobs.clone()),
            transfers: task_code::Transfers::new(),
            mcp_servers: Mutex::default(),
            shared,
        })
    }

    fn context(&self) -> &Context {
        &self.shared.node.context
    }

    fn router(self: &Arc<Self>, channel: Channel) -> Router {
        task_code::routes()
            .route(PATH_CALL, post(call).layer(DefaultBodyLimit::max(ToolCall::BYTES_MAX)))
            .route(PATH_MCP, post(serve_mcp).layer(DefaultBodyLimit::max(CALL_BYTES_MAX)))
            .route(PATH_HOOK, post(report_hook))
            .route(PATH_WAIT, post(wait))
            .route(PATH_ASK, post(ask))
            .route(PATH_READINGS, post(report_readings))
            .route(PATH_TOOLS, get(list_tools))
            .route(PATH_NODES, get(list_nodes))
            .route(PATH_HEALTH, get(show_health))
            .fallback(refuse_route)
            .method_not_allowed_fallback(refuse_method)
            .layer(DefaultBodyLimit::max(BODY_BYTES_MAX))
            .layer(from_fn_with_state((Arc::clone(self), channel), check_request))
            .layer(CatchPanicLayer::custom(|panic: Box<dyn Any + Send>| {
                ErrorResponse(panicked(&*panic)).into_response()
            }))
            .with_state(Arc::clone(self))
    }

    /// Returns the holder of a request's token, if that token may make a request now.
    async fn authorize(
        &self,
        channel: Channel,
        path: &str,
        headers: &HeaderMap,
    ) -> Result<Bearer, ApiError> {
        if self.shared.node.is_stopping() {
            let text = "the node is stopping; use another node, or call again once it is back";
            return Err(ApiError::new(ErrorCode::Stopping, text).with_retry_after(1));
        }
        let context = self.context();
        let bearer = Bearer::authenticate(context, secret_of(headers), channel).await?;
        // Each idle waiter checks the node's health, which must not use up the rate for calls.
        if path != PATH_HEALTH {
            self.limiter.take(bearer.key(), Ipv4Addr::LOCALHOST.into())?;
        }
        match path {
            // These help a client to find a node that has a quorum.
            PATH_HEALTH | PATH_NODES => {}
            PATH_HOOK => bearer.confirm_if_cut_off(context).await?,
            _ => bearer.confirm(context).await?,
        }
        Ok(bearer)
    }

    /// Runs a request, unless its token ends before the response is ready.
    async fn serve(
        &self,
        channel: Channel,
        client: &ClientConnection,
        request: Request,
        next: Next,
    ) -> Result<Response, ApiError> {
        let (mut parts, body) = request.into_parts();
        let bearer = self.authorize(channel, parts.uri.path(), &parts.headers).await?;
        client.mark_authenticated();
        let _room = self.bodies.admit(&body)?;
        parts.extensions.insert(bearer.clone());
        let response = tokio::select! {
            biased;
            error = bearer.ended(self.context()) => return Err(error),
            response = self.route(&bearer, Request::from_parts(parts, body), next) => response?,
        };
        bearer.check(self.context())?;
        Ok(response)
    }

    /// Runs a request on a machine that has the key of its token's direct messages, or else here.
    async fn route(
        &self,
        bearer: &Bearer,
        request: Request,
        next: Next,
    ) -> Result<Response, ApiError> {
        let context = self.context();
        let Some(hosts) = bearer.hosts_with_key(context)? else {
            return Ok(next.run(request).await);
        };
        let (parts, mut body) = request.into_parts();
        if parts.extensions.get::<relay::Relayed>().is_some() {
            return Ok(relay::LACKS_KEY.into_response());
        }

        let path = parts.uri.path();
        let is_relayed = parts.method == Method::POST && RELAYED_PATHS.contains(&path);
        if is_relayed && !hosts.is_empty() {
            let bytes = to_bytes(body, CALL_BYTES_MAX).await.map_err(|_error| {
                let text = format!("body is incomplete, or over {CALL_BYTES_MAX} bytes: send less");
                ApiError::new(ErrorCode::TooLarge, text)
            })?;
            let forwarding = Box::pin(relay::forward(context, &hosts, &parts, &bytes));
            if let Some(response) = forwarding.await? {
                return Ok(response);
            }
            body = Body::from(bytes);
        }

        if is_relayed || (path.starts_with(PATH_TASK_CODE) && path.contains("/push/")) {
            bearer.host_here(context, secret_of(&parts.headers)).await?;
        }
        Ok(next.run(Request::from_parts(parts, body)).await)
    }

    fn mcp_server(&self, bearer: Bearer) -> Arc<Mcp> {
        let mut servers = nexus_rt::lock(&self.mcp_servers);
        if let Some((_, server)) = servers.get(bearer.key()) {
            return Arc::clone(server);
        }
        servers.retain(|_, (known, _)| known.check(self.context()).is_ok());
        let node = ThisNode { shared: Arc::clone(&self.shared), bearer: Some(bearer.clone()) };
        let is_core = self.shared.set == ToolSet::Core;
        let set = if is_core { ToolSet::Core } else { ToolSet::AgentToken };
        let server = Arc::new(Mcp::new(node, set));
        servers.insert(bearer.key().to_owned(), (bearer, Arc::clone(&server)));
        server
    }
}

/// Returns the secret that a request shows; empty if it has none.
fn secret_of(headers: &HeaderMap) -> &str {
    let given = headers.get(AUTHORIZATION).and_then(|value| value.to_str().ok());
    given.and_then(guard::bearer_token).unwrap_or_default()
}

/// Serves a request after its checks, and counts it in the metrics.
async fn check_request(
    State((server, channel)): State<(Arc<AgentServer>, Channel)>,
    ConnectInfo(client): ConnectInfo<ClientConnection>,
    request: Request,
    next: Next,
) -> Response {
    let _active = client.active.begin();
    let (parts, body) = request.into_parts();
    let (body, unread) = server.bodies.watch(&parts.headers, body);
    let served =
        Box::pin(server.serve(channel, &client, Request::from_parts(parts, body), next)).await;
    server.bodies.drain_unread(unread);
    let response = served.unwrap_or_else(|error| {
        let is_stranger = error.code == ErrorCode::Unauthorized;
        let mut response = ErrorResponse(error).into_response();
        if is_stranger {
            // The number of connections is limited.
            response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
        }
        response
    });
    let status = response.status().as_u16().to_string();
    metrics::counter!("nexus_http_requests_total", "path" => "agent_token", "status" => status)
        .increment(1);
    response
}

async fn call(
    State(server): State<Arc<AgentServer>>,
    ConnectInfo(client): ConnectInfo<ClientConnection>,
    Extension(bearer): Extension<Bearer>,
    body: Result<Bytes, BytesRejection>,
) -> Answer<ToolAnswer> {
    let call: ToolCall = parse_body(body)?;
    let result = server.shared.call_as(call, client.address.ip(), Some(&bearer)).await?;
    Ok(Json(ToolAnswer::new(result)))
}

async fn serve_mcp(
    State(server): State<Arc<AgentServer>>,
    client: ConnectInfo<ClientConnection>,
    Extension(bearer): Extension<Bearer>,
    request: Request,
) -> Response {
    mcp::post(State(server.mcp_server(bearer)), client, request).await
}

async fn report_hook(
    State(server): State<Arc<AgentServer>>,
    ConnectInfo(client): ConnectInfo<ClientConnection>,
    Extension(bearer): Extension<Bearer>,
    body: Result<Bytes, BytesRejection>,
) -> Answer<HookAnswer> {
    let since = Instant::now();
    let call: HookCall = parse_body(body)?;
    let Some(event) = bearer.admit_hook(server.context(), call).await? else {
        return Ok(Json(HookAnswer::default()));
    };
    // Only the session of a run is one of this machine's, with approvals and interrupts.
    let sender = hook::Sender { address: client.address.ip(), owns_session: bearer.is_run() };
    Ok(Json(hook::answer(&server.shared, event, &sender, since)?))
}

async fn wait(
    State(server): State<Arc<AgentServer>>,
    Extension(bearer): Extension<Bearer>,
    body: Result<Bytes, BytesRejection>,
) -> Answer<WaitAnswer> {
    let node = &server.shared.node;
    let call: WaitCall = parse_body(body)?;
    let (call, arrived) = bearer.admit_wait(&node.context, call).await?;
    if let Some(id) = arrived {
        node.delivery.note_arrival(&id);
    }
    tokio::select! {
        answer = node.delivery.wait(call) => Ok(Json(answer?)),
        // No news reaches a node without a quorum, so the client has to wait elsewhere.
        error = bearer.cut_off(&node.context) => Err(ErrorResponse(error)),
        // The client's next poll is relayed, and gets the direct messages that have waited.
        () = bearer.wait_for_host_with_key(&node.context) => Ok(Json(WaitAnswer::default())),
        () = node.wait_for_stop() => Ok(Json(WaitAnswer::default())),
    }
}

/// Leaves a permission dialog to the agent's own terminal: nobody can answer it through nexus.
async fn ask(_body: Result<Bytes, BytesRejection>) -> Json<AskAnswer> {
    Json(AskAnswer { ended: true, ..AskAnswer::default() })
}

async fn report_readings(
    State(server): State<Arc<AgentServer>>,
    ConnectInfo(client): ConnectInfo<ClientConnection>,
    Extension(bearer): Extension<Bearer>,
    body: Result<Bytes, BytesRejection>,
) -> Answer<Done> {
    let mut printed: PrintedReadings = parse_body(body)?;
    printed.reader = bearer.conversation(server.context(), &printed.reader)?;
    Ok(Json(readings::record(&server.shared, &printed, client.address.ip())?))
}

async fn list_tools() -> Json<ToolList> {
    let tools = ToolSet::AgentToken.tools().map(ToolSpec::listed).collect();
    Json(ToolList { contract_version: CONTRACT_VERSION, tools })
}

async fn list_nodes(
    State(server): State<Arc<AgentServer>>,
    Extension(bearer): Extension<Bearer>,
) -> Answer<AgentNodes> {
    if !bearer.allows_lan() {
        return Ok(Json(AgentNodes::default()));
    }
    let context = server.context();
    let host = bearer.hosts_with_key(context)?.into_iter().flatten().next();
    let preferred = host.map(|host| tokens::address_of(context, host)).transpose()?.flatten();
    Ok(Json(AgentNodes { addresses: tokens::addresses(context)?, preferred }))
}

async fn show_health(State(server): State<Arc<AgentServer>>) -> Json<Health> {
    health::health(State(Arc::clone(&server.shared))).await
}

async fn refuse_route(method: Method, uri: Uri) -> ErrorResponse {
    let text = format!(
        "an agent token cannot use {method} {:.128}: it calls tools by POST {PATH_CALL}",
        uri.path()
    );
    ErrorResponse(ApiError::because(Reason::NotAllowed, text))
}

async fn refuse_method(method: Method, uri: Uri) -> ErrorResponse {
    let text = format!("{:.128} does not take {method} from an agent token", uri.path());
    ErrorResponse(ApiError::new(ErrorCode::MethodNotAllowed, text))
}
