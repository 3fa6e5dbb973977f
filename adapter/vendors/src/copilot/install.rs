//! Connects Copilot CLI: the MCP server in `mcp-config.json`, a file with hooks, and the skill.

use nexus_contract::agents::AgentKind;

use crate::install::Layout;
use crate::install::hook_command::WindowsShell;
use crate::install::hooked_json::HookedJson;
use crate::install::hooks::Hook;

/// The installed hooks. Under Claude Code's event names, they get its field names too.
const HOOKS: [Hook; 7] = [
    Hook::new("SessionStart", "copilot", 10),
    Hook::new("UserPromptSubmit", "copilot", 10),
    // A failure of this hook denies the tool, so a deleted nexus would block all tools.
    Hook { ignores_failure: true, ..Hook::new("PreToolUse", "copilot", 10) },
    Hook::new("PostToolUse", "copilot", 10),
    Hook::new("PostToolUseFailure", "copilot", 10),
    Hook::new("Stop", "copilot", 10),
    Hook::new("SessionEnd", "copilot", 10),
];

pub(super) static INSTALLER: HookedJson = HookedJson {
    agent: AgentKind::Copilot,
    layout: Layout {
        hook_files: &["hooks/nexus.json"],
        ..Layout::servers("mcp-config.json", ".mcp.json")
    },
    hooks: &HOOKS,
    windows_shell: WindowsShell::PowerShell,
    hooks_off: ("/disableAllHooks", true),
    has_permission_rules: false,
};
