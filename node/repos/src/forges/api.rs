//! The conventions that the REST APIs share: statuses, rate limits and pages.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use nexus_rt::{CancellationToken, Clock};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use reqwest::Method;
use serde_json::Value;

use super::transport::{Download, Response, Transport, no_response, one_line};
use super::{ForgeError, ForgeResult};

/// The number of pages that are read of one list.
const PAGES_MAX: u32 = 100;
/// The pause after a rate limit that names no end, as GitHub's documentation asks.
const PAUSE_SECONDS: u64 = 60;
/// The longest pause after a rate limit, in case a clock is wrong.
const PAUSE_SECONDS_MAX: u64 = 60 * 60;

/// The API of one host.
#[derive(Debug)]
pub(crate) struct Api {
    pub(super) transport: Box<dyn Transport>,
    pub(super) host: String,
    /// The query parameter for the size of a page.
    pub(super) page_size: &'static str,
    pub(super) clock: Arc<dyn Clock>,
    /// The token that ends a series of requests when the node stops.
    pub(super) stop: CancellationToken,
    /// The number of requests, from which the poller derives its pause.
    pub(super) requests: Arc<AtomicU32>,
}

impl Api {
    /// Reads an object, unless it does not exist.
    pub(super) fn get(&self, path: &str) -> ForgeResult<Option<Value>> {
        match self.request(Method::GET, path, None) {
            Err(ForgeError::Refused { status: 404 | 410, .. }) => Ok(None),
            result => Ok(result?.body),
        }
    }

    /// Reads an object that every working login can read.
    pub(super) fn get_with_login(&self, path: &str) -> ForgeResult<Value> {
        match self.request(Method::GET, path, None) {
            Err(ForgeError::Refused { text, .. }) => Err(ForgeError::Login(format!(
                "{text}: check origin's URL, or {}",
                self.transport.login_advice()
            ))),
            result => Ok(result?.body.unwrap_or_default()),
        }
    }

    /// Reads the repository at a path, also after it was renamed or transferred.
    pub(super) fn get_repository(&self, path: &str) -> ForgeResult<Value> {
        match self.get_with_login(path) {
            Err(ForgeError::Moved) => {
                // Only the path is taken from the redirect, so the login goes to no other host.
                let moved = self.transport.send(Method::GET, path, None)?.headers;
                let name = moved.get("location").and_then(|it| it.split_once("/repos/"));
                self.get_with_login(&format!("repos/{}", name.ok_or(ForgeError::Moved)?.1))
            }
            result => result,
        }
    }

    /// Runs a `GraphQL` query, and returns its response, which may have both data and errors.
    pub(super) fn query(&self, query: &str, variables: &Value) -> ForgeResult<Value> {
        let body = serde_json::json!({"query": query, "variables": variables});
        let response = self.request(Method::POST, "graphql", Some(&body))?;
        let body = response.body.as_ref().filter(|body| body["data"].is_object());
        body.cloned().ok_or_else(|| no_response(&self.host, &cause(&response)))
    }

    /// Reads a plain text of any size; `None` if the forge does not have it.
    pub(super) fn download(&self, path: &str) -> ForgeResult<Option<Download>> {
        self.requests.fetch_add(1, Ordering::Relaxed);
        self.transport.download(path)
    }

    /// Creates or changes an object, and returns it.
    pub(super) fn write(&self, method: Method, path: &str, body: &Value) -> ForgeResult<Value> {
        Ok(self.request(method, path, Some(body))?.body.unwrap_or_default())
    }

    /// Reads all pages of a list, which is at the JSON pointer `at` of each response.
    ///
    /// It counts the pages itself, because a link could lead to another host.
    pub(super) fn list(&self, path: &str, at: &str) -> ForgeResult<Vec<Value>> {
        let separator = if path.contains('?') { '&' } else { '?' };
        let mut all = Vec::new();
        for page in 1..=PAGES_MAX {
            let path = format!("{path}{separator}{}=100&page={page}", self.page_size);
            let response = self.request(Method::GET, &path, None)?;
            let items = response.body.as_ref().and_then(|body| body.pointer(at)?.as_array());
            let Some(items) = items.filter(|items| !items.is_empty()) else { break };
            all.extend_from_slice(items);
            // Most of Gitea's lists have a total but no link, as does GitHub's combined status.
            let total = response.body.as_ref().and_then(|body| number(body, "/total_count"));
            let total = response.number("x-total-count").or(total);
            let has_more = response.headers.get("link").is_some_and(|it| it.contains("\"next\""))
                || total.is_some_and(|total| total > all.len() as u64);
            if !has_more {
                break;
            }
        }
        Ok(all)
    }

    /// Returns the error for a login that cannot be used.
    pub(super) fn login_error(&self, problem: &str) -> ForgeError {
        ForgeError::Login(format!("{problem}: {}", self.transport.login_advice()))
    }

    /// Returns the error for a response that does not follow the API's documentation.
    pub(super) fn invalid_response(&self) -> ForgeError {
        no_response(&self.host, "its response is not the expected JSON")
    }

