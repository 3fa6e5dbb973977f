//! Edits hooks in the JSON format that agents share: events, groups with a matcher, commands.

use std::path::{Path, PathBuf};

use jsonc_parser::cst::{CstInputValue, CstNode, CstObject, CstRootNode};
use jsonc_parser::json as input;
use serde_json::Value;

use super::files::{EditError, Entries, Scope};
use super::hook_command::HookCommand;
use super::{CLIENT_BINARY, is_client_binary, json};

/// The key of all hooks, and of a group's handlers.
const HOOKS: &str = "hooks";
/// The small binary that only runs `nexus hook`.
const HOOK_BINARY: &str = "nexus-hook";

/// The timeout of a waking hook, in seconds: 23 days, near the limit of a JavaScript timer.
pub(crate) const WAKING_TIMEOUT: u32 = 2_000_000;

/// A command that an agent runs on an event.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Hook {
    pub(crate) event: &'static str,
    /// The pattern of tool names; `None` for all tools.
    pub(crate) matcher: Option<&'static str>,
    /// The arguments after the shared command.
    pub(crate) arguments: &'static str,
    /// The name that the agent shows in place of the command.
    pub(crate) name: Option<&'static str>,
    /// The timeout, in the agent's unit: seconds for most.
    pub(crate) timeout: u32,
    /// True if the hook runs in the background, and starts a turn by exiting with code 2.
    pub(crate) wakes: bool,
    /// True if the command must succeed even if the binary is missing.
    pub(crate) ignores_failure: bool,
}

impl Hook {
    /// Returns a plain hook for an event.
    pub(crate) const fn new(event: &'static str, arguments: &'static str, timeout: u32) -> Self {
        Self {
            event,
            matcher: None,
            arguments,
            name: None,
            timeout,
            wakes: false,
            ignores_failure: false,
        }
    }

    /// Returns the hook's group. It must not change between versions, because Codex asks its user
    /// to review every changed group.
    fn group(&self, command: &HookCommand) -> CstInputValue {
        let mut handler = vec![("type".to_owned(), input!("command"))];
        handler.extend(command.fields(self));
        handler.push(("timeout".to_owned(), input!(self.timeout)));
        if let Some(name) = self.name {
            handler.push(("name".to_owned(), input!(name)));
        }
        if self.wakes {
            handler.push(("asyncRewake".to_owned(), input!(true)));
        }
        let mut group = Vec::new();
        if let Some(matcher) = self.matcher {
            group.push(("matcher".to_owned(), input!(matcher)));
        }
        let handler = CstInputValue::Object(handler);
        group.push((HOOKS.to_owned(), CstInputValue::Array(vec![handler])));
        CstInputValue::Object(group)
    }
}

/// Returns the program `nexus-hook`, if it is installed beside nexus. `nexus-client` starts quickly
/// itself, and is often copied alone.
pub fn hook_binary(nexus: &Path) -> Option<PathBuf> {
    let name = format!("{HOOK_BINARY}{}", std::env::consts::EXE_SUFFIX);
    Some(nexus.with_file_name(name)).filter(|hook| !is_client_binary(nexus) && hook.is_file())
}

/// The hooks that a file should have.
#[derive(Debug)]
pub(crate) struct HookEntries {
    wanted: Vec<(&'static str, Value, CstInputValue)>,
}

impl HookEntries {
    /// Returns these hooks, each started by `command`.
    pub(crate) fn new(hooks: &[Hook], command: &HookCommand) -> Self {
        let wanted = hooks.iter().map(|hook| {
            let group = hook.group(command);
            (hook.event, value_of(group.clone()), group)
        });
        Self { wanted: wanted.collect() }
    }

    /// Returns no hooks, for a file that must have none of ours.
    pub(crate) fn none() -> Self {
        Self { wanted: Vec::new() }
    }

    /// Returns true if a settings file has at least one of these hooks, exactly as defined here.
    pub(crate) fn any_in(&self, text: &str) -> bool {
        let settings = json::read(text).unwrap_or_default();
        self.wanted.iter().any(|(event, wanted, _)| {
            let groups = settings.get(HOOKS).and_then(|hooks| hooks.get(*event)?.as_array());
            groups.is_some_and(|groups| groups.contains(wanted))
        })
    }

