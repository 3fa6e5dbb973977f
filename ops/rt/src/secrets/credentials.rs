//! Credentials that runs get without `nexus secret`: from the node's environment, an agent's login
//! or a helper command. They are redacted like stored secrets, and are never written to the disk.

use std::collections::VecDeque;
use std::ffi::OsStr;
use std::path::Path;

/// The length below which a value counts as a placeholder, such as the API key `ollama`.
const BYTES_MIN: usize = 12;
/// The number of values that are kept beside those of the environment. Tokens are renewed often.
const RECENT_MAX: usize = 64;
/// The words that mark a variable as a credential, and the last words that mark it as a setting.
const MARKS: [&str; 7] = ["KEY", "APIKEY", "TOKEN", "SECRET", "PASSWORD", "PASSWD", "PASSPHRASE"];
const SETTINGS: [&str; 8] = ["FILE", "PATH", "DIR", "URL", "ID", "NAME", "HELPER", "COMMAND"];

/// The credentials that this process has seen.
#[derive(Default)]
pub(super) struct Credentials {
    /// Those of the environment, which a run before a restart may have printed.
    inherited: Vec<String>,
    recent: VecDeque<String>,
}

impl Credentials {
    pub(super) fn of_environment() -> Self {
        let credential = |(name, value): (std::ffi::OsString, std::ffi::OsString)| {
            in_variable(&name, &value).map(str::to_owned)
        };
        Self { inherited: std::env::vars_os().filter_map(credential).collect(), ..Self::default() }
    }

    pub(super) fn add(&mut self, value: &str) {
        if value.len() < BYTES_MIN || self.inherited.iter().any(|known| known == value) {
            return;
        }
        self.recent.retain(|known| known != value);
        self.recent.push_front(value.to_owned());
        self.recent.truncate(RECENT_MAX);
    }

    pub(super) fn values(&self) -> impl Iterator<Item = String> {
        self.inherited.iter().chain(&self.recent).cloned()
    }
}

/// Returns the value of a variable if it is a credential. A false match would refuse every result
/// that contains the value, so whole words count.
pub(super) fn in_variable<'a>(name: &OsStr, value: &'a OsStr) -> Option<&'a str> {
    let name = name.to_str()?.to_uppercase();
    let value = value.to_str()?.trim();
    let is_marked = name.split('_').any(|word| MARKS.contains(&word)) || name.ends_with("PASSWORD");
    let is_setting = name.rsplit('_').next().is_some_and(|word| SETTINGS.contains(&word))
        || name.starts_with("GIT_CONFIG_")
        || name.contains("PUBLIC");
    // A run's own token ends with the run, and would only displace the others.
    let is_credential = is_marked && !is_setting && !name.starts_with("NEXUS_");
    (is_credential && value.len() >= BYTES_MIN && !Path::new(value).exists()).then_some(value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_and_placeholders_are_no_credentials() {
        let is_credential =
            |name, value| in_variable(OsStr::new(name), OsStr::new(value)).is_some();
        for name in ["ANTHROPIC_API_KEY", "AWS_BEARER_TOKEN_BEDROCK", "PGPASSWORD", "npm_token"] {
            assert!(is_credential(name, "/0123456789ab"), "{name}");
            for value in ["ollama", "/usr/bin/env"] {
                assert!(!is_credential(name, value), "{name}={value}");
            }
        }
        for name in ["MAX_THINKING_TOKENS", "GIT_CONFIG_KEY_0", "TOKEN_URL", "GIT_AUTHOR_EMAIL"] {
            assert!(!is_credential(name, "0123456789ab"), "{name}");
        }
    }

    #[test]
    fn a_key_in_use_outlasts_many_tokens() {
        let mut all = Credentials::default();
        for number in 0..2 * RECENT_MAX {
            all.add("the lasting key");
            all.add(&format!("access token {number}"));
        }
        assert_eq!(all.values().count(), RECENT_MAX);
        assert_eq!(all.values().filter(|value| value == "the lasting key").count(), 1);
    }
}
