//! Makes Codex wait for a command before each tool call, with a `PreToolUse` hook.
//!
//! The hook comes from the command line, and only this thread trusts it. So it needs no installed
//! hooks, writes nothing to the user's settings, and leaves the trust of other hooks as it is.

use std::ffi::OsString;

use serde_json::{Map, Value, json};

use crate::driver::events::text_at;

/// The hook's timeout, after which Codex would run the tool. It exceeds the limit of a run.
const TIMEOUT_SECONDS: u64 = 7 * 86_400;

/// Returns the arguments that define the hook.
pub(super) fn arguments(command: &str) -> [OsString; 2] {
    // A JSON string is also a TOML string.
    let hook =
        format!(r#"{{type="command",command={},timeout={TIMEOUT_SECONDS}}}"#, json!(command));
    ["-c".into(), format!("hooks.PreToolUse=[{{hooks=[{hook}]}}]").into()]
}

/// Returns the value of `hooks.state` that trusts the hook with `command`, and if asked the user's
/// hooks. `listed` is the result of `hooks/list`, which is empty if hooks are turned off.
pub(super) fn trust(listed: &Value, command: Option<&str>, trusts_user: bool) -> Option<Value> {
    let is_trusted = |hook: &&Value| match text_at(hook, "/source") {
        "sessionFlags" => Some(text_at(hook, "/command")) == command,
        "user" => trusts_user,
        _ => false,
    };
    let entry = |hook: &Value| {
        let state = json!({"trusted_hash": text_at(hook, "/currentHash"), "enabled": true});
        (text_at(hook, "/key").to_owned(), state)
    };
    let hooks = listed.pointer("/data/0/hooks")?.as_array()?;
    let states: Map<String, Value> = hooks.iter().filter(is_trusted).map(entry).collect();
    (!states.is_empty()).then_some(Value::Object(states))
}
