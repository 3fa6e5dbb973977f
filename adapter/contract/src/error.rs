//! The one error type of tools, HTTP routes and coding agents.
//!
//! An [`ApiError`] is made of parts: a code, the field that is wrong, a message and a typed
//! [`Hint`]. Code that needs to know more about an error reads those parts and never its text, so
//! rewording a message cannot change behaviour.
//!
//! `Display` joins the parts into the sentence that models and programs get, with tool and argument
//! names. The CLI and the web UI render the same parts with their own flags, labels and links.
//! `wire.rs` has the JSON form, and [`coding`] the codes of `/api/coding`.

mod code;
pub mod coding;
mod hint;
mod wire;

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::catalog::ToolSet;
use crate::marks::is_false;
use crate::{Violation, spelling};
pub use code::{ErrorCode, Reason};
pub use hint::{Hint, Listing};

/// The beginning of an error about arguments. Clients of n2n-nexus rely on it.
const INVALID_ARGUMENTS: &str = "Invalid arguments for ";

/// A failed call.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ApiError {
    /// The kind of failure, for programs.
    pub code: ErrorCode,
    /// Seconds to wait before the next attempt. Also sent as the `Retry-After` header.
    pub retry_after: Option<u64>,
    /// The request id to retry with.
    pub request_id: Option<String>,
    /// Boxed, because every `Result` is as large as its error.
    details: Box<Details>,
}

/// The parts of an error's text. They are also the `details` of its JSON form.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Details {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    reason: Option<Reason>,
    /// The tool whose arguments are invalid.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    tool: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    field: Option<String>,
    /// True if the field is the grammatical subject of the message, as in "text: is empty".
    #[serde(default, skip_serializing_if = "is_false")]
    field_is_subject: bool,
    message: String,
    /// Invalid fields after the first one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    more: Vec<Violation>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    hint: Option<Hint>,
    /// True if a person has been asked for the missing permission. Repeating the call keeps asking.
    #[serde(default, skip_serializing_if = "is_false")]
    awaits_approval: bool,
    /// The task that a command was watching at its timeout.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    task_id: Option<String>,
}

impl ApiError {
    /// Returns an error with a code and a message.
    pub fn new(code: ErrorCode, message: impl fmt::Display) -> Self {
        Self::from_details(code, Details { message: message.to_string(), ..Details::default() })
    }

    /// Returns an error with a reason, and the code that belongs to that reason.
    pub fn because(reason: Reason, message: impl fmt::Display) -> Self {
        Self::new(reason.code(), message).with_reason(reason)
    }

    /// Returns an error whose message continues the field's name, as in "text: is empty".
    pub fn of_field(code: ErrorCode, field: &str, message: impl fmt::Display) -> Self {
        let mut error = Self::new(code, message).with_field(field);
        error.details.field_is_subject = true;
        error
    }

    /// Returns the error for an invalid argument of a tool.
    pub fn invalid_arguments(tool: &str, violation: Violation) -> Self {
        Self::of_field(ErrorCode::InvalidArguments, &violation.field, violation.message)
            .with_tool(tool)
    }

    /// Returns the error for an invalid request.
    pub fn invalid(message: impl fmt::Display) -> Self {
        Self::new(ErrorCode::InvalidArguments, message)
    }

    /// Returns the error for a request that may succeed later.
    pub fn busy(message: impl fmt::Display) -> Self {
        Self::new(ErrorCode::Busy, message)
    }

    /// Returns the error for a failure of nexus itself, or of a program that it started.
    pub fn internal(message: impl fmt::Display) -> Self {
        Self::new(ErrorCode::Internal, message)
    }

