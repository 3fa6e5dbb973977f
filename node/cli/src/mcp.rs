//! `nexus mcp`: hands standard input and output over to the MCP server.

use std::io::IsTerminal as _;
use std::path::Path;

use nexus_adapter::stdio::{self, Options};
use nexus_contract::catalog::ToolSet;
use nexus_node_config::{Folder, Settings, value};
use nexus_rt::boxed;

use crate::out::Out;
use crate::{Exit, Failure, LocalArgs};

/// Arguments of `nexus mcp`.
#[derive(Debug, clap::Args)]
pub struct McpArgs {
    /// Id of this agent [env: `NEXUS_INSTANCE_ID`] [default: derived from the working directory and
    /// the client]
    #[arg(long, value_name = "ID", value_parser = value::instance_id)]
    id: Option<String>,
    /// The tool set to serve: all, or core for messages and tasks [default: core in the worktree of
    /// a task, else the `tools` setting, else all]
    #[arg(long, value_name = "SET", value_parser = value::tools)]
    tools: Option<ToolSet>,
    #[command(flatten)]
    local: LocalArgs,
}

/// Serves until the client is gone.
///
/// # Errors
/// If the options are invalid, or stdio fails.
#[boxed]
pub async fn run(args: McpArgs, out: &mut Out) -> Result<Exit, Failure> {
    if std::io::stdin().is_terminal() {
        out.note(
            "This MCP server is waiting for JSON-RPC on standard input. Agents start it \
             themselves: connect them with `nexus setup`. Press Ctrl-D to exit.",
        );
    }
    // An empty variable means none, an empty flag is a mistake; so the variable is read here.
    let id = match (args.id, nexus_node_config::instance_id_from_env()) {
        (Some(id), _) => Some(id),
        (None, Some(given)) => Some(value::instance_id(&given).map_err(|error| {
            Failure::Usage(format!("NEXUS_INSTANCE_ID is {given:?}: it {error}"))
        })?),
        (None, None) => None,
    };
    let source = args.local.source()?;
    let set = match args.tools {
        Some(set) => set,
        None if source.remote.is_some() => ToolSet::All,
        None => default_tools(&args.local.folder()?)?,
    };
    let options = Options::for_this_process(source, id, set, nexus_adapter::environment::current())
        .map_err(|error| {
            anyhow::Error::new(error).context("the working directory does not exist")
        })?;
    stdio::serve(options).await.map_err(anyhow::Error::new)?;
    Ok(Exit::Done)
}

fn default_tools(folder: &Folder) -> Result<ToolSet, Failure> {
    // The working directory identifies a task's agent: Codex does not pass its environment on to
    // MCP servers.
    if folder.is_in_task_worktree(Path::new(".")) {
        return Ok(ToolSet::Core);
    }
    Ok(Settings::read(&folder.settings()).map_err(anyhow::Error::new)?.tools)
}
