//! Connects the agent: the MCP server in `settings.json`, and hooks in `hooks.json`.

use std::path::Path;

use crate::install::hook_command::{HookCommand, WindowsShell};
use crate::install::hooks::{Hook, HookEntries, WAKING_TIMEOUT};
use crate::install::{InstallError, Installer, Layout, McpJson, Plan, Setup, files};

const HOOKS_FILE: &str = "hooks.json";

const HOOKS: [Hook; 4] = [
    Hook::new("SessionStart", "example", 10),
    Hook::new("UserPromptSubmit", "example", 10),
    Hook::new("Stop", "example", 10),
    Hook { wakes: true, ..Hook::new("Stop", "example --wait", WAKING_TIMEOUT) },
];

static SERVER: McpJson = McpJson {
    layout: Layout {
        hook_files: &[HOOKS_FILE],
        ..Layout::servers("settings.json", ".example/settings.json")
    },
    note: "restart Example CLI to load the MCP server",
};

pub(super) struct ExampleInstaller;

impl Installer for ExampleInstaller {
    fn layout(&self) -> &Layout {
        &SERVER.layout
    }

    fn install(&self, folder: &Path, setup: &Setup) -> Result<Plan, InstallError> {
        let mut plan = SERVER.install(folder, setup)?;
        let entries = HookEntries::new(&HOOKS, &HookCommand::fastest(setup, WindowsShell::Direct));
        if let Some(change) = files::put(&folder.join(HOOKS_FILE), &entries)? {
            plan.steps.push(change.step("add the hooks", files::render(&entries)));
        }
        Ok(plan)
    }

    fn uninstall(&self, folder: &Path, home: &Path) -> Result<Plan, InstallError> {
        let mut plan = SERVER.uninstall(folder, home)?;
        plan.remove_entries(&folder.join(HOOKS_FILE), &HookEntries::none(), "the hooks")?;
        Ok(plan)
    }
}
