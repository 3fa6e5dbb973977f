//! Support for agents that load JavaScript plugins and have no hooks of their own.
//!
//! The plugin plays the part of the hooks: `plugin/conversation.js` runs `nexus hook` with events
//! in the shared format, and keeps `nexus hook --wait` running while a session is idle. A script in
//! the vendor's folder connects that to the agent's API. The scripts are installed unchanged but
//! for one import, beside a JSON file with the commands to run.

use std::path::Path;

use nexus_contract::agents::AgentKind;
use nexus_contract::hook::Process;
use serde_json::{Value, json};

use crate::hooks::{Details, Environment, HookInfo, Hooks, Wake};
use crate::install::servers::{self, Server};
use crate::install::{InstallError, Setup, Step, files, folder, hook_binary};

/// The file with the commands. It marks the plugin's folder as ours.
const SETTINGS: &str = "settings.json";
/// The name and the text of the script that all plugins import.
const SHARED_SCRIPT: (&str, &str) = ("conversation.js", include_str!("plugin/conversation.js"));
/// The start of that import in the source tree, and in an installed plugin.
const IMPORT_PREFIXES: (&str, &str) = ("from \"../plugin/", "from \"./");

/// The hooks of an agent whose plugin runs them as children of the agent's process.
#[derive(Debug)]
pub(crate) struct PluginHooks(pub(crate) &'static HookInfo);

impl Hooks for PluginHooks {
    fn info(&self) -> &'static HookInfo {
        self.0
    }

    fn switches_session(&self, cause: &str) -> bool {
        cause == "clear"
    }

    fn details(&self, environment: &Environment, _transcript: Option<&Path>) -> Details {
        Details { process: environment.parent, ..Details::default() }
    }

    fn wake(&self, _: &Environment, _: Option<&Process>, _session: &str, _text: &str) -> Wake {
        Wake::ByExitCode
    }
}

/// The files of a plugin.
#[derive(Debug)]
pub(crate) struct Plugin {
    pub(crate) agent: AgentKind,
    /// The plugin's folder, relative to the agent's configuration folder.
    pub(crate) folder: &'static str,
    /// The name and the text of each of the vendor's scripts.
    pub(crate) scripts: &'static [(&'static str, &'static str)],
    /// True if the plugin also gives the agent its MCP server.
    pub(crate) adds_server: bool,
}

impl Plugin {
    /// Plans writing the files that are not up to date, below the configuration folder `home`.
    pub(crate) fn install(
        &self,
        home: &Path,
        setup: &Setup,
        what: &str,
    ) -> Result<Option<Step>, InstallError> {
        let path = home.join(self.folder);
        let mut all = vec![(SETTINGS, format!("{:#}\n", self.settings(&path, setup)))];
        let (in_source, installed) = IMPORT_PREFIXES;
        all.extend(self.all_scripts().map(|(name, it)| (name, it.replace(in_source, installed))));
        folder::put(&path, &all, what)
    }

    /// Plans removing the files.
    pub(crate) fn uninstall(&self, home: &Path) -> Result<Option<Step>, InstallError> {
        let scripts = self.all_scripts().map(|(name, _)| name);
        let names: Vec<&str> = std::iter::once(SETTINGS).chain(scripts).collect();
        folder::remove_entries(&home.join(self.folder), &names)
    }

    fn all_scripts(&self) -> impl Iterator<Item = (&'static str, &'static str)> {
        std::iter::once(SHARED_SCRIPT).chain(self.scripts.iter().copied())
    }

    /// Returns the content of [`SETTINGS`] for the plugin's folder `path`.
    fn settings(&self, path: &Path, setup: &Setup) -> Value {
        let (program, args) = match hook_binary(&setup.program) {
            Some(program) => (program, vec![self.agent.id()]),
            None => (setup.program.clone(), vec!["hook", self.agent.id()]),
        };
        let command = program.display().to_string();
        let env = &setup.environment;
        // A damaged file is replaced, and so loses its tool set.
        let earlier = files::read_json(&path.join(SETTINGS)).ok().flatten().unwrap_or_default();
        let server = Server::new(setup).with_earlier_tools(&servers::in_json(&earlier));
        let server = json!({"command": server.command, "args": server.args, "env": env});
        let all_servers = if self.adds_server { json!({servers::NAME: server}) } else { json!({}) };
        json!({
            "description": format!("Written by `{}`, which overwrites changes.", folder::MARK),
            "hook": {"command": command, "args": args, "env": env},
            "mcpServers": all_servers,
        })
    }
}
