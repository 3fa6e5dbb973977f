//! The environment in which one machine runs a repository's commands.

use std::sync::LazyLock;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::board::Check;
use crate::http::Body;
use crate::schema;

/// The permissions that a machine's owner has given to the tasks of a repository.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct WorkerRules {
    /// The hosts that the sandbox may reach, besides package registries.
    pub hosts: Vec<String>,
    /// The absolute paths that it may read, or with the suffix `:rw` also write.
    pub paths: Vec<String>,
    /// The node's variables that it gets.
    pub variables: Vec<String>,
    /// The MCP servers that its agent may use.
    pub mcp_servers: Vec<String>,
    /// The beginnings of the commands that need no approval without a sandbox.
    pub commands: Vec<String>,
}

/// Changes to the environment.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct EnvironmentRequest {
    /// True to use the sandbox. A newly added repository does wherever that is possible.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sandbox: Option<bool>,
    /// True to let setup and check run on the host if the sandbox is missing, or they fail in it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub host_checks: Option<bool>,
    /// The caller's `PATH`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub path: Option<String>,
    /// The rules to add. An empty text removes the earlier ones of its list.
    pub allow: WorkerRules,
}

/// The environment on the machine that answered.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct EnvironmentView {
    /// True if commands run in the sandbox.
    pub sandbox: bool,
    /// True if instead the agent's own sandbox confines its commands, but not setup and check.
    pub agent_sandbox: bool,
    /// True if the owner lets setup and check leave the sandbox.
    pub host_checks: bool,
    /// True if they cannot run until the owner does, because this machine has no sandbox for them.
    pub needs_host_checks: bool,
    /// The owner's rules.
    pub allow: WorkerRules,
    /// Warnings that stop no task, such as a check that fails on the target branch.
    pub warnings: Vec<String>,
}

/// The commands that suit a project's lock files.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Proposal {
    /// The command that prepares a workspace.
    pub setup: Option<String>,
    /// The command that runs the tests.
    pub check: Option<String>,
}

/// A request to run setup and check on the target branch.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct TryRequest {
    /// True to accept an earlier result for the same settings.
    pub reuse: bool,
}

impl Body for TryRequest {
    const EXAMPLE: &'static str = "{}";

    fn schema() -> &'static Map<String, Value> {
        static SCHEMA: LazyLock<Map<String, Value>> = LazyLock::new(schema::input::<TryRequest>);
        &SCHEMA
    }
}

/// The result of setup and check on the target branch, in a fresh workspace.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Baseline {
    /// The last command that ran; absent if the repository has none.
    pub result: Option<Check>,
    /// The command that failed in the sandbox, if the commands pass only outside it.
    pub failed_in_sandbox: Option<Check>,
    /// The program that the command did not find.
    pub missing_tool: Option<String>,
    /// The flags of `nexus repo add` that allow what the command has missed in the sandbox.
    pub missing_rules: Vec<String>,
    /// True if the command failed in the sandbox, and the owner has not allowed the host.
    pub kept_in_sandbox: bool,
}

impl Baseline {
    /// Returns whether no command has failed.
    #[must_use]
    pub fn passed(&self) -> bool {
        self.result.as_ref().is_none_or(|result| result.passed)
    }
}
