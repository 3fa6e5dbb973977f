//! Describes the tool calls in a session file, in the same words as in a run.

use std::path::Path;

use serde_json::Value;

use super::Finished;
use crate::sessions::tools::text;

/// Prefixes of the lines in a patch that name a file.
pub(super) const PATCH_FILE_PREFIXES: [&str; 3] =
    ["*** Add File: ", "*** Update File: ", "*** Delete File: "];
/// Shell options that are followed by a script.
const SCRIPT_OPTIONS: [&str; 4] = ["-lc", "-c", "-Command", "/c"];
/// Maximum length of the detail in a description.
const DETAIL_CHARS: usize = 500;

/// Describes a tool call of the model; `None` if it does not count as a step.
pub(super) fn describe_call(call: &Value) -> Option<String> {
    let name = text(call, "/name");
    match text(call, "/type") {
        "function_call" => {
            let arguments: Value = serde_json::from_str(text(call, "/arguments")).ok()?;
            let command = arguments.get("cmd").or_else(|| arguments.get("command"));
            match (server_and_tool(text(call, "/namespace"), name), command) {
                (Some((server, tool)), _) => Some(format!("tool: {server}/{tool}")),
                (None, Some(command)) => shell(command),
                (None, None) => patch(text(&arguments, "/input")),
            }
        }
        "custom_tool_call" if name == "apply_patch" => patch(text(call, "/input")),
        // Newer models call all tools from a script.
        "custom_tool_call" => Some(short(name, text(call, "/input"))),
        "local_shell_call" => shell(call.pointer("/action/command")?),
        "web_search_call" => {
            let subjects = ["/action/query", "/action/url"].map(|key| text(call, key));
            subjects.iter().find(|subject| !subject.is_empty()).map(|found| short("search", found))
        }
        _ => None,
    }
}

/// Describes a completed item, with paths relative to the session's folder.
pub(super) fn describe_item(item: &Finished<'_>, folder: &str) -> Option<String> {
    match item.kind.text() {
        "CommandExecution" => shell(&item.command),
        "FileChange" => {
            let files = item.changes.as_object()?.keys();
            let short = |file| Path::new(file).strip_prefix(folder).ok()?.to_str();
            edit(files.map(|file| short(file).unwrap_or(file)).collect())
        }
        "McpToolCall" => Some(format!("tool: {}/{}", item.server.text(), item.tool.text())),
        "WebSearch" => Some(short("search", item.query.text())),
        _ => None,
    }
}

/// Splits the name of an MCP tool. Older versions write server and tool as one name.
pub(super) fn server_and_tool<'a>(namespace: &'a str, name: &'a str) -> Option<(&'a str, &'a str)> {
    let without_prefix = |name: &'a str| name.strip_prefix("mcp__").unwrap_or(name);
    match namespace.strip_prefix("mcp__") {
        Some(server) => Some((server, name)),
        None => without_prefix(name).split_once("__"),
    }
}

/// Returns a command, which is a string or a list of words, without the shell that runs it.
pub(super) fn command_text(command: &Value) -> String {
    let words = command.as_array().into_iter().flatten();
    let words: Vec<_> = words.chain([command]).filter_map(Value::as_str).collect();
    match words.as_slice() {
        [_, option, script] if SCRIPT_OPTIONS.contains(option) => (*script).to_owned(),
        words => words.join(" "),
    }
}

fn shell(command: &Value) -> Option<String> {
    let command = command_text(command);
    let patched = command.starts_with("apply_patch").then(|| patch(&command));
    patched.flatten().or_else(|| (!command.is_empty()).then(|| short("shell", &command)))
}

fn patch(patch: &str) -> Option<String> {
    let file = |line| PATCH_FILE_PREFIXES.iter().find_map(|begin| str::strip_prefix(line, begin));
    edit(patch.lines().filter_map(file).collect())
}

