//! The script of a model in a meeting, which takes every id and number from what nexus told it.

use serde_json::{Value, json};

use crate::agents::terminal_client::{Program, step};

/// Returns the steps of one turn: once nexus asks for `owed`, read the meeting and make this call.
pub(super) fn turn(
    of: Program,
    owed: &str,
    expected: &str,
    tool: &str,
    input: Value,
) -> [Value; 2] {
    let mut quote = json!({"meetingId": r"with meetingId \W+(\w{4})\b"});
    let read = if owed == "position" { "join_meeting" } else { "read_messages" };
    let after = format!("waits for this agent.s {owed}");
    let read = step(of.tool(read, json!({})), json!({"after": after, "quote": quote}));
    if tool == "stance" {
        quote["messageId"] = r"and messageId (\d+)".into();
    }
    [read, step(of.tool(tool, input), json!({"expect": expected, "quote": quote}))]
}
