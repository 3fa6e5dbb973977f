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

/// A repository in which a machine starts agents.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Offer {
    /// Its whole path; tasks name the last part as their project.
    pub folder: String,
    /// Which agent.
    pub agent: String,
    /// None is started while so many work on the machine; 0 ends the offer.
    pub most: u32,
    /// Whether they run commands without asking.
    #[serde(default, skip_serializing_if = "is_false")]
    pub free: bool,
}

/// Changes what this machine does.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct WorkerRequest {
    /// Who says it, as `person:NAME`.
    pub by: String,
    /// Where to start agents.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub offer: Option<Offer>,
    /// After how many tokens a day it gets no more tasks; 0 for no limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tokens_a_day: Option<u64>,
}

impl Body for WorkerRequest {
    const EXAMPLE: &'static str = "{\"by\": \"person:anna\", \"tokens_a_day\": 2000000}";

    fn schema() -> &'static Map<String, Value> {
        static SCHEMA: LazyLock<Map<String, Value>> = LazyLock::new(schema::input::<WorkerRequest>);
        &SCHEMA
    }
}

/// What a machine does for the board.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct WorkerView {
    /// Its name.
    pub machine: String,
    /// Where it starts agents.
    pub offers: Vec<Offer>,
    /// After how many tokens a day it gets no more tasks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tokens_a_day: Option<u64>,
    /// Whether it gets none for that reason.
    #[serde(default, skip_serializing_if = "is_false")]
    #[serde(rename = "rests")]
    pub is_over_budget: bool,
}

/// The machines that do anything for the board.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct WorkerList {
    /// The machines.
    pub machines: Vec<WorkerView>,
}
