//! Added models: OpenAI-compatible endpoints that run inside Codex (decision 136).
//!
//! Codex never connects to an endpoint itself, and does not get its API key.
//!
//! 1. `client`: the HTTP client, with proxies and trusted certificates.
//! 2. `call`: one request to an endpoint, with its timeouts and errors.
//! 3. `chat`: translation between the Responses API, which Codex uses, and chat completions.
//! 4. `relay`: the local server that Codex uses as its model provider during a run.
//!
//! # Rationale (decision 136)
//!
//! Codex has the tools, sandbox, approvals and compaction that an agent of our own would need, but
//! does not speak chat completions, and can repeat an API key in an error. Each run therefore gets
//! a relay on loopback that holds the key, enforces timeouts and translates the API. A session
//! resumes only with the endpoint that started it, so its history never reaches another model, and
//! it cannot continue with that model in a terminal.

mod call;
mod chat;
mod client;
pub(crate) mod relay;
mod thinking;

#[cfg(test)]
mod tests;

use std::time::Duration;

use call::{Call, CallError};
use nexus_contract::agents::AgentKind;
use nexus_contract::endpoints::{Api, EndpointRequest, EndpointView, Key};
use nexus_rt::boxed;
use serde::{Deserialize, Serialize};
use serde_json::json;

/// The default idle timeout. A model without a GPU can take minutes to read a prompt.
const IDLE_TIMEOUT_SECONDS: u32 = 300;
/// The largest idle timeout. After an hour of silence a run would end without naming the cause.
const IDLE_TIMEOUT_SECONDS_MAX: u32 = 3_000;
/// The time limit of a whole response, as a multiple of the idle timeout.
const RESPONSE_TIMEOUT_FACTOR: u32 = 6;
/// The timeout for the first event when an endpoint is added; the model may have to be loaded.
pub const PROBE_TIMEOUT: Duration = Duration::from_secs(120);
/// The smallest context in which a run has room to work: Codex's first request, with the core tools
/// of nexus, has about 11,000 tokens.
pub const CONTEXT_TOKENS_MIN: u32 = 16_000;
/// A model with a smaller context gets only the core tools of nexus, saving about 4,000 tokens.
const ALL_TOOLS_TOKENS_MIN: u32 = 32_000;
const NAME_BYTES_MAX: usize = 32;
/// The agents whose names a model cannot have. Models are also called `qwen` or `gemini`, and then
/// hide that agent's id.
const RESERVED_NAMES: [AgentKind; 3] = [AgentKind::Claude, AgentKind::Codex, AgentKind::Cursor];
/// Maximum length of the URL and the model name, which are shown in lists.
const WORD_BYTES_MAX: usize = 200;
/// Servers reject longer headers.
const KEY_BYTES_MAX: usize = 8_000;

/// An added model whose endpoint has passed the probe.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Endpoint {
    /// The fields that are not secret.
    #[serde(flatten)]
    pub view: EndpointView,
    key: Option<Key>,
    pub(crate) context_tokens: Option<u32>,
    patience_seconds: u32,
}

/// The reason why an endpoint was not added. It never contains the API key.
#[derive(Debug, thiserror::Error)]
pub enum EndpointError {
    /// The request is invalid.
    #[error("{0}")]
    Invalid(&'static str),
    /// The model does not answer.
    #[error("{0}")]
    Probe(String),
}

/// Builds an HTTP client for a URL outside the cluster, with the proxy and the certificates that
/// the environment names. It follows no redirects. This may block, because it reads files.
///
/// # Errors
/// The reason why the proxy or the certificates cannot be used.
pub fn outbound_client(url: &str) -> Result<reqwest::Client, String> {
    client::build(url, &client::process_variable).map_err(|error| error.to_string())
}

/// Checks the name of an added model or agent.
///
/// # Errors
/// If the name is invalid, or that of one of the `reserved` agents.
pub fn check_name(name: &str, reserved: &[AgentKind]) -> Result<(), &'static str> {
    let is_plain = name.starts_with(|first: char| first.is_ascii_alphanumeric())
        && name.bytes().all(|it| it.is_ascii_alphanumeric() || b"-_".contains(&it));
    if !is_plain || name.len() > NAME_BYTES_MAX {
        return Err(
            "invalid name: use up to 32 letters, digits, - and _, starting with a letter or digit",
        );
    }
    if name.parse::<AgentKind>().is_ok_and(|agent| reserved.contains(&agent)) {
        return Err("the name belongs to a built-in agent: choose another");
    }
    Ok(())
}

