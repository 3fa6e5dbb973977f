//! Stable error codes and their HTTP statuses.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The code of a failed call. The names are stable: programs rely on them, while people read the
/// message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ErrorCode {
    /// The body is not JSON, or not a call.
    BadRequest,
    /// An argument is missing, has the wrong type or is outside its limits.
    InvalidArguments,
    /// The token is missing or wrong.
    Unauthorized,
    /// The call must come from a conversation, but names none that this node knows.
    Unidentified,
    /// The call comes from a web page of another origin.
    ForeignOrigin,
    /// Something that the call names does not exist.
    NotFound,
    /// There is no tool with that name.
    UnknownTool,
    /// The path exists, but does not support the method.
    MethodNotAllowed,
    /// The current state does not allow it, or the request id was used for another call.
    Conflict,
    /// The caller belongs to another node.
    NotHere,
    /// The request id is too old to know whether the call was executed. It was not executed again.
    RequestExpired,
    /// The invite is withdrawn, used or expired.
    InviteEnded,
    /// The body is over the limit.
    TooLarge,
    /// The URI is over the limit.
    UriTooLong,
    /// The `Host` header names neither this machine nor an allowed name.
    ForeignHost,
    /// Too many calls from one caller or address.
    RateLimited,
    /// Too many writes are waiting on this node, or other requests block this one briefly.
    Busy,
    /// The node does not accept calls yet.
    Starting,
    /// The node is shutting down.
    Stopping,
    /// No majority of the voters answers. The call was certainly not executed.
    NoQuorum,
    /// The call may or may not have been executed. Retry with the same request id.
    UnknownOutcome,
    /// A limit on what the cluster stores is reached, for example that of an inbox, of tasks or of
    /// assets.
    Full,
    /// The disk is full.
    DiskFull,
    /// A bug in nexus.
    Internal,
    /// The local node does not answer. Only clients report this.
    NodeUnreachable,
    /// A code from a newer node.
    #[serde(other)]
    Other,
}

