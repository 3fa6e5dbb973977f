//! The MCP server in an agent's settings: `nexus mcp`, under the name `n2n-nexus`.
//!
//! A user's own entry is kept if it starts nexus with the same data folder, whatever its name and
//! other options, unless the user asks for another tool set. Any other entry that starts nexus or
//! n2n-nexus is replaced, or the model would see every tool twice.

use std::collections::BTreeMap;
use std::path::Path;

use jsonc_parser::cst::{CstInputValue, CstObject, CstObjectProp};
use jsonc_parser::json as input;
use nexus_contract::catalog::ToolSet;
use nexus_contract::client_url::ENV_URL;
use serde_json::Value;
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::files::{EditError, Entries, Scope};
use super::{
    CLIENT_BINARY, Setup, TOKEN_CLIENT_VARIABLES, command_line, is_client_binary, json, quoted,
    toml_edit,
};

/// The server's name, which clients put before the names of the tools.
pub(crate) const NAME: &str = "n2n-nexus";
/// The object or table of all servers, in JSON and in TOML.
const JSON_SERVERS: &str = "mcpServers";
pub(crate) const TOML_SERVERS: &str = "mcp_servers";
/// Tools that are hinted as destructive, but replace only the caller's own state.
const SELF_ONLY: [&str; 2] = ["listen", "set_profile"];

/// Returns the names of the tools that an agent may use without asking.
pub(crate) fn everyday_tools() -> impl Iterator<Item = &'static str> {
    let tools = ToolSet::All.tools();
    tools.filter(|it| !it.hints.destructive || SELF_ONLY.contains(&it.name)).map(|it| it.name)
}

/// A server entry: a command, or a URL.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Server {
    pub(crate) command: String,
    pub(crate) args: Vec<String>,
    pub(crate) environment: BTreeMap<String, String>,
    /// True if a TOML entry gives the server `NEXUS_URL`. Codex passes on only what is listed.
    passes_agent_token: bool,
    url: String,
    /// True if the user has disabled the entry.
    is_disabled: bool,
}

impl Server {
    /// Returns the entry that nexus installs.
    pub(crate) fn new(setup: &Setup) -> Self {
        Self {
            command: setup.program.display().to_string(),
            args: arguments(setup.tools),
            environment: setup.environment.clone(),
            ..Self::default()
        }
    }

    /// Returns the entry that nexus installs in TOML settings.
    pub(crate) fn for_toml(setup: &Setup) -> Self {
        Self { passes_agent_token: setup.uses_agent_token, ..Self::new(setup) }
    }

    /// Returns this entry with the tool set of the installed one in `found`, unless it has its own.
    pub(crate) fn with_earlier_tools(&self, found: &[(String, Self)]) -> Self {
        if self.tools().is_some() {
            return self.clone();
        }
        let earlier = found.iter().find(|(name, _)| name == NAME).and_then(|(_, it)| it.tools());
        match earlier {
            Some(tools) => Self { args: arguments(Some(tools)), ..self.clone() },
            None => self.clone(),
        }
    }

    /// Returns the tool set that the arguments choose.
    fn tools(&self) -> Option<ToolSet> {
        let words = || self.args.iter().map(String::as_str);
        let separate = words().skip_while(|word| *word != "--tools").nth(1);
        let joined = words().find_map(|word| word.strip_prefix("--tools="));
        ToolSet::from_name(separate.or(joined)?)
    }

    /// Reads a JSON entry. A remote server has no command.
    pub(crate) fn read(entry: &Value) -> Self {
        let text = |value: &Value| value.as_str().map(str::to_owned);
        let args = entry.get("args").and_then(Value::as_array).into_iter().flatten();
        let environment = entry.get("env").and_then(Value::as_object).into_iter().flatten();
        Self {
            command: entry.get("command").and_then(text).unwrap_or_default(),
            args: args.filter_map(text).collect(),
            environment: environment
                .filter_map(|(name, value)| Some((name.clone(), text(value)?)))
                .collect(),
            passes_agent_token: false,
            url: entry.get("httpUrl").or(entry.get("url")).and_then(text).unwrap_or_default(),
            is_disabled: entry.get("disabled").and_then(Value::as_bool).unwrap_or_default(),
        }
    }

