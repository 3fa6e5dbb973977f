//! Connects Codex: hooks in `hooks.json`, the MCP server in `config.toml`, and the skill.
//!
//! Codex supports plugins too. But a plugin is a copy that upgrades of nexus do not reach, needs
//! the `codex` binary to install, which editor users lack, and has no setting for tool approvals.
//!
//! Waking needs no permission: Codex asks only before tools that are hinted as destructive.
//!
//! Codex trusts a hook by its position and a hash of its definition. So definitions never change
//! between versions, and new hooks go at the end.

mod config;

use std::path::{Path, PathBuf};

use crate::install::hook_command::{HookCommand, WindowsShell};
use crate::install::hooks::{self, Hook, HookEntries};
use crate::install::servers::Server;
use crate::install::{
    InstallError, Installer, Layout, Plan, Problem, ProblemKind, Setup, files, folder, skill,
};
use config::TomlServer;

const HOOKS_FILE: &str = "hooks.json";
const CONFIG: &str = "config.toml";
const SKILL: &str = "skills/nexus";
const SKILL_FILES: [&str; 1] = ["SKILL.md"];

/// The installed hooks.
///
/// Any change here makes every user review the hooks again. `Stop` may wait for news until its
/// timeout, and the permission hook while the user is away. Codex allows the last two 3 seconds.
const HOOKS: [Hook; 8] = [
    Hook::new("SessionStart", "codex", 10),
    Hook::new("UserPromptSubmit", "codex", 10),
    Hook::new("PreToolUse", "codex", 10),
    Hook::new("PostToolUse", "codex", 10),
    Hook::new("Stop", "codex", 600),
    Hook::new("PermissionRequest", "codex --ask", 86_400),
    Hook::new("SessionEnd", "codex", 3),
    Hook::new("Interrupt", "codex", 3),
];

static LAYOUT: Layout = Layout {
    hook_files: &[HOOKS_FILE],
    user_hook_files: &[CONFIG],
    instruction_files: &["AGENTS.md", "AGENTS.override.md"],
    ..Layout::servers(CONFIG, ".codex/config.toml")
};

pub(super) struct CodexInstaller;

impl Installer for CodexInstaller {
    fn layout(&self) -> &Layout {
        &LAYOUT
    }

    fn install(&self, at: &Path, setup: &Setup) -> Result<Plan, InstallError> {
        let mut plan = Plan::default();
        let file = at.join(HOOKS_FILE);
        let entries = hook_entries(&files::read_text(&file)?.unwrap_or_default(), setup);
        if let Some(change) = files::put(&file, &entries)? {
            let what = format!("add the hooks{}", change.replacement_note());
            plan.steps.push(change.step(what, files::render(&entries)));
            let note = "Codex runs hooks only after you trust them: start `codex`, and choose \
                        \"Trust all and continue\" or review each hook (later: /hooks)";
            plan.notes.push(note.to_owned());
        }
        let config = at.join(CONFIG);
        let text = files::read_text(&config)?.unwrap_or_default();
        let server = TomlServer { server: Server::for_toml(setup), trusted: Vec::new() };
        if let Some(change) = files::put(&config, &server)? {
            let what = format!("add the MCP server{}", change.replacement_note());
            plan.steps.push(change.step(what, server.manual_fix(&text)));
        }
        let has_ours = ["nexus hook ", "nexus-hook ", "nexus-client hook "]
            .iter()
            .any(|command| text.contains(command));
        if has_ours || hooks::has_n2n_nexus(&text) {
            plan.notes.push(format!(
                "remove the hooks of nexus or n2n-nexus from {}: they would run in addition to \
                 those in {HOOKS_FILE}",
                config.display()
            ));
        }
        let files = [("SKILL.md", skill::text())];
        plan.steps.extend(folder::put(&at.join(SKILL), &files, "write the skill")?);
        Ok(plan)
    }

    fn uninstall(&self, at: &Path, _home: &Path) -> Result<Plan, InstallError> {
        let mut plan = Plan::default();
        let file = at.join(HOOKS_FILE);
        let trusted = trusted(&file)?;
        plan.remove_entries(&file, &HookEntries::none(), "the hooks")?;
        let server = TomlServer { server: Server::default(), trusted };
        plan.remove_entries(&at.join(CONFIG), &server, "the MCP server")?;
        plan.steps.extend(folder::remove_entries(&at.join(SKILL), &SKILL_FILES)?);
        Ok(plan)
    }

    /// Codex runs a hook only after its user has trusted it.
    fn diagnose(&self, folder: &Path, _home: &Path) -> Vec<Problem> {
        let problem = |count| Problem {
            kind: ProblemKind::UntrustedHooks,
            text: format!(
                "Codex runs {count} of the hooks of nexus only after you have trusted them. Until \
                 then, its agents are not notified of messages"
            ),
            fix: "start codex, and choose \"Trust all and continue\"",
        };
        Vec::from_iter(untrusted(folder).ok().filter(|count| *count > 0).map(problem))
    }
}

/// Returns the hooks that the file with this text should have. Hooks that already run `nexus hook`
/// keep that command, because Codex would stop running them until its user trusts them again.
fn hook_entries(text: &str, setup: &Setup) -> HookEntries {
    let slower =
        HookEntries::new(&HOOKS, &HookCommand::subcommand(setup, WindowsShell::PowerShell));
    if slower.any_in(text) {
        return slower;
    }
    HookEntries::new(&HOOKS, &HookCommand::fastest(setup, WindowsShell::PowerShell))
}

/// Counts the installed hooks that the user has not trusted yet.
fn untrusted(at: &Path) -> Result<usize, InstallError> {
    let config = files::read_text(&at.join(CONFIG))?.unwrap_or_default();
    let keys = trusted(&at.join(HOOKS_FILE))?;
    // A hook has one key for each path of its file.
    let places: std::collections::BTreeSet<&str> =
        keys.iter().filter_map(|key| place_of(key)).collect();
    let is_known = |place: &&&str| {
        keys.iter().any(|key| place_of(key) == Some(**place) && config.contains(key.as_str()))
    };
    Ok(places.len().saturating_sub(places.iter().filter(is_known).count()))
}

/// Returns the part of a key that follows the file's name.
fn place_of(key: &str) -> Option<&str> {
    key.rsplit_once(HOOKS_FILE).map(|(_, place)| place)
}

/// Returns the keys under which Codex records that the user trusts our hooks.
fn trusted(file: &Path) -> Result<Vec<String>, InstallError> {
    let Some(text) = files::read_text(file)? else { return Ok(Vec::new()) };
    let names: [Option<PathBuf>; 2] = [Some(file.to_owned()), file.canonicalize().ok()];
    let names: Vec<PathBuf> = names.into_iter().flatten().collect();
    let keys = hooks::places(&text).into_iter().flat_map(|(event, group, place)| {
        let event = snake_case(&event);
        let of = move |name: &PathBuf| format!("{}:{event}:{group}:{place}", name.display());
        names.iter().map(of).collect::<Vec<_>>()
    });
    Ok(keys.collect())
}

/// Returns `pre_tool_use` for `PreToolUse`.
fn snake_case(name: &str) -> String {
    let mut snake = String::new();
    for letter in name.chars() {
        if letter.is_ascii_uppercase() && !snake.is_empty() {
            snake.push('_');
        }
        snake.push(letter.to_ascii_lowercase());
    }
    snake
}
