//! The pause of all of a person's work.

use std::sync::LazyLock;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::http::Body;
use crate::schema;

/// `GET` with `by=person:NAME` returns that person's [`PersonWork`]. `POST` takes a
/// [`PauseRequest`], and returns the same.
pub const PATH_PAUSE: &str = "/api/pause";

/// A request to pause or resume all of a person's work.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PauseRequest {
    /// The person: `person:NAME`.
    pub by: String,
    /// True to pause, and false to resume.
    pub paused: bool,
}

impl Body for PauseRequest {
    const EXAMPLE: &'static str = r#"{"by": "person:ann", "paused": true}"#;
    const IS_STRICT: bool = true;

    fn schema() -> &'static Map<String, Value> {
        static SCHEMA: LazyLock<Map<String, Value>> = LazyLock::new(schema::input::<PauseRequest>);
        &SCHEMA
    }
}

/// The work that a person's pause covers, and the work on their machines that it does not.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PersonWork {
    /// The start of the pause (RFC 3339); null if the work is not paused.
    pub paused_since: Option<String>,
    /// The ids of the tasks that agents or machines have yet to work on, check or merge.
    pub tasks: Vec<String>,
    /// Those of the tasks whose worker has not reported that their agent has stopped.
    pub running: Vec<RunningTask>,
    /// The ids of the active meetings.
    pub meetings: Vec<String>,
    /// The ids of the schedules.
    pub schedules: Vec<String>,
    /// The names of the agents that are open on the person's machines.
    pub agents: Vec<String>,
    /// Those of the agents that are in a turn, which a pause does not interrupt.
    pub working_agents: Vec<String>,
    /// Those of the agents that have no hooks and do not wait for messages, so that nexus cannot
    /// stop them.
    pub unpaused_agents: Vec<String>,
    /// The unfinished runs of the person's prompts, on the machines that answer. They are listed
    /// only during a pause.
    pub runs: Vec<PromptRun>,
    /// The person's machines that went offline without notice, and may not know of a pause.
    pub offline_machines: Vec<String>,
    /// The tasks of other people that are in progress on the person's machines.
    pub other_tasks: Vec<RunningTask>,
}

/// A task in progress on a worker.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RunningTask {
    /// The task's id.
    pub id: String,
    /// The worker's name.
    pub machine: String,
    /// False if the worker is recorded as asleep or offline.
    pub is_online: bool,
}

/// The unfinished run of a prompt.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PromptRun {
    /// The run's id.
    pub id: String,
    /// The name of its machine.
    pub machine: String,
    /// The id of its agent, such as `claude:SESSION`.
    pub agent: String,
    /// True until its agent has stopped.
    pub is_working: bool,
}
