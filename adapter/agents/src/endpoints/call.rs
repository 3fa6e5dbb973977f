//! One request to an endpoint, and the server-sent events of its response.

use std::time::Duration;

use bytes::Bytes;
use nexus_contract::endpoints::{Api, Key};
use reqwest::header::CONTENT_TYPE;
use reqwest::{Client, Response};
use serde_json::Value;
use tokio::time::{Instant, timeout_at};

use super::{Endpoint, chat};

/// The size limit of a response. Each token takes a few hundred bytes.
const RESPONSE_BYTES_MAX: usize = 64 * 1024 * 1024;
/// The limit for other text between two events. A stream with more is not from a model.
const OTHER_BYTES_MAX: usize = 64 * 1024;

/// The reason why a call failed. Show it only through [`Endpoint::cause`], which hides the key.
#[derive(Debug, thiserror::Error)]
pub(super) enum CallError {
    #[error("cannot be called: {0}")]
    Setup(String),
    #[error("cannot be reached: {0}")]
    Unreachable(String),
    #[error("returned status {0}{hint}: {1}", hint = hint(*.0))]
    Status(u16, String),
    #[error("returned an error: {0}")]
    Reported(String),
    #[error("returned an invalid response: {0}")]
    InvalidResponse(String),
    #[error("stopped the answer at its token limit: raise the server's output limit or context")]
    TokenLimit,
    #[error("stopped the answer with its content filter")]
    Filtered,
    #[error("ended its response early")]
    Truncated,
    #[error("sent nothing for {} s", .0.as_secs())]
    IdleTimeout(Duration),
    #[error("timed out: its response was incomplete after {} s", .0.as_secs())]
    ResponseTimeout(Duration),
}

impl CallError {
    /// Returns the failure that a finish reason of either API stands for, if any.
    pub(super) fn from_finish_reason(reason: &str) -> Option<Self> {
        match reason {
            "length" | "max_tokens" | "max_output_tokens" | "model_length" => {
                Some(Self::TokenLimit)
            }
            "content_filter" => Some(Self::Filtered),
            _ => None,
        }
    }

    /// Returns whether a retry may succeed.
    pub(super) fn is_transient(&self) -> bool {
        match self {
            Self::Status(status, _) => matches!(status, 408 | 429 | 500..),
            Self::Unreachable(_)
            | Self::Reported(_)
            | Self::InvalidResponse(_)
            | Self::Truncated => true,
            Self::Setup(_)
            | Self::IdleTimeout(_)
            | Self::ResponseTimeout(_)
            | Self::TokenLimit
            | Self::Filtered => false,
        }
    }
}

/// A response that is being read. Dropping it closes the connection.
pub(super) struct Call<'a> {
    endpoint: &'a Endpoint,
    response: Response,
    /// The unread rest of the last chunk of the body.
    unread: Bytes,
    received_bytes: usize,
    deadline: Instant,
}

impl<'a> Call<'a> {
    /// Sends a Responses API request, translated to the endpoint's API, and waits for the status.
    pub(super) async fn begin(
        client: &Client,
        endpoint: &'a Endpoint,
        request: &Value,
    ) -> Result<Self, CallError> {
        let body = match endpoint.view.api {
            Api::Chat => chat::request(request).to_string(),
            Api::Responses => request.to_string(),
        };
        let mut post = client.post(endpoint.address()).header(CONTENT_TYPE, "application/json");
        if let Some(Key(key)) = &endpoint.key {
            post = post.bearer_auth(key);
        }
        let deadline = Instant::now() + endpoint.response_timeout();
        let (until, timed_out) = next_timeout(endpoint, deadline);
        let sent = timeout_at(until, post.body(body).send()).await.map_err(|_elapsed| timed_out)?;
        let response = sent
            .map_err(|error| CallError::Unreachable(nexus_rt::error_chain(&error.without_url())))?;
        Ok(Self { endpoint, response, unread: Bytes::new(), received_bytes: 0, deadline })
    }

