//! Cursor: the MCP server in `mcp.json`. Its hooks cannot bring news to a conversation.

use std::path::Path;

use super::files;
use super::servers::{JsonServer, Server};
use super::{InstallError, Plan, Setup};

pub(super) const SERVERS: &str = "mcp.json";

/// Works out what connects Cursor.
pub(super) fn install(folder: &Path, setup: &Setup) -> Result<Plan, InstallError> {
    let server = JsonServer(Server::new(setup));
    let mut plan = Plan::default();
    if let Some(change) = files::put(&folder.join(SERVERS), &server)? {
        let what = format!("gets the MCP server{}", change.in_place());
        plan.steps.push(change.step(what, files::alone(&server)));
        plan.notes.push(
            "Cursor asks whether n2n-nexus may run: turn it on in its settings, under MCP"
                .to_owned(),
        );
    }
    Ok(plan)
}

/// Works out what takes it away.
pub(super) fn uninstall(folder: &Path) -> Result<Plan, InstallError> {
    let mut plan = Plan::default();
    plan.take_out(&folder.join(SERVERS), &JsonServer(Server::default()), "the MCP server")?;
    Ok(plan)
}
