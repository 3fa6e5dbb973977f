//! The tool calls of Claude Code, and their results, which are lines in the user's role.

use nexus_contract::timeline::{FileEdit, ToolStatus};
use serde::Deserialize;
use serde_json::Value;

use crate::sessions::tools::{block_calls, items, relative, result_text, text, time_of};
use crate::sessions::value::Field;
use crate::sessions::{ToolEvent, ToolLine, ToolResult};

/// Starts the result of a command that has failed.
const EXIT_CODE: &str = "Exit code ";

#[derive(Deserialize)]
struct Header<'a> {
    #[serde(borrow, default, rename = "type")]
    kind: Field<'a>,
    #[serde(borrow, default, rename = "isSidechain")]
    is_sidechain: Field<'a>,
}

pub(super) fn parse(object: &[u8], folder: &str) -> serde_json::Result<ToolLine> {
    // Other kinds of lines can be large, such as copies of whole requests.
    let header: Header<'_> = serde_json::from_slice(object)?;
    let kind = header.kind.text();
    if header.is_sidechain.is_true() || !matches!(kind, "user" | "assistant" | "attachment") {
        return Ok(ToolLine::default());
    }
    let line: Value = serde_json::from_slice(object)?;
    let mut events = block_calls(&line, folder);
    let blocks = items(&line, "/message/content").iter();
    for block in blocks.filter(|block| text(block, "/type") == "tool_result") {
        let edits = applied_edit(&line, folder).into_iter().collect();
        let result = ToolResult { edits, ..result(block) };
        events.push((text(block, "/tool_use_id").to_owned(), ToolEvent::Result(result)));
    }
    Ok(ToolLine { at: time_of(&line), events })
}

fn result(block: &Value) -> ToolResult {
    let output = result_text(block.get("content"));
    if block.get("is_error") != Some(&Value::Bool(true)) {
        return ToolResult { status: ToolStatus::Succeeded, output, ..ToolResult::default() };
    }
    let (first, rest) = output.split_once('\n').unwrap_or((output.as_str(), ""));
    let exit_code = first.strip_prefix(EXIT_CODE).and_then(|code| code.trim().parse::<i64>().ok());
    let output = if exit_code.is_some() { rest } else { output.as_str() };
    let output = output.trim_start_matches("<tool_use_error>");
    let output = output.trim_end_matches("</tool_use_error>").to_owned();
    ToolResult { status: ToolStatus::Failed, exit_code, output, edits: Vec::new() }
}

/// Returns the patch that an edit has applied, which has line numbers and context.
fn applied_edit(line: &Value, folder: &str) -> Option<FileEdit> {
    let hunk = |hunk: &Value| {
        let [old, old_lines, new, new_lines] = ["oldStart", "oldLines", "newStart", "newLines"]
            .map(|key| hunk.get(key).and_then(Value::as_u64).unwrap_or_default());
        let lines: Vec<_> = items(hunk, "/lines").iter().filter_map(Value::as_str).collect();
        format!("@@ -{old},{old_lines} +{new},{new_lines} @@\n{}\n", lines.join("\n"))
    };
    let hunks: String = items(line, "/toolUseResult/structuredPatch").iter().map(hunk).collect();
    let path = relative(text(line, "/toolUseResult/filePath"), folder);
    (!hunks.is_empty()).then_some(FileEdit::Patch { path, hunks })
}
