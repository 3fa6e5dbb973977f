//! Claude Code's login and gateway, for containers.

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::{Map, Value, json};

use crate::login::{KEY_FILE, LIVE_FOLDER, Login, Provider, read_json};

const SETTINGS: &str = "settings.json";
const API_KEY: &str = "ANTHROPIC_API_KEY";
/// A command that needs a valid token, and calls no model. `auth status` does not renew reliably.
const REFRESH: [&str; 6] = [
    "-p",
    "/usage",
    "--no-session-persistence",
    "--strict-mcp-config",
    "--tools=",
    r#"--settings={"disableAllHooks":true}"#,
];

pub(super) struct ClaudeLogin;

impl Login for ClaudeLogin {
    fn provider(&self, home: &Path) -> Provider {
        let all = read_json(&home.join(SETTINGS)).unwrap_or_default();
        let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        let defined = all.get("env").and_then(Value::as_object).into_iter().flatten();
        let mut variables: BTreeMap<_, _> =
            defined.map(|(name, value)| (name.clone(), text(value))).collect();
        let key_command = all.get("apiKeyHelper").and_then(Value::as_str).map(str::to_owned);
        let copy = |key: &str| Some((key.to_owned(), all.get(key)?.clone()));
        let mut kept: Map<String, Value> =
            ["model", "modelOverrides"].into_iter().filter_map(copy).collect();
        let has_key = self.key_variables().iter().any(|name| {
            variables.contains_key(*name) || nexus_rt::secrets::variable(name).is_some()
        });
        let login = read_json(&home.join(".credentials.json")).and_then(|it| self.for_model(it));
        if key_command.is_some() {
            kept.insert("apiKeyHelper".into(), format!("cat {LIVE_FOLDER}/{KEY_FILE}").into());
        } else if !has_key && login.is_none() {
            variables.extend(console_key(home).map(|key| (API_KEY.to_owned(), key)));
        }
        Provider {
            base_url: variables.get(self.url_variable()).cloned(),
            settings: (!kept.is_empty()).then(|| (SETTINGS, Value::Object(kept).to_string())),
            variables,
            needed: Vec::new(),
            key_command,
            needs_no_login: false,
        }
    }

    fn url_variable(&self) -> &'static str {
        "ANTHROPIC_BASE_URL"
    }

    fn key_variables(&self) -> &'static [&'static str] {
        &[
            "CLAUDE_CODE_USE_BEDROCK",
            "CLAUDE_CODE_USE_VERTEX",
            "ANTHROPIC_AUTH_TOKEN",
            API_KEY,
            "CLAUDE_CODE_OAUTH_TOKEN",
        ]
    }

    fn for_model(&self, file: Value) -> Option<Value> {
        // The file also has the logins of MCP servers.
        file.get("claudeAiOauth").map(|login| json!({"claudeAiOauth": login}))
    }

    fn expires_at(&self, file: &Value) -> Option<u64> {
        Some(file.pointer("/claudeAiOauth/expiresAt")?.as_u64()? / 1_000)
    }

    fn refresh(&self) -> (&'static [&'static str], String) {
        (&REFRESH, String::new())
    }
}

/// Returns the API key of a login with a Console account. Its file lies beside the default
/// configuration folder, and inside any other.
fn console_key(home: &Path) -> Option<String> {
    let beside = || read_json(&home.with_extension("json"));
    let state = read_json(&home.join(".claude.json")).or_else(beside)?;
    state.get("primaryApiKey")?.as_str().map(str::to_owned)
}
