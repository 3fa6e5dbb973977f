//! Connects Claude Code with a plugin in its own folder, which every session loads automatically.
//!
//! Installing edits the user's settings only to remove duplicates: hooks in `settings.json`, and
//! MCP servers of nexus that `claude mcp add` created under any name. Claude Code skips a
//! plugin's server if a user's server has the same command line, so the plugin copies the command
//! line of an existing entry.

use std::path::{Path, PathBuf};

use serde_json::{Value, json as value};

use super::{Claude, INFO};
use crate::install::duplicates::{self, NamedServer};
use crate::install::files::{self, Combined, EditError, Entries, Scope};
use crate::install::hook_command::{HookCommand, WindowsShell};
use crate::install::hooks::{Hook, HookEntries, WAKING_TIMEOUT};
use crate::install::permissions::{self, Permissions, Rules};
use crate::install::servers::{self, JsonServer, Server};
use crate::install::{
    InstallError, Installer, Layout, Plan, Problem, ProblemKind, Setup, UserServers, folder, json,
    skill,
};

const PLUGIN: &str = "skills/nexus";
/// The name of the plugin's MCP server in tool names.
const PLUGIN_SERVER: &str = "plugin_nexus_n2n-nexus";
const MANIFEST: &str = ".claude-plugin/plugin.json";
const HOOKS_FILE: &str = "hooks/hooks.json";
const SERVER: &str = ".mcp.json";
const MONITORS: &str = "monitors/monitors.json";
const SKILL: &str = "skills/nexus/SKILL.md";
/// The manifest comes first, because it marks the folder as ours.
const FILES: [&str; 6] = [MANIFEST, HOOKS_FILE, SERVER, MONITORS, SKILL, permissions::RECORD];

const SETTINGS: &str = "settings.json";
/// Claude Code's state file, which includes the servers that the user added.
const STATE: &str = ".claude.json";
/// The key of the per-project state, by project path.
const PROJECTS: &str = "projects";

/// The tools that must be reported to the node before they run: MCP tools, whose calls do not name
/// their session, and tools that wait for the user.
const BEFORE_TOOLS: &str = "mcp__.*|AskUserQuestion|ExitPlanMode";

/// The installed hooks. A failed tool's hook cannot end the turn, but `PostToolBatch` can. `Stop`
/// may wait for news until its timeout; then the waking hook waits for as long as the session is
/// idle. The permission hook waits while the dialog is open, for up to a day.
const HOOKS: [Hook; 11] = [
    Hook::new("SessionStart", "claude", 10),
    Hook::new("UserPromptSubmit", "claude", 10),
    Hook { matcher: Some(BEFORE_TOOLS), ..Hook::new("PreToolUse", "claude", 10) },
    Hook::new("PostToolUse", "claude", 10),
    Hook::new("PostToolUseFailure", "claude", 10),
    Hook::new("PostToolBatch", "claude", 10),
    Hook::new("Stop", "claude", 600),
    Hook { wakes: true, ..Hook::new("Stop", "claude --wait", WAKING_TIMEOUT) },
    Hook::new("StopFailure", "claude", 10),
    Hook::new("PermissionRequest", "claude --ask", 86_400),
    Hook::new("SessionEnd", "claude", 10),
];

/// The MCP settings of the Claude desktop app, relative to the user's home.
const DESKTOP: [&str; 2] = [
    "Library/Application Support/Claude/claude_desktop_config.json",
    ".config/Claude/claude_desktop_config.json",
];

static LAYOUT: Layout = Layout {
    servers: STATE,
    project_servers: SERVER,
    merges_servers_by_command: true,
    hook_files: &[SETTINGS],
    user_hook_files: &["settings.local.json"],
    instruction_files: &["CLAUDE.md"],
};

pub(super) struct ClaudeInstaller;

impl Installer for ClaudeInstaller {
    fn layout(&self) -> &Layout {
        &LAYOUT
    }

    fn install(&self, folder: &Path, setup: &Setup) -> Result<Plan, InstallError> {
        install(folder, setup)
    }

    fn uninstall(&self, at: &Path, home: &Path) -> Result<Plan, InstallError> {
        let mut plan = Plan::default();
        // The settings come first, because the plugin's folder records the rules to remove.
        let no_hooks = HookEntries::none();
        let rules = Rules::recorded(&at.join(PLUGIN));
        let entries = Combined(&no_hooks, &rules);
        plan.remove_entries(&at.join(SETTINGS), &entries, "the hooks and permission rules")?;
        plan.steps.extend(folder::remove_entries(&at.join(PLUGIN), &FILES)?);
        for (file, _) in states(at, home)? {
            plan.remove_entries(&file, &OtherServers::default(), "the MCP servers")?;
        }
        Ok(plan)
    }

    fn allow_tools(&self, at: &Path, setup: &Setup) -> Result<Plan, InstallError> {
        let kept = OtherServers::new(at, &states(at, &setup.home)?, setup).kept;
        let step = tool_permissions(at, kept.as_deref()).allow(&HookEntries::none())?;
        Ok(Plan { steps: Vec::from_iter(step), ..Plan::default() })
    }

