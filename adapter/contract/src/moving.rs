//! Moving a session of a coding agent to another machine, and keeping a copy of it there.

use std::sync::LazyLock;
use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::agents::{AgentKind, Run};
use crate::http::Body;
use crate::schema;

/// `POST` a [`MoveRequest`]; returns [`Moved`] once the session is there.
pub const PATH_MOVE: &str = "/api/coding/move";
/// `GET` the [`CopyList`] of a machine (`device=`). `POST` a [`CopyRequest`]; returns the new list.
pub const PATH_COPIES: &str = "/api/coding/copies";
/// The timeout of a move or a copy, sized for a repository of gigabytes on a slow link.
pub const MOVE_TIMEOUT: Duration = Duration::from_secs(3_600);

/// A request to move a session to another machine, with its history and working directory.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct MoveRequest {
    /// The agent that owns the session.
    pub agent: AgentKind,
    /// The session.
    pub session_id: String,
    /// The source machine, if it is not the local one. If it is offline, a copy on another machine
    /// may be used.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub device: Option<String>,
    /// The target machine.
    pub to: String,
    /// The target directory. Default: the same as on the source machine.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub folder: Option<String>,
    /// The requester, as in [`crate::coding::SendRequest::by`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by: Option<String>,
}

impl Body for MoveRequest {
    const EXAMPLE: &'static str = "{\"agent\": \"claude\", \"session_id\": ID, \"to\": \"desk\"}";

    fn schema() -> &'static Map<String, Value> {
        static SCHEMA: LazyLock<Map<String, Value>> = LazyLock::new(schema::input::<MoveRequest>);
        &SCHEMA
    }
}

/// The new location of a moved session.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Moved {
    /// The agent that owns the session.
    pub agent: AgentKind,
    /// Its id, which stays the same.
    pub session_id: String,
    /// The machine.
    pub device: String,
    /// The folder.
    pub workspace: String,
    /// The items that were not transferred, with the reasons.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub left_out: Vec<String>,
    /// The time of the copy that was used, if the source machine was offline.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub as_of: Option<String>,
    /// The location where the target machine keeps its earlier version of the session, if that had
    /// diverged.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub set_aside: Option<String>,
    /// Changes to the target folder, such as its branch, and where replaced content is kept.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
    /// The reason why an agent that was working has not resumed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trouble: Option<String>,
    /// The run that resumes the agent's work, if it was working.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub run: Option<Run>,
}

/// A request to start or stop keeping a copy of a session on another machine. The copy is refreshed
/// at the end of each turn.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct CopyRequest {
    /// The agent that owns the session.
    pub agent: AgentKind,
    /// The session.
    pub session_id: String,
    /// The session's machine, if it is not the local one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub device: Option<String>,
    /// The machine that keeps the copy; `None` stops copying.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub on: Option<String>,
    /// The requester, as in [`crate::coding::SendRequest::by`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by: Option<String>,
}

impl Body for CopyRequest {
    const EXAMPLE: &'static str = "{\"agent\": \"claude\", \"session_id\": ID, \"on\": \"desk\"}";

    fn schema() -> &'static Map<String, Value> {
        static SCHEMA: LazyLock<Map<String, Value>> = LazyLock::new(schema::input::<CopyRequest>);
        &SCHEMA
    }
}

/// The copies of a machine's sessions on other machines, and the copies that it keeps for others.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CopyList {
    /// The copies.
    #[serde(deserialize_with = "crate::newer_agents::known_entries")]
    pub copies: Vec<CopyView>,
}

/// A copy of a session.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CopyView {
    /// The agent that owns the session.
    pub agent: AgentKind,
    /// The session.
    pub session_id: String,
    /// Its title.
    pub title: String,
    /// The machine on which the session runs.
    pub from: String,
    /// The machine that has the copy.
    pub on: String,
    /// The time of the copied state; none if there is no copy yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub as_of: Option<String>,
    /// The reason why the last refresh failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trouble: Option<String>,
}
