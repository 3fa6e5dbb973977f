//! Runs OpenCode: `opencode acp`.
//!
//! OpenCode allows almost everything by default, so a run adds its own settings. In a restricted
//! run they replace the rules of the agent `build`. A denial in them is final, but an approval that
//! the owner has saved with "Always" outranks a rule that asks. OpenCode also never asks for a
//! command such as `cd . > file`, so commands go through the guarded shell.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io;

use nexus_contract::agents::PermissionMode;
use serde_json::{Map, Value, json};

use crate::acp::{Acp, Restrictions, write_guarded_shell};
use crate::driver::{McpServer, Preparation, RunContext, Turn};
use crate::install::servers;

pub(super) static DRIVER: Acp = Acp::new(&["acp"])
    .prepared_by(prepare)
    .with_restrictions(Restrictions {
        since: (2, 2),
        mode: "build",
        has_guarded_shell: true,
        instructions: Some("If the working directory has an AGENTS.md, read it first."),
    })
    // The tools of a session's server arrive after the first request, and only for scripts.
    .without_session_servers();

/// The settings that outrank those of the owner and of the folder.
const ENV_CONFIG: &str = "OPENCODE_CONFIG_CONTENT";
/// The two names of the switch that ignores the folder's settings and plugins.
const ENV_NO_PROJECT: [&str; 2] =
    ["OPENCODE_CONFIG_PROJECT_DISABLE", "OPENCODE_DISABLE_PROJECT_CONFIG"];
/// Other spellings of the keys that a restricted run sets.
const REPLACED_KEYS: [&str; 3] = ["agents", "mode", "permissions"];

fn prepare(
    turn: &Turn<'_>,
    context: &RunContext,
    environment: &[(OsString, OsString)],
) -> io::Result<Preparation> {
    let mut config = inherited_config(environment)?;
    let mut prepared = Preparation::default();
    if let Some(server) = context.server_of_run() {
        set(&mut config, "mcp", servers::NAME, server_entry(&server));
    }
    let nexus_tools = format!("{}_*", servers::NAME);
    // Nobody can answer a question: the protocol has no request for one.
    set(&mut config, "permission", "question", json!("deny"));
    if turn.is_strict() {
        config.retain(|key, _| !REPLACED_KEYS.contains(&key.as_str()));
        let permission = strict_rules(turn.permission_mode, &nexus_tools);
        set(&mut config, "agent", "build", json!({"permission": permission}));
        // Formatters and language servers run code of the folder after an edit.
        config.extend(["formatter", "lsp"].map(|key| (key.to_owned(), json!(false))));
        config.insert("shell".to_owned(), json!(write_guarded_shell(context)?.to_string_lossy()));
        prepared.variables.extend(ENV_NO_PROJECT.map(|name| (name, OsString::from("1"))));
    } else if turn.permission_mode != PermissionMode::Full {
        for tool in ["bash", nexus_tools.as_str()] {
            set(&mut config, "permission", tool, json!("ask"));
        }
    }
    prepared.variables.push((ENV_CONFIG, Value::Object(config).to_string().into()));
    Ok(prepared)
}

/// Returns the rules of a restricted run. The last matching one applies, and `*` sorts first.
fn strict_rules(permission_mode: PermissionMode, nexus_tools: &str) -> Value {
    let edit = match permission_mode {
        PermissionMode::ReadOnly => json!("deny"),
        PermissionMode::Edit | PermissionMode::Full => {
            json!({"*": "ask", "*/.git/*": "deny", "../*": "deny", ".git/*": "deny", "/*": "deny"})
        }
    };
    json!({
        "*": "deny",
        "bash": "ask",
        "edit": edit,
        "external_directory": "deny",
        "glob": "ask",
        "grep": "ask",
        nexus_tools: "ask",
        "read": "ask",
        "webfetch": "ask",
        "websearch": "ask",
    })
}

fn inherited_config(environment: &[(OsString, OsString)]) -> io::Result<Map<String, Value>> {
    let inherited = environment.iter().find(|(name, text)| name == ENV_CONFIG && !text.is_empty());
    let Some((_, text)) = inherited else { return Ok(Map::new()) };
    serde_json::from_slice(text.as_encoded_bytes()).map_err(|error| {
        io::Error::other(format!("{ENV_CONFIG} of the node is not a JSON object ({error}): fix it"))
    })
}

/// Sets one key of a section, and keeps the section's other keys.
fn set(config: &mut Map<String, Value>, section: &str, key: &str, value: Value) {
    let mut fields = match config.remove(section) {
        Some(Value::Object(fields)) => fields,
        // One word is the rule for all tools.
        Some(Value::String(rule)) => Map::from_iter([("*".to_owned(), Value::String(rule))]),
        Some(_) | None => Map::new(),
    };
    fields.insert(key.to_owned(), value);
    config.insert(section.to_owned(), Value::Object(fields));
}

fn server_entry(server: &McpServer) -> Value {
    let environment: BTreeMap<_, _> = server.variables.iter().cloned().collect();
    let command = json!([server.program.to_string_lossy(), "mcp"]);
    json!({"type": "local", "command": command, "environment": environment, "codemode": false})
}
