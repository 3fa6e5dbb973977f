//! Errors: stable codes, their HTTP statuses, and their common JSON form.

mod code;

use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::catalog::ToolSet;
use crate::spelling;
pub use code::ErrorCode;

/// How an error about arguments begins. Clients of n2n-nexus rely on it.
const INVALID_ARGUMENTS: &str = "Invalid arguments for ";
/// How an error about too many calls begins. Clients of n2n-nexus rely on it.
const RATE_LIMITED: &str = "Rate limit exceeded: ";

/// An error, as HTTP, MCP and the command line show it.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{code}: {message}")]
pub struct ApiError {
    /// The reason, for programs.
    pub code: ErrorCode,
    /// The reason, for people and models: the thing, what is wrong, and what would be right.
    pub message: String,
    /// How many seconds to wait before the next attempt. Also sent as the `Retry-After` header.
    pub retry_after: Option<u64>,
    /// The request id to retry with.
    pub request_id: Option<String>,
}

/// The JSON form of [`ApiError`].
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Body {
    ok: bool,
    code: ErrorCode,
    error: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    retry_after: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    request_id: Option<String>,
}

impl ApiError {
    /// Returns an error with a code and message.
    pub fn new(code: ErrorCode, message: impl Into<String>) -> Self {
        Self { code, message: message.into(), retry_after: None, request_id: None }
    }

    /// Returns the error for invalid arguments. Its message begins as clients expect.
    pub fn invalid_arguments(tool: &str, violation: impl fmt::Display) -> Self {
        Self::new(ErrorCode::InvalidArguments, format!("{INVALID_ARGUMENTS}{tool}: {violation}"))
    }

    /// Returns the error for a caller that calls too often. Its message has the form that clients
    /// expect.
    pub fn rate_limit(seconds: u64) -> Self {
        let text = format!("{RATE_LIMITED}retry after {seconds}s");
        Self::new(ErrorCode::RateLimited, text).with_retry_after(seconds)
    }

    /// Returns the error for an unknown tool, which lists the existing ones.
    pub fn unknown_tool(name: &str) -> Self {
        Self::unknown_tool_of(ToolSet::All, name)
    }

    /// Returns the error for a tool that is not in a set. If it exists, the error says how to get
    /// it.
    pub fn unknown_tool_of(set: ToolSet, name: &str) -> Self {
        let shown: String = name.chars().take(64).collect();
        let names = set.names();
        let text = if ToolSet::All.find(name).is_some() {
            format!(
                "tool {shown:?} is not in the set {:?}, whose tools are {names}; for the others, \
                 use --tools all, or \"tools\": \"all\" in settings.json",
                set.as_str()
            )
        } else {
            match spelling::nearest(name, set.tools().map(|tool| tool.name)) {
                Some(near) => {
                    format!("unknown tool {shown:?}: did you mean {near}? The tools are {names}")
                }
                None => format!("unknown tool {shown:?}: the tools are {names}"),
            }
        };
        Self::new(ErrorCode::UnknownTool, text)
    }

    /// Returns the error for a bug in nexus itself.
    pub fn internal(message: impl Into<String>) -> Self {
        Self::new(ErrorCode::Internal, message)
    }

    /// Adds a time to wait.
    #[must_use]
    pub fn with_retry_after(mut self, seconds: u64) -> Self {
        self.retry_after = Some(seconds);
        self
    }

    /// Adds the request id to retry with.
    #[must_use]
    pub fn with_request_id(mut self, request_id: impl Into<String>) -> Self {
        self.request_id = Some(request_id.into());
        self
    }

    /// Returns the HTTP status for the error.
    pub fn status(&self) -> u16 {
        self.code.status()
    }

    /// Returns the code and the message on one line. If the message begins with words by which
    /// clients know its code, the code is left out.
    pub fn text_with_code(&self) -> String {
        if [INVALID_ARGUMENTS, RATE_LIMITED].iter().any(|start| self.message.starts_with(start)) {
            return self.message.clone();
        }
        self.to_string()
    }

    /// Returns the body: `{"ok":false,"code":…,"error":…,"retryAfter"?:…,"requestId"?:…}`.
    pub fn to_json(&self) -> Value {
        let mut body = json!({"ok": false, "code": self.code, "error": self.message});
        if let Some(fields) = body.as_object_mut() {
            if let Some(seconds) = self.retry_after {
                fields.insert("retryAfter".into(), seconds.into());
            }
            if let Some(id) = &self.request_id {
                fields.insert("requestId".into(), id.as_str().into());
            }
        }
        body
    }

    /// Parses such a body. Returns `None` if it is something else.
    pub fn from_json(bytes: &[u8]) -> Option<Self> {
        let body: Body = serde_json::from_slice(bytes).ok()?;
        (!body.ok).then_some(Self {
            code: body.code,
            message: body.error,
            retry_after: body.retry_after,
            request_id: body.request_id,
        })
    }
}
