//! The HTTP interface: the tools, the cluster, and the node's health. axum's types stay in here.
//!
//! Every request passes the guard first, every error leaves in the JSON form of [`ApiError`], and
//! if a handler panics, the answer is a 500 and the node keeps running.

mod assets;
mod backup;
mod bodies;
mod browsers;
pub(crate) mod bus;
mod cluster;
mod coding;
mod conditions;
mod guard;
mod handout;
mod health;
mod hook;
mod inbox;
mod invites;
mod limit;
mod mcp;
pub(crate) mod node;
pub(crate) mod page;
mod phone;
mod program;
mod query;
mod quota;
mod ranges;
mod receipts;
mod respond;
pub(crate) mod socket;
mod spool;
mod tokenless;
mod tools;
mod workshops;

use std::any::Any;
use std::sync::Arc;

use axum::Router;
use axum::extract::{ConnectInfo, DefaultBodyLimit, Request, State};
use axum::http::{HeaderMap, Method, Uri};
use axum::middleware::{Next, from_fn_with_state, map_request};
use axum::response::{IntoResponse, Response};
use axum::routing::{delete, get, post};
use nexus_adapter::proof;
use nexus_contract::approvals::PATH_ASK;
use nexus_contract::browsers::PATH_BROWSERS;
use nexus_contract::catalog::ToolSet;
use nexus_contract::coding::{PATH_CODING, PATH_SOCKET};
use nexus_contract::http::{
    Body as _, PATH_BACKUP, PATH_CALL, PATH_CLUSTER, PATH_DIGEST, PATH_HEALTH, PATH_HOOK,
    PATH_INVITES, PATH_MCP, PATH_MEMBERS, PATH_METRICS, PATH_PEERS, PATH_PROJECTS, PATH_QUOTA,
    PATH_READY, PATH_RECEIPTS, PATH_STOP, PATH_TOOLS, PATH_WAIT, ToolCall,
};
use nexus_contract::limits::{BODY_BYTES_MAX, CALL_BYTES_MAX};
use nexus_contract::upgrade::{PATH_ARCHIVE, PATH_PROGRAM, PATH_RESTART};
use nexus_contract::workshops::PATH_WORKSHOPS;
use nexus_contract::{ApiError, ErrorCode};
use nexus_rt::Jobs;
use tower_http::catch_panic::CatchPanicLayer;

use crate::service::inbox::PATH_INBOX;
pub(crate) use bodies::Bodies;
pub(crate) use guard::Guard;
pub(crate) use handout::Handout;
pub(crate) use limit::Limiter;
use node::Node;
pub(crate) use page::Browsers;
pub(crate) use phone::Phones;
use respond::ErrorResponse;
use socket::ClientConnection;
pub(crate) use spool::Spool;

/// `DELETE` closes the LAN: the node listens on loopback only again.
pub(crate) const PATH_LAN: &str = "/api/lan";

/// How many bytes a path with its query may have: names and numbers are short. Beyond 64 KiB, hyper
/// itself refuses the request, without a message.
const URI_BYTES_MAX: usize = 4_096;

/// What all handlers share.
#[derive(Debug)]
pub(crate) struct Shared {
    /// The node.
    pub(crate) node: Arc<Node>,
    /// Decides which requests are let in.
    pub(crate) guard: Guard,
    /// Limits how often tools are called.
    pub(crate) limiter: Limiter,
    /// Limits hooks, which have a budget of their own, since a turn has many.
    pub(crate) hook_limiter: Limiter,
    /// Bounds the bodies of requests.
    pub(crate) bodies: Bodies,
    /// Keeps files until they are complete.
    pub(crate) spool: Spool,
    /// Hands the program out to machines that are invited.
    pub(crate) handout: Handout,
    /// Knows which browsers may see the pages.
    pub(crate) browsers: Browsers,
    /// Serves the pages to phones.
    pub(crate) phones: Phones,
    /// The tools that `/mcp` offers.
    pub(crate) set: ToolSet,
    /// Runs what outlives a request.
    pub(crate) jobs: Jobs,
}

