//! Edits the MCP server entry in Codex's `config.toml`.

use toml::de::DeValue;

use crate::install::files::{EditError, Entries, Scope};
use crate::install::servers::{NAME, Server, TOML_SERVERS, in_toml, kept};
use crate::install::toml_edit;

/// The server entry, and Codex's trust records for removed hooks.
#[derive(Debug)]
pub(super) struct TomlServer {
    pub(super) server: Server,
    /// Keys of `hooks.state` to remove with the server.
    pub(super) trusted: Vec<String>,
}

impl TomlServer {
    /// Returns the lines that the user has to add to a read-only file.
    pub(super) fn manual_fix(&self, text: &str) -> String {
        toml_edit::lines(text, &[TOML_SERVERS, NAME], &self.server.to_toml()).unwrap_or_default()
    }

    /// Changes the arguments of the installed entry if only its tool set differs, which keeps the
    /// settings that the user has added to it. Returns `None` in any other case.
    fn with_new_tool_set(&self, text: &str) -> Option<String> {
        let root = toml_edit::parse(text).ok()?;
        let (_, found) = in_toml(&root).into_iter().find(|(name, it)| it.is_installed(name))?;
        if found.is_equivalent(&self.server) || !found.starts_same_nexus(&self.server) {
            return None;
        }
        let args = toml_edit::value(&root, &[TOML_SERVERS, NAME])?.get("args")?.span();
        let before = text.get(..args.start)?;
        let after = text.get(args.end..)?;
        Some(format!("{before}{}{after}", self.server.args_toml()))
    }
}

impl Entries for TomlServer {
    fn put(&self, text: &str) -> Result<String, EditError> {
        let changed = self.with_new_tool_set(text);
        let text = changed.as_deref().unwrap_or(text);
        let root = toml_edit::parse(text)?;
        if toml_edit::value(&root, &[TOML_SERVERS]).is_some_and(|servers| !servers.is_table()) {
            return Err(EditError::new(format!("{TOML_SERVERS} is not a table")));
        }
        let found = in_toml(&root);
        let kept = kept(&found, &self.server);
        let mut rest = text.to_owned();
        for (name, _) in found.iter().filter(|(name, _)| kept != Some(name)) {
            rest = toml_edit::without(&rest, &[TOML_SERVERS, name])?;
        }
        if kept.is_some() {
            return Ok(rest);
        }
        let entry = self.server.with_earlier_tools(&found).to_toml();
        toml_edit::with_table(&rest, &[TOML_SERVERS, NAME], &entry)
    }

    fn remove_entries(&self, text: &str, scope: Scope) -> Result<String, EditError> {
        let mut rest = text.to_owned();
        for (name, found) in in_toml(&toml_edit::parse(text)?) {
            if scope == Scope::AllOfNexus || found.is_installed(&name) {
                rest = toml_edit::without(&rest, &[TOML_SERVERS, &name])?;
            }
        }
        for key in &self.trusted {
            rest = toml_edit::without(&rest, &["hooks", "state", key])?;
        }
        let root = toml_edit::parse(&rest)?;
        let state = ["hooks", "state"];
        let is_empty = |table: &DeValue<'_>| table.as_table().is_some_and(|table| table.is_empty());
        if !self.trusted.is_empty() && toml_edit::value(&root, &state).is_some_and(is_empty) {
            return toml_edit::without(&rest, &state);
        }
        Ok(rest)
    }

    fn restore_entries(&self, text: &str, old: &str) -> Result<String, EditError> {
        let before = toml_edit::parse(old)?;
        let mut whole = text.to_owned();
        for (name, _) in in_toml(&before) {
            let path = [TOML_SERVERS, &name];
            if toml_edit::value(&toml_edit::parse(&whole)?, &path).is_none() {
                whole =
                    toml_edit::with_table(&whole, &path, &toml_edit::entries(old, &before, &path))?;
            }
        }
        Ok(whole)
    }
}
