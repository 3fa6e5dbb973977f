//! What a hook prints to answer a dialog, in the words of Claude Code and Codex.

use serde_json::{Value, json};

/// Returns a yes; for questions, with the input that has their answers.
#[must_use]
pub fn allow(input: Option<Value>) -> Value {
    decided(&match input {
        Some(input) => json!({"behavior": "allow", "updatedInput": input}),
        None => json!({"behavior": "allow"}),
    })
}

/// Returns a no; the model reads why.
#[must_use]
pub fn deny(why: &str) -> Value {
    decided(&json!({"behavior": "deny", "message": why}))
}

/// Reads what [`allow`] was given.
///
/// # Errors
/// What [`deny`] was given: whatever is no yes is a no.
pub fn read(output: &Value) -> Result<Option<&Value>, &str> {
    let field = |name| output.pointer("/hookSpecificOutput/decision")?.get(name);
    if field("behavior").is_some_and(|word| word == "allow") {
        return Ok(field("updatedInput"));
    }
    Err(field("message").and_then(Value::as_str).unwrap_or("somebody said no."))
}

fn decided(decision: &Value) -> Value {
    json!({"hookSpecificOutput": {"hookEventName": "PermissionRequest", "decision": decision}})
}