/// Returns all routes.
pub(crate) fn router(shared: Arc<Shared>) -> Router {
    let mcp = mcp::Mcp::new(mcp::ThisNode(Arc::clone(&shared)), shared.set);
    let mcp = Router::new()
        .route(PATH_MCP, post(mcp::post).layer(DefaultBodyLimit::max(CALL_BYTES_MAX)))
        .with_state(Arc::new(mcp));
    let routes = Router::new()
        .merge(mcp)
        .route(PATH_CALL, post(tools::call).layer(DefaultBodyLimit::max(ToolCall::BYTES_MAX)))
        .route(PATH_HOOK, get(hook::status).post(hook::receive))
        .route(PATH_WAIT, post(hook::wait))
        .route(PATH_ASK, post(hook::ask))
        .route(PATH_TOOLS, get(tools::list))
        .route(PATH_PEERS, get(tools::peers))
        .route(PATH_INBOX, get(inbox::get))
        .route(PATH_RECEIPTS, get(receipts::list))
        .route(PATH_HEALTH, get(health::health))
        .route(PATH_READY, get(health::ready))
        .route(proof::PATH, get(health::proof))
        .route(PATH_METRICS, get(health::metrics))
        .route(PATH_CLUSTER, get(cluster::view))
        .route(PATH_DIGEST, get(cluster::digest))
        .route(&format!("{PATH_MEMBERS}/{{name}}"), delete(cluster::remove))
        .route(PATH_INVITES, get(invites::list).post(invites::make))
        .route(&format!("{PATH_INVITES}/{{id}}"), delete(invites::withdraw))
        .route(
            &format!("{PATH_PROJECTS}/{{id}}/assets/{{name}}"),
            get(assets::get).put(assets::put).delete(assets::delete),
        )
        .route(PATH_QUOTA, get(quota::view).put(quota::set))
        .route(PATH_BROWSERS, get(browsers::list).post(browsers::make))
        .route(&format!("{PATH_BROWSERS}/{{id}}"), delete(browsers::shut_out))
        .route(PATH_WORKSHOPS, get(workshops::list).post(workshops::set))
        .route(PATH_BACKUP, get(backup::get))
        .route(PATH_LAN, delete(invites::close_lan))
        .route(PATH_STOP, post(health::stop))
        .route(PATH_RESTART, post(program::restart))
        .route(PATH_PROGRAM, get(program::view))
        .route(PATH_ARCHIVE, get(program::archive))
        .merge(coding::routes())
        .merge(page::routes())
        .fallback(nowhere)
        .method_not_allowed_fallback(wrong_method)
        .layer(DefaultBodyLimit::max(BODY_BYTES_MAX))
        .layer(from_fn_with_state(Arc::clone(&shared), check_request))
        .layer(CatchPanicLayer::custom(|panic: Box<dyn Any + Send>| {
            ErrorResponse(panicked(&*panic)).into_response()
        }))
        .with_state(shared);
    // A layer of the routes themselves would run after a route was chosen.
    Router::new()
        .fallback_service(routes)
        .layer(map_request(without_final_slash))
        .layer(map_request(page::session_path::strip))
}

/// Removes slashes at the end of the path, which people add and no route has.
async fn without_final_slash(mut request: Request) -> Request {
    let path = request.uri().path().trim_end_matches('/');
    if path.is_empty() || path.len() == request.uri().path().len() {
        return request;
    }
    let query = request.uri().query().map(|query| format!("?{query}")).unwrap_or_default();
    let mut parts = request.uri().clone().into_parts();
    if let Ok(path) = format!("{path}{query}").parse() {
        parts.path_and_query = Some(path);
        // Its parts come from a URI, so they make one.
        *request.uri_mut() = Uri::from_parts(parts).unwrap_or_default();
    }
    request
}