    fn wants(&self, event: &str, group: &Value) -> bool {
        self.wanted.iter().any(|(of, wanted, _)| *of == event && wanted == group)
    }
}

impl Entries for HookEntries {
    fn put(&self, text: &str) -> Result<String, EditError> {
        json::edit(text, |root| {
            // Correct entries keep their position, which is part of Codex's trust key.
            remove(root, Scope::Ours, |event, group, _| !self.wants(event, group));
            if self.wanted.is_empty() {
                return Ok(());
            }
            let hooks = json::object(root, HOOKS)?;
            for (event, wanted, group) in &self.wanted {
                let groups = hooks.array_value_or_create(event);
                let groups = groups.ok_or_else(|| {
                    EditError::new(format!("the hooks for {event} are not a list"))
                })?;
                let is_there = |node: &CstNode| node.to_serde_value().as_ref() == Some(wanted);
                if !groups.elements().iter().any(is_there) {
                    groups.append(group.clone());
                }
            }
            Ok(())
        })
    }

    fn remove_entries(&self, text: &str, scope: Scope) -> Result<String, EditError> {
        json::edit(text, |root| {
            remove(root, scope, |_, _, of| scope == Scope::AllOfNexus || of == Program::Nexus);
            Ok(())
        })
    }

    fn restore_entries(&self, text: &str, old: &str) -> Result<String, EditError> {
        let old = json::parse(old)?;
        let old = old.object_value().and_then(|root| root.object_value(HOOKS));
        json::edit(text, |root| {
            for event in old.iter().flat_map(CstObject::properties) {
                let groups = event.array_value().map(|groups| groups.elements());
                for group in groups.into_iter().flatten() {
                    restore_entries(root, &event.decoded_name().unwrap_or_default(), &group)?;
                }
            }
            Ok(())
        })
    }
}

/// Restores a group's hooks of nexus and n2n-nexus, into the rest of the group if it still exists.
fn restore_entries(root: &CstObject, event: &str, old: &CstNode) -> Result<(), EditError> {
    let gone = missing(root, event, old);
    if gone.is_empty() {
        return Ok(());
    }
    let groups = json::object(root, HOOKS)?.array_value_or_create(event);
    let groups =
        groups.ok_or_else(|| EditError::new(format!("the hooks for {event} are not a list")))?;
    let others = others_in(old);
    let is_left = |group: &&CstNode| !others.1.is_empty() && others_in(group) == others;
    let left = groups.elements().iter().find(is_left).and_then(CstNode::as_object);
    if let Some(handlers) = left.and_then(|group| group.array_value(HOOKS)) {
        for (at, handler) in gone {
            handlers.insert(at.min(handlers.elements().len()), handler);
        }
        return Ok(());
    }
    let Some(CstInputValue::Object(mut group)) = json::copied(old) else { return Ok(()) };
    let gone: Vec<CstInputValue> = gone.into_iter().map(|(_, handler)| handler).collect();
    group.retain(|(name, _)| name != HOOKS);
    group.push((HOOKS.to_owned(), CstInputValue::Array(gone)));
    groups.append(CstInputValue::Object(group));
    Ok(())
}

fn handlers_in(group: &CstNode) -> Vec<CstNode> {
    let handlers = group.as_object().and_then(|group| group.array_value(HOOKS));
    handlers.map(|handlers| handlers.elements()).unwrap_or_default()
}

/// Returns a group's hooks of nexus and n2n-nexus that the file lacks, each with its index.
fn missing(root: &CstObject, event: &str, group: &CstNode) -> Vec<(usize, CstInputValue)> {
    let groups = root.object_value(HOOKS).and_then(|hooks| hooks.array_value(event));
    let groups = groups.map(|groups| groups.elements()).unwrap_or_default();
    let there: Vec<Value> =
        groups.iter().flat_map(handlers_in).filter_map(|node| node.to_serde_value()).collect();
    let handlers = handlers_in(group).into_iter().enumerate();
    let gone = handlers.filter_map(|(at, node)| {
        let handler = node.to_serde_value()?;
        let is_gone = Program::of_handler(&handler).is_some() && !there.contains(&handler);
        is_gone.then(|| json::copied(&node)).flatten().map(|copy| (at, copy))
    });
    gone.collect()
}

/// Returns the matcher of a group, and its unrelated hooks.
fn others_in(group: &CstNode) -> (Option<Value>, Vec<Value>) {
    let handlers = handlers_in(group).into_iter().filter_map(|node| node.to_serde_value());
    let others = handlers.filter(|handler| Program::of_handler(handler).is_none()).collect();
    let matcher = group.to_serde_value().and_then(|group| group.get("matcher").cloned());
    (matcher, others)
}

/// The program that a hook runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Program {
    Nexus,
    /// The predecessor of nexus, whose hooks report to a host that no longer runs.
    N2nNexus,
}

