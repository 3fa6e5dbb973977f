//! The JSON answers of a hook to a permission dialog.

use serde_json::{Value, json};

/// Returns an approval. For a question, `input` carries the answers.
#[must_use]
pub fn allow(input: Option<Value>) -> Value {
    decided(&match input {
        Some(input) => json!({"behavior": "allow", "updatedInput": input}),
        None => json!({"behavior": "allow"}),
    })
}

/// Returns a denial, with a reason for the model.
#[must_use]
pub fn deny(why: &str) -> Value {
    decided(&json!({"behavior": "deny", "message": why}))
}

/// Returns the input of an approval.
///
/// # Errors
/// The reason of a denial. Anything that is not an approval is a denial.
pub fn read(output: &Value) -> Result<Option<&Value>, &str> {
    let field = |name| output.pointer("/hookSpecificOutput/decision")?.get(name);
    if field("behavior").is_some_and(|word| word == "allow") {
        return Ok(field("updatedInput"));
    }
    Err(field("message").and_then(Value::as_str).unwrap_or("no reason was given."))
}

fn decided(decision: &Value) -> Value {
    json!({"hookSpecificOutput": {"hookEventName": "PermissionRequest", "decision": decision}})
}
