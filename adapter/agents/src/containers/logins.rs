//! Keeps refresh tokens out of containers.
//!
//! A subscription's refresh token works once. A container that used it would take the only valid
//! successor with it, and log the user out on the host.

use std::path::Path;

use nexus_contract::agents::AgentKind;
use nexus_vendors::Homes;
use serde_json::Value;

/// Checks that an agent's login can be copied into containers.
///
/// # Errors
/// If the login has a refresh token. The text names the alternatives.
pub fn check_login(homes: &Homes, agent: AgentKind) -> Result<(), String> {
    let mut names = homes.vendor(agent).login_files().iter();
    names.try_for_each(|name| check_passed_file(&homes.of(agent).join(name)))
}

/// Checks that a file has no refresh token.
fn check_passed_file(file: &Path) -> Result<(), String> {
    let text = std::fs::read_to_string(file).unwrap_or_default();
    let login = serde_json::from_str(text.trim_start_matches('\u{feff}')).unwrap_or_default();
    if !has_refresh_token(&login) {
        return Ok(());
    }
    Err(format!(
        "cannot pass {} to a container, which would use up its refresh token and log you out on \
         this machine: run `nexus repo add --pass-login \"\" --pass-env NAME` with a variable that \
         has an API key or a long-lived token",
        file.display()
    ))
}

fn has_refresh_token(login: &Value) -> bool {
    login.as_object().into_iter().flatten().any(|(key, value)| {
        let is_token = ["refresh_token", "refreshToken"].contains(&key.as_str());
        (is_token && value.as_str().is_some_and(|it| !it.is_empty())) || has_refresh_token(value)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_logins_with_a_refresh_token_are_refused() {
        let file = tempfile::NamedTempFile::new().unwrap();
        for (login, is_refused) in [
            (r#"{"tokens": {"access_token": "a", "refresh_token": "r"}}"#, true),
            ("\u{feff}{\"claudeAiOauth\": {\"refreshToken\": \"r\"}}\r\n", true),
            (r#"{"claudeAiOauth": {"accessToken": "a", "refreshToken": null}}"#, false),
            (r#"{"OPENAI_API_KEY": "sk", "tokens": null}"#, false),
        ] {
            std::fs::write(&file, login).unwrap();
            assert_eq!(check_passed_file(file.path()).is_err(), is_refused, "{login}");
        }
    }
}
