//! The environment in which one machine runs a repository's commands.

use std::sync::LazyLock;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::board::Check;
use crate::http::Body;
use crate::schema;

/// The only criterion of a task in which an agent works out `.nexus.toml`. Nodes recognize such a
/// task by this text, so it never changes.
pub const CONFIGURE_CRITERION: &str = "The commands in .nexus.toml pass the trial of nexus";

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
    /// The command that failed on the host too, if the owner has allowed the host.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failed_on_host: Option<Check>,
    /// The program that the command did not find.
    pub missing_tool: Option<String>,
    /// The flags of `nexus repo add` that allow what the command has missed in the sandbox.
    pub missing_rules: Vec<String>,
    /// True if the command failed in the sandbox, and the owner has not allowed the host.
    pub kept_in_sandbox: bool,
    /// The things that commands have looked for, and that the sandbox hides.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub hidden: Vec<Hidden>,
    /// The reason why nexus could not see which files and ports a failed or incomplete run missed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unwatched: Option<String>,
    /// The variables that the output names, and that neither the sandbox nor the node has.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unset_variables: Vec<String>,
    /// False if the check also passes on broken sources; absent if that was not tried.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fails_on_broken_sources: Option<bool>,
    /// The check without the sandbox's proxy variables, if its failure names that proxy.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub check_without_proxy: Option<String>,
    /// The failure of a commit hook.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failed_hook: Option<String>,
    /// True if that hook would fail for every task, so that this machine starts none.
    #[serde(skip_serializing_if = "crate::marks::is_false")]
    pub hook_stops_tasks: bool,
    /// Another worker on which the commands pass, although they fail here.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub passes_on: Option<String>,
    /// The start of this machine's agent; absent if it was not tried.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub agent: Option<AgentTrial>,
}

/// The result of starting an agent without a prompt.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AgentTrial {
    /// The agent's name.
    pub name: String,
    /// The reason why it does not start.
    pub error: Option<String>,
}

/// Something that a command has looked for, and that the sandbox hides.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Hidden {
    /// The kind.
    pub kind: HiddenKind,
    /// The host, the path or the variable's name.
    pub name: String,
    /// The flag of `nexus repo add` that allows it, quoted for a shell; absent if there is none.
    pub flag: Option<String>,
    /// True if the output names it, so that it probably matters.
    pub is_in_output: bool,
}

/// The kind of a [`Hidden`] thing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum HiddenKind {
    /// The socket of Docker or Podman, whose use is the same as the owner's own access.
    Engine,
    /// A port on which this machine listens.
    Port,
    /// Another host.
    Host,
    /// A file or folder of the clone that git ignores.
    IgnoredFile,
    /// Another file or folder.
    Path,
    /// A device, or the socket of a program.
    Device,
    /// A variable or a secret of the node.
    Variable,
    /// A file with keys or logins.
    Login,
    /// A kind from a newer version.
    #[serde(other)]
    Other,
}

impl Baseline {
    /// Returns whether no command has failed.
    #[must_use]
    pub fn passed(&self) -> bool {
        self.result.as_ref().is_none_or(|result| result.passed)
    }

    /// Returns whether the commands, the commit hooks and the agent all work.
    #[must_use]
    pub fn is_ready(&self) -> bool {
        self.passed() && !self.hook_stops_tasks && self.agent.iter().all(|it| it.error.is_none())
    }
}
