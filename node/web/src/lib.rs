//! The web UI, and the HTTP server that serves it together with the API.
//!
//! Pages are rendered on the server and work without JavaScript. All tabs of a browser share one
//! event stream, on which a page is sent again whenever it changes (`live.rs`). Pages read and
//! write through the tools, as the signed-in person. maud escapes all text, and nothing is loaded
//! from other hosts.
//!
//! To add a page, write a module that returns a `View`, built from the components in `ui.rs` and
//! the texts in `strings/`. Add it to `pages.rs`, and to `navigation.rs` if it needs an entry.
//! Styles and scripts are in `node/web/page`, and listed in `files.rs`.

mod activity;
mod address;
mod agents;
mod chat;
pub mod demo;
mod documents;
mod error;
mod files;
mod highlight;
mod inbox;
mod layout;
mod live;
mod logins;
mod machine_list;
mod machines;
mod markdown;
mod more;
mod navigation;
mod notifications;
mod outbox;
mod pages;
mod pause;
mod permissions;
mod phone_hosts;
mod phone_server;
mod projects;
mod reasons;
mod repositories;
mod review;
mod search;
pub mod server;
mod session_path;
mod sessions;
mod strings;
mod tasks;
mod ui;
mod usage;
mod view;
mod visit;

use std::sync::Arc;

use address::{Address, Form};
use axum::body::{Body, Bytes};
use axum::extract::{DefaultBodyLimit, Path, State};
use axum::http::header::{ACCEPT, LOCATION, SET_COOKIE};
use axum::http::{HeaderMap, HeaderValue, StatusCode, Uri};
use axum::response::{IntoResponse as _, Response};
use axum::routing::{get, post};
use axum::{Extension, Router};
use futures::StreamExt as _;
use nexus_contract::limits::CALL_BYTES_MAX;
use nexus_contract::{ApiError, ErrorCode};
use nexus_node_core::{Context, owner};
use nexus_node_http::node::Node;
use nexus_node_http::{Shared, assets};
use nexus_rt::Jobs;
use pages::Outcome;
use phone_server::PhoneServer;
use review::DiffCache;
use sessions::{Browser, SessionStore};
use view::View;
use visit::Visit;

/// The path segment of login links.
const ENTER: &str = "enter";
/// The path segment of the static files.
const FILES: &str = "page";
/// The path segment of the event stream that a browser's tabs share.
const LIVE: &str = "live";
/// The request header with which a script asks for the body of a view alone.
const PART: &str = "x-nexus-part";

/// The state that all handlers of the web UI share.
#[derive(Debug)]
pub struct WebUi {
    /// The state of the API, with the guard and the limits.
    api: Arc<Shared>,
    node: Arc<Node>,
    jobs: Jobs,
    /// The signed-in browsers.
    browsers: SessionStore,
    /// The TLS listener for phones.
    phones: PhoneServer,
    /// The diffs that were shown last.
    diffs: DiffCache,
}

impl WebUi {
    /// Loads the browser sessions. `token` is the node's, and `port` that of its HTTP listener.
    pub fn open(api: Arc<Shared>, token: &str, port: u16) -> Arc<Self> {
        let node = Arc::clone(&api.node);
        let Context { data, clock, jobs, .. } = node.context.clone();
        let browsers = SessionStore::open(&data, token, clock, jobs.clone());
        let phones = PhoneServer::new(&data, port, jobs.clone());
        let diffs = DiffCache::default();
        Arc::new(Self { api, node, jobs, browsers, phones, diffs })
    }

    /// Returns the session of a request. A browser counts as signed out once its person belongs to
    /// another owner.
    fn browser(&self, headers: &HeaderMap) -> Option<Browser> {
        let browser = self.browsers.find(headers)?;
        owner::check_caller(&self.node.cluster, &browser.person).is_ok().then_some(browser)
    }

