//! The secret path prefix of a web UI session, `/session/KEY`.
//!
//! Browsers send a host's cookies to all of its ports, so a cookie for `/` would reach every other
//! server on 127.0.0.1. The session cookie is therefore restricted to a random path, and is
//! accepted only under that path.
//!
//! Links and the address bar keep the plain URLs. `node/web/page/session.js` adds the prefix, which
//! it keeps in `localStorage`; unlike cookies, that is bound to the port. Without scripts, a
//! request for a plain URL is redirected to the prefix in its `Referer`. The node never reveals a
//! prefix to a request that did not bring it, except in exchange for a login link.

use axum::extract::Request;
use axum::http::header::REFERER;
use axum::http::{HeaderMap, HeaderName, HeaderValue, Uri};

/// Carries the key from [`strip`] to the handlers.
pub(crate) const HEADER: HeaderName = HeaderName::from_static("x-nexus-session-path");
/// The beginning of every prefix.
const START: &str = "/session/";

/// Returns the prefix with a key.
pub(crate) fn prefix(key: &str) -> String {
    format!("{START}{key}")
}

/// Returns the key of the prefix under which a request came.
pub(crate) fn key(headers: &HeaderMap) -> Option<&str> {
    headers.get(HEADER)?.to_str().ok()
}

/// Removes the prefix from a request's path before it is routed.
pub(crate) fn strip(mut request: Request) -> Request {
    request.headers_mut().remove(HEADER);
    let Some((key, rest)) = split(request.uri().path()) else { return request };
    let query = request.uri().query().map(|query| format!("?{query}")).unwrap_or_default();
    if let (Ok(key), Ok(uri)) = (HeaderValue::from_str(key), format!("/{rest}{query}").parse()) {
        request.headers_mut().insert(HEADER, key);
        *request.uri_mut() = uri;
    }
    request
}

/// Returns a plain URL under the prefix of the page that linked to it.
pub(crate) fn from_referer(headers: &HeaderMap, uri: &Uri) -> Option<String> {
    if key(headers).is_some() {
        return None;
    }
    let referer: Uri = headers.get(REFERER)?.to_str().ok()?.parse().ok()?;
    let (key, _page) = split(referer.path())?;
    Some(format!("{}{}", prefix(key), uri.path_and_query()?))
}

/// Splits a path into the key and the rest, without the slash between them.
fn split(path: &str) -> Option<(&str, &str)> {
    let path = path.strip_prefix(START)?;
    let (key, rest) = path.split_once('/').unwrap_or((path, ""));
    (!key.is_empty() && key.bytes().all(|byte| byte.is_ascii_hexdigit())).then_some((key, rest))
}