    /// Returns the next event of the endpoint's API; `None` at the end.
    pub(super) async fn next(&mut self) -> Result<Option<Value>, CallError> {
        let (until, timed_out) = next_timeout(self.endpoint, self.deadline);
        timeout_at(until, self.event()).await.unwrap_or(Err(timed_out))
    }

    async fn event(&mut self) -> Result<Option<Value>, CallError> {
        let status = self.response.status().as_u16();
        let mut other = String::new();
        while other.len() < OTHER_BYTES_MAX
            && let Some(line) = self.line().await?
        {
            let (field, value) = line.split_once(':').unwrap_or((&line, ""));
            match (field, value.trim()) {
                ("data", "[DONE]") => break,
                ("data", data) if status == 200 => match serde_json::from_str(data) {
                    Ok(event) if self.is_event(&event)? => return Ok(Some(event)),
                    // Gateways send their own keep-alive events.
                    Ok(_) | Err(_) => other.push_str(data),
                },
                ("" | "event" | "id" | "retry", _) => {}
                _ => other.push_str(&line),
            }
        }
        let whole = serde_json::from_str::<Value>(&other).ok();
        let message =
            whole.map_or(other, |whole| error(&whole).unwrap_or_else(|| whole.to_string()));
        match status {
            200 if message.is_empty() => Ok(None),
            200 => Err(CallError::InvalidResponse(message)),
            status => Err(CallError::Status(status, message)),
        }
    }

    fn is_event(&self, event: &Value) -> Result<bool, CallError> {
        if let Some(message) = error(event) {
            return Err(CallError::Reported(message));
        }
        Ok(match self.endpoint.view.api {
            Api::Chat => event.get("choices").or(event.get("usage")).is_some(),
            Api::Responses => chat::text(event, "/type").starts_with("response."),
        })
    }

    /// Returns the next line of the body, trimmed; `None` at the end.
    async fn line(&mut self) -> Result<Option<String>, CallError> {
        let mut line = Vec::new();
        while !line.ends_with(b"\n") {
            if self.unread.is_empty() {
                // A broken connection ends the body; callers notice that the last event is missing.
                let Ok(Some(chunk)) = self.response.chunk().await else { break };
                self.received_bytes += chunk.len();
                self.unread = chunk;
            }
            if self.received_bytes > RESPONSE_BYTES_MAX {
                let size = format!("more than {RESPONSE_BYTES_MAX} bytes");
                return Err(CallError::InvalidResponse(size));
            }
            let end = memchr::memchr(b'\n', &self.unread).map_or(self.unread.len(), |at| at + 1);
            line.extend_from_slice(&self.unread.split_to(end));
        }
        Ok((!line.is_empty()).then(|| String::from_utf8_lossy(line.trim_ascii()).into_owned()))
    }
}

/// Returns the earlier of the idle timeout and the deadline of the response, with its error.
fn next_timeout(endpoint: &Endpoint, deadline: Instant) -> (Instant, CallError) {
    let idle_timeout = endpoint.idle_timeout();
    match Instant::now() + idle_timeout {
        idle if idle < deadline => (idle, CallError::IdleTimeout(idle_timeout)),
        _ => (deadline, CallError::ResponseTimeout(endpoint.response_timeout())),
    }
}

/// Returns the error message in an event or a body, if there is one.
fn error(message: &Value) -> Option<String> {
    let places = ["/error", "/response/error"].into_iter();
    let named = places.filter_map(|place| message.pointer(place)).find(|error| !error.is_null());
    let error = named.or((chat::text(message, "/type") == "error").then_some(message))?;
    let text = error.get("message").unwrap_or(error);
    Some(text.as_str().map_or_else(|| text.to_string(), str::to_owned))
}

fn hint(status: u16) -> &'static str {
    match status {
        401 | 403 => " (check the API key)",
        300..=399 | 404 | 405 => " (check the base URL and the model name)",
        _ => "",
    }
}