    fn user_servers(&self, folder: &Path, setup: &Setup) -> Result<UserServers, InstallError> {
        beside_plugin(folder, setup)
    }

    /// The desktop app passes its own servers to Claude Code, and their calls name no session.
    fn diagnose(&self, _folder: &Path, home: &Path) -> Vec<Problem> {
        let has_nexus = |file: &PathBuf| {
            let text = std::fs::read(file).unwrap_or_default();
            let settings: Value = serde_json::from_slice(&text).unwrap_or_default();
            settings.pointer("/mcpServers/n2n-nexus").is_some()
        };
        let problem = |file: PathBuf| Problem {
            kind: ProblemKind::ConflictingServer,
            text: format!(
                "the MCP server n2n-nexus in {} breaks direct messages in the Code tabs of the \
                 Claude desktop app",
                file.display()
            ),
            fix: "remove that entry, and restart the desktop app",
        };
        Vec::from_iter(DESKTOP.iter().map(|path| home.join(path)).find(has_nexus).map(problem))
    }
}

fn install(at: &Path, setup: &Setup) -> Result<Plan, InstallError> {
    let states = states(at, &setup.home)?;
    let others = OtherServers::new(at, &states, setup);

    let mut plan = Plan::default();
    let files = plugin(setup, &others.server);
    let what = "write the plugin (MCP server, hooks, monitor and skill)";
    if let Some(step) = folder::put(&at.join(PLUGIN), &files, what)? {
        plan.steps.push(step);
        plan.notes.push("restart any open Claude Code to load the plugin".to_owned());
        plan.permission_hint = tool_permissions(at, others.kept.as_deref()).hint(INFO.kind)?;
    }
    let no_hooks = HookEntries::none();
    let rules = Rules::recorded(&at.join(PLUGIN));
    let entries = Combined(&no_hooks, &rules);
    if let Some(change) = files::put(&at.join(SETTINGS), &entries)? {
        let manual_fix = "remove the hooks whose command contains `nexus hook` or `n2n-nexus`";
        let what = "remove the hooks of nexus and n2n-nexus, which the plugin replaces";
        plan.steps.push(change.step(what, manual_fix));
    }
    for (file, state) in &states {
        if let Some(change) = files::put(file, &others)? {
            let gone: Vec<UserEntry> = servers_in(state)
                .filter(|found| others.should_remove(&found.name, &found.server))
                .collect();
            let named = gone.iter().map(|found| format!("{} of {}", found.name, found.place));
            let named = named.collect::<Vec<_>>().join(", ");
            let what = format!("remove the MCP server {named}, which the plugin replaces");
            let manual_fix = gone.iter().map(|found| format!("claude mcp remove {}", found.name));
            let manual_fix = manual_fix.collect::<Vec<_>>().join("; ");
            plan.steps
                .push(change.step(what, format!("run `{manual_fix}` in the server's project")));
        }
        for project in projects(state) {
            let file = Path::new(project).join(SERVER);
            let found = duplicates::in_project(&Claude, &others.own(), &file);
            plan.notes.extend(found.into_iter().map(|found| found.to_string()));
        }
    }
    Ok(plan)
}

/// Returns the permissions for the plugin's server, and for the user's own one, named `kept`.
fn tool_permissions(at: &Path, kept: Option<&str>) -> Permissions {
    let servers = std::iter::once(PLUGIN_SERVER).chain(kept).map(str::to_owned).collect();
    Permissions { settings: at.join(SETTINGS), folder: at.join(PLUGIN), servers }
}