    /// Resumes serving signed-in phones and withdrawing the invites of revoked browsers.
    pub fn resume(self: &Arc<Self>) {
        self.withdraw_revoked_invites_later();
        if self.browsers.has_phones() {
            let web = Arc::clone(self);
            self.jobs.spawn("phones", async move {
                if let Err(error) = web.phones.serve(&web).await {
                    tracing::warn!(%error, "cannot serve phones: run nexus open --phone to retry");
                }
            });
        }
    }
}

/// A request extension that is true if the request came from a phone, over TLS.
#[derive(Debug, Clone, Copy)]
pub(crate) struct IsPhone(pub(crate) bool);

/// Returns whether a path belongs to the web UI, which authenticates by cookie instead of token.
pub(crate) fn is_page(path: &str) -> bool {
    let first = path.trim_start_matches('/').split('/').next().unwrap_or_default();
    pages::SECTIONS.contains(&first) || ["", ENTER, FILES, LIVE].contains(&first)
}

/// Returns the routes of the web UI.
pub(crate) fn routes() -> Router<Arc<WebUi>> {
    let page = || get(show).post(submit);
    let mut routes = Router::new()
        .route("/", page())
        .route(&format!("/{ENTER}/{{key}}"), get(sign_in))
        .route(&format!("/{FILES}/{{*name}}"), get(files::get))
        .route(&format!("/{LIVE}"), get(shared_stream))
        .route("/tasks/{id}/diff", get(task_diff))
        .route("/tasks/{id}/images", post(task_image).layer(DefaultBodyLimit::max(CALL_BYTES_MAX)))
        .route("/projects/{id}/files/{name}", get(project_file));
    for section in pages::SECTIONS {
        routes = routes
            .route(&format!("/{section}"), page())
            .route(&format!("/{section}/{{id}}"), page())
            .route(&format!("/{section}/{{id}}/{{detail}}"), page());
    }
    routes
}

/// `GET` of a page, of its body alone, or of its changes.
async fn show(State(web): State<Arc<WebUi>>, headers: HeaderMap, uri: Uri) -> Response {
    let Some(browser) = web.browser(&headers) else {
        return no_session(&web, &headers, &uri);
    };
    let address = Address::of(&uri);
    let accepts = headers.get(ACCEPT).and_then(|accepts| accepts.to_str().ok());
    if accepts.is_some_and(|accepts| accepts.contains("text/event-stream")) {
        return live::page_stream(&web, &browser, &address, &headers);
    }
    let visit = Visit::new(&web, &browser, &address);
    if let Some(to) = Box::pin(review::pinned_url(&visit)).await {
        return redirect(&format!("{}{to}", browser.prefix()));
    }
    if headers.contains_key(PART) {
        return match Box::pin(pages::view(&visit)).await {
            Ok(view) => layout::part(view).into_response(),
            Err(error) => {
                let view = View::new("", error::render(&error, &address));
                (status(&error), layout::part(view)).into_response()
            }
        };
    }
    match view(&visit).await {
        Ok(view) => {
            if is_opened_by_person(&headers) {
                visit.note_read();
            }
            layout::page(&visit, view, None).await.into_response()
        }
        Err(error) => error_response(&visit, &error).await,
    }
}

/// Returns whether a click or a key press has caused a request. Nobody may be looking at a page
/// that a script reloads, or that the browser loads in advance.
fn is_opened_by_person(headers: &HeaderMap) -> bool {
    headers.contains_key("sec-fetch-user") && !headers.contains_key("sec-purpose")
}

/// `GET /live`: the changes of all tabs of a browser, and of its Inbox.
async fn shared_stream(State(web): State<Arc<WebUi>>, headers: HeaderMap, uri: Uri) -> Response {
    match web.browser(&headers) {
        Some(browser) => live::shared_stream(&web, &browser, &uri),
        None => signed_out(&web, false),
    }
}

