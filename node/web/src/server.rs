//! The HTTP server: the API and the web UI behind the checks that every request passes.
//!
//! Every error leaves as JSON in the form of [`ApiError`]. If a handler panics, the answer is a 500
//! and the node keeps running.

use std::convert::Infallible;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::task::{Context, Poll};

use axum::Router;
use axum::extract::connect_info::IntoMakeServiceWithConnectInfo;
use axum::extract::{ConnectInfo, DefaultBodyLimit, Request, State};
use axum::http::{HeaderMap, Method, Uri};
use axum::response::{IntoResponse as _, Response};
use futures::FutureExt as _;
use futures::future::BoxFuture;
use nexus_adapter::proof;
use nexus_contract::approvals::PATH_ASK;
use nexus_contract::board::PATH_TASKS;
use nexus_contract::browsers::PATH_BROWSERS;
use nexus_contract::coding::{PATH_CODING, PATH_SOCKET};
use nexus_contract::consent::PATH_CONSENT;
use nexus_contract::directory::PATH_DIRECTORY;
use nexus_contract::documents::PATH_DOCUMENTS;
use nexus_contract::http::{
    PATH_BACKUP, PATH_CALL, PATH_CLUSTER, PATH_DIGEST, PATH_HEALTH, PATH_HOOK, PATH_INVITES,
    PATH_LAN, PATH_MCP, PATH_MEMBERS, PATH_METRICS, PATH_PEERS, PATH_PROJECTS, PATH_QUOTA,
    PATH_READINGS, PATH_READY, PATH_RECEIPTS, PATH_STOP, PATH_TOOLS, PATH_WAIT,
};
use nexus_contract::inbox::{PATH_INBOX, PATH_MESSAGES};
use nexus_contract::limits::BODY_BYTES_MAX;
use nexus_contract::maintenance::PATH_RETENTION;
use nexus_contract::notifications::{PATH_DESKTOP, PATH_NOTIFICATION_TEST, PATH_NOTIFICATIONS};
use nexus_contract::search::PATH_SEARCH_ALL;
use nexus_contract::tokens::PATH_TOKENS;
use nexus_contract::upgrade::{PATH_ARCHIVE, PATH_PROGRAM, PATH_RESTART, PATH_ROLLOUT};
use nexus_contract::workers::PATH_WORKERS;
use nexus_contract::{ApiError, ErrorCode, Reason};
use nexus_node_http::respond::{ErrorResponse, panicked};
use nexus_node_http::route_table::{INTERNAL, Route, Routes};
use nexus_node_http::socket::ClientConnection;
use tower::{Service, ServiceExt as _};

use crate::notifications::api as notifications;
use crate::strings::Language;
use crate::{WebUi, logins};

/// The maximum length of a path with its query. Beyond 64 KiB, hyper itself refuses the request,
/// without a message.
const URI_BYTES_MAX: usize = 4_096;

/// Returns the part of the API that needs the web UI's state.
fn api_routes() -> Routes<Arc<WebUi>> {
    Routes::default()
        .get(PATH_BROWSERS, logins::list, INTERNAL)
        .post(PATH_BROWSERS, logins::create, INTERNAL)
        .delete(&format!("{PATH_BROWSERS}/{{id}}"), logins::revoke, INTERNAL)
        .get(
            PATH_NOTIFICATIONS,
            notifications::list,
            "List a person's notification targets (`by=person:NAME`)",
        )
        .post(
            PATH_NOTIFICATIONS,
            notifications::add,
            "Add a webhook or a command as a notification target",
        )
        .delete(
            &format!("{PATH_NOTIFICATIONS}/{{id}}"),
            notifications::remove,
            "Remove a notification target (`by=person:NAME`)",
        )
        .post(PATH_NOTIFICATION_TEST, notifications::test, "Send a test notification")
        .post(
            PATH_DESKTOP,
            notifications::set_desktop,
            "Turn this machine's desktop notifications on or off",
        )
}

/// Describes all routes of the API.
pub fn listing() -> Vec<Route> {
    [nexus_node_http::listing(), api_routes().listing].concat()
}

/// The service of a listener. It is no [`Router`], because that would route each request twice.
#[derive(Clone, Debug)]
pub struct Server {
    web: Arc<WebUi>,
    routes: Router,
}

impl Server {
    /// Creates the service.
    pub fn new(web: Arc<WebUi>) -> Self {
        let routes = nexus_node_http::routes(Arc::clone(&web.api))
            .with_state(())
            .merge(api_routes().router)
            .merge(crate::routes())
            .fallback(fallback)
            .method_not_allowed_fallback(wrong_method)
            .with_state(Arc::clone(&web));
        Self { web, routes }
    }

    /// Returns the form that `axum::serve` takes.
    pub fn for_listener(self) -> IntoMakeServiceWithConnectInfo<Self, ClientConnection> {
        axum::ServiceExt::into_make_service_with_connect_info(self)
    }
}

impl Service<Request> for Server {
    type Response = Response;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Response, Infallible>>;

    fn poll_ready(&mut self, _context: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request) -> Self::Future {
        Box::pin(serve(Arc::clone(&self.web), self.routes.clone(), request))
    }
}

/// Does everything that all requests share, and then routes the request.
///
/// These steps are not layers, because axum clones and boxes all inner layers in each layer of each
/// request. Also, a layer of the routes would see the path only after a route was chosen.
async fn serve(web: Arc<WebUi>, routes: Router, request: Request) -> Result<Response, Infallible> {
    let mut request = without_final_slash(crate::session_path::strip(request));
    // The layer of a single route overrides this limit.
    DefaultBodyLimit::max(BODY_BYTES_MAX).apply(&mut request);
    let served = Language::of(request.headers()).scope(check_request(web, routes, request));
    let outcome = AssertUnwindSafe(served).catch_unwind().await;
    Ok(outcome.unwrap_or_else(|panic| ErrorResponse(panicked(&*panic)).into_response()))
}

