//! The HTTP client of the local node.
//!
//! Callers must tell two failures apart: the node is *not reachable* (nothing answered, or
//! something that is not a node), or the node *refused* the request and says why. In the first case
//! the error also says whether the request may have reached a node, because only then may it have
//! been executed.
//!
//! Nothing is sent on a connection before the node has authenticated itself on it
//! ([`crate::proof`]).
//!
//! With an agent token, tool calls and readings go to [`crate::remote`]. Other requests fail.

mod connect;
mod old_calls;
mod readings;
mod with_token;

use std::error::Error;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use connect::ProofLayer;
use nexus_contract::http::{self, ToolAnswer, ToolCall};
use nexus_contract::{ApiError, ErrorCode, Hint, catalog};
use nexus_rt::{Backoff, Clock as _, SystemClock, boxed};
use reqwest::{Method, StatusCode};
use serde::Serialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::{Map, Value};
use tokio::time::Instant;
pub use with_token::needs_own_node;

use crate::endpoint::{Endpoint, EndpointSource};
use crate::proof::ProofError;
use crate::waiting;

/// The default timeout for a response. The node itself gives up on a write after ten seconds.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(15);
/// The timeout for the start of a download. For a backup, the node first takes a snapshot and packs
/// its repositories.
const DOWNLOAD_TIMEOUT: Duration = Duration::from_secs(900);
/// The time for which a call is retried while the node is down, counted from the first failure:
/// long enough for a killed node to restart, and less than any client's own timeout.
pub const RETRY_FOR: Duration = Duration::from_secs(10);
/// The age, including suspends, up to which a call is repeated: half the life of a request id.
const REPEAT_AGE_MAX_MILLIS: u64 = 12 * 3_600_000;

/// A failed request to the local node.
#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    /// No node answered.
    #[error("the local node is not reachable ({place}): {reason}")]
    NotReachable {
        /// The address or endpoint file that the client tried.
        place: String,
        /// A description of the failure.
        reason: String,
        /// True if a node may have executed the request. Always false for a read.
        maybe_executed: bool,
        /// True if the user gave the address, so that it may not belong to this data folder's node.
        address_given: bool,
        /// True if the node was stopped or never started, which needs no further explanation.
        is_stopped: bool,
        /// The command that starts the node.
        up: String,
    },
    /// The node refused the request.
    #[error(transparent)]
    Refused(#[from] ApiError),
}

impl ClientError {
    /// Converts the error for callers, and adds a hint. `request_id` is the call's request id.
    pub fn into_api_error(self, request_id: Option<&str>) -> ApiError {
        self.into_api_error_with("nothing was done", request_id)
    }

    /// Like [`ClientError::into_api_error`]. `consequence` tells the caller what it means that the
    /// request reached no node.
    pub fn into_api_error_with(self, consequence: &str, request_id: Option<&str>) -> ApiError {
        match self {
            ClientError::Refused(error) => error,
            ClientError::NotReachable {
                place,
                reason,
                maybe_executed: false,
                address_given,
                is_stopped,
                up,
            } => {
                let fix = if address_given {
                    "check the address in --endpoint or NEXUS_ENDPOINT".to_owned()
                } else {
                    format!("start it with: {up}")
                };
                let text = if is_stopped {
                    format!("nexus is not running; {consequence}")
                } else {
                    format!("the local node is not reachable ({place}): {reason}; {consequence}")
                };
                ApiError::new(ErrorCode::NodeUnreachable, text).with_hint(Hint::text(fix))
            }
            ClientError::NotReachable { place, reason, maybe_executed: true, .. } => {
                let text = format!(
                    "the local node ({place}) did not answer: {reason}; the call may or may not \
                     have been done; make sure that the node runs (nexus status, nexus up)"
                );
                unknown_outcome(&text, request_id)
            }
        }
    }

    /// Returns whether the node refused a call because its caller has used up its request ids. Such
    /// a call was certainly not executed.
    pub fn is_out_of_request_ids(&self) -> bool {
        match self {
            // An ordinary rate limit has the same code, but includes a retry delay.
            ClientError::Refused(error) => {
                error.code == ErrorCode::RateLimited && !error.is_rate_limit()
            }
            ClientError::NotReachable { .. } => false,
        }
    }