/// Renders a page. The Inbox count is loaded concurrently, because each read is slow without a
/// quorum.
async fn view(visit: &Visit<'_>) -> Result<View, ApiError> {
    let (view, _inbox) = tokio::join!(Box::pin(pages::view(visit)), visit.inbox());
    view
}

/// `POST` of a form.
async fn submit(
    State(web): State<Arc<WebUi>>,
    headers: HeaderMap,
    uri: Uri,
    body: Bytes,
) -> Response {
    let Some(browser) = web.browser(&headers) else {
        return no_session(&web, &headers, &uri);
    };
    let address = Address::of(&uri);
    let form = Form::parse(&body);
    let visit = Visit::new(&web, &browser, &address);
    let shown_to = form.optional("as").filter(|person| *person != browser.person);
    let outcome = match web.api.limiter.take(&browser.person, visit.client()) {
        Ok(()) if shown_to.is_some() => {
            let text = strings::errors::other_person(ui::isolated(visit.name()));
            Err(ApiError::new(ErrorCode::Conflict, text))
        }
        Ok(()) => Box::pin(pages::submit(&visit, &form)).await,
        Err(error) => Err(error),
    };
    let (status, notice) = match outcome {
        Ok(Outcome::Redirect(to)) => {
            let to = form.return_path().unwrap_or(&to);
            return redirect(&format!("{}{to}", browser.prefix()));
        }
        Ok(Outcome::Notice(notice)) => (StatusCode::OK, notice),
        Ok(Outcome::Page(view)) => return layout::page(&visit, *view, None).await.into_response(),
        Err(_) if visit.is_queued.load(std::sync::atomic::Ordering::Relaxed) => {
            (StatusCode::OK, maud::html! { p { (strings::inbox::queued()) } })
        }
        Err(error) => {
            let field = visit.invalid_field.get().map(String::as_str).or_else(|| error.field());
            let notice = error::render(&error, &address);
            (status(&error), maud::html! { (notice) span hidden data-invalid-field=[field] {} })
        }
    };
    match view(&visit).await {
        Ok(view) => (status, layout::page(&visit, view, Some(notice)).await).into_response(),
        Err(error) => error_response(&visit, &error).await,
    }
}

/// `GET /enter/{key}`: signs a browser in with a single-use link.
async fn sign_in(
    State(web): State<Arc<WebUi>>,
    Extension(IsPhone(is_phone)): Extension<IsPhone>,
    Path(key): Path<String>,
    headers: HeaderMap,
) -> Response {
    let Some((browser, cookies)) = web.browsers.sign_in(&key, is_phone, &headers).await else {
        // Browsers may ask twice, and the second time the link is used up.
        let is_signed_in = web.browsers.remembers(&headers);
        return if is_signed_in { redirect("/") } else { signed_out(&web, true) };
    };
    let mut response = redirect(&format!("{}/", browser.prefix()));
    for cookie in cookies.iter().filter_map(|cookie| HeaderValue::from_str(cookie).ok()) {
        response.headers_mut().append(SET_COOKIE, cookie);
    }
    response
}

/// `GET /projects/{id}/files/{name}`: downloads a project file while the session is valid.
async fn project_file(
    State(web): State<Arc<WebUi>>,
    headers: HeaderMap,
    uri: Uri,
    path: Result<Path<(String, String)>, axum::extract::rejection::PathRejection>,
) -> Response {
    let Some(browser) = web.browser(&headers) else {
        return no_session(&web, &headers, &uri);
    };
    let response = assets::get(State(Arc::clone(&web.api)), path, headers).await.into_response();
    while_signed_in(web, browser, response)
}

/// `GET /tasks/{id}/diff`: downloads the whole diff of a task while the session is valid.
async fn task_diff(
    State(web): State<Arc<WebUi>>,
    headers: HeaderMap,
    uri: Uri,
    path: Result<Path<String>, axum::extract::rejection::PathRejection>,
) -> Response {
    let Some(browser) = web.browser(&headers) else {
        return no_session(&web, &headers, &uri);
    };
    match nexus_node_http::tasks::diff(State(Arc::clone(&web.api)), path).await {
        Ok(response) => while_signed_in(web, browser, response),
        Err(error) => {
            error_response(&Visit::new(&web, &browser, &Address::of(&uri)), &error.0).await
        }
    }
}

