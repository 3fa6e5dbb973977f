//! The error codes of `/api/coding`, which are those of nanoMuse.
//!
//! They are derived from an [`ApiError`] where it leaves the node: in responses of those routes, in
//! answers to other nodes, and in the audit log. No other code uses them.

use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{ApiError, ErrorCode, Reason};

/// An error code of `/api/coding`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CodingCode {
    /// See [`Reason::UnknownAgent`].
    UnknownAgent,
    /// See [`Reason::UnknownAction`].
    UnknownAction,
    /// The request is invalid.
    Usage,
    /// See [`Reason::NoSession`].
    NoSession,
    /// See [`Reason::NoRun`].
    NoRun,
    /// See [`Reason::NoDevice`].
    NoDevice,
    /// See [`Reason::DeviceOffline`].
    DeviceOffline,
    /// The request may succeed later.
    Busy,
    /// See [`Reason::NotInstalled`].
    NotInstalled,
    /// See [`Reason::NotSupported`].
    NotSupported,
    /// See [`Reason::NotAllowed`].
    NotAllowed,
    /// A value is over its limit.
    TooLarge,
    /// Any other failure.
    Failed,
}

impl CodingCode {
    /// Returns the code for an error.
    pub fn of(error: &ApiError) -> Self {
        match (error.code, error.reason()) {
            (ErrorCode::Busy, _) => Self::Busy,
            (_, Some(Reason::NotAllowed)) => Self::NotAllowed,
            (_, Some(Reason::UnknownAgent)) => Self::UnknownAgent,
            (_, Some(Reason::UnknownAction | Reason::UnknownRoute)) => Self::UnknownAction,
            (_, Some(Reason::NoSession)) => Self::NoSession,
            (_, Some(Reason::NoRun)) => Self::NoRun,
            (_, Some(Reason::NoDevice)) => Self::NoDevice,
            (_, Some(Reason::DeviceOffline)) => Self::DeviceOffline,
            (_, Some(Reason::NotInstalled)) => Self::NotInstalled,
            (_, Some(Reason::NotSupported)) => Self::NotSupported,
            (ErrorCode::InvalidArguments | ErrorCode::BadRequest, None) => Self::Usage,
            (ErrorCode::TooLarge, None) => Self::TooLarge,
            (_, None | Some(Reason::TimedOut)) => Self::Failed,
        }
    }

    /// Returns the HTTP status.
    pub fn status(self) -> u16 {
        match self {
            Self::Usage | Self::UnknownAction => 400,
            Self::NotAllowed => 403,
            Self::UnknownAgent | Self::NoSession | Self::NoRun | Self::NoDevice => 404,
            Self::DeviceOffline | Self::Busy => 409,
            Self::NotInstalled | Self::NotSupported => 412,
            Self::TooLarge => 413,
            Self::Failed => 502,
        }
    }

    /// The inverse of [`CodingCode::of`].
    fn meaning(self) -> (ErrorCode, Option<Reason>) {
        let because = |reason: Reason| (reason.code(), Some(reason));
        match self {
            Self::Usage => (ErrorCode::InvalidArguments, None),
            Self::Busy => (ErrorCode::Busy, None),
            Self::TooLarge => (ErrorCode::TooLarge, None),
            Self::Failed => (ErrorCode::Internal, None),
            Self::UnknownAgent => because(Reason::UnknownAgent),
            Self::UnknownAction => because(Reason::UnknownAction),
            Self::NoSession => because(Reason::NoSession),
            Self::NoRun => because(Reason::NoRun),
            Self::NoDevice => because(Reason::NoDevice),
            Self::DeviceOffline => because(Reason::DeviceOffline),
            Self::NotInstalled => because(Reason::NotInstalled),
            Self::NotSupported => because(Reason::NotSupported),
            Self::NotAllowed => because(Reason::NotAllowed),
        }
    }
}

/// Writes the name that the code has in JSON.
impl fmt::Display for CodingCode {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(out)
    }
}

/// Returns the response body for an error: the usual one, with a [`CodingCode`] as its `code`.
pub fn body(error: &ApiError) -> Value {
    let mut body = error.to_json();
    if let Some(fields) = body.as_object_mut() {
        fields.insert("code".to_owned(), json!(CodingCode::of(error)));
    }
    body
}

/// An error in one node's answer to another.
#[derive(Debug, Serialize, Deserialize)]
pub struct PeerError {
    code: CodingCode,
    /// The complete sentence.
    message: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    details: Option<Value>,
}

impl From<ApiError> for PeerError {
    fn from(error: ApiError) -> Self {
        let message = error.to_string();
        let details = error.details_json();
        Self { code: CodingCode::of(&error), message, details }
    }
}

impl From<PeerError> for ApiError {
    fn from(error: PeerError) -> Self {
        let (code, reason) = error.code.meaning();
        let mut error = Self::received(code, error.message, error.details);
        error.details.reason = reason.or(error.details.reason);
        error
    }
}
