//! The parts of an agent's login that a container needs: its credentials and its gateway.

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::Value;

/// The read-only folder in a container whose credentials the node keeps current.
pub const LIVE_FOLDER: &str = "/nexus/run/login";
/// The file in that folder with the output of [`Provider::key_command`].
pub const KEY_FILE: &str = "api-key";
/// The id of the last JSON-RPC request of [`Login::refresh`].
pub const REFRESH_ID: u64 = 2;

/// The format of an agent's login.
pub trait Login: Sync {
    /// Reads the model's provider from the settings in a configuration folder.
    fn provider(&self, home: &Path) -> Provider;

    /// Returns the variable that overrides the base URL.
    fn url_variable(&self) -> &'static str;

    /// Returns the variables that can replace a login file, by precedence.
    fn key_variables(&self) -> &'static [&'static str];

    /// Returns the login file for an API key, if the agent ignores the variable.
    fn file_for_key(&self, _key: &str) -> Option<Value> {
        None
    }

    /// Returns the part of a login file that is for the model, if it has one.
    fn for_model(&self, file: Value) -> Option<Value>;

    /// Returns the time at which a subscription's access token expires, in seconds since 1970.
    fn expires_at(&self, file: &Value) -> Option<u64>;

    /// Returns the arguments and the input with which the agent renews an access token that expires
    /// within five minutes. It has finished when it exits or answers [`REFRESH_ID`].
    fn refresh(&self) -> (&'static [&'static str], String);
}

/// The user's settings about the model's provider.
#[derive(Default)]
#[expect(missing_debug_implementations, reason = "the settings may contain keys")]
pub struct Provider {
    /// The base URL of a gateway.
    pub base_url: Option<String>,
    /// The name and the text of a settings file that has nothing else.
    pub settings: Option<(&'static str, String)>,
    /// The variables that the settings define.
    pub variables: BTreeMap<String, String>,
    /// The names of the variables that the settings refer to.
    pub needed: Vec<String>,
    /// The shell command that prints an API key.
    pub key_command: Option<String>,
    /// True if the provider takes requests without any credential, as a local server does.
    pub needs_no_login: bool,
}

/// Reads a JSON file; `None` if it is missing or invalid.
pub fn read_json(file: &Path) -> Option<Value> {
    serde_json::from_str(std::fs::read_to_string(file).ok()?.trim_start_matches('\u{feff}')).ok()
}
