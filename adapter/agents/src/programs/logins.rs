//! Checks which logins the node's process can read. A service or an SSH session lacks some that the
//! user's terminal has.
//!
//! No agent is started: `claude auth status` can use up the refresh token without saving the new
//! one, which logs the user out (anthropics/claude-code#95822).

use std::ffi::OsString;
use std::process::Stdio;
use std::time::Duration;

use nexus_contract::coding::LoginReport;
use nexus_rt::boxed;
use nexus_vendors::login::read_json;
use nexus_vendors::{Homes, VendorRef};
use tokio::process::Command;

use super::Programs;
use crate::runs::environment;

/// The keychain tool of macOS.
const SECURITY: &str = "/usr/bin/security";
/// The timeout of that tool, which may ask for a password on the screen.
const KEYCHAIN_TIMEOUT: Duration = Duration::from_secs(5);

impl Programs {
    /// Reports the logins that the runs of this process lack.
    #[boxed]
    pub async fn logins(&self) -> LoginReport {
        let is_keychain_readable = is_keychain_readable(SECURITY).await;
        let homes = &self.homes;
        let installed = homes.vendors().filter(|vendor| self.cli(vendor.kind()).is_some());
        let missing = installed.filter(|vendor| {
            lacks_login(homes, *vendor, &environment::on_host(homes, vendor.kind()))
        });
        let missing = missing.map(|vendor| vendor.id().to_owned()).collect();
        let not_found = homes.vendors().filter(|vendor| self.cli(vendor.kind()).is_none());
        let not_found = not_found.map(|vendor| vendor.id().to_owned()).collect();
        LoginReport { missing, not_found, is_keychain_readable }
    }
}

/// Returns true if no file, variable or setting has the agent's login.
fn lacks_login(homes: &Homes, vendor: VendorRef, environment: &[(OsString, OsString)]) -> bool {
    let Some(login) = vendor.login() else { return false };
    let home = homes.of(vendor.kind());
    let provider = login.provider(home);
    if provider.needs_no_login {
        return false;
    }

    let is_set = |wanted: &str| {
        provider.variables.contains_key(wanted)
            || environment.iter().any(|(name, value)| name == wanted && !value.is_empty())
    };
    let has_key = login.key_variables().iter().copied().any(is_set)
        || provider.needed.iter().map(String::as_str).any(is_set);
    let file = vendor.login_files().first().and_then(|name| read_json(&home.join(name)));
    !has_key && provider.key_command.is_none() && file.and_then(|it| login.for_model(it)).is_none()
}

/// Reads the settings of the default keychain, and no secret. Returns `None` without the tool.
async fn is_keychain_readable(tool: &str) -> Option<bool> {
    let mut command = Command::new(tool);
    command.arg("show-keychain-info").kill_on_drop(true);
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    let mut child = command.spawn().ok()?;
    let ended = tokio::time::timeout(KEYCHAIN_TIMEOUT, child.wait()).await;
    Some(matches!(ended, Ok(Ok(status)) if status.success()))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use nexus_contract::agents::AgentKind;

    use super::*;

    #[test]
    fn login_is_found_in_variables_files_and_settings() {
        let home = tempfile::tempdir().unwrap();
        let homes = Homes::find(home.path(), |_| None);
        let claude = homes.vendor(AgentKind::Claude);
        let folder = homes.of(AgentKind::Claude);
        let lacks = |key: &str| {
            lacks_login(&homes, claude, &[("CLAUDE_CODE_OAUTH_TOKEN".into(), key.into())])
        };
        assert!(lacks("") && !lacks("token"));
        fs::create_dir_all(folder).unwrap();
        for (name, text, is_missing) in [
            (".credentials.json", r#"{"mcpOAuth": {}}"#, true),
            (".credentials.json", r#"{"claudeAiOauth": {}}"#, false),
            ("settings.json", r#"{"apiKeyHelper": "pass key"}"#, false),
            ("settings.json", r#"{"env": {"ANTHROPIC_API_KEY": "key"}}"#, false),
        ] {
            fs::write(folder.join(name), text).unwrap();
            assert_eq!(lacks(""), is_missing, "{text}");
            fs::remove_file(folder.join(name)).unwrap();
        }
    }

    #[test]
    fn provider_without_credentials_lacks_no_login() {
        let home = tempfile::tempdir().unwrap();
        let homes = Homes::find(home.path(), |_| None);
        let folder = homes.of(AgentKind::Codex);
        fs::create_dir_all(folder).unwrap();

        let local = "model_provider = 'local'\n[model_providers.local]\nname = 'local'\n";
        for (settings, is_missing) in [
            (String::new(), true),
            (local.to_owned(), false),
            (format!("{local}env_key = 'LOCAL_KEY'"), true),
            (format!("{local}requires_openai_auth = true"), true),
        ] {
            fs::write(folder.join("config.toml"), &settings).unwrap();
            let lacks = lacks_login(&homes, homes.vendor(AgentKind::Codex), &[]);
            assert_eq!(lacks, is_missing, "{settings}");
        }
    }

    #[tokio::test]
    async fn keychain_state_follows_the_exit_code() {
        for (tool, state) in [("true", Some(true)), ("false", Some(false)), ("/no/tool", None)] {
            assert_eq!(is_keychain_readable(tool).await, state, "{tool}");
        }
    }
}