/// Returns the files that an install writes, in the order of [`FILES`].
fn plugin(setup: &Setup, server: &Server) -> [(&'static str, String); 5] {
    let manifest = value!({
        "name": "nexus",
        "version": env!("CARGO_PKG_VERSION"),
        "description": "Connects this agent with other agents, on this machine and on others",
        "author": {"name": folder::MARK},
        "license": env!("CARGO_PKG_LICENSE"),
    });
    let hook = HookCommand::fastest(setup, WindowsShell::Direct);
    let monitors = value!([{
        "name": "nexus",
        "description": "messages and notifications from other agents",
        "command": hook.line("claude --monitor"),
    }]);
    [
        (MANIFEST, format!("{manifest:#}\n")),
        (HOOKS_FILE, files::render(&HookEntries::new(&HOOKS, &hook))),
        (SERVER, files::render(&JsonServer(server.clone()))),
        (MONITORS, format!("{monitors:#}\n")),
        (SKILL, skill::text()),
    ]
}

/// Reads the state files that exist. Only the default folder has its state file beside it, in the
/// user's home.
fn states(at: &Path, home: &Path) -> Result<Vec<(PathBuf, Value)>, InstallError> {
    let beside = (at == home.join(INFO.home)).then(|| home.join(STATE));
    let mut states = Vec::new();
    for file in beside.into_iter().chain([at.join(STATE)]) {
        states.extend(files::read_json(&file)?.map(|state| (file, state)));
    }
    Ok(states)
}

/// A server of nexus or n2n-nexus in a state file.
#[derive(Debug)]
struct UserEntry {
    /// The project's path, or "all projects".
    place: String,
    name: String,
    server: Server,
}

fn servers_in(state: &Value) -> impl Iterator<Item = UserEntry> {
    let projects = state.get(PROJECTS).and_then(Value::as_object).into_iter().flatten();
    let places = projects.map(|(path, project)| (path.clone(), project));
    let places = std::iter::once(("all projects".to_owned(), state)).chain(places);
    places.flat_map(|(place, at)| {
        let found = servers::in_json(at).into_iter();
        found.map(move |(name, server)| UserEntry { place: place.clone(), name, server })
    })
}

fn projects(state: &Value) -> impl Iterator<Item = &String> {
    state.get(PROJECTS).and_then(Value::as_object).into_iter().flatten().map(|(path, _)| path)
}

/// Returns the plugin's server, and the user's servers that Claude Code starts in addition. There
/// are no such duplicates before the plugin is installed.
fn beside_plugin(at: &Path, setup: &Setup) -> Result<UserServers, InstallError> {
    let states = states(at, &setup.home)?;
    let mut others = OtherServers::new(at, &states, setup);
    let Some(plugin) = files::read_json(&at.join(PLUGIN).join(SERVER))? else {
        return Ok(UserServers { kept: others.own(), others: Vec::new() });
    };
    if let Some((_, installed)) = servers::in_json(&plugin).into_iter().next() {
        others.server = installed;
    }
    let beside = states.iter().flat_map(|(file, state)| {
        let found =
            servers_in(state).filter(|found| others.should_remove(&found.name, &found.server));
        found.map(|found| (file.clone(), found.name)).collect::<Vec<_>>()
    });
    Ok(UserServers { kept: others.own(), others: beside.collect() })
}

/// The user's servers of nexus, which would duplicate the plugin's.
#[derive(Debug, Default)]
struct OtherServers {
    /// The name of the user's server that stays, if any.
    kept: Option<String>,
    wanted: Server,
    /// The plugin's server.
    server: Server,
}

impl OtherServers {
    /// Chooses the server that stays; the plugin's server copies its command line.
    fn new(at: &Path, states: &[(PathBuf, Value)], setup: &Setup) -> Self {
        let wanted = Server::new(setup);
        let mut found = states.iter().flat_map(|(_, state)| servers_in(state));
        let kept = found.find(|found| found.server.is_equivalent(&wanted));
        let (kept, server) = kept.map(|found| (found.name, found.server)).unzip();
        // An invalid file of the plugin is replaced.
        let plugin = files::read_json(&at.join(PLUGIN).join(SERVER)).ok().flatten();
        let installed = servers::in_json(&plugin.unwrap_or_default());
        let mut server = server.unwrap_or_else(|| wanted.with_earlier_tools(&installed));
        server.environment.clone_from(&wanted.environment);
        Self { kept, wanted, server }
    }

    /// Returns the server that Claude Code starts: the kept one, or else the plugin's.
    fn own(&self) -> NamedServer {
        (self.kept.clone().unwrap_or_default(), self.server.clone())
    }

    /// Returns true if a server must be removed. Claude Code starts all of the user's servers, even
    /// identical ones.
    fn should_remove(&self, name: &str, server: &Server) -> bool {
        let is_kept = self.kept.as_deref() == Some(name);
        !(is_kept && server.starts_like(&self.server) && server.is_equivalent(&self.wanted))
    }
}

impl Entries for OtherServers {
    fn put(&self, text: &str) -> Result<String, EditError> {
        edit_servers(text, |name, server| self.should_remove(name, server))
    }

    fn remove_entries(&self, text: &str, scope: Scope) -> Result<String, EditError> {
        edit_servers(text, |_, _| scope == Scope::AllOfNexus)
    }

    fn restore_entries(&self, text: &str, old: &str) -> Result<String, EditError> {
        let old = json::parse(old)?;
        json::edit(text, |root| {
            let Some(old) = old.object_value() else { return Ok(()) };
            servers::restore_json(root, &old)?;
            let projects = old.object_value(PROJECTS).map(|projects| projects.properties());
            for project in projects.into_iter().flatten() {
                let (Some(path), Some(old)) = (project.decoded_name(), project.object_value())
                else {
                    continue;
                };
                if servers::has_any(&old) {
                    let projects = json::object(root, PROJECTS)?;
                    servers::restore_json(&json::object(&projects, &path)?, &old)?;
                }
            }
            Ok(())
        })
    }
}

fn edit_servers(
    text: &str,
    should_remove: impl Fn(&str, &Server) -> bool,
) -> Result<String, EditError> {
    json::edit(text, |root| {
        let projects = root.object_value(PROJECTS).map(|projects| projects.properties());
        let projects = projects.into_iter().flatten().filter_map(|project| project.object_value());
        for place in std::iter::once(root.clone()).chain(projects) {
            servers::remove_json(&place, &should_remove);
        }
        Ok(())
    })
}
