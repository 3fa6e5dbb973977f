//! Runs Copilot CLI: `copilot --acp`.
//!
//! It cannot be restricted: it runs the commands that it considers harmless without asking, and no
//! option overrides its saved approvals or the hooks of a trusted folder.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io;

use serde_json::json;

use crate::acp::Acp;
use crate::driver::{Preparation, RunContext, Turn};
use crate::install::servers;

pub(super) static DRIVER: Acp = Acp::new(&["--acp"])
    .prepared_by(prepare)
    .with_settings(&[
        ("mode", "https://agentclientprotocol.com/protocol/session-modes#agent"),
        ("allow_all", "off"),
    ])
    // It drops the servers of a session that run as a command.
    .without_session_servers()
    .with_summed_usage()
    .with_reports_in_messages();

fn prepare(
    _turn: &Turn<'_>,
    context: &RunContext,
    _environment: &[(OsString, OsString)],
) -> io::Result<Preparation> {
    let Some(server) = context.server_of_run() else { return Ok(Preparation::default()) };
    let name = servers::NAME;
    let command = server.program.to_string_lossy();
    let env: BTreeMap<_, _> = server.variables.iter().cloned().collect();
    let entry =
        json!({"type": "local", "command": command, "args": ["mcp"], "env": env, "tools": ["*"]});
    // Other users can read arguments, and the variables may have a token.
    let file = context.scratch.path().join("mcp.json");
    std::fs::write(&file, json!({"mcpServers": {name: entry}}).to_string())?;
    let config = format!("--additional-mcp-config=@{}", file.display());
    let allowed = servers::everyday_tools().map(|tool| format!("--allow-tool={name}({tool})"));
    let arguments = std::iter::once(config).chain(allowed).map(OsString::from).collect();
    Ok(Preparation { arguments, ..Preparation::default() })
}
