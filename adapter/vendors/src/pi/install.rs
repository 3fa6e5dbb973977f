//! Connects pi: the MCP server in `mcp.json`, and an extension.

use std::path::Path;

use jsonc_parser::json as input;
use nexus_contract::agents::AgentKind;

use crate::install::files::{self, EditError, Entries, Scope};
use crate::install::servers::{self, JsonServer, Server};
use crate::install::{InstallError, Installer, Layout, Plan, Setup, json};
use crate::plugin::Plugin;

static EXTENSION: Plugin = Plugin {
    agent: AgentKind::Pi,
    folder: "extensions/nexus",
    scripts: &[("index.js", include_str!("extension.js"))],
    adds_server: false,
};
/// The key of a server that says how the model reaches its tools.
const EXPOSURE: &str = "exposure";

static LAYOUT: Layout = Layout::servers("mcp.json", ".pi/mcp.json");

pub(super) struct PiInstaller;

impl Installer for PiInstaller {
    fn layout(&self) -> &Layout {
        &LAYOUT
    }

    fn install(&self, folder: &Path, setup: &Setup) -> Result<Plan, InstallError> {
        let mut plan = Plan::default();
        let server = DirectServer(JsonServer(Server::new(setup)));
        if let Some(change) = files::put(&folder.join(LAYOUT.servers), &server)? {
            let what = format!("add the MCP server{}", change.replacement_note());
            plan.steps.push(change.step(what, files::render(&server)));
        }
        plan.steps.extend(EXTENSION.install(folder, setup, "write the extension")?);
        if !plan.steps.is_empty() {
            plan.notes.push("restart pi, or type /reload, to load the extension".to_owned());
        }
        Ok(plan)
    }

    fn uninstall(&self, folder: &Path, _home: &Path) -> Result<Plan, InstallError> {
        let mut plan = Plan::default();
        let server = JsonServer(Server::default());
        plan.remove_entries(&folder.join(LAYOUT.servers), &server, "the MCP server")?;
        plan.steps.extend(EXTENSION.uninstall(folder)?);
        Ok(plan)
    }
}

/// The MCP server, with tools that the model can call directly. By default pi offers them only to
/// scripts. An exposure that the user chose is kept.
struct DirectServer(JsonServer);

impl Entries for DirectServer {
    fn put(&self, text: &str) -> Result<String, EditError> {
        let text = self.0.put(text)?;
        let found = servers::in_json(&json::read(&text)?);
        if !found.iter().any(|(name, server)| server.is_installed(name)) {
            return Ok(text);
        }
        json::edit(&text, |root| {
            let entry = json::object(&json::object(root, "mcpServers")?, servers::NAME)?;
            if entry.get(EXPOSURE).is_none() {
                entry.append(EXPOSURE, input!("direct"));
            }
            Ok(())
        })
    }

    fn remove_entries(&self, text: &str, scope: Scope) -> Result<String, EditError> {
        self.0.remove_entries(text, scope)
    }

    fn restore_entries(&self, text: &str, old: &str) -> Result<String, EditError> {
        self.0.restore_entries(text, old)
    }
}