    fn read_toml(entry: &DeValue<'_>) -> Self {
        let text = |value: &DeValue<'_>| value.as_str().map(str::to_owned);
        let get = |key: &str| entry.get(key).map(Spanned::get_ref);
        let args = get("args").and_then(DeValue::as_array).into_iter().flatten();
        let environment = get("env").and_then(DeValue::as_table).into_iter().flatten();
        let mut passed = get("env_vars").and_then(DeValue::as_array).into_iter().flatten();
        Self {
            passes_agent_token: passed.any(|name| name.get_ref().as_str() == Some(ENV_URL))
                || get("env").is_some_and(|variables| variables.get(ENV_URL).is_some()),
            command: get("command").and_then(text).unwrap_or_default(),
            args: args.filter_map(|arg| text(arg.get_ref())).collect(),
            environment: environment
                .filter_map(|(name, value)| {
                    Some((name.get_ref().to_string(), text(value.get_ref())?))
                })
                .collect(),
            url: get("url").and_then(text).unwrap_or_default(),
            is_disabled: get("enabled").and_then(DeValue::as_bool) == Some(false),
        }
    }

    /// Returns whether an entry with this name provides the tools of nexus or n2n-nexus.
    fn is_nexus(&self, name: &str) -> bool {
        let words = std::iter::once(&self.command).chain(&self.args).map(String::as_str);
        let is_on = || {
            command_line::leads_to_node(&self.url)
                || command_line::starts_nexus(&words.collect::<Vec<_>>())
        };
        name == NAME || (!self.is_disabled && is_on())
    }

    /// Returns whether this starts the same nexus on the same data as the wanted one, and with its
    /// tool set if it has one.
    pub(crate) fn is_equivalent(&self, wanted: &Self) -> bool {
        self.starts_same_nexus(wanted)
            && wanted.tools().is_none_or(|tools| self.tools() == Some(tools))
    }

    /// Returns whether this starts the same nexus on the same data as the wanted one.
    pub(crate) fn starts_same_nexus(&self, wanted: &Self) -> bool {
        let is_elsewhere =
            |arg: &String| arg.starts_with("--data") || arg.starts_with("--endpoint");
        let is_same = |name| self.environment.get(name) == wanted.environment.get(name);
        let name =
            if is_client_binary(Path::new(&wanted.command)) { CLIENT_BINARY } else { "nexus" };
        (self.command == name || self.command == wanted.command)
            && (self.passes_agent_token || !wanted.passes_agent_token)
            && self.args.first() == wanted.args.first()
            && !self.args.iter().any(is_elsewhere)
            && is_same("NEXUS_ROOT")
            && is_same("NEXUS_ENDPOINT")
    }

    /// Returns whether an entry with this name looks like one that [`super::install`] wrote, with
    /// any path to the binary.
    pub(crate) fn is_installed(&self, name: &str) -> bool {
        let program = Path::new(&self.command);
        name == NAME
            && program.is_absolute()
            && program.file_stem().is_some_and(|name| name == "nexus" || name == CLIENT_BINARY)
            && self.args == arguments(self.tools())
    }

    /// Returns true if both entries have the same command line and URL.
    pub(crate) fn starts_like(&self, other: &Self) -> bool {
        (&self.command, &self.args, &self.url) == (&other.command, &other.args, &other.url)
    }

    /// Returns the command line, quoted for a shell.
    pub(crate) fn command_line(&self) -> String {
        let words = std::iter::once(&self.command).chain(&self.args);
        words.map(|word| quoted(word)).collect::<Vec<_>>().join(" ")
    }

    fn to_json(&self) -> CstInputValue {
        let mut entry = vec![
            ("command".to_owned(), input!(self.command.clone())),
            ("args".to_owned(), input!(self.args.clone())),
        ];
        if !self.environment.is_empty() {
            let variables = self.environment.iter();
            let variables = variables.map(|(name, value)| (name.clone(), input!(value.clone())));
            entry.push(("env".to_owned(), CstInputValue::Object(variables.collect())));
        }
        CstInputValue::Object(entry)
    }

    /// Returns the arguments as a TOML array.
    pub(crate) fn args_toml(&self) -> String {
        let args = self.args.iter().map(|arg| Value::from(arg.as_str()).to_string());
        format!("[{}]", args.collect::<Vec<_>>().join(", "))
    }

    /// Returns the lines of the entry's table. A JSON string is also a valid TOML string.
    pub(crate) fn to_toml(&self) -> Vec<String> {
        let text = |text: &String| Value::from(text.as_str()).to_string();
        let mut lines = vec![
            format!("command = {}", text(&self.command)),
            format!("args = {}", self.args_toml()),
        ];
        if !self.environment.is_empty() {
            let variables = self.environment.iter();
            let variables = variables.map(|(name, value)| format!("{name} = {}", text(value)));
            lines.push(format!("env = {{ {} }}", variables.collect::<Vec<_>>().join(", ")));
        }
        if self.passes_agent_token {
            let names = TOKEN_CLIENT_VARIABLES.map(|name| format!("{name:?}"));
            lines.push(format!("env_vars = [{}]", names.join(", ")));
        }
        lines
    }
}

/// Returns the arguments of the entry that nexus installs.
fn arguments(tools: Option<ToolSet>) -> Vec<String> {
    let choice = tools.into_iter().flat_map(|tools| ["--tools", tools.as_str()]);
    std::iter::once("mcp").chain(choice).map(str::to_owned).collect()
}

