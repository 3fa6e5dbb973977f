//! Connects Gemini CLI: the MCP server and the hooks in `settings.json`, and the skill.

use nexus_contract::agents::AgentKind;

use super::hooks::{AFTER_AGENT, AFTER_TOOL, BEFORE_AGENT, BEFORE_TOOL};
use crate::install::Layout;
use crate::install::hook_command::WindowsShell;
use crate::install::hooked_json::{HookedJson, SETTINGS};
use crate::install::hooks::Hook;

/// Returns a hook, whose timeout is in milliseconds. Without a name, the status line would show its
/// command line whenever it runs.
const fn hook(event: &'static str) -> Hook {
    Hook { name: Some("nexus"), ..Hook::new(event, "gemini", 10_000) }
}

const HOOKS: [Hook; 6] = [
    hook("SessionStart"),
    hook(BEFORE_AGENT),
    hook(BEFORE_TOOL),
    hook(AFTER_TOOL),
    hook(AFTER_AGENT),
    hook("SessionEnd"),
];

pub(super) static INSTALLER: HookedJson = HookedJson {
    agent: AgentKind::Gemini,
    layout: Layout {
        hook_files: &[SETTINGS],
        ..Layout::servers(SETTINGS, ".gemini/settings.json")
    },
    hooks: &HOOKS,
    windows_shell: WindowsShell::PowerShell,
    hooks_off: ("/hooksConfig/enabled", false),
    has_permission_rules: false,
};
