//! The installer for agents that only need an entry in an `mcpServers` JSON file.

use std::path::Path;

use super::servers::{JsonServer, Server};
use super::{InstallError, Installer, Layout, Plan, Setup, files};

/// Adds the MCP server to [`Layout::servers`].
#[derive(Debug)]
pub struct McpJson {
    /// The agent's files.
    pub layout: Layout,
    /// A hint that is shown after the entry was added.
    pub note: &'static str,
}

impl Installer for McpJson {
    fn layout(&self) -> &Layout {
        &self.layout
    }

    fn install(&self, folder: &Path, setup: &Setup) -> Result<Plan, InstallError> {
        let server = JsonServer(Server::new(setup));
        let mut plan = Plan::default();
        if let Some(change) = files::put(&folder.join(self.layout.servers), &server)? {
            let what = format!("add the MCP server{}", change.replacement_note());
            plan.steps.push(change.step(what, files::render(&server)));
            plan.notes.push(self.note.to_owned());
        }
        Ok(plan)
    }

    fn uninstall(&self, folder: &Path, _home: &Path) -> Result<Plan, InstallError> {
        let mut plan = Plan::default();
        let server = JsonServer(Server::default());
        plan.remove_entries(&folder.join(self.layout.servers), &server, "the MCP server")?;
        Ok(plan)
    }
}
