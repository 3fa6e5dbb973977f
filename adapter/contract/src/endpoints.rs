//! Endpoints: model APIs that were added to a machine under a name, and run through its Codex.

use std::fmt;
use std::sync::LazyLock;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::http::Body;
use crate::schema;

/// `POST` an [`EndpointRequest`]; returns the [`EndpointView`] once the model has answered.
/// `DELETE` one at `/api/coding/endpoints/{name}`. Both apply to this machine only.
pub const PATH_ENDPOINTS: &str = "/api/coding/endpoints";

/// The API protocol of an endpoint.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Api {
    /// Chat completions.
    Chat,
    /// The Responses API.
    Responses,
}

impl Api {
    /// Returns the API's path, relative to the base URL.
    #[must_use]
    pub fn path(self) -> &'static str {
        match self {
            Self::Chat => "/chat/completions",
            Self::Responses => "/responses",
        }
    }
}

/// The API key of an endpoint. Debug output does not show it.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Key(pub String);

impl fmt::Debug for Key {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("Key(..)")
    }
}

/// A request to add an endpoint, or to replace the one with the same name.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct EndpointRequest {
    /// The agent name under which the endpoint is used.
    pub name: String,
    /// The base URL of the API, without `/chat/completions` or `/responses`.
    pub url: String,
    /// The model's name in that API.
    pub model: String,
    /// The API key, sent as a bearer token.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<String>")]
    pub key: Option<Key>,
    /// The API protocol. Default: the first one that responds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub api: Option<Api>,
    /// The model's context window. A session is compacted before it exceeds the window.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub context_tokens: Option<u32>,
    /// The idle timeout for the model's responses.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub patience_seconds: Option<u32>,
}

impl Body for EndpointRequest {
    const EXAMPLE: &'static str =
        "{\"name\": \"qwen\", \"url\": \"http://localhost:11434/v1\", \"model\": \"qwen3\"}";

    fn schema() -> &'static Map<String, Value> {
        static SCHEMA: LazyLock<Map<String, Value>> =
            LazyLock::new(schema::input::<EndpointRequest>);
        &SCHEMA
    }
}

/// The public fields of an endpoint.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EndpointView {
    /// The name of the agent.
    pub name: String,
    /// The base URL of the API.
    pub url: String,
    /// The model's name in that API.
    pub model: String,
    /// The API protocol.
    pub api: Api,
}

impl fmt::Display for EndpointView {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} at {}{}", self.model, self.url, self.api.path())
    }
}
