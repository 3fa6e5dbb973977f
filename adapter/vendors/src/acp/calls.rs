//! A tool call, as the sum of the updates that describe it.
//!
//! Agents announce a call before its arguments have arrived, and leave out fields that have not
//! changed. Gemini CLI sends no arguments at all: its title is the command.

use nexus_contract::approvals::QUESTION_TOOL;
use nexus_contract::timeline::{FileEdit, ToolKind, ToolUse};
use serde_json::{Map, Value, json};

use crate::driver::events::{step_text, text_at};
use crate::sessions::tools::{self, items, relative};

/// Maximum length of a tool's name. An approval writes it to the log.
const NAME_BYTES_MAX: usize = 64;
/// The prefixes under which agents name the tools of nexus.
const NEXUS_PREFIXES: [&str; 2] = ["mcp__n2n-nexus__", "n2n-nexus_"];

/// The current description of a tool call.
#[derive(Debug, Default)]
pub(super) struct ToolCall {
    /// The protocol's kind, such as `execute`.
    pub(super) kind: String,
    /// The agent's own name of the tool; empty if it gives none.
    name: String,
    title: String,
    pub(super) status: String,
    input: Value,
    locations: Vec<String>,
    content: Vec<Value>,
    /// The [`Self::label`] with which the start of the call was reported.
    pub(super) step: Option<String>,
    /// The [`Self::effect`] that was permitted.
    pub(super) permitted: Option<Value>,
}

impl ToolCall {
    /// Applies an update, or the description in a permission request.
    pub(super) fn update(&mut self, update: &Value) {
        let texts =
            [("kind", &mut self.kind), ("title", &mut self.title), ("status", &mut self.status)];
        for (key, field) in texts {
            if let Some(text) = update.get(key).and_then(Value::as_str) {
                text.clone_into(field);
            }
        }
        if let Some(name) = name_in(update) {
            self.name = name;
        }
        if let Some(input) = update.get("rawInput").filter(|input| !input.is_null()) {
            self.input.clone_from(input);
        }
        if let Some(locations) = update.get("locations").and_then(Value::as_array) {
            self.locations = locations.iter().map(|it| text_at(it, "/path").to_owned()).collect();
        }
        if let Some(content) = update.get("content").and_then(Value::as_array) {
            let earlier = std::mem::replace(&mut self.content, content.clone());
            // OpenCode shows a change only when it asks for permission, and not in the result.
            if self.status == "completed" && self.diffs().next().is_none() {
                self.content.extend(earlier.into_iter().filter(is_diff));
            }
        }
    }

    pub(super) fn has_ended(&self) -> bool {
        matches!(self.status.as_str(), "completed" | "failed")
    }

    /// Returns true once the call is described well enough to be shown.
    pub(super) fn is_described(&self) -> bool {
        let lacks_arguments = self.input.as_object().is_some_and(|fields| {
            fields.is_empty() || (self.kind == "execute" && !fields.contains_key("command"))
        });
        !lacks_arguments || self.status != "pending"
    }

    /// Returns the files and folders that the call names, without duplicates.
    pub(super) fn paths(&self) -> Vec<&str> {
        let changed = self.diffs().map(|diff| text_at(diff, "/path"));
        let mut paths: Vec<_> = self.locations.iter().map(String::as_str).chain(changed).collect();
        paths.sort_unstable();
        paths.dedup();
        paths
    }

    /// Returns the shell command, if the call runs one.
    pub(super) fn command(&self) -> Option<&str> {
        let given = self.input.get("command").and_then(Value::as_str);
        (self.kind == "execute").then(|| given.unwrap_or(&self.title))
    }

    /// Returns whether the call ends without waiting for its command.
    pub(super) fn is_in_background(&self) -> bool {
        self.input.get("background").and_then(Value::as_bool) == Some(true)
    }

    /// Returns the name of the tool, if it is one of nexus.
    pub(super) fn nexus_tool(&self) -> Option<&str> {
        NEXUS_PREFIXES.iter().find_map(|prefix| self.name.strip_prefix(prefix))
    }

    /// Returns the fields that determine what the call does. OpenCode can ask twice for one call.
    pub(super) fn effect(&self) -> Value {
        let without_input = self.input.is_null().then_some((&self.title, &self.content));
        json!([self.kind, self.name, self.input, self.paths(), without_input])
    }