    /// Returns whether it is worth sending the same call again under its request id.
    /// `maybe_executed` says whether an earlier attempt may have been executed.
    fn is_worth_retrying(&self, maybe_executed: bool) -> bool {
        match self {
            ClientError::NotReachable { .. } => true,
            // Either the node will serve calls in a moment, or it does not know the outcome, which
            // a retry under the same request id reveals.
            ClientError::Refused(error) => {
                use ErrorCode::{NodeUnreachable, Starting, Stopping, UnknownOutcome};
                matches!(error.code, NodeUnreachable | Starting | Stopping | UnknownOutcome)
                    || (maybe_executed && error.code.is_retryable())
            }
        }
    }
}

/// Returns whether a call that may have been executed can be sent again without running twice.
fn is_repeatable(call: &ToolCall, age_millis: u64) -> bool {
    call.request_id.is_some() && age_millis < REPEAT_AGE_MAX_MILLIS
}

/// Returns whether a refusal comes from the log, and so says how the call ended. Any other refusal
/// is only about this attempt: an earlier one may have been executed.
fn is_from_log(code: ErrorCode) -> bool {
    use ErrorCode::{DiskFull, Internal, Other, Unauthorized, Unidentified};
    !code.is_retryable()
        && !matches!(code, Unauthorized | Unidentified | Internal | DiskFull | Other)
}

/// Returns the error for a call that was refused, although an earlier attempt may have been
/// executed.
fn refused_after_unknown_outcome(refusal: &ApiError, request_id: Option<&str>) -> ApiError {
    let text = format!(
        "an earlier attempt of this call got no answer and may have been done; the retry failed \
         with: {}",
        refusal.text_with_code()
    );
    unknown_outcome(&text, request_id)
}

/// Returns the error for a call that may or may not have been executed. Only a call with a request
/// id can be repeated safely.
fn unknown_outcome(message: &str, request_id: Option<&str>) -> ApiError {
    let error = ApiError::new(ErrorCode::UnknownOutcome, message);
    match request_id {
        Some(id) => error.with_hint(Hint::Repeat { request_id: id.to_owned() }).with_request_id(id),
        None => error.with_hint(Hint::text("check whether it was done before you call again")),
    }
}

/// The HTTP client of the local node. It resolves the node's address for every request.
#[derive(Debug, Clone)]
pub struct LocalNode {
    source: EndpointSource,
    pool: Arc<Mutex<Option<Pool>>>,
    /// The timeout for a response.
    timeout: Duration,
    accepts_older: bool,
}

/// The connection pool for one endpoint. A restarted node has another endpoint, or has to
/// authenticate its new connections.
#[derive(Debug, Clone)]
struct Pool {
    endpoint: Endpoint,
    http: reqwest::Client,
}

impl LocalNode {
    /// Creates the client without connecting.
    #[must_use]
    pub fn new(source: EndpointSource) -> Self {
        Self { source, pool: Arc::default(), timeout: RESPONSE_TIMEOUT, accepts_older: false }
    }

