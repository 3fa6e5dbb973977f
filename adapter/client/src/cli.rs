//! The command line of `nexus-client`.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::Context as _;
use clap::{Parser, Subcommand};
use nexus_adapter::hook::Invocation;
use nexus_adapter::remote::Remote;
use nexus_adapter::{EndpointSource, environment, stdio};
use nexus_contract::catalog::ToolSet;
use nexus_contract::client_url::ENV_URL;
use nexus_contract::{ApiError, ids};
use nexus_rt::platform::{self, HOME_VARIABLE};
use nexus_vendors::install::CLIENT_BINARY;

use crate::install::{self, ClientArgs, Operation};
use crate::output::PlainOutput;
use crate::{Output as _, doctor, task_code};

const AFTER_HELP: &str = "\
To start, create a token on a machine that runs nexus:
  nexus token create NAME --lan
Then, here:
  export NEXUS_URL='nexus://…'    # in PowerShell: $env:NEXUS_URL = 'nexus://…'
  nexus-client install
  nexus-client doctor

To deliver a claimed task of a repository, with a token that has --repo:
  nexus-client clone 12 shop && cd shop
  git commit …
  nexus-client push 12

Environment:
  NEXUS_URL              the token, and the socket or addresses of its cluster
  HTTPS_PROXY, NO_PROXY  the HTTP proxy for those addresses, and its exceptions
  NEXUS_NO_MDNS=1        do not search the local network when no known node answers";

/// Connect agents to a nexus cluster, without running a node
#[derive(Debug, Parser)]
#[command(name = CLIENT_BINARY, version, max_term_width = 100, after_help = AFTER_HELP)]
struct Cli {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Connect the coding agents of this user
    Install {
        #[command(flatten)]
        clients: ClientArgs,
        /// Give the agents all tools, or the core set, which uses fewer tokens [default: your
        /// earlier choice, else all]
        #[arg(long, value_name = "SET")]
        tools: Option<ToolSet>,
    },
    /// Disconnect the coding agents of this user
    Uninstall {
        #[command(flatten)]
        clients: ClientArgs,
    },
    /// Check the token and the connection to each node
    Doctor {
        /// Print the result as JSON
        #[arg(long)]
        json: bool,
    },
    /// Clone the repository of a claimed task, and check out the task's branch
    Clone {
        /// The task's number
        task: u64,
        /// The folder to create [default: task-N]
        folder: Option<PathBuf>,
    },
    /// Fetch a claimed task's branch and its target branch into this clone
    Fetch {
        /// The task's number
        task: u64,
    },
    /// Push the current commit to a claimed task's branch
    Push {
        /// The task's number
        task: u64,
    },
    /// Run the MCP server for one agent, on stdin and stdout
    Mcp {
        /// Id of this agent [default: one that all clients of the token share]
        #[arg(long, value_name = "ID")]
        id: Option<String>,
        /// The tool set to serve: all, or core for messages and tasks [default: all]
        #[arg(long, value_name = "SET")]
        tools: Option<ToolSet>,
    },
    /// Handle a hook event from a coding agent
    Hook {
        /// The agent, then at most one of --wait, --monitor and --ask
        #[arg(value_name = "AGENT", required = true, allow_hyphen_values = true)]
        words: Vec<String>,
    },
}

/// Parses the command line, runs the command, and returns the exit code.
#[must_use]
pub fn main() -> ExitCode {
    // An agent waits for its hooks several times a turn, so they skip the full parser.
    let mut words = platform::arguments();
    if words.next().is_some_and(|verb| verb == "hook")
        && let Some(hook) = Invocation::parse(words)
    {
        return if environment::has_agent_token() { hook.run() } else { ExitCode::SUCCESS };
    }
    let verb = Cli::parse().verb;
    let is_json = match &verb {
        Verb::Install { clients, .. } | Verb::Uninstall { clients } => clients.json,
        Verb::Doctor { json } => *json,
        Verb::Clone { .. }
        | Verb::Fetch { .. }
        | Verb::Push { .. }
        | Verb::Mcp { .. }
        | Verb::Hook { .. } => false,
    };
    let mut out = PlainOutput { is_json };
    match run(verb, &mut out) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            let text = nexus_rt::error_chain(error.as_ref());
            if is_json {
                out.json(&ApiError::internal(text).to_json());
            } else {
                out.error(&text);
            }
            ExitCode::FAILURE
        }
    }
}

/// Returns whether the command has succeeded.
fn run(verb: Verb, out: &mut PlainOutput) -> anyhow::Result<bool> {
    let (clients, setup) = match verb {
        Verb::Install { clients, tools } => {
            (clients, Some(install::prepare(CLIENT_BINARY, home()?, BTreeMap::new(), tools, out)?))
        }
        Verb::Uninstall { clients } => (clients, None),
        Verb::Doctor { .. } => return Ok(doctor::check_connection(&remote()?, out)),
        Verb::Clone { task, folder } => {
            return task_code::clone(&remote()?, task, folder, out).map(|()| true);
        }
        Verb::Fetch { task } => return task_code::fetch(&remote()?, task, out).map(|()| true),
        Verb::Push { task } => return task_code::push(&remote()?, task, out).map(|()| true),
        Verb::Mcp { id, tools } => return serve(id, tools.unwrap_or_default()).map(|()| true),
        Verb::Hook { words } => anyhow::bail!(
            "invalid hook {:?}: use `{CLIENT_BINARY} hook AGENT [--wait | --monitor | --ask]`",
            words.join(" ")
        ),
    };
    let operation = setup.as_ref().map_or(Operation::Uninstall, Operation::Install);
    let applied = clients.apply_all(CLIENT_BINARY, &home()?, &operation, out)?;
    for name in applied.disconnected {
        out.line(&format!("Disconnected {name}."));
    }
    Ok(applied.all_succeeded)
}

/// Returns the user's home. Without `HOME`, another user's settings could be changed by accident.
fn home() -> anyhow::Result<PathBuf> {
    let home = environment::variable(HOME_VARIABLE).map(PathBuf::from);
    home.filter(|home| home.is_absolute())
        .with_context(|| format!("{HOME_VARIABLE} is not set: set it to your home folder"))
}

fn remote() -> anyhow::Result<Remote> {
    environment::remote()?.with_context(|| {
        format!("{ENV_URL} is not set: set it to the URL that `nexus token create NAME` prints")
    })
}

/// Serves MCP until the agent is gone.
fn serve(id: Option<String>, tools: ToolSet) -> anyhow::Result<()> {
    let id = id.or_else(|| environment::variable("NEXUS_INSTANCE_ID"));
    if let Some(id) = &id
        && let Err(violation) = ids::check_instance("id", id)
    {
        anyhow::bail!("invalid id {id:?}: it {}", violation.message);
    }
    let source = EndpointSource::with_agent_token(remote()?);
    let options = stdio::Options::for_this_process(source, id, tools, environment::current())
        .context("the working directory does not exist")?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.context("cannot start the runtime")?;
    let served = runtime.block_on(stdio::serve(options));
    // Dropping the runtime would wait for calls whose results nobody reads.
    runtime.shutdown_background();
    Ok(served?)
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;

    #[test]
    fn clap_definition_is_valid() {
        Cli::command().debug_assert();
    }
}
