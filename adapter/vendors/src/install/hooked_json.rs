//! The installer for agents that keep their MCP servers and their hooks in JSON files.

use std::path::Path;

use nexus_contract::agents::AgentKind;
use serde_json::Value;

use super::files::{self, Combined, Entries};
use super::hook_command::{HookCommand, WindowsShell};
use super::hooks::{Hook, HookEntries};
use super::permissions::{self, Permissions, Rules};
use super::servers::{JsonServer, Server};
use super::{InstallError, Installer, Layout, Plan, Problem, ProblemKind, Setup, folder, skill};

/// The file with the user's general settings.
pub(crate) const SETTINGS: &str = "settings.json";
const SKILL_FOLDER: &str = "skills/nexus";
const SKILL: &str = "SKILL.md";

/// Adds the MCP server to [`Layout::servers`], the hooks to [`Layout::hook_files`], and the skill.
#[derive(Debug)]
pub(crate) struct HookedJson {
    pub(crate) agent: AgentKind,
    pub(crate) layout: Layout,
    pub(crate) hooks: &'static [Hook],
    pub(crate) windows_shell: WindowsShell,
    /// The JSON pointer and the value of the setting that turns all hooks off.
    pub(crate) hooks_off: (&'static str, bool),
    /// True if a message can wake the agent, and `permissions.allow` in the file with its servers
    /// lets it use tools while its user is away.
    pub(crate) has_permission_rules: bool,
}

impl HookedJson {
    fn entries(&self, setup: &Setup) -> (JsonServer, HookEntries) {
        let hooks = HookEntries::new(self.hooks, &HookCommand::fastest(setup, self.windows_shell));
        (JsonServer(Server::new(setup)), hooks)
    }

    /// Calls `edit` with each settings file, the entries that belong there, and their description.
    fn each_file(
        &self,
        at: &Path,
        server: &dyn Entries,
        hooks: &dyn Entries,
        mut edit: impl FnMut(&Path, &dyn Entries, &str) -> Result<(), InstallError>,
    ) -> Result<(), InstallError> {
        let servers = at.join(self.layout.servers);
        if self.layout.hook_files == [self.layout.servers] {
            return edit(&servers, &Combined(server, hooks), "the MCP server and the hooks");
        }
        edit(&servers, server, "the MCP server")?;
        self.layout.hook_files.iter().try_for_each(|file| edit(&at.join(file), hooks, "the hooks"))
    }

    /// Returns the agent's permissions; `None` if nexus adds no rules for it.
    fn permissions(&self, at: &Path, setup: &Setup) -> Result<Option<Permissions>, InstallError> {
        if !self.has_permission_rules {
            return Ok(None);
        }
        let (server, _) = self.user_servers(at, setup)?.kept;
        let settings = at.join(self.layout.servers);
        let folder = at.join(SKILL_FOLDER);
        Ok(Some(Permissions { settings, folder, servers: vec![server] }))
    }
}

impl Installer for HookedJson {
    fn layout(&self) -> &Layout {
        &self.layout
    }

    fn install(&self, at: &Path, setup: &Setup) -> Result<Plan, InstallError> {
        let mut plan = Plan::default();
        let (server, hooks) = self.entries(setup);
        // The rules share the file's backup, which must not take them for the user's.
        let rules = Rules::recorded(&at.join(SKILL_FOLDER));
        self.each_file(at, &Combined(&server, &rules), &hooks, |file, entries, what| {
            if let Some(change) = files::put(file, entries)? {
                let what = format!("add {what}{}", change.replacement_note());
                plan.steps.push(change.step(what, files::render(entries)));
            }
            Ok(())
        })?;
        if !plan.steps.is_empty() {
            plan.notes.push(format!("restart any open {} to connect it", self.agent));
            if let Some(permissions) = self.permissions(at, setup)? {
                plan.permission_hint = permissions.hint(self.agent)?;
            }
        }
        let skill = [(SKILL, skill::text())];
        plan.steps.extend(folder::put(&at.join(SKILL_FOLDER), &skill, "write the skill")?);
        Ok(plan)
    }

    fn uninstall(&self, at: &Path, _home: &Path) -> Result<Plan, InstallError> {
        let mut plan = Plan::default();
        let skill = at.join(SKILL_FOLDER);
        // The settings come first, because the skill's folder records the rules to remove.
        let server = JsonServer(Server::default());
        let rules = Rules::recorded(&skill);
        let hooks = HookEntries::none();
        self.each_file(at, &Combined(&server, &rules), &hooks, |file, entries, what| {
            plan.remove_entries(file, entries, what)
        })?;
        plan.steps.extend(folder::remove_entries(&skill, &[SKILL, permissions::RECORD])?);
        Ok(plan)
    }

    fn allow_tools(&self, at: &Path, setup: &Setup) -> Result<Plan, InstallError> {
        let Some(permissions) = self.permissions(at, setup)? else { return Ok(Plan::default()) };
        let (server, hooks) = self.entries(setup);
        let step = permissions.allow(&Combined(&server, &hooks))?;
        Ok(Plan { steps: Vec::from_iter(step), ..Plan::default() })
    }

    fn diagnose(&self, at: &Path, _home: &Path) -> Vec<Problem> {
        let file = at.join(SETTINGS);
        let (pointer, off) = self.hooks_off;
        let settings = files::read_json(&file).ok().flatten().unwrap_or_default();
        if settings.pointer(pointer).and_then(Value::as_bool) != Some(off) {
            return Vec::new();
        }
        let setting = pointer.trim_start_matches('/').replace('/', ".");
        let text = format!(
            "{} runs no hooks, because {setting} is {off} in {}. Its agents are not notified of \
             messages",
            self.agent,
            file.display()
        );
        let fix = "remove that setting, and restart the agent";
        vec![Problem { kind: ProblemKind::DisabledHooks, text, fix }]
    }
}
