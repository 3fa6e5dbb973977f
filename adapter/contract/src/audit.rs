//! The audit log: the use of a machine's coding agents, and changes that affect all machines.

use serde::{Deserialize, Serialize};

/// `GET` the [`Audit`] of this machine, with `limit=`.
pub const PATH_AUDIT: &str = "/api/coding/audit";
/// The value of [`AuditEntry::on`] for a change that affects all machines.
pub const ALL_MACHINES: &str = "all";

/// The latest audit entries, newest first.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Audit {
    /// The entries.
    pub entries: Vec<AuditEntry>,
}

/// One request to coding agents, or one change of the cluster. It contains no output of agents.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(default)]
pub struct AuditEntry {
    /// The time of the request.
    pub at: String,
    /// The requester: a person or a conversation.
    pub by: String,
    /// The requester's machine.
    pub from: String,
    /// The machine of the agents, or [`ALL_MACHINES`].
    pub on: String,
    /// The action, such as `sessions`, `send` or `stop`; `end` is the end of a run.
    pub action: String,
    /// The agent.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub agent: String,
    /// The first 12 characters of the session's id.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub session: String,
    /// The folder.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub workspace: String,
    /// The run.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub run: String,
    /// The first 100 characters of a message, or the description of a change.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub text: String,
    /// The SHA-256 of the whole message.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub text_sha256: String,
    /// `ok`, `refused`, an error code, `idle` if there was nothing to stop, or how a run ended.
    pub outcome: String,
}