/// Lets a request through or refuses it, and counts it either way.
async fn check_request(
    State(shared): State<Arc<Shared>>,
    ConnectInfo(client): ConnectInfo<ClientConnection>,
    mut request: Request,
    next: Next,
) -> Response {
    let (_active, peer) = (client.active.begin(), client.address);
    request.extensions_mut().insert(ConnectInfo(peer));
    request.extensions_mut().insert(page::IsPhone(client.is_phone));
    let known = known_path(request.uri());
    let allowed = if shared.node.is_stopping() {
        let text = "the node is stopping; call again once it is back";
        Err(ApiError::new(ErrorCode::Stopping, text).with_retry_after(1))
    } else if uri_bytes(request.uri()) > URI_BYTES_MAX {
        let text = format!(
            "path and query are over {URI_BYTES_MAX} bytes: put what is long into the body of a \
             POST"
        );
        Err(ApiError::new(ErrorCode::UriTooLong, text))
    } else if page::is_page(request.uri().path()) {
        shared.guard.check_page(request.headers(), client.is_phone)
    } else if client.is_phone {
        Err(ApiError::new(ErrorCode::NotFound, "only the pages for people are served here"))
    } else {
        shared.guard.check(request.method(), request.uri().path(), request.headers(), peer)
    };
    let (parts, body) = request.into_parts();
    let (body, unread) = shared.bodies.watch(&parts.headers, body);
    // The body of a PUT is a file, which goes to disk as it arrives.
    let is_file = parts.method == Method::PUT;
    let admitted = allowed
        .and_then(|()| if is_file { Ok(None) } else { shared.bodies.admit(&body).map(Some) });
    let response = match admitted {
        Ok(_room) => next.run(Request::from_parts(parts, body)).await,
        Err(error) => {
            drop(body);
            let lost = if error.code == ErrorCode::Unauthorized && parts.method == Method::GET {
                page::lost(&shared, &parts.headers, &parts.uri).await
            } else {
                None
            };
            lost.unwrap_or_else(|| ErrorResponse(error).into_response())
        }
    };
    shared.bodies.drain_unread(unread);
    let status = response.status().as_u16().to_string();
    metrics::counter!("nexus_http_requests_total", "path" => known, "status" => status)
        .increment(1);
    response
}

fn uri_bytes(uri: &Uri) -> usize {
    uri.path_and_query().map_or(0, |whole| whole.as_str().len())
}

/// Returns the name of a path for metrics. Paths that callers make up are all counted as one, or
/// there would be a metric for each.
fn known_path(uri: &Uri) -> &'static str {
    let path = uri.path();
    [
        PATH_CALL,
        PATH_MCP,
        PATH_HOOK,
        PATH_WAIT,
        PATH_ASK,
        PATH_TOOLS,
        PATH_HEALTH,
        PATH_READY,
        proof::PATH,
        PATH_METRICS,
        PATH_PEERS,
        PATH_RECEIPTS,
        PATH_INBOX,
        PATH_CLUSTER,
        PATH_DIGEST,
        PATH_MEMBERS,
        PATH_INVITES,
        PATH_PROJECTS,
        PATH_QUOTA,
        PATH_BACKUP,
        PATH_LAN,
        PATH_STOP,
        PATH_RESTART,
        PATH_ARCHIVE,
        PATH_PROGRAM,
        PATH_BROWSERS,
        PATH_CODING,
        PATH_SOCKET,
        PATH_WORKSHOPS,
    ]
    .into_iter()
    .find(|known| path == *known || path.strip_prefix(known).is_some_and(|r| r.starts_with('/')))
    .unwrap_or(if page::is_page(path) { "pages" } else { "other" })
}

/// Answers where nothing is served: a browser with a page, a program with an error.
async fn nowhere(
    State(shared): State<Arc<Shared>>,
    headers: HeaderMap,
    method: Method,
    uri: Uri,
) -> Response {
    let is_page = page::is_page(uri.path());
    let page = if is_page { page::lost(&shared, &headers, &uri).await } else { None };
    page.unwrap_or_else(|| unknown_path(&method, &uri).into_response())
}

fn unknown_path(method: &Method, uri: &Uri) -> ErrorResponse {
    let path: String = uri.path().chars().take(128).collect();
    ErrorResponse(ApiError::new(
        ErrorCode::NotFound,
        format!("{method} {path} is not served here; tools are called by POST {PATH_CALL}"),
    ))
}

async fn wrong_method(method: Method, uri: Uri) -> ErrorResponse {
    let path: String = uri.path().chars().take(128).collect();
    ErrorResponse(ApiError::new(
        ErrorCode::MethodNotAllowed,
        format!("{path} does not take {method}; the Allow header says what it takes"),
    ))
}

/// Logs the message of a panic in a handler, and returns the error for its caller.
fn panicked(panic: &(dyn Any + Send)) -> ApiError {
    let message = panic.downcast_ref::<&str>().copied();
    let message = message.or_else(|| panic.downcast_ref::<String>().map(String::as_str));
    tracing::error!(
        "a request handler panicked: {}",
        message.unwrap_or("a value that is not text")
    );
    let text = "a bug in nexus interrupted the request; it may or may not have been done: check \
                before you repeat it, and report the node's log";
    ApiError::internal(text)
}

#[cfg(test)]
mod tests;
