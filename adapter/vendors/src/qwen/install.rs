//! Connects Qwen Code: the MCP server and the hooks in `settings.json`, and the skill.

use nexus_contract::agents::AgentKind;

use super::hooks::{IDLE_PROMPT, NOTIFICATION};
use crate::install::Layout;
use crate::install::hook_command::WindowsShell;
use crate::install::hooked_json::{HookedJson, SETTINGS};
use crate::install::hooks::Hook;

/// Returns a hook. Old and new versions both read a timeout of 1,000 or more as milliseconds.
const fn hook(event: &'static str) -> Hook {
    Hook::new(event, "qwen", 10_000)
}

/// The installed hooks. The notification follows every turn, also after Esc or an API error.
const HOOKS: [Hook; 8] = [
    hook("SessionStart"),
    hook("UserPromptSubmit"),
    hook("PreToolUse"),
    hook("PostToolUse"),
    hook("PostToolUseFailure"),
    hook("Stop"),
    Hook { matcher: Some(IDLE_PROMPT), ..hook(NOTIFICATION) },
    hook("SessionEnd"),
];

pub(super) static INSTALLER: HookedJson = HookedJson {
    agent: AgentKind::Qwen,
    layout: Layout { hook_files: &[SETTINGS], ..Layout::servers(SETTINGS, ".qwen/settings.json") },
    hooks: &HOOKS,
    windows_shell: WindowsShell::Selectable,
    hooks_off: ("/disableAllHooks", true),
    has_permission_rules: true,
};