/// Removes slashes at the end of the path, which people add and no route has.
fn without_final_slash(mut request: Request) -> Request {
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

/// Authorizes a request, admits its body, passes it to its route, and counts it in the metrics.
async fn check_request(web: Arc<WebUi>, routes: Router, mut request: Request) -> Response {
    let client = request.extensions().get::<ConnectInfo<ClientConnection>>().cloned();
    let Some(ConnectInfo(client)) = client else {
        let error = ApiError::internal("the listener gave no connection info");
        return ErrorResponse(error).into_response();
    };
    let _active = client.active.begin();
    let peer = client.address;
    request.extensions_mut().insert(ConnectInfo(peer));
    request.extensions_mut().insert(crate::IsPhone(client.is_phone));
    let known = known_path(request.uri());
    let allowed = if web.node.is_stopping() {
        let text = "the node is stopping; call again once it is back";
        Err(ApiError::new(ErrorCode::Stopping, text).with_retry_after(1))
    } else if uri_bytes(request.uri()) > URI_BYTES_MAX {
        let text = format!(
            "path and query are over {URI_BYTES_MAX} bytes: put long values into the body of a POST"
        );
        Err(ApiError::new(ErrorCode::UriTooLong, text))
    } else if crate::is_page(request.uri().path()) {
        let phone_hosts = client.is_phone.then(|| web.browsers.phone_hosts());
        web.api.guard.check_page(request.headers(), phone_hosts.as_deref())
    } else if client.is_phone {
        Err(ApiError::new(ErrorCode::NotFound, "only the web UI is served on this port"))
    } else {
        let uri = request.uri();
        let checked = web.api.guard.check(request.method(), uri.path(), request.headers(), peer);
        checked.and_then(|()| nexus_node_http::query::check_caller(&web.node.context, uri))
    };
    let (parts, body) = request.into_parts();
    let (body, unread) = web.api.bodies.watch(&parts.headers, body);
    // The body of a PUT is a file, which goes to disk as it arrives.
    let is_file = parts.method == Method::PUT;
    let admitted = allowed
        .and_then(|()| if is_file { Ok(None) } else { web.api.bodies.admit(&body).map(Some) });
    let response = match admitted {
        Ok(_room) => {
            let Ok(response) = routes.oneshot(Request::from_parts(parts, body)).await;
            response
        }
        Err(error) => {
            drop(body);
            let page = if error.code == ErrorCode::Unauthorized && parts.method == Method::GET {
                Box::pin(crate::not_found(&web, &parts.headers, &parts.uri)).await
            } else {
                None
            };
            page.unwrap_or_else(|| ErrorResponse(error).into_response())
        }
    };
    web.api.bodies.drain_unread(unread);
    let status = response.status().as_u16().to_string();
    metrics::counter!("nexus_http_requests_total", "path" => known, "status" => status)
        .increment(1);
    response
}

fn uri_bytes(uri: &Uri) -> usize {
    uri.path_and_query().map_or(0, |whole| whole.as_str().len())
}

/// Returns the metrics label of a path. Unknown paths share one label, to bound the number of
/// series.
fn known_path(uri: &Uri) -> &'static str {
    let path = uri.path();
    [
        PATH_CALL,
        PATH_MCP,
        PATH_HOOK,
        PATH_WAIT,
        PATH_ASK,
        PATH_READINGS,
        PATH_TOOLS,
        PATH_HEALTH,
        PATH_READY,
        proof::PATH,
        PATH_METRICS,
        PATH_PEERS,
        PATH_DIRECTORY,
        PATH_RECEIPTS,
        PATH_INBOX,
        PATH_MESSAGES,
        PATH_CONSENT,
        PATH_SEARCH_ALL,
        PATH_CLUSTER,
        PATH_DIGEST,
        PATH_MEMBERS,
        PATH_INVITES,
        PATH_DOCUMENTS,
        PATH_PROJECTS,
        PATH_QUOTA,
        PATH_RETENTION,
        PATH_BACKUP,
        PATH_LAN,
        PATH_STOP,
        PATH_RESTART,
        PATH_ARCHIVE,
        PATH_PROGRAM,
        PATH_ROLLOUT,
        PATH_BROWSERS,
        PATH_CODING,
        PATH_SOCKET,
        PATH_TASKS,
        PATH_WORKERS,
        PATH_TOKENS,
        PATH_NOTIFICATIONS,
    ]
    .into_iter()
    .find(|known| path == *known || path.strip_prefix(known).is_some_and(|r| r.starts_with('/')))
    .unwrap_or(if crate::is_page(path) { "pages" } else { "other" })
}

/// Handles an unknown path: a page for a browser, a JSON error for an API client.
async fn fallback(
    State(web): State<Arc<WebUi>>,
    headers: HeaderMap,
    method: Method,
    uri: Uri,
) -> Response {
    let is_page = crate::is_page(uri.path());
    let page = if is_page { crate::not_found(&web, &headers, &uri).await } else { None };
    page.unwrap_or_else(|| unknown_path(&method, &uri).into_response())
}

fn unknown_path(method: &Method, uri: &Uri) -> ErrorResponse {
    let path: String = uri.path().chars().take(128).collect();
    ErrorResponse(ApiError::because(
        Reason::UnknownRoute,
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

#[cfg(test)]
mod tests;