impl Program {
    fn of_handler(handler: &Value) -> Option<Self> {
        let first_argument = handler.pointer("/args/0").and_then(Value::as_str).unwrap_or_default();
        Self::of(&format!("{} {first_argument}", handler.get("command")?.as_str()?))
    }

    /// Recognises a command line by a binary's name and the following word.
    fn of(command: &str) -> Option<Self> {
        let words: Vec<&str> = command.split_whitespace().collect();
        let by_name = words.windows(2).find_map(|pair| {
            let [program, word] = pair else { return None };
            let program = program.trim_matches(['"', '\'']).rsplit(['/', '\\']).next()?;
            match (program.split('.').next()?, *word) {
                ("nexus" | CLIENT_BINARY, "hook") => Some(Self::Nexus),
                (HOOK_BINARY, agent) if crate::hooks_by_id(agent).is_some() => Some(Self::Nexus),
                ("n2n-nexus", "hook") => Some(Self::N2nNexus),
                _other => None,
            }
        });
        // The installer of n2n-nexus writes `"NODE" "…/n2n-nexus/build/index.js" hook CLIENT`.
        let runs_package = || {
            let (script, client) = command.split_once(" hook ")?;
            let is_hook =
                crate::all_hooks().any(|hooks| client.starts_with(hooks.info().agent.id()));
            (is_hook && script.contains("n2n-nexus")).then_some(Self::N2nNexus)
        };
        by_name.or_else(runs_package)
    }
}

/// Returns whether a settings file, JSON or TOML, has a hook of n2n-nexus.
pub(crate) fn has_n2n_nexus(text: &str) -> bool {
    let commands = text.lines().filter(|line| !line.trim_start().starts_with(['#', '/']));
    let mut commands = commands.flat_map(|line| line.split("command"));
    commands.any(|command| Program::of(command) == Some(Program::N2nNexus))
}

/// Removes the hooks of nexus and n2n-nexus that `should_remove` selects, and empty containers.
fn remove(root: &CstObject, scope: Scope, should_remove: impl Fn(&str, &Value, Program) -> bool) {
    let Some(hooks) = root.object_value(HOOKS) else { return };
    let should_prune =
        |before: usize, left: usize| left == 0 && (before > 0 || scope == Scope::AllOfNexus);
    let events_before = hooks.properties().len();
    for event in hooks.properties() {
        let (Some(name), Some(groups)) = (event.decoded_name(), event.array_value()) else {
            continue;
        };
        let groups_before = groups.elements().len();
        for group in groups.elements() {
            let Some(value) = group.to_serde_value() else { continue };
            let handlers = group.as_object().and_then(|group| group.array_value(HOOKS));
            let Some(handlers) = handlers else { continue };
            let handlers_before = handlers.elements().len();
            for handler in handlers.elements() {
                let program = handler.to_serde_value().as_ref().and_then(Program::of_handler);
                if program.is_some_and(|program| should_remove(&name, &value, program)) {
                    handler.remove();
                }
            }
            if should_prune(handlers_before, handlers.elements().len()) {
                group.remove();
            }
        }
        if should_prune(groups_before, groups.elements().len()) {
            event.remove();
        }
    }
    if should_prune(events_before, hooks.properties().len()) {
        json::remove_if_empty(root, HOOKS);
    }
}

/// Returns whether a hook runs nexus.
pub(crate) fn is_of_nexus(handler: &Value) -> bool {
    Program::of_handler(handler) == Some(Program::Nexus)
}

/// Returns the position of each hook of nexus: event, group index and handler index.
pub(crate) fn places(text: &str) -> Vec<(String, usize, usize)> {
    let hooks: Value = serde_json::from_str(text).unwrap_or_default();
    let mut places = Vec::new();
    for (event, groups) in hooks.get(HOOKS).and_then(Value::as_object).into_iter().flatten() {
        for (group, at) in groups.as_array().into_iter().flatten().zip(0..) {
            let handlers = group.get(HOOKS).and_then(Value::as_array).into_iter().flatten();
            for (handler, within) in handlers.zip(0..) {
                if is_of_nexus(handler) {
                    places.push((event.clone(), at, within));
                }
            }
        }
    }
    places
}

fn value_of(input: CstInputValue) -> Value {
    let root = CstRootNode::parse("", &Default::default()).ok();
    let value = root.and_then(|root| {
        root.set_value(input);
        root.to_serde_value()
    });
    value.unwrap_or_default()
}
