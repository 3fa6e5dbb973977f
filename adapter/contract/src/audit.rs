//! What a machine has noted of who used whose coding agents.

use serde::{Deserialize, Serialize};

/// `GET` the [`Audit`] of this machine, with `limit=`.
pub const PATH_AUDIT: &str = "/api/coding/audit";

/// The last notes, the newest first.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Audit {
    /// The notes.
    pub entries: Vec<AuditEntry>,
}

/// Something that was asked of coding agents. It has nothing of what they said.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(default)]
pub struct AuditEntry {
    /// When.
    pub at: String,
    /// Who asked: a person or a conversation.
    pub by: String,
    /// From which machine.
    pub from: String,
    /// The machine of the agents.
    pub on: String,
    /// What was asked, such as `sessions`, `send` or `stop`; `end` is the end of a run.
    pub action: String,
    /// Which agent.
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
    /// The first 100 characters of a message.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub text: String,
    /// The SHA-256 of the whole message.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub text_sha256: String,
    /// `ok`, the code of a refusal, `idle` if there was nothing to stop, or how a run ended.
    pub outcome: String,
}
