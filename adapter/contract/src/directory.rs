//! The list of agents that people see, in `nexus peers` and on the web UI's Agents page.

use serde::{Deserialize, Serialize};

use crate::conversations::Status;

/// `GET` the [`AgentList`], with the permissions of `by=person:NAME`.
pub const PATH_DIRECTORY: &str = "/api/directory";

/// The state of an agent, in the order of the list.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum State {
    /// The agent needs an approval or an answer.
    Waiting,
    /// The agent is in a turn.
    Working,
    /// The agent is open, and its turn has ended.
    Idle,
    /// The agent's machine is asleep.
    Asleep,
    /// The agent has exited, or its machine is offline.
    Ended,
}

impl State {
    /// Returns the display name.
    #[must_use]
    pub fn label(self) -> &'static str {
        match self {
            Self::Waiting => "waiting for you",
            Self::Working => "working",
            Self::Idle => "idle",
            Self::Asleep => "asleep",
            Self::Ended => "ended",
        }
    }
}

impl From<Status> for State {
    fn from(status: Status) -> Self {
        match status {
            Status::Working => Self::Working,
            Status::Idle | Status::Listening => Self::Idle,
            Status::Asleep => Self::Asleep,
            Status::Offline => Self::Ended,
        }
    }
}

/// An agent in the list.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ListedAgent {
    /// The agent's id; a run's id until the run has a session.
    pub id: String,
    /// The name.
    pub name: String,
    /// The kind, such as `claude`.
    pub kind: String,
    /// The state.
    pub state: State,
    /// True if the agent can get direct messages.
    pub is_registered: bool,
    /// The machine's name.
    pub machine: String,
    /// The title of the agent's task, or else its note or its session's title.
    pub title: String,
    /// The time of the last activity (RFC 3339, UTC, milliseconds).
    pub last_active_at: String,
    /// The step that makes an open agent addressable. Such an agent has an empty id.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub needs: Option<String>,
}

/// The agents of all machines.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AgentList {
    /// The agents, by state and then most recently active first.
    pub agents: Vec<ListedAgent>,
    /// The machines whose sessions may be missing: they did not respond, or gave no permission.
    pub incomplete: Vec<String>,
}