fn edit(mut files: Vec<&str>) -> Option<String> {
    files.sort_unstable();
    (!files.is_empty()).then(|| short("edit", &files.join(", ")))
}

fn short(what: &str, detail: &str) -> String {
    let detail: String = detail.chars().take(DETAIL_CHARS).collect();
    format!("{what}: {detail}")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const PATCH: &str =
        "*** Begin Patch\n*** Update File: b.rs\n@@\n-b\n+c\n*** Add File: a.rs\n+a\n*** End Patch";

    #[test]
    fn tool_calls_are_described_by_their_arguments() {
        let function = |name: &str, arguments: Value| {
            let arguments = arguments.to_string();
            json!({"type": "function_call", "name": name, "arguments": arguments})
        };
        let custom =
            |name: &str, input| json!({"type": "custom_tool_call", "name": name, "input": input});
        let search = |action: Value| json!({"type": "web_search_call", "action": action});
        let local = json!({"type": "local_shell_call", "action": {"command": ["ls", "-a"]}});
        let mut apart = function("count", json!({"command": "x"}));
        apart["namespace"] = json!("mcp__my_loom");
        let heredoc = format!("apply_patch <<'E'\n{PATCH}\nE");
        for (call, step) in [
            (function("exec_command", json!({"cmd": "cargo test"})), "shell: cargo test"),
            (function("shell_command", json!({"command": "cargo test"})), "shell: cargo test"),
            (function("shell", json!({"command": ["bash", "-lc", "a && b"]})), "shell: a && b"),
            (function("shell", json!({"command": ["ls", "-c", "x", "y"]})), "shell: ls -c x y"),
            (function("shell", json!({"command": ["apply_patch", PATCH]})), "edit: a.rs, b.rs"),
            (function("exec_command", json!({"cmd": heredoc})), "edit: a.rs, b.rs"),
            (function("exec_command", json!({"cmd": "apply_patch -h"})), "shell: apply_patch -h"),
            (function("apply_patch", json!({"input": PATCH})), "edit: a.rs, b.rs"),
            (custom("apply_patch", PATCH), "edit: a.rs, b.rs"),
            (custom("exec", "await tools.x()"), "exec: await tools.x()"),
            (local, "shell: ls -a"),
            (function("mcp__loom__count", json!({})), "tool: loom/count"),
            (function("loom__count", json!({})), "tool: loom/count"),
            (apart, "tool: my_loom/count"),
            (search(json!({"type": "search", "query": "weft"})), "search: weft"),
            (search(json!({"type": "open_page", "url": "https://a.org"})), "search: https://a.org"),
        ] {
            assert_eq!(describe_call(&call).as_deref(), Some(step), "{call}");
        }
        let odd = json!({"type": "function_call", "name": "shell", "arguments": {"cmd": "x"}});
        for call in [function("update_plan", json!({})), function("shell", json!({"cmd": 7})), odd]
        {
            assert_eq!(describe_call(&call), None, "{call}");
        }
    }

    #[test]
    fn completed_items_are_described_as_in_a_run() {
        let files = json!({"/srv/b.rs": {"type": "add"}, "/srv/a.rs": {}, "/tmp/c.rs": {}});
        for (item, step) in [
            (
                json!({"type": "CommandExecution", "command": ["/bin/bash", "-lc", "cargo test"]}),
                "shell: cargo test",
            ),
            (json!({"type": "FileChange", "changes": files}), "edit: /tmp/c.rs, a.rs, b.rs"),
            (json!({"type": "McpToolCall", "server": "loom", "tool": "count"}), "tool: loom/count"),
            (json!({"type": "WebSearch", "query": "weft"}), "search: weft"),
        ] {
            let item = item.to_string();
            let item = serde_json::from_str(&item).unwrap();
            assert_eq!(describe_item(&item, "/srv").as_deref(), Some(step));
        }
        assert_eq!(describe_item(&serde_json::from_str("{}").unwrap(), "/srv"), None);
    }
}
