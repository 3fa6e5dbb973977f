//! Codex's login and gateway.

use std::ffi::OsString;
use std::path::Path;

use data_encoding::BASE64URL_NOPAD;
use serde_json::{Value, json};
use toml::de::{DeTable, DeValue};

use super::driver::server::initialize;
use crate::install::toml_edit::{copy_of, parse, value};
use crate::login::{Login, Provider, REFRESH_ID};

/// The arguments with which a login lasts only as long as the app server.
pub(super) const EPHEMERAL: [&str; 2] = ["-c", "cli_auth_credentials_store='ephemeral'"];
const SETTINGS: &str = "config.toml";
const PROVIDERS: &str = "model_providers";
/// The settings that choose the model and its provider.
const MODEL_KEYS: [&str; 6] = [
    "model",
    "model_provider",
    "model_context_window",
    "model_reasoning_effort",
    "openai_base_url",
    "chatgpt_base_url",
];

pub(super) struct CodexLogin;

impl Login for CodexLogin {
    fn provider(&self, home: &Path) -> Provider {
        let text = read_settings(home);
        let Ok(root) = parse(&text) else {
            // Codex must refuse to start, as on the host, and not use the default provider.
            let invalid = "the config.toml of the host is invalid".to_owned();
            return Provider { settings: Some((SETTINGS, invalid)), ..Provider::default() };
        };
        let copy = |key: &str| copy_of(&text, &root, &path_of(&root, key));
        let mut lines: Vec<String> = MODEL_KEYS.into_iter().filter_map(copy).collect();
        let id = provider_id(&root);
        let table = copy_of(&text, &root, &[PROVIDERS, id]);
        lines.extend(table.map(|table| format!("[{PROVIDERS}]\n{table}")));
        let headers = value(&root, &[PROVIDERS, id, "env_http_headers"]);
        let headers = headers.and_then(DeValue::as_table).into_iter().flatten();
        let needed = headers.filter_map(|(_, name)| name.get_ref().as_str());
        let needed = needed.chain(text_at(&root, &[PROVIDERS, id, "env_key"]));
        let needed: Vec<String> = needed.map(str::to_owned).collect();
        let url = text_at(&root, &[PROVIDERS, id, "base_url"]);
        let base_url = url.or_else(|| text_at(&root, &["openai_base_url"])).map(str::to_owned);
        let settings = (!lines.is_empty()).then(|| (SETTINGS, lines.join("\n") + "\n"));
        let needs_no_login = needed.is_empty() && !needs_openai_login(&root);
        Provider { base_url, settings, needed, needs_no_login, ..Provider::default() }
    }

    fn url_variable(&self) -> &'static str {
        "OPENAI_BASE_URL"
    }

    fn key_variables(&self) -> &'static [&'static str] {
        &["CODEX_API_KEY", "OPENAI_API_KEY"]
    }

    fn file_for_key(&self, key: &str) -> Option<Value> {
        Some(json!({"OPENAI_API_KEY": key}))
    }

    fn for_model(&self, file: Value) -> Option<Value> {
        Some(file)
    }

    fn expires_at(&self, file: &Value) -> Option<u64> {
        let claims = file.pointer("/tokens/access_token")?.as_str()?.split('.').nth(1)?;
        let claims = BASE64URL_NOPAD.decode(claims.trim_end_matches('=').as_bytes()).ok()?;
        serde_json::from_slice::<Value>(&claims).ok()?.get("exp")?.as_u64()
    }

    fn refresh(&self) -> (&'static [&'static str], String) {
        // With `true`, Codex would renew an expiring token twice.
        let params = json!({"refreshToken": false});
        let read = json!({"id": REFRESH_ID, "method": "account/read", "params": params});
        (&["--disable", "plugins", "app-server"], format!("{}\n{read}\n", initialize()))
    }
}

/// Returns the parameters of `account/login/start` if Codex needs a login, has none, and the
/// environment has an API key. Unlike `codex exec`, the app server ignores such a variable.
pub(super) fn with_api_key(home: &Path, environment: &[(OsString, OsString)]) -> Option<Value> {
    let key = CodexLogin.key_variables().iter().find_map(|wanted| {
        let (_, key) = environment.iter().rfind(|(name, _)| name == *wanted)?;
        key.to_str().filter(|key| !key.is_empty())
    })?;
    let text = read_settings(home);
    let root = parse(&text).ok()?;
    let store = text_at(&root, &["cli_auth_credentials_store"]);
    let has_login = matches!(store, Some("keyring" | "auto")) || home.join("auth.json").exists();
    (needs_openai_login(&root) && !has_login).then(|| json!({"type": "apiKey", "apiKey": key}))
}

fn needs_openai_login(root: &DeTable<'_>) -> bool {
    let id = provider_id(root);
    let is_required = value(root, &[PROVIDERS, id, "requires_openai_auth"]);
    id == "openai" || is_required.and_then(DeValue::as_bool) == Some(true)
}

fn read_settings(home: &Path) -> String {
    let text = std::fs::read_to_string(home.join(SETTINGS)).unwrap_or_default();
    text.trim_start_matches('\u{feff}').to_owned()
}

fn text_at<'a>(root: &'a DeTable<'_>, path: &[&str]) -> Option<&'a str> {
    value(root, path)?.as_str()
}

/// Returns the path of a setting: in the selected profile, or else at the top.
fn path_of<'a>(root: &'a DeTable<'_>, key: &'a str) -> Vec<&'a str> {
    let in_profile = text_at(root, &["profile"]).map(|profile| vec!["profiles", profile, key]);
    in_profile.filter(|path| value(root, path).is_some()).unwrap_or_else(|| vec![key])
}

fn provider_id<'a>(root: &'a DeTable<'_>) -> &'a str {
    text_at(root, &path_of(root, "model_provider")).unwrap_or("openai")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_selected_provider_is_copied() {
        let home = tempfile::tempdir().unwrap();
        let text = "\u{feff}profile = 'work'\r\nnotify = ['x']\n[profiles.work]\n\
                    model_provider = 'a.b'\n[model_providers.other]\nenv_key = 'OTHER'\n\
                    [model_providers.'a.b']\nbase_url = 'https://a.test'\nenv_key = 'A_KEY'\n";
        std::fs::write(home.path().join(SETTINGS), text).unwrap();
        let provider = CodexLogin.provider(home.path());
        assert_eq!(provider.needed, ["A_KEY"]);
        assert_eq!(
            provider.settings.unwrap().1,
            "model_provider = 'a.b'\n[model_providers]\n\
             \"a.b\" = { base_url = 'https://a.test', env_key = 'A_KEY' }\n"
        );
    }

    #[test]
    fn api_key_never_replaces_a_login() {
        let home = tempfile::tempdir().unwrap();
        let environment = [("OPENAI_API_KEY".into(), "sk".into())];
        assert_eq!(with_api_key(home.path(), &environment).unwrap()["apiKey"], "sk");
        std::fs::write(home.path().join("auth.json"), "{}").unwrap();
        assert_eq!(with_api_key(home.path(), &environment), None);
    }
}