    /// Returns the tool's name for people. It has no words of the model.
    pub(super) fn tool(&self) -> &str {
        let is_name = |name: &&str| {
            (1..=NAME_BYTES_MAX).contains(&name.len())
                && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte))
                && !["other", "shell", "edit", QUESTION_TOOL].contains(name)
        };
        match self.kind.as_str() {
            "execute" => "shell",
            "edit" => "edit",
            kind => [self.name.as_str(), kind].into_iter().find(is_name).unwrap_or("tool"),
        }
    }

    /// Returns a one-line description. Paths inside `folder` are relative.
    pub(super) fn label(&self, folder: &str) -> String {
        let tool = self.tool();
        let summary = self.summary(folder);
        if summary.is_empty() || summary == tool {
            return tool.to_owned();
        }
        format!("{tool}: {}", step_text(&summary))
    }

    /// Returns everything that the agent has said about the call, for the person who approves it.
    pub(super) fn details(&self) -> Value {
        let mut fields = Map::new();
        let paths = self.paths();
        let changes = self.changes();
        let is_all_diffs = self.kind == "edit" && !paths.is_empty() && changes.len() == paths.len();
        match (self.command(), &self.input) {
            (Some(command), Value::Object(input)) => {
                fields.clone_from(input);
                fields.entry("command").or_insert_with(|| json!(command));
            }
            (command, input) => {
                let name = if command.is_some() { "command" } else { "description" };
                fields.insert(name.to_owned(), json!(self.title));
                if !input.is_null() && !is_all_diffs {
                    fields.insert("input".to_owned(), input.clone());
                }
                if !paths.is_empty() && !is_all_diffs {
                    fields.insert("paths".to_owned(), json!(paths));
                }
            }
        }
        if !changes.is_empty() {
            fields.insert("changes".to_owned(), Value::Array(changes));
        }
        let text = self.text();
        if !text.is_empty() {
            fields.entry("details").or_insert_with(|| json!(text));
        }
        Value::Object(fields)
    }

    /// Returns the call as the timeline of a session shows it, without its result.
    pub(super) fn tool_use(&self, folder: &str) -> ToolUse {
        if let Some(tool) = self.nexus_tool() {
            return tools::mcp_call(crate::install::servers::NAME, tool, &self.input);
        }
        let kind = match self.kind.as_str() {
            "execute" => ToolKind::Command,
            "edit" | "delete" | "move" => ToolKind::Edit,
            "read" => ToolKind::Read,
            "search" => ToolKind::Search,
            _ => ToolKind::Other,
        };
        let edits = self.edits(folder);
        let input = match self.command() {
            Some(command) => command.to_owned(),
            None if self.input.is_null() || !edits.is_empty() => String::new(),
            None => format!("{:#}", self.input),
        };
        ToolUse { edits, ..tools::call(kind, self.tool(), &self.summary(folder), input) }
    }

    /// Returns the changes to files. Paths inside `folder` are relative.
    pub(super) fn edits(&self, folder: &str) -> Vec<FileEdit> {
        let edit = |diff: &Value| {
            let (old, new) = changed_lines(diff);
            FileEdit::Replace { path: relative(text_at(diff, "/path"), folder), old, new }
        };
        self.diffs().map(edit).collect()
    }

    /// Returns the explanation of a call that has not run, or the output of one that has.
    pub(super) fn text(&self) -> String {
        let texts = self.content.iter().map(|block| text_at(block, "/content/text"));
        texts.filter(|text| !text.is_empty()).collect::<Vec<_>>().join("\n")
    }

    fn summary(&self, folder: &str) -> String {
        let paths: Vec<_> = self.paths().into_iter().map(|path| relative(path, folder)).collect();
        match self.command() {
            Some(command) => command.to_owned(),
            None if paths.is_empty() || self.kind == "search" => self.title.clone(),
            None => paths.join(", "),
        }
    }

    fn changes(&self) -> Vec<Value> {
        let change = |diff: &Value| {
            let (old, new) = changed_lines(diff);
            json!({"path": text_at(diff, "/path"), "diff": {"removed": old, "added": new}})
        };
        self.diffs().map(change).collect()
    }

    fn diffs(&self) -> impl Iterator<Item = &Value> {
        self.content.iter().filter(|block| is_diff(block))
    }
}

fn is_diff(block: &Value) -> bool {
    text_at(block, "/type") == "diff"
}

/// Returns the name of the tool in an update. Only OpenCode uses the protocol's own field.
fn name_in(update: &Value) -> Option<String> {
    if let Some(mcp) = update.pointer("/_meta/gemini-cli/mcp") {
        let server = text_at(mcp, "/server_name");
        let tool = text_at(mcp, "/tool_name");
        return Some(format!("mcp__{server}__{tool}"));
    }
    let name = update.get("name").or_else(|| update.pointer("/_meta/toolName"))?;
    name.as_str().map(str::to_owned)
}

/// Returns the old and the new text of a diff, without their common first and last lines. Agents
/// send whole files.
fn changed_lines(diff: &Value) -> (String, String) {
    let lines = |pointer| text_at(diff, pointer).split_inclusive('\n').collect::<Vec<_>>();
    let mut old = lines("/oldText");
    let mut new = lines("/newText");
    let same_start = old.iter().zip(&new).take_while(|(old, new)| old == new).count();
    old.drain(..same_start);
    new.drain(..same_start);
    while !old.is_empty() && old.last() == new.last() {
        old.pop();
        new.pop();
    }
    (old.concat(), new.concat())
}

/// Returns the id of the option with this kind in a permission request.
pub(super) fn option_of<'a>(request: &'a Value, kind: &str) -> Option<&'a Value> {
    let mut options = items(request, "/options").iter();
    options.find(|option| text_at(option, "/kind") == kind)?.get("optionId")
}