    /// Returns the client with another response timeout, for slow requests.
    #[must_use]
    pub fn with_timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }

    /// Returns the connection pool for the node's current endpoint.
    fn pool(&self) -> Result<Pool, ClientError> {
        if self.source.remote.is_some() {
            return Err(needs_own_node("do this, since it can only call tools").into());
        }
        let failed = |error: &dyn Error| {
            self.not_reachable(self.source.location(), with_causes(error), false)
        };
        let endpoint = self.source.resolve().map_err(|error| failed(&error))?;

        let mut pool = nexus_rt::lock(&self.pool);
        if let Some(pool) = pool.as_ref().filter(|pool| pool.endpoint == endpoint) {
            return Ok(pool.clone());
        }
        // Calls to this machine must never go through a web proxy.
        let http = nexus_rt::http::plain_client()
            .redirect(reqwest::redirect::Policy::none())
            .connector_layer(ProofLayer::new(endpoint.clone(), self))
            .tcp_nodelay(true)
            .build()
            .map_err(|error| failed(&error))?;
        Ok(pool.insert(Pool { endpoint, http }).clone())
    }

    /// Returns the source of the node's endpoint.
    pub fn source(&self) -> &EndpointSource {
        &self.source
    }

    /// Calls a tool, once.
    ///
    /// # Errors
    /// Fails if the node is not reachable, or refuses the request.
    #[boxed]
    pub async fn call(&self, call: &ToolCall) -> Result<Map<String, Value>, ClientError> {
        let began_at = SystemClock.boot_millis();
        let age = || SystemClock.boot_millis().saturating_sub(began_at);
        Box::pin(self.post_call(call)).await.map_err(|error| error.at_age(age()))
    }

    async fn post_call(&self, call: &ToolCall) -> Result<Map<String, Value>, ClientError> {
        if let Some(remote) = &self.source.remote {
            return Ok(with_token::call(Arc::clone(remote), call, self.timeout).await?);
        }
        let node = self.clone().with_timeout(self.timeout + waiting::duration(call));
        let answer: Result<ToolAnswer, ClientError> = node.post(http::PATH_CALL, call).await;
        match answer {
            Ok(answer) => Ok(answer.result),
            Err(mut error) => {
                // The outcome of a read-only tool is never in doubt.
                let is_read = catalog::find(&call.tool).is_some_and(|spec| spec.hints.read_only);
                if let ClientError::NotReachable { maybe_executed, .. } = &mut error {
                    *maybe_executed &= !is_read;
                }
                Err(error)
            }
        }
    }

    /// Calls a tool, and retries under the same request id while the node is down or starting, or
    /// does not know the call's outcome.
    ///
    /// A call without a request id is not retried once it may have reached the node. A waiting read
    /// is retried at least until its time is up.
    ///
    /// # Errors
    /// Fails if the node refuses the call, or is down for longer than `retry_for`. The outcome is
    /// unknown if an attempt may have been executed and no response came from the log.
    #[boxed]
    pub async fn call_with_retries(
        &self,
        call: &ToolCall,
        retry_for: Duration,
    ) -> Result<Map<String, Value>, ClientError> {
        let mut backoff = Backoff::new(Duration::from_millis(50), Duration::from_millis(500));
        let mut first_failure = None;
        let mut maybe_executed = false;
        let began_at = SystemClock.boot_millis();
        let age = || SystemClock.boot_millis().saturating_sub(began_at);
        let elapsed = || Duration::from_millis(age());

        loop {
            let mut error = match self.call(&waiting::retry(call, elapsed())).await {
                Ok(result) => return Ok(result),
                Err(error) => error,
            };

            match &mut error {
                // An earlier attempt may have been executed, even if the last one reached no node.
                ClientError::NotReachable { maybe_executed: now, .. } => {
                    maybe_executed |= *now;
                    *now = maybe_executed;
                }
                ClientError::Refused(refusal) => {
                    if maybe_executed && is_from_log(refusal.code) {
                        return Err(error);
                    }
                    maybe_executed |= refusal.code == ErrorCode::UnknownOutcome;
                }
            }

            let since = *first_failure.get_or_insert_with(Instant::now);
            let is_safe = || !maybe_executed || is_repeatable(call, age());
            let has_time = since.elapsed() < retry_for || elapsed() < waiting::duration(call);
            if is_safe() && error.is_worth_retrying(maybe_executed) && has_time {
                tracing::warn!(tool = call.tool, %error, "no answer yet, retrying");
                tokio::time::sleep(backoff.next()).await;
                // The machine may have slept during the pause, and the request id may have expired.
                if is_safe() {
                    continue;
                }
            }

            let error: ClientError = match error {
                ClientError::Refused(refusal)
                    if maybe_executed && refusal.code != ErrorCode::UnknownOutcome =>
                {
                    refused_after_unknown_outcome(&refusal, call.request_id.as_deref()).into()
                }
                error @ (ClientError::Refused(_) | ClientError::NotReachable { .. }) => error,
            };
            return Err(error.at_age(age()));
        }
    }

    /// Sends a `GET` for a path that answers in JSON.
    ///
    /// # Errors
    /// Fails if the node is not reachable, or refuses the request.
    pub async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, ClientError> {
        self.send_typed(Method::GET, path, None).await
    }

    /// Sends a `GET` for a path that answers in text.
    ///
    /// # Errors
    /// Fails if the node is not reachable, or refuses the request.
    #[boxed]
    pub async fn get_text(&self, path: &str) -> Result<String, ClientError> {
        let (_, bytes) = self.send(Method::GET, path, None).await?;
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    }

    /// Sends a `POST` with a body.
    ///
    /// # Errors
    /// Fails if the node is not reachable, or refuses the request.
    pub async fn post<B: Serialize + Sync, T: DeserializeOwned>(
        &self,
        path: &str,
        body: &B,
    ) -> Result<T, ClientError> {
        self.send_json(Method::POST, path, body).await
    }

    /// Sends a `PUT` with a body.
    ///
    /// # Errors
    /// Fails if the node is not reachable, or refuses the request.
    pub async fn put<B: Serialize + Sync, T: DeserializeOwned>(
        &self,
        path: &str,
        body: &B,
    ) -> Result<T, ClientError> {
        self.send_json(Method::PUT, path, body).await
    }

    async fn send_json<B: Serialize + Sync, T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        body: &B,
    ) -> Result<T, ClientError> {
        let body = serde_json::to_vec(body).map_err(|error| {
            ApiError::internal(format!("request to {path} cannot be serialized: {error}"))
        })?;
        self.send_typed(method, path, Some(body)).await
    }

    /// Sends a `DELETE`.
    ///
    /// # Errors
    /// Fails if the node is not reachable, or refuses the request.
    pub async fn delete<T: DeserializeOwned>(&self, path: &str) -> Result<T, ClientError> {
        self.send_typed(Method::DELETE, path, None).await
    }

    async fn send_typed<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        body: Option<Vec<u8>>,
    ) -> Result<T, ClientError> {
        let is_write = method != Method::GET;
        let (url, bytes) = self.send(method, path, body).await?;
        serde_json::from_slice(&bytes).map_err(|error| {
            tracing::debug!(url, %error, "an answer that this version cannot read");
            // Nodes of every version answer in JSON.
            let is_json = serde_json::from_slice::<IgnoredAny>(&bytes).is_ok();
            let reason = if is_json {
                "the server at this address is not a node of this version"
            } else {
                "the server at this address is not a nexus node"
            };
            self.not_reachable(url, reason, is_write && is_json)
        })
    }

    /// Sends a `GET` for a path that answers with a file, which may be long.
    ///
    /// # Errors
    /// Fails if the node is not reachable, or refuses the request.
    #[boxed]
    pub async fn download(&self, path: &str) -> Result<Download, ClientError> {
        let Pool { endpoint: Endpoint { url, token, .. }, http } = self.pool()?;
        let mut request = http.get(format!("{url}{path}"));
        if let Some(token) = &token {
            request = request.bearer_auth(token);
        }
        let begun = tokio::time::timeout(DOWNLOAD_TIMEOUT, request.send()).await;
        let response = begun.map_err(|_elapsed| {
            let reason = format!("no answer within {} s", DOWNLOAD_TIMEOUT.as_secs());
            self.not_reachable(url.clone(), reason, false)
        })?;
        let response = response.map_err(|error| self.no_response(&url, &error, false))?;
        if response.status().is_success() {
            return Ok(Download { node: self.clone(), url, response });
        }
        let status = response.status();
        let bytes = response.bytes().await;
        let bytes = bytes.map_err(|error| self.no_response(&url, &error, false))?;
        Err(self.refused(url, status, &bytes))
    }

    #[boxed]
    async fn send(
        &self,
        method: Method,
        path: &str,
        body: Option<Vec<u8>>,
    ) -> Result<(String, Bytes), ClientError> {
        let Pool { endpoint: Endpoint { url, token, .. }, http } = self.pool()?;
        let is_write = method != Method::GET;
        let mut request = http.request(method, format!("{url}{path}")).timeout(self.timeout);
        if let Some(token) = &token {
            request = request.bearer_auth(token);
        }
        if let Some(body) = body {
            request = request.header("content-type", "application/json").body(body);
        }

        let no_response = |error: reqwest::Error| self.no_response(&url, &error, is_write);
        let response = request.send().await.map_err(no_response)?;
        let status = response.status();
        let bytes = response.bytes().await.map_err(no_response)?;
        if status.is_success() { Ok((url, bytes)) } else { Err(self.refused(url, status, &bytes)) }
    }

    /// Returns the error for a request without a response.
    fn no_response(&self, url: &str, error: &reqwest::Error, is_write: bool) -> ClientError {
        match proof_error(error) {
            Some(ProofError::Refused(error)) => return error.clone().into(),
            Some(reason) => return self.not_reachable(url.into(), reason.to_string(), false),
            None => {}
        }
        if is_not_http(error) {
            let reason = "the server at this address is not a nexus node: it does not speak HTTP";
            return self.not_reachable(url.into(), reason, false);
        }
        let reason = if error.is_timeout() && !error.is_connect() {
            format!("no answer within {} s", self.timeout.as_secs())
        } else {
            root_cause(error)
        };
        // If building the request or connecting failed, nothing was sent.
        let was_sent = !error.is_connect() && !error.is_builder();
        self.not_reachable(url.into(), reason, was_sent && is_write)
    }

    /// Returns the error for a response with an error status.
    fn refused(&self, url: String, status: StatusCode, bytes: &[u8]) -> ClientError {
        if let Some(refusal) = ApiError::from_json(bytes) {
            return ClientError::Refused(refusal);
        }
        let reason = format!("the server at this address is not a nexus node (HTTP {status})");
        self.not_reachable(url, reason, false)
    }

    fn not_reachable(
        &self,
        place: String,
        reason: impl Into<String>,
        maybe_executed: bool,
    ) -> ClientError {
        let address_given = self.source.endpoint.is_some();
        let reason = reason.into();
        let up = self.source.up_command();
        let is_stopped = self.source.is_stopped();
        ClientError::NotReachable { place, reason, maybe_executed, address_given, is_stopped, up }
    }
}