impl ErrorCode {
    /// Every code, in the order of the documentation.
    pub const ALL: &'static [ErrorCode] = &[
        ErrorCode::BadRequest,
        ErrorCode::InvalidArguments,
        ErrorCode::Unauthorized,
        ErrorCode::Unidentified,
        ErrorCode::ForeignOrigin,
        ErrorCode::NotFound,
        ErrorCode::UnknownTool,
        ErrorCode::MethodNotAllowed,
        ErrorCode::Conflict,
        ErrorCode::NotHere,
        ErrorCode::RequestExpired,
        ErrorCode::InviteEnded,
        ErrorCode::TooLarge,
        ErrorCode::UriTooLong,
        ErrorCode::ForeignHost,
        ErrorCode::RateLimited,
        ErrorCode::Busy,
        ErrorCode::Starting,
        ErrorCode::Stopping,
        ErrorCode::NoQuorum,
        ErrorCode::UnknownOutcome,
        ErrorCode::Full,
        ErrorCode::DiskFull,
        ErrorCode::Internal,
        ErrorCode::NodeUnreachable,
        ErrorCode::Other,
    ];

    /// Returns the stable name.
    pub const fn as_str(self) -> &'static str {
        match self {
            ErrorCode::BadRequest => "bad_request",
            ErrorCode::InvalidArguments => "invalid_arguments",
            ErrorCode::Unauthorized => "unauthorized",
            ErrorCode::Unidentified => "unidentified",
            ErrorCode::ForeignOrigin => "foreign_origin",
            ErrorCode::NotFound => "not_found",
            ErrorCode::UnknownTool => "unknown_tool",
            ErrorCode::MethodNotAllowed => "method_not_allowed",
            ErrorCode::Conflict => "conflict",
            ErrorCode::NotHere => "not_here",
            ErrorCode::RequestExpired => "request_expired",
            ErrorCode::InviteEnded => "invite_ended",
            ErrorCode::TooLarge => "too_large",
            ErrorCode::UriTooLong => "uri_too_long",
            ErrorCode::ForeignHost => "foreign_host",
            ErrorCode::RateLimited => "rate_limited",
            ErrorCode::Busy => "busy",
            ErrorCode::Starting => "starting",
            ErrorCode::Stopping => "stopping",
            ErrorCode::NoQuorum => "no_quorum",
            ErrorCode::UnknownOutcome => "unknown_outcome",
            ErrorCode::Full => "full",
            ErrorCode::DiskFull => "disk_full",
            ErrorCode::Internal => "internal",
            ErrorCode::NodeUnreachable => "node_unreachable",
            ErrorCode::Other => "other",
        }
    }

    /// Returns the HTTP status for the code.
    pub const fn status(self) -> u16 {
        match self {
            ErrorCode::BadRequest | ErrorCode::InvalidArguments => 400,
            ErrorCode::Unauthorized => 401,
            ErrorCode::Unidentified | ErrorCode::ForeignOrigin => 403,
            ErrorCode::NotFound | ErrorCode::UnknownTool => 404,
            ErrorCode::MethodNotAllowed => 405,
            ErrorCode::Conflict
            | ErrorCode::NotHere
            | ErrorCode::RequestExpired
            | ErrorCode::InviteEnded => 409,
            ErrorCode::TooLarge => 413,
            ErrorCode::UriTooLong => 414,
            ErrorCode::ForeignHost => 421,
            ErrorCode::RateLimited | ErrorCode::Busy => 429,
            ErrorCode::Starting
            | ErrorCode::Stopping
            | ErrorCode::NoQuorum
            | ErrorCode::NodeUnreachable => 503,
            ErrorCode::UnknownOutcome => 504,
            ErrorCode::Full | ErrorCode::DiskFull => 507,
            ErrorCode::Internal | ErrorCode::Other => 500,
        }
    }

    /// Returns whether the same call may succeed later without a change.
    pub const fn is_retryable(self) -> bool {
        matches!(
            self,
            ErrorCode::RateLimited
                | ErrorCode::Busy
                | ErrorCode::Starting
                | ErrorCode::Stopping
                | ErrorCode::NoQuorum
                | ErrorCode::UnknownOutcome
                | ErrorCode::NodeUnreachable
        )
    }

    /// Returns advice for the caller, in one sentence.
    pub const fn advice(self) -> &'static str {
        match self {
            ErrorCode::BadRequest => "send a JSON object with the documented fields",
            ErrorCode::InvalidArguments => "correct the fields that the message names",
            ErrorCode::Unauthorized => "send the token from the data folder as a bearer token",
            ErrorCode::Unidentified => "call from an agent whose session nexus can identify",
            ErrorCode::ForeignOrigin => "call from a program, not from a web page",
            ErrorCode::NotFound => "list the existing items, and use one of them",
            ErrorCode::UnknownTool => "list the tools, and use one of them",
            ErrorCode::MethodNotAllowed => "use the method that the Allow header names",
            ErrorCode::Conflict => "read the current state before you retry",
            ErrorCode::NotHere => "call the node that the message names, or retry",
            ErrorCode::RequestExpired => {
                "check whether the call took effect; if not, use a new request id"
            }
            ErrorCode::InviteEnded => "ask for a new invite code: nexus invite",
            ErrorCode::TooLarge => "send less data",
            ErrorCode::UriTooLong => "send long values in the body of a POST request",
            ErrorCode::ForeignHost => "call the node by its address or an allowed name",
            ErrorCode::RateLimited | ErrorCode::Busy => "retry after the stated delay",
            ErrorCode::Starting => "retry in a moment",
            ErrorCode::Stopping => "retry when the node is running again",
            ErrorCode::NoQuorum => "bring the named machines back online",
            ErrorCode::UnknownOutcome => {
                "retry soon with the error's request id; without one, check whether it was done"
            }
            ErrorCode::Full => "free up space as the message says, then retry",
            ErrorCode::DiskFull => "free space on the machine that the message names",
            ErrorCode::Internal => "check the node's log, and report this error",
            ErrorCode::NodeUnreachable => "start the node: nexus up --detach",
            ErrorCode::Other => "read the message",
        }
    }
}

impl fmt::Display for ErrorCode {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(self.as_str())
    }
}

/// A cause that is more specific than an [`ErrorCode`].
///
/// The set of codes is part of the interface and does not grow with every new cause. Code that has
/// to tell two errors with the same code apart checks the reason.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Reason {
    /// The caller lacks a permission.
    NotAllowed,
    /// The node does not serve this path.
    UnknownRoute,
    /// There is no coding agent with this name.
    UnknownAgent,
    /// There is no such action on coding agents.
    UnknownAction,
    /// There is no such session.
    NoSession,
    /// There is no such run.
    NoRun,
    /// There is no such machine.
    NoDevice,
    /// The machine does not answer.
    DeviceOffline,
    /// The agent's program is not installed on the machine.
    NotInstalled,
    /// The machine runs a version of nexus that does not support the request.
    NotSupported,
    /// A command has stopped waiting at its `--timeout`. The awaited work continues.
    TimedOut,
}

impl Reason {
    /// Returns the code under which the reason is usually reported.
    pub(super) const fn code(self) -> ErrorCode {
        match self {
            Self::UnknownAction => ErrorCode::InvalidArguments,
            Self::UnknownRoute
            | Self::UnknownAgent
            | Self::NoSession
            | Self::NoRun
            | Self::NoDevice => ErrorCode::NotFound,
            Self::NotAllowed
            | Self::DeviceOffline
            | Self::NotInstalled
            | Self::NotSupported
            | Self::TimedOut => ErrorCode::Conflict,
        }
    }
}
