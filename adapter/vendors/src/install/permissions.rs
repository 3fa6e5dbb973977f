//! The rules in `permissions.allow` that let a woken agent use nexus without asking.
//!
//! Rules name single tools, so that the agent keeps asking before the destructive ones, such as
//! `coding_agents`. The task tools are allowed, and a worker may run a task. A folder of nexus
//! records the rules that nexus added, and uninstalling removes only those.

use std::path::{Path, PathBuf};

use jsonc_parser::cst::{CstInputValue, CstObject};
use nexus_contract::agents::AgentKind;
use nexus_contract::catalog::ToolSet;
use serde_json::Value;

use super::files::{self, Combined, EditError, Entries, Scope};
use super::{InstallError, Step, json, servers};

/// The list of added rules, relative to the folder of nexus.
pub(crate) const RECORD: &str = "added-permissions.json";
const PERMISSIONS: &str = "permissions";
const ALLOW: &str = "allow";

/// The rules of nexus in a settings file.
#[derive(Debug)]
pub(crate) struct Rules {
    /// The rules that nexus has added or is adding.
    ours: Vec<String>,
    /// The rules to add.
    new: Vec<String>,
}

impl Rules {
    /// Returns the entries that add no rule. `folder` has the record.
    pub(crate) fn recorded(folder: &Path) -> Self {
        // Only nexus writes this file. An invalid one counts as empty.
        let record = files::read_json(&folder.join(RECORD)).ok().flatten().unwrap_or_default();
        Self { ours: serde_json::from_value(record).unwrap_or_default(), new: Vec::new() }
    }
}

impl Entries for Rules {
    fn put(&self, text: &str) -> Result<String, EditError> {
        if self.new.is_empty() {
            return Ok(text.to_owned());
        }
        json::edit(text, |root| {
            let allowed = json::object(root, PERMISSIONS)?.array_value_or_create(ALLOW);
            let allowed =
                allowed.ok_or_else(|| EditError::new("\"permissions.allow\" is not a list"))?;
            let was_empty = allowed.elements().is_empty();
            for rule in &self.new {
                allowed.append(CstInputValue::String(rule.clone()));
            }
            if was_empty {
                allowed.ensure_multiline();
            }
            Ok(())
        })
    }

    fn remove_entries(&self, text: &str, scope: Scope) -> Result<String, EditError> {
        json::edit(text, |root| {
            remove_rules(root, &self.ours, scope);
            Ok(())
        })
    }

    fn restore_entries(&self, text: &str, _old: &str) -> Result<String, EditError> {
        Ok(text.to_owned())
    }
}

/// The permissions of one agent.
#[derive(Debug)]
pub(crate) struct Permissions {
    /// The settings file.
    pub(crate) settings: PathBuf,
    /// The folder of nexus that has the record.
    pub(crate) folder: PathBuf,
    /// The names of the agent's MCP servers of nexus.
    pub(crate) servers: Vec<String>,
}

impl Permissions {
    /// Plans adding the missing rules; `None` if there are none. `others` are the remaining entries
    /// of nexus in the file, which share its one backup.
    pub(crate) fn allow(&self, others: &dyn Entries) -> Result<Option<Step>, InstallError> {
        let new: Vec<String> = self.missing()?.into_iter().flat_map(|(_, it)| it).collect();
        if new.is_empty() {
            return Ok(None);
        }
        let mut ours = Rules::recorded(&self.folder).ours;
        ours.retain(|rule| !new.contains(rule));
        ours.extend(new.iter().cloned());
        let record = format!("{:#}\n", Value::from(ours.clone()));
        let record = files::write(self.folder.join(RECORD), &record)?;
        // A tool has one rule for each server.
        let is_new = |name: &str| new.iter().any(|rule| rule.rsplit("__").next() == Some(name));
        let allowed = ToolSet::All.tools().filter(|tool| is_new(tool.name)).count();
        let all = ToolSet::All.tools().count();
        let what = format!("add {allowed} of the {all} tools of nexus to permissions.allow");
        let manual_fix = format!("add these to permissions.allow: {}", Value::from(new.clone()));
        let change = files::put(&self.settings, &Combined(others, &Rules { ours, new }))?;
        // The record comes last, so that it never names a rule that nexus did not write.
        Ok(change.map(|change| change.step(what, manual_fix).followed_by(record)))
    }

    /// Returns a hint on allowing the tools, unless they are allowed already.
    pub(crate) fn hint(&self, agent: AgentKind) -> Result<Option<String>, InstallError> {
        let prefixes: Vec<String> =
            self.missing()?.iter().map(|(prefix, _)| format!("{prefix:?}")).collect();
        Ok((!prefixes.is_empty()).then(|| {
            format!(
                "{agent} asks before it uses a tool, so an agent that a message wakes may wait for \
                 you. `nexus setup` can allow the everyday tools. To allow all tools of nexus, add \
                 {} to permissions.allow in {}",
                prefixes.join(" and "),
                self.settings.display()
            )
        }))
    }

    /// Returns each server's prefix with the rules that the settings lack, if they lack any. As a
    /// rule, the prefix matches all tools of its server.
    fn missing(&self) -> Result<Vec<(String, Vec<String>)>, InstallError> {
        let plain = |letter: char| letter.is_ascii_alphanumeric() || matches!(letter, '-' | '_');
        let known = files::read_json(&self.settings)?.unwrap_or_default();
        let allowed = known.pointer("/permissions/allow").and_then(Value::as_array);
        let allowed: Vec<&str> = allowed.into_iter().flatten().filter_map(Value::as_str).collect();
        let has =
            |rule: &str| allowed.iter().any(|it| it.strip_suffix("__*").unwrap_or(it) == rule);
        let mut all = Vec::new();
        for server in &self.servers {
            let prefix = format!("mcp__{}", server.replace(|letter| !plain(letter), "_"));
            let rules: Vec<String> = servers::everyday_tools()
                .map(|tool| format!("{prefix}__{tool}"))
                .filter(|rule| !has(rule))
                .collect();
            if !has(&prefix) && !rules.is_empty() {
                all.push((prefix, rules));
            }
        }
        Ok(all)
    }
}

/// Removes rules, and the containers that this leaves empty.
fn remove_rules(root: &CstObject, rules: &[String], scope: Scope) {
    let Some(permissions) = root.object_value(PERMISSIONS) else { return };
    let mut should_prune = scope == Scope::AllOfNexus;
    if let Some(allowed) = permissions.array_value(ALLOW) {
        for element in allowed.elements() {
            let value = element.to_serde_value().unwrap_or_default();
            if rules.iter().any(|rule| value.as_str() == Some(rule.as_str())) {
                element.remove();
                should_prune = true;
            }
        }
        if should_prune
            && allowed.elements().is_empty()
            && let Some(property) = permissions.get(ALLOW)
        {
            property.remove();
        }
    }
    if should_prune {
        json::remove_if_empty(root, PERMISSIONS);
    }
}
