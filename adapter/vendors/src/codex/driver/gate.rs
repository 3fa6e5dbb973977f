//! Makes Codex wait for a command before each tool call, with a `PreToolUse` hook.
//!
//! The hook comes from the command line, and only this thread trusts it. So it needs no installed
//! hooks, writes nothing to the user's settings, and leaves the trust of other hooks as it is.

use std::ffi::OsString;

use serde_json::{Value, json};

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

/// Returns the value of `hooks.state` that trusts the hook; `listed` is the result of `hooks/list`.
/// Codex does not list the hook if hooks are turned off.
pub(super) fn trust(listed: &Value, command: &str) -> Option<Value> {
    let hook = listed.pointer("/data/0/hooks")?.as_array()?.iter().find(|hook| {
        text_at(hook, "/source") == "sessionFlags" && text_at(hook, "/command") == command
    })?;
    let (key, hash) = (text_at(hook, "/key"), text_at(hook, "/currentHash"));
    Some(json!({key: {"trusted_hash": hash, "enabled": true}}))
}