impl Endpoint {
    /// Validates the request, and sends a short prompt to detect the API of the endpoint.
    ///
    /// # Errors
    /// If the request is invalid, or the model does not answer.
    #[boxed]
    pub async fn probe(request: EndpointRequest) -> Result<Self, EndpointError> {
        // Many servers support both APIs, but only function tools. `chat` converts all tools to
        // functions, so it is tried first.
        let apis = request.api.map_or(vec![Api::Chat, Api::Responses], |api| vec![api]);
        let mut endpoint = Self::checked(request).map_err(EndpointError::Invalid)?;
        let client =
            client::build(&endpoint.view.url, &client::process_variable).map_err(|error| {
                EndpointError::Probe(format!("{} {}", endpoint.view.url, endpoint.cause(&error)))
            })?;
        let input = json!([{"role": "user", "content": "Say ok."}]);
        let hello =
            json!({"model": endpoint.view.model, "input": input, "stream": true, "store": false});
        let mut causes = Vec::new();
        for api in apis {
            endpoint.view.api = api;
            let first = async { Call::begin(&client, &endpoint, &hello).await?.next().await };
            let first = tokio::time::timeout(PROBE_TIMEOUT, first).await;
            let error = match first.unwrap_or(Err(CallError::IdleTimeout(PROBE_TIMEOUT))) {
                Ok(Some(_)) => return Ok(endpoint),
                Ok(None) => CallError::Truncated,
                Err(error) => error,
            };
            causes.push(format!("{} {}", endpoint.address(), endpoint.cause(&error)));
            if matches!(
                error,
                CallError::IdleTimeout(_) | CallError::Unreachable(_) | CallError::Setup(_)
            ) {
                break;
            }
        }
        Err(EndpointError::Probe(causes.join("; ")))
    }

    /// Returns the timeout of a whole response.
    pub(crate) fn response_timeout(&self) -> Duration {
        self.idle_timeout() * RESPONSE_TIMEOUT_FACTOR
    }

    fn idle_timeout(&self) -> Duration {
        Duration::from_secs(self.patience_seconds.into())
    }

    fn address(&self) -> String {
        format!("{}{}", self.view.url, self.view.api.path())
    }

    /// Describes an error during a run.
    fn failure(&self, error: &CallError) -> String {
        format!("the API of {} {}", self.view.name, self.cause(error))
    }

    /// Describes an error in one line, without the API key: endpoints echo a key that they refuse.
    fn cause(&self, error: &CallError) -> String {
        const CHARACTERS: usize = 250;
        let mut text = error.to_string();
        if let Some(Key(key)) = &self.key {
            text = text.replace(key, "[key]");
        }
        text.trim().replace(char::is_control, " ").chars().take(CHARACTERS).collect()
    }

    fn checked(request: EndpointRequest) -> Result<Self, &'static str> {
        let EndpointRequest { name, url, model, key, context_tokens, .. } = request;
        let is_word = |text: &str, bytes_max| {
            (1..=bytes_max).contains(&text.len()) && text.bytes().all(|it| it.is_ascii_graphic())
        };
        check_name(&name, &RESERVED_NAMES)?;
        let url = url.trim_end_matches('/');
        let url = url.trim_end_matches(Api::Chat.path()).trim_end_matches(Api::Responses.path());
        let is_web = url.starts_with("http://") || url.starts_with("https://");
        if !is_web || !is_word(url, WORD_BYTES_MAX) {
            return Err("invalid base URL: use one such as http://localhost:11434/v1");
        }
        if url.contains(['@', '?', '#']) {
            return Err(
                "the base URL is visible to others: remove its credentials, query and fragment, \
                 and pass an API key instead",
            );
        }
        if !is_word(&model, WORD_BYTES_MAX) {
            return Err("invalid model name: use the model's name in the API, without spaces");
        }
        if key.as_ref().is_some_and(|key| !is_word(&key.0, KEY_BYTES_MAX)) {
            return Err("invalid API key: it must be one word, with nothing before or after it");
        }
        let patience_seconds = request.patience_seconds.unwrap_or(IDLE_TIMEOUT_SECONDS);
        if !(1..=IDLE_TIMEOUT_SECONDS_MAX).contains(&patience_seconds) {
            return Err("invalid idle timeout: use 1 to 3000 seconds");
        }
        if context_tokens == Some(0) {
            return Err(
                "invalid context window 0: use the number of tokens that the model accepts",
            );
        }
        let api = request.api.unwrap_or(Api::Chat);
        let view = EndpointView { name: name.to_lowercase(), url: url.to_owned(), model, api };
        Ok(Self { view, key, context_tokens, patience_seconds })
    }
}
