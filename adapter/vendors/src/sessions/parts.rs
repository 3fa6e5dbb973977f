//! Message parts in the format of Google's API, and the tools of the agents that store them: Gemini
//! CLI, and Qwen Code, which began as a copy of it.

use nexus_contract::timeline::{FileEdit, ToolKind, ToolStatus, ToolUse};
use serde_json::Value;

use super::ToolResult;
use super::text::element;
use super::tools::{call, edit_call, items, json_call, relative, text};

/// Starts the line of a command's result that has its exit code.
const EXIT_CODE: &str = "Exit Code: ";
const SHELL: &str = "run_shell_command";

/// Returns the text of a content, which is a string or a list of parts. Leaves out thoughts, and
/// the parts that start with one of `skipped`.
pub(crate) fn text_of(content: Option<&Value>, skipped: &[&str]) -> String {
    let content = content.unwrap_or(&Value::Null);
    let spoken =
        items(content, "").iter().filter(|it| it.get("thought") != Some(&Value::Bool(true)));
    let texts = content.as_str().into_iter().chain(spoken.map(|part| text(part, "/text")));
    let is_kept = |part: &&str| !part.is_empty() && !skipped.iter().any(|it| part.starts_with(it));
    texts.map(str::trim).filter(is_kept).collect::<Vec<_>>().join("\n")
}

/// Returns the call of a built-in tool.
pub(crate) fn built_in_call(name: &str, arguments: &Value, folder: &str) -> ToolUse {
    let edit = |old: &str, new: &str| {
        let path = relative(text(arguments, "/file_path"), folder);
        edit_call(name, vec![FileEdit::Replace { path, old: old.to_owned(), new: new.to_owned() }])
    };
    match name {
        SHELL => {
            let command = text(arguments, "/command");
            call(ToolKind::Command, name, command, command.to_owned())
        }
        "replace" | "edit" => edit(text(arguments, "/old_string"), text(arguments, "/new_string")),
        "write_file" => edit("", text(arguments, "/content")),
        "read_file" | "read_many_files" => json_call(ToolKind::Read, name, arguments, folder),
        "glob" | "grep_search" | "google_web_search" | "web_search" => {
            json_call(ToolKind::Search, name, arguments, folder)
        }
        _ => json_call(ToolKind::Other, name, arguments, folder),
    }
}

/// Returns the result in a `functionResponse`.
pub(crate) fn result(response: &Value) -> ToolResult {
    let error = text(response, "/response/error");
    let output = if error.is_empty() { text(response, "/response/output") } else { error };
    let wrapped = Some(output).filter(|output| output.starts_with("<untrusted_context>"));
    let output = wrapped.and_then(|it| element(it, "untrusted_context")).unwrap_or(output);
    let last_code = || output.lines().rev().find_map(|line| line.strip_prefix(EXIT_CODE));
    let exit_code = (text(response, "/name") == SHELL).then(last_code).flatten();
    let exit_code = exit_code.and_then(|code| code.trim().parse::<i64>().ok());
    let has_failed = !error.is_empty() || exit_code.is_some_and(|code| code != 0);
    let status = if has_failed { ToolStatus::Failed } else { ToolStatus::Succeeded };
    ToolResult { status, exit_code, output: output.to_owned(), edits: Vec::new() }
}
