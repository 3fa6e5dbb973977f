//! Worker machines: the folders in which they start agents for tasks, and their daily budget.

use std::sync::LazyLock;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::http::Body;
use crate::marks::is_false;
use crate::schema;

/// `GET` the [`WorkerList`]. `POST` a [`WorkerRequest`] about this machine; returns the new
/// list.
pub const PATH_WORKERS: &str = "/api/workshops";

/// `GET` tries to keep this worker awake, and returns the reason why it cannot, or null.
pub const PATH_SLEEP_RISK: &str = "/api/sleep-risk";

/// A repository in which a machine starts agents.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Offer {
    /// The absolute path of its clone.
    pub folder: String,
    /// The agent to start.
    pub agent: String,
    /// The maximum number of agents that work on the machine at once.
    pub most: u32,
    /// True if the agents run commands without approval.
    #[serde(default, skip_serializing_if = "is_false")]
    pub free: bool,
}

/// A request to change this machine's worker settings.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct WorkerRequest {
    /// The requester, as `person:NAME`.
    pub by: String,
    /// The daily token budget, after which the machine gets no more tasks; 0 for no limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tokens_a_day: Option<u64>,
    /// All labels that the owner adds to those of the system and the processor.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub labels: Option<Vec<String>>,
}

impl Body for WorkerRequest {
    const EXAMPLE: &'static str = "{\"by\": \"person:anna\", \"tokens_a_day\": 2000000}";
    const IS_STRICT: bool = true;

    fn schema() -> &'static Map<String, Value> {
        static SCHEMA: LazyLock<Map<String, Value>> = LazyLock::new(schema::input::<WorkerRequest>);
        &SCHEMA
    }
}

/// The worker settings of a machine.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct WorkerView {
    /// The machine's name.
    pub machine: String,
    /// The repositories in which the machine starts agents.
    pub offers: Vec<Offer>,
    /// The daily token budget, after which the machine gets no more tasks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tokens_a_day: Option<u64>,
    /// True if the machine has used up its daily budget.
    #[serde(default, skip_serializing_if = "is_false")]
    #[serde(rename = "rests")]
    pub is_over_budget: bool,
    /// The agents that the machine does not start for now.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub pauses: Vec<Pause>,
    /// The reasons why it starts no tasks of a repository, each after that repository's name.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub problems: Vec<String>,
    /// The labels of its system and its processor, and those that its owner has added.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub labels: Vec<String>,
    /// True if it runs on its battery, and so gets tasks last.
    #[serde(default, skip_serializing_if = "is_false")]
    pub on_battery: bool,
    /// True for the machine that answers.
    #[serde(default, skip_serializing_if = "is_false")]
    pub is_local: bool,
}

/// A period in which a machine does not start an agent, after a usage limit or a model's outage.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Pause {
    /// The agent.
    pub agent: String,
    /// The time of the next try.
    pub until: String,
    /// The agent's error.
    pub why: String,
}

/// The machines that have worker settings.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct WorkerList {
    /// The machines.
    pub machines: Vec<WorkerView>,
}
