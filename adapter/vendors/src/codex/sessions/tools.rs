//! The tool calls of Codex and their results.
//!
//! The model's call marks the start. Its result is the output for the model, or in newer files a
//! completed item with the same id, which has the exact exit code and diff.

use nexus_contract::timeline::{FileEdit, ToolKind, ToolStatus, ToolUse};
use serde_json::Value;

use super::steps::{PATCH_FILE_PREFIXES, command_text, server_and_tool};
use crate::sessions::tools::{
    call, edit_call, json_call, mcp_call, relative, result_text, text, time_of,
};
use crate::sessions::{ToolEvent, ToolLine, ToolResult};

const PATCH_TOOL: &str = "apply_patch";
/// The beginnings of the header that Codex puts before a tool's output.
const HEADERS: [&str; 3] = ["Chunk ID: ", "Exit code: ", "Wall time: "];
/// The header lines that end with an exit code.
const EXIT_CODES: [&str; 2] = ["Exit code: ", "Process exited with code "];
/// The header line of a command that continues after the call.
const RUNNING: &str = "Process running";
/// The beginnings of the errors that take the place of a tool's output.
const ERRORS: [&str; 8] = [
    "aborted",
    "apply_patch verification failed",
    "exec command rejected",
    "exec_command failed",
    "execution error",
    "failed ",
    "patch rejected",
    "unsupported call",
];

pub(super) fn parse(object: &[u8], folder: &str) -> serde_json::Result<ToolLine> {
    let line: Value = serde_json::from_slice(object)?;
    // The oldest format has no envelope.
    let payload = line.get("payload").unwrap_or(&line);
    let id = text(payload, "/call_id").to_owned();
    let event = match text(payload, "/type") {
        "item_completed" => payload.get("item").and_then(|item| {
            Some((text(item, "/id").to_owned(), ToolEvent::Completed(completed(item, folder)?)))
        }),
        kind if kind.ends_with("_call_output") => {
            Some((id, ToolEvent::Result(result(payload.get("output")))))
        }
        "web_search_call" => {
            let action = payload.get("action").unwrap_or(&Value::Null);
            let call = json_call(ToolKind::Search, "web_search", action, folder);
            Some((text(payload, "/id").to_owned(), ToolEvent::Call(call)))
        }
        _ => started(payload, folder).map(|call| (id, ToolEvent::Call(call))),
    };
    Ok(ToolLine { at: time_of(&line), events: event.into_iter().collect() })
}

fn started(payload: &Value, folder: &str) -> Option<ToolUse> {
    let name = text(payload, "/name");
    let input = text(payload, "/input");
    Some(match text(payload, "/type") {
        "function_call" => {
            let arguments: Value =
                serde_json::from_str(text(payload, "/arguments")).unwrap_or_default();
            let command = arguments.get("cmd").or_else(|| arguments.get("command"));
            match (server_and_tool(text(payload, "/namespace"), name), command) {
                (Some((server, tool)), _) => mcp_call(server, tool, &arguments),
                (None, Some(command)) => shell(Some(command), folder),
                (None, None) if name == PATCH_TOOL => {
                    edit_call(name, patch(text(&arguments, "/input"), folder))
                }
                (None, None) => json_call(ToolKind::Other, name, &arguments, folder),
            }
        }
        "custom_tool_call" if name == PATCH_TOOL => edit_call(name, patch(input, folder)),
        "custom_tool_call" => call(ToolKind::Other, name, input, input.to_owned()),
        "local_shell_call" => shell(payload.pointer("/action/command"), folder),
        _ => return None,
    })
}

fn shell(command: Option<&Value>, folder: &str) -> ToolUse {
    let command = command.map(command_text).unwrap_or_default();
    let edits = if command.starts_with(PATCH_TOOL) { patch(&command, folder) } else { Vec::new() };
    if edits.is_empty() {
        call(ToolKind::Command, "shell", &command, command.clone())
    } else {
        edit_call(PATCH_TOOL, edits)
    }
}

/// Parses the input of `apply_patch`, which has no line numbers.
fn patch(patch: &str, folder: &str) -> Vec<FileEdit> {
    let mut files: Vec<(&str, String, String)> = Vec::new();
    for line in patch.lines().take_while(|line| *line != "*** End Patch") {
        if let Some(path) = PATCH_FILE_PREFIXES.iter().find_map(|it| line.strip_prefix(*it)) {
            files.push((path, String::new(), String::new()));
        } else if let Some((_, old, new)) = files.last_mut()
            && let Some((sign, rest)) = line.split_at_checked(1)
        {
            for (side, own) in [(old, "-"), (new, "+")] {
                if sign == " " || sign == own {
                    side.extend([rest, "\n"]);
                }
            }
        }
    }
    let edits = files.into_iter();
    edits
        .map(|(path, old, new)| FileEdit::Replace { path: relative(path, folder), old, new })
        .collect()
}