    fn request(&self, method: Method, path: &str, body: Option<&Value>) -> ForgeResult<Response> {
        if self.stop.is_cancelled() {
            return Err(ForgeError::Unavailable("the node is stopping".to_owned()));
        }
        self.requests.fetch_add(1, Ordering::Relaxed);
        let what = format!("{method} {}", path.split('?').next().unwrap_or(path));
        let response = self.transport.send(method, path, body)?;
        let host = &self.host;
        if let Some(pause) = rate_limit(&response, self.clock.wall_millis() / 1000) {
            return Err(ForgeError::RateLimited(pause));
        }
        match response.status {
            200..=299 if response.body.is_some() => Ok(response),
            200..=299 => Err(self.invalid_response()),
            301 | 307 | 308 => Err(ForgeError::Moved),
            401 => Err(self.login_error(&format!("the login for {host} is missing or expired"))),
            408 | 500.. => Err(no_response(host, &cause(&response))),
            status => {
                let text = format!("{host} refused {what} ({})", cause(&response));
                Err(ForgeError::Refused { status, text })
            }
        }
    }
}

/// Returns the pause that a response demands, if it reports a rate limit.
fn rate_limit(response: &Response, now_seconds: u64) -> Option<Duration> {
    // GraphQL reports it with the status 200.
    let is_in_body =
        response.body.iter().any(|it| text(it, "/errors/0/type").starts_with("RATE_LIMIT"));
    if !matches!(response.status, 403 | 429) && !is_in_body {
        return None;
    }
    let number = |name: &str| response.number(name).or(response.number(&format!("x-{name}")));
    let reset =
        if number("ratelimit-remaining") == Some(0) { number("ratelimit-reset") } else { None };
    let named = number("retry-after").or(reset.map(|at| at.saturating_sub(now_seconds)));
    // Only its message tells GitHub's secondary rate limit from a missing permission.
    let is_limited = response.status == 429 || is_in_body || cause(response).contains("rate limit");
    let seconds = named.or(is_limited.then_some(PAUSE_SECONDS))?;
    Some(Duration::from_secs(seconds.clamp(1, PAUSE_SECONDS_MAX)))
}

/// Returns the status and the words of an error response.
fn cause(response: &Response) -> String {
    let mut parts = vec![format!("HTTP {}", response.status)];
    for at in ["/message", "/error", "/errors"] {
        let value = response.body.as_ref().and_then(|body| body.pointer(at));
        if let Some(value) = value.filter(|value| !value.is_null()) {
            parts.push(value.as_str().map_or_else(|| value.to_string(), str::to_owned));
        }
    }
    one_line(&parts.join(": "))
}

/// Returns the string at a JSON pointer, or an empty one.
pub(super) fn text<'a>(value: &'a Value, at: &str) -> &'a str {
    value.pointer(at).and_then(Value::as_str).unwrap_or_default()
}

/// Returns the strings at several JSON pointers, without the empty ones.
pub(super) fn texts(value: &Value, pointers: &[&str]) -> Vec<String> {
    pointers.iter().map(|at| text(value, at)).filter(|it| !it.is_empty()).map(Into::into).collect()
}

/// Returns the items of the list at a JSON pointer.
pub(super) fn items<'a>(value: &'a Value, at: &str) -> &'a [Value] {
    value.pointer(at).and_then(Value::as_array).map_or(&[], Vec::as_slice)
}

/// Returns the number at a JSON pointer.
pub(super) fn number(value: &Value, at: &str) -> Option<u64> {
    value.pointer(at)?.as_u64()
}

/// Returns whether the value at a JSON pointer is `true`.
pub(super) fn is_set(value: &Value, at: &str) -> bool {
    value.pointer(at) == Some(&Value::Bool(true))
}

/// Returns an object's id.
pub(super) fn id(value: &Value) -> u64 {
    number(value, "/id").unwrap_or_default()
}

/// Encodes one segment of a path, or one value of a query.
pub(super) fn encoded(part: &str) -> String {
    const ESCAPED: &percent_encoding::AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_');
    utf8_percent_encode(part, ESCAPED).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pause(status: u16, headers: &str, message: &str) -> Option<u64> {
        let output = format!("HTTP/2.0 {status} X\n{headers}\r\n\r\n{{\"message\":\"{message}\"}}");
        rate_limit(&Response::parse(&output).unwrap(), 1_000).map(|pause| pause.as_secs())
    }

    #[test]
    fn rate_limits_are_told_from_missing_permissions() {
        let left = |count: u32| format!("X-Ratelimit-Remaining: {count}\nX-Ratelimit-Reset: 1090");
        assert_eq!(pause(403, &left(0), ""), Some(90));
        assert_eq!(pause(200, &left(0), ""), None);
        assert_eq!(pause(403, &left(7), "Resource not accessible"), None);
        assert_eq!(pause(403, &left(7), "You have exceeded a secondary rate limit"), Some(60));
        assert_eq!(pause(429, "Retry-After: 5", ""), Some(5));
        assert_eq!(pause(429, "Retry-After: 99999999999", ""), Some(PAUSE_SECONDS_MAX));
    }
}