/// A streaming download from the node.
#[derive(Debug)]
pub struct Download {
    node: LocalNode,
    url: String,
    response: reqwest::Response,
}

impl Download {
    /// Returns a header of the response.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.response.headers().get(name)?.to_str().ok()
    }

    /// Returns the length, if the node has announced it.
    pub fn bytes(&self) -> Option<u64> {
        self.response.content_length()
    }

    /// Returns the next chunk; `None` after the last one.
    ///
    /// # Errors
    /// Fails if the connection breaks, or no data arrives within the timeout.
    #[boxed]
    pub async fn next(&mut self) -> Result<Option<Bytes>, ClientError> {
        match tokio::time::timeout(RESPONSE_TIMEOUT, self.response.chunk()).await {
            Ok(Ok(part)) => Ok(part),
            Ok(Err(error)) => Err(self.node.no_response(&self.url, &error, false)),
            Err(_elapsed) => {
                let reason = format!("the response stalled for {} s", RESPONSE_TIMEOUT.as_secs());
                Err(self.node.not_reachable(self.url.clone(), reason, false))
            }
        }
    }
}

/// Returns the failed proof among an error's causes, if there is one.
fn proof_error(error: &reqwest::Error) -> Option<&ProofError> {
    let mut cause = error.source()?;
    loop {
        if let Some(reason) = cause.downcast_ref() {
            return Some(reason);
        }
        cause = cause.source()?;
    }
}

/// Returns the root cause of an HTTP error. The errors around it only repeat the address and name
/// layers of the library.
fn root_cause(error: &reqwest::Error) -> String {
    let mut cause: &dyn Error = error;
    while let Some(inner) = cause.source() {
        cause = inner;
    }
    cause.to_string()
}

/// Returns whether the other side did not speak HTTP. Only the text of hyper's error tells, since
/// reqwest hides its type; a test checks that the text stays the same.
fn is_not_http(error: &reqwest::Error) -> bool {
    let text = root_cause(error);
    text.starts_with("invalid HTTP") && text.contains("parsed")
}

/// Returns an error and its causes on one line.
fn with_causes(error: &dyn Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(inner) = cause {
        let inner_text = inner.to_string();
        if !text.contains(&inner_text) {
            text = format!("{text}: {inner_text}");
        }
        cause = inner.source();
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn call_is_repeated_only_while_the_log_knows_its_request_id() {
        let call = ToolCall { request_id: Some("mine".to_owned()), ..ToolCall::default() };
        assert!(is_repeatable(&call, 10_000));
        assert!(!is_repeatable(&call, 24 * 3_600_000));
        assert!(!is_repeatable(&ToolCall::default(), 0));
    }
}