/// Returns the name of the entry to keep, if one is equivalent to `wanted`. Ours is preferred.
pub(crate) fn kept<'a>(found: &'a [(String, Server)], wanted: &Server) -> Option<&'a str> {
    let good = found.iter().filter(|(_, server)| server.is_equivalent(wanted));
    good.min_by_key(|(name, _)| name != NAME).map(|(name, _)| name.as_str())
}

/// Returns the servers of nexus and n2n-nexus in JSON settings.
pub(crate) fn in_json(place: &Value) -> Vec<(String, Server)> {
    let servers = place.get(JSON_SERVERS).and_then(Value::as_object).into_iter().flatten();
    let servers = servers.map(|(name, entry)| (name.clone(), Server::read(entry)));
    servers.filter(|(name, server)| server.is_nexus(name)).collect()
}

/// Returns the servers of nexus and n2n-nexus in TOML settings.
pub(crate) fn in_toml(root: &DeTable<'_>) -> Vec<(String, Server)> {
    let servers = toml_edit::value(root, &[TOML_SERVERS]).and_then(DeValue::as_table);
    let servers = servers
        .into_iter()
        .flatten()
        .map(|(name, entry)| (name.get_ref().to_string(), Server::read_toml(entry.get_ref())));
    servers.filter(|(name, server)| server.is_nexus(name)).collect()
}

/// The server in a file with the object `mcpServers`.
#[derive(Debug)]
pub(crate) struct JsonServer(pub(crate) Server);

impl Entries for JsonServer {
    fn put(&self, text: &str) -> Result<String, EditError> {
        json::edit(text, |root| {
            let servers = json::object(root, JSON_SERVERS)?;
            let found: Vec<(String, Server)> =
                entries(&servers).into_iter().map(|(name, server, _)| (name, server)).collect();
            let kept = kept(&found, &self.0);
            let stays = kept.unwrap_or(NAME);
            remove_json(root, |name, _| name != stays);
            let entry = self.0.with_earlier_tools(&found).to_json();
            match servers.get(stays) {
                Some(_) if kept.is_some() => {}
                Some(found) => found.set_value(entry),
                None => {
                    servers.append(NAME, entry);
                }
            }
            Ok(())
        })
    }

    fn remove_entries(&self, text: &str, scope: Scope) -> Result<String, EditError> {
        json::edit(text, |root| {
            let is_all = scope == Scope::AllOfNexus;
            if remove_json(root, |name, found| is_all || found.is_installed(name)) || is_all {
                json::remove_if_empty(root, JSON_SERVERS);
            }
            Ok(())
        })
    }

    fn restore_entries(&self, text: &str, old: &str) -> Result<String, EditError> {
        let old = json::parse(old)?;
        json::edit(text, |root| old.object_value().map_or(Ok(()), |old| restore_json(root, &old)))
    }
}

/// Returns the servers of nexus and n2n-nexus in an object of servers.
fn entries(servers: &CstObject) -> Vec<(String, Server, CstObjectProp)> {
    let all = servers.properties().into_iter().filter_map(|entry| {
        let value = entry.value().and_then(|value| value.to_serde_value());
        Some((entry.decoded_name()?, Server::read(&value.unwrap_or_default()), entry))
    });
    all.filter(|(name, server, _)| server.is_nexus(name)).collect()
}

/// Returns true if an object has servers of nexus or n2n-nexus.
pub(crate) fn has_any(place: &CstObject) -> bool {
    place.object_value(JSON_SERVERS).is_some_and(|servers| !entries(&servers).is_empty())
}

/// Removes the servers of nexus that `should_remove` selects; returns true if there were any.
pub(crate) fn remove_json(
    place: &CstObject,
    should_remove: impl Fn(&str, &Server) -> bool,
) -> bool {
    let found = place.object_value(JSON_SERVERS).map(|servers| entries(&servers));
    let mut is_changed = false;
    for (name, server, entry) in found.into_iter().flatten() {
        if should_remove(&name, &server) {
            entry.remove();
            is_changed = true;
        }
    }
    is_changed
}

/// Restores the servers of nexus and n2n-nexus from `old`, unless their names are taken.
pub(crate) fn restore_json(place: &CstObject, old: &CstObject) -> Result<(), EditError> {
    let before = old.object_value(JSON_SERVERS).map(|servers| entries(&servers));
    for (name, _, entry) in before.into_iter().flatten() {
        let servers = json::object(place, JSON_SERVERS)?;
        let copy = entry.value().and_then(|value| json::copied(&value));
        if let Some(copy) = copy
            && servers.get(&name).is_none()
        {
            servers.append(&name, copy);
        }
    }
    Ok(())
}