fn completed(item: &Value, folder: &str) -> Option<ToolUse> {
    let first = |pointers: [&str; 2]| {
        let mut texts = pointers.into_iter().map(|pointer| text(item, pointer));
        texts.find(|found| !found.is_empty()).unwrap_or_default().to_owned()
    };
    let (mut call, output) = match text(item, "/type") {
        "CommandExecution" => {
            (shell(item.get("command"), folder), first(["/aggregated_output", "/stderr"]))
        }
        "FileChange" => {
            let changes = item.get("changes")?.as_object()?.iter();
            let edits = changes.map(|(path, change)| file_edit(relative(path, folder), change));
            (edit_call(PATCH_TOOL, edits.collect()), first(["/stderr", "/stdout"]))
        }
        "McpToolCall" => {
            let arguments = item.get("arguments").unwrap_or(&Value::Null);
            let output = item.pointer("/result/content").or_else(|| item.pointer("/error/message"));
            (mcp_call(text(item, "/server"), text(item, "/tool"), arguments), result_text(output))
        }
        "WebSearch" => {
            let query = text(item, "/query");
            (call(ToolKind::Search, "web_search", query, query.to_owned()), String::new())
        }
        _ => return None,
    };
    let exit_code = item.get("exit_code").and_then(Value::as_i64);
    let has_failed = matches!(text(item, "/status"), "failed" | "declined")
        || item.pointer("/result/isError") == Some(&Value::Bool(true))
        || exit_code.is_some_and(|code| code != 0);
    let status = if has_failed { ToolStatus::Failed } else { ToolStatus::Succeeded };
    ToolResult { status, exit_code, output, edits: Vec::new() }.apply_to(&mut call);
    Some(call)
}

fn file_edit(path: String, change: &Value) -> FileEdit {
    let content = text(change, "/content").to_owned();
    match text(change, "/type") {
        "add" => FileEdit::Replace { path, old: String::new(), new: content },
        "delete" => FileEdit::Replace { path, old: content, new: String::new() },
        _ => FileEdit::Patch { path, hunks: text(change, "/unified_diff").to_owned() },
    }
}

/// Parses the output for the model: text after a header, or in older files JSON with metadata.
fn result(output: Option<&Value>) -> ToolResult {
    let whole = result_text(output.map(|output| output.get("content").unwrap_or(output)));
    let older: Value = serde_json::from_str(&whole).unwrap_or_default();
    let mut exit_code = older.pointer("/metadata/exit_code").and_then(Value::as_i64);
    let mut rest = if exit_code.is_some() { text(&older, "/output") } else { whole.as_str() };
    let mut is_running = false;
    // A patch that was sent as a command has two headers. Later ones are the command's own output.
    while exit_code.is_none()
        && !is_running
        && HEADERS.iter().any(|header| rest.starts_with(*header))
        && let Some((header, body)) = rest.split_once("\nOutput:")
    {
        exit_code = header.lines().find_map(|line| {
            EXIT_CODES.iter().find_map(|prefix| line.strip_prefix(*prefix)?.parse::<i64>().ok())
        });
        is_running = header.contains(RUNNING);
        rest = body.strip_prefix('\n').unwrap_or(body);
    }
    let status = match exit_code {
        None if is_running => ToolStatus::Unknown,
        None if ERRORS.iter().any(|error| rest.starts_with(*error)) => ToolStatus::Failed,
        Some(0) | None => ToolStatus::Succeeded,
        Some(_) => ToolStatus::Failed,
    };
    ToolResult { status, exit_code, output: rest.to_owned(), edits: Vec::new() }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::json;

    use super::*;

    #[test]
    fn output_of_each_version_gives_its_exit_code() {
        let older = json!({"output": "no\n", "metadata": {"exit_code": 2}}).to_string();
        let exited =
            "Chunk ID: f4\nWall time: 0.1 seconds\nProcess exited with code 3\nOutput:\nno\n";
        let running = "Chunk ID: f4\nProcess running with session ID 7\nOutput:\na\n";
        let nested = "Wall time: 0 seconds\nOutput:\nExit code: 0\nOutput:\nSuccess.";
        let quoting = "Exit code: 1\nOutput:\nExit code: 0\nOutput:\n";
        for (given, status, exit_code, output) in [
            (older.as_str(), ToolStatus::Failed, Some(2), "no\n"),
            (exited, ToolStatus::Failed, Some(3), "no\n"),
            (running, ToolStatus::Unknown, None, "a\n"),
            (nested, ToolStatus::Succeeded, Some(0), "Success."),
            (quoting, ToolStatus::Failed, Some(1), "Exit code: 0\nOutput:\n"),
            ("patch rejected by user", ToolStatus::Failed, None, "patch rejected by user"),
        ] {
            let found = result(Some(&json!(given)));
            assert_eq!(
                (found.status, found.exit_code, &*found.output),
                (status, exit_code, output)
            );
        }
    }

    #[test]
    fn patch_gives_both_sides_of_each_file() {
        let given = "*** Begin Patch\n*** Update File: /w/b.rs\n@@\n a\n-b\n+c\n*** End Patch\n+d";
        let path = "b.rs".to_owned();
        let old = "a\nb\n".to_owned();
        let new = "a\nc\n".to_owned();
        assert_eq!(patch(given, "/w"), [FileEdit::Replace { path, old, new }]);
    }

    proptest! {
        #[test]
        fn any_patch_or_output_can_be_parsed(
            given in r"(\*\*\* Add File: |Exit code: |Wall time: |\nOutput:|\n|\+|-| |ä|7){0,30}",
        ) {
            prop_assert!(patch(&given, "").len() <= given.lines().count());
            prop_assert!(given.ends_with(&result(Some(&json!(given))).output));
        }
    }
}