/// `POST /tasks/{id}/images`: stores an image. The response, or the error, is plain text.
async fn task_image(
    State(web): State<Arc<WebUi>>,
    Path(id): Path<String>,
    headers: HeaderMap,
    uri: Uri,
    body: Bytes,
) -> Response {
    let Some(browser) = web.browser(&headers) else {
        return no_session(&web, &headers, &uri);
    };
    let address = Address::of(&uri);
    let visit = Visit::new(&web, &browser, &address);
    let stored = match web.api.limiter.take(&browser.person, visit.client()) {
        Ok(()) => Box::pin(tasks::images::upload(&visit, &id, &body)).await,
        Err(error) => Err(error),
    };
    stored.map_err(|error| (status(&error), error::plain(&error, &address))).into_response()
}

/// Ends a download when the browser's session ends.
fn while_signed_in(web: Arc<WebUi>, browser: Browser, response: Response) -> Response {
    let is_valid =
        move |_: &Result<Bytes, axum::Error>| std::future::ready(web.browsers.is_valid(&browser));
    response.map(|body| Body::from_stream(body.into_data_stream().take_while(is_valid)))
}

/// Answers a request without a session. A signed-in browser that asked for a plain URL is sent to
/// its own prefix: by a redirect if its `Referer` has the prefix, else by the page's script.
fn no_session(web: &WebUi, headers: &HeaderMap, uri: &Uri) -> Response {
    match session_path::from_referer(headers, uri) {
        Some(to) => (StatusCode::TEMPORARY_REDIRECT, redirect(&to)).into_response(),
        // Every reload begins here, and browsers would log a 401 as an error.
        None if headers.get("sec-fetch-mode").is_some_and(|mode| mode == "navigate") => {
            layout::signed_out(&web.node.name(), false).into_response()
        }
        None => signed_out(web, false),
    }
}

fn redirect(path: &str) -> Response {
    let mut response = StatusCode::SEE_OTHER.into_response();
    if let Ok(path) = HeaderValue::from_str(path) {
        response.headers_mut().insert(LOCATION, path);
    }
    response
}

/// Responds to a browser that is not signed in.
fn signed_out(web: &WebUi, had_link: bool) -> Response {
    let page = layout::signed_out(&web.node.name(), had_link);
    (StatusCode::UNAUTHORIZED, page).into_response()
}

/// Returns the not-found page for a browser, or `None` for an API client.
pub(crate) async fn not_found(
    web: &Arc<WebUi>,
    headers: &HeaderMap,
    uri: &Uri,
) -> Option<Response> {
    let Some(browser) = web.browser(headers) else {
        let accepts = headers.get(ACCEPT)?.to_str().ok()?;
        let wants_page = accepts.contains("text/html") && !uri.path().starts_with("/api/");
        return wants_page.then(|| no_session(web, headers, uri));
    };
    let address = Address::of(uri);
    let visit = Visit::new(web, &browser, &address);
    Some(Box::pin(error_response(&visit, &pages::not_found())).await)
}

/// Responds with an error page.
async fn error_response(visit: &Visit<'_>, error: &ApiError) -> Response {
    (status(error), layout::error_page(visit, error).await).into_response()
}

fn status(error: &ApiError) -> StatusCode {
    StatusCode::from_u16(error.status()).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn web_ui_and_api_paths_are_distinct() {
        for page in ["/", "/tasks", "/tasks/12", "/enter/abc", "/page/page.js", "//"] {
            assert!(is_page(page), "{page}");
        }
        for other in ["/api/tools", "/health", "/mcp", "/tasksx", "/nowhere", "/metrics"] {
            assert!(!is_page(other), "{other}");
        }
    }
}