    /// Returns the error for a caller that calls too often. Clients of n2n-nexus rely on its text.
    pub fn rate_limit(seconds: u64) -> Self {
        let text = format!("Rate limit exceeded: retry after {seconds}s");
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
        let exists = ToolSet::All.find(name).is_some();
        if exists && set == ToolSet::AgentToken {
            let text = format!("an agent token cannot use {shown}: its tools are {names}");
            return Self::because(Reason::NotAllowed, text);
        }
        let text = if exists {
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

    fn from_details(code: ErrorCode, details: Details) -> Self {
        Self { code, retry_after: None, request_id: None, details: Box::new(details) }
    }

    /// Sets the reason, and keeps the code.
    #[must_use]
    pub fn with_reason(mut self, reason: Reason) -> Self {
        self.details.reason = Some(reason);
        self
    }

    /// Sets the tool whose arguments are invalid.
    #[must_use]
    pub fn with_tool(mut self, tool: &str) -> Self {
        self.details.tool = Some(tool.to_owned());
        self
    }

    /// Sets the task that a command was watching.
    #[must_use]
    pub fn with_task_id(mut self, id: &str) -> Self {
        self.details.task_id = Some(id.to_owned());
        self
    }

    /// Sets or renames the field that the error is about.
    #[must_use]
    pub fn with_field(mut self, field: &str) -> Self {
        self.details.field = Some(field.to_owned());
        self
    }

    /// Adds more invalid fields.
    #[must_use]
    pub(crate) fn with_violations(mut self, more: impl IntoIterator<Item = Violation>) -> Self {
        self.details.more.extend(more);
        self
    }

    /// Sets the hint.
    #[must_use]
    pub fn with_hint(mut self, hint: impl Into<Hint>) -> Self {
        self.details.hint = Some(hint.into());
        self
    }

    /// Adds "did you mean" to the message, with the known names that are closest to `given`. Does
    /// nothing if none is close.
    #[must_use]
    pub fn with_suggestions<'a>(
        mut self,
        given: &str,
        known: impl IntoIterator<Item = &'a str>,
    ) -> Self {
        let names = spelling::closest(given, known).join(" or ");
        if !names.is_empty() {
            self.details.message = format!("{} (did you mean {names}?)", self.details.message);
        }
        self
    }

    /// Records that a person has been asked for the missing permission.
    #[must_use]
    pub fn awaiting_approval(mut self) -> Self {
        self.details.awaits_approval = true;
        self
    }

    /// Returns whether a person has been asked for the missing permission.
    pub fn awaits_approval(&self) -> bool {
        self.details.awaits_approval
    }

    /// Sets the time to wait.
    #[must_use]
    pub fn with_retry_after(mut self, seconds: u64) -> Self {
        self.retry_after = Some(seconds);
        self
    }

    /// Sets the request id to retry with.
    #[must_use]
    pub fn with_request_id(mut self, request_id: impl Into<String>) -> Self {
        self.request_id = Some(request_id.into());
        self
    }

    /// Reports the error under another code. The time to wait and the request id belong to the old
    /// code, and are dropped.
    #[must_use]
    pub fn with_code(self, code: ErrorCode) -> Self {
        Self { code, retry_after: None, request_id: None, details: self.details }
    }

    /// Returns an error of the same kind with a new message, which usually quotes this error.
    #[must_use]
    pub fn wrap(&self, message: impl fmt::Display) -> Self {
        let reason = self.reason();
        let message = message.to_string();
        let details = Box::new(Details { reason, message, ..Details::default() });
        Self { details, ..self.clone() }
    }

    /// Returns the HTTP status.
    pub fn status(&self) -> u16 {
        self.code.status()
    }

    /// Returns the reason, if the error has a more specific one than its code.
    pub fn reason(&self) -> Option<Reason> {
        self.details.reason
    }

    /// Returns whether the error has this reason.
    pub fn is(&self, reason: Reason) -> bool {
        self.reason() == Some(reason)
    }

    /// Returns the name of the argument or JSON field that the error is about.
    pub fn field(&self) -> Option<&str> {
        self.details.field.as_deref()
    }

    /// Returns the hint.
    pub fn hint(&self) -> Option<&Hint> {
        self.details.hint.as_ref()
    }

    /// Describes what is wrong for people, without the tool and the hint.
    ///
    /// `label` returns the reader's name for a field, such as a flag. It gets the top-level field:
    /// `criteria` for `criteria[2]`. A field without a label is left out, unless the message needs
    /// it as its subject.
    pub fn describe(&self, label: impl Fn(&str) -> Option<String>) -> String {
        self.join_fields(|path, is_subject| {
            let top_level = path.split(['[', '.']).next().unwrap_or(path);
            label(top_level).or_else(|| is_subject.then(|| path.to_owned()))
        })
    }

    /// Describes what is wrong with tool and argument names, without the hint.
    pub fn describe_call(&self) -> String {
        let text = self.join_fields(|path, _| Some(path.to_owned()));
        match &self.details.tool {
            Some(tool) => format!("{INVALID_ARGUMENTS}{tool}: {text}"),
            None => text,
        }
    }

    fn join_fields(&self, name: impl Fn(&str, bool) -> Option<String>) -> String {
        let Details { field, field_is_subject, message, more, .. } = &*self.details;
        let named = |name: Option<String>, message: &str| match name {
            Some(name) => format!("{name}: {message}"),
            None => message.to_owned(),
        };
        let first = field.as_deref().and_then(|field| name(field, *field_is_subject));
        let mut parts = vec![named(first, message)];
        parts.extend(more.iter().map(|next| named(name(&next.field, true), &next.message)));
        parts.join("; ")
    }

    /// Returns whether the error comes from [`ApiError::rate_limit`]. Other errors with that code
    /// are about used-up request ids, and have no time to wait.
    pub fn is_rate_limit(&self) -> bool {
        self.code == ErrorCode::RateLimited && self.retry_after.is_some()
    }

    /// Returns the code and the sentence on one line. The code is left out of the two errors that
    /// clients of n2n-nexus recognize by their first words.
    pub fn text_with_code(&self) -> String {
        if self.details.tool.is_some() || self.is_rate_limit() {
            return self.to_string();
        }
        format!("{}: {self}", self.code)
    }
}

/// Writes the complete sentence for models and programs: tool, field, message and hint.
impl fmt::Display for ApiError {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.describe_call())?;
        self.hint().map_or(Ok(()), |hint| write!(out, "; {hint}"))
    }
}

impl std::error::Error for ApiError {}
