//! The flags of `nexus repo add` about this machine's sandbox.

use std::path::Path;

use nexus_contract::repos::{EnvironmentRequest, EnvironmentView, WorkerRules};
use nexus_rt::terminal::revealed;

use super::absolute;
use crate::Failure;

#[derive(Debug, Default, clap::Args)]
#[command(next_help_heading = "Sandbox (on this machine; repeat a flag to add more, or give \"\")")]
pub(super) struct SandboxArgs {
    /// Run commands in a sandbox, without approvals; --sandbox=false undoes this [default: on for a
    /// new repository, if this system has one]
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true)]
    #[arg(default_missing_value = "true", hide_possible_values = true)]
    sandbox: Option<bool>,
    /// Let setup and check run the code of agents as you, if they fail in the sandbox or this
    /// machine has none; --host-checks=false undoes this
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true)]
    #[arg(default_missing_value = "true", hide_possible_values = true)]
    host_checks: Option<bool>,
    /// Let it reach this host, such as github.com, *.example.com or localhost:5432; '*' for all
    /// public hosts
    #[arg(long, value_name = "HOST")]
    allow_host: Vec<String>,
    /// Let it read this file or folder; PATH:rw also lets it write
    #[arg(long, value_name = "PATH")]
    allow_path: Vec<String>,
    /// Let its agent use this MCP server of yours
    #[arg(long, value_name = "NAME")]
    allow_mcp: Vec<String>,
    /// Without a sandbox, approve the commands that start with these words, such as "cargo test"
    #[arg(long, value_name = "COMMAND")]
    allow: Vec<String>,
}

impl SandboxArgs {
    /// Returns the request, with this shell's `PATH`.
    pub(super) fn request(self) -> Result<EnvironmentRequest, Failure> {
        let resolve =
            |path: String| if path.is_empty() { Ok(path) } else { absolute(Path::new(&path)) };
        let allow = WorkerRules {
            hosts: self.allow_host,
            paths: self.allow_path.into_iter().map(resolve).collect::<Result<_, _>>()?,
            variables: Vec::new(),
            mcp_servers: self.allow_mcp,
            commands: self.allow,
        };
        let path = nexus_node_config::search_path().into_string().ok();
        Ok(EnvironmentRequest { sandbox: self.sandbox, host_checks: self.host_checks, path, allow })
    }
}

/// Returns a line for each kind of rule that is in force.
pub(super) fn describe_rules(
    EnvironmentView { sandbox, agent_sandbox, host_checks, allow, .. }: &EnvironmentView,
) -> Vec<String> {
    let kinds = [
        ("hosts", &allow.hosts, *sandbox || *agent_sandbox),
        ("paths", &allow.paths, *sandbox || *agent_sandbox),
        ("variables", &allow.variables, *sandbox),
        ("MCP servers", &allow.mcp_servers, *sandbox),
        (
            if *sandbox { "commands (unused in the sandbox)" } else { "commands" },
            &allow.commands,
            true,
        ),
    ];
    let used = kinds.into_iter().filter(|(_, rules, applies)| *applies && !rules.is_empty());
    let host = "Setup and check run as you if they pass only outside the sandbox.";
    used.map(|(kind, rules, _)| format!("Allowed {kind}: {}", revealed(&rules.join(", "))))
        .chain((*sandbox && *host_checks).then(|| host.to_owned()))
        .collect()
}
