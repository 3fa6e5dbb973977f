//! Brings the logins that lie outside Claude Code's own folder into the agent's sandbox.

use std::path::PathBuf;
use std::process::{Command, Stdio};

use serde_json::Value;

use super::sandboxed::read_json;
use crate::driver::TaskSandbox;
use crate::driver::task_sandbox::AGENT_FILES;
use crate::install::quoted;

/// The cloud providers: the variable that selects one, its folder in the home, and the variables
/// that name further files.
const CLOUDS: [(&str, &str, &[&str]); 2] = [
    (
        "CLAUDE_CODE_USE_BEDROCK",
        ".aws",
        &["AWS_CONFIG_FILE", "AWS_SHARED_CREDENTIALS_FILE", "AWS_WEB_IDENTITY_TOKEN_FILE"],
    ),
    ("CLAUDE_CODE_USE_VERTEX", ".config/gcloud", &["GOOGLE_APPLICATION_CREDENTIALS"]),
];
/// The agent's file with the output of `apiKeyHelper`.
const KEY_FILE: &str = "api-key";
/// The timeout of that command, in seconds.
const HELPER_TIMEOUT: &str = "30";
/// The agent's script that prints the key.
const SCRIPT_FILE: &str = "api-key.sh";

fn user_setting(sandbox: &TaskSandbox, pointer: &str) -> Option<String> {
    let value = read_json(&sandbox.agent_home.join("settings.json")).pointer_mut(pointer)?.take();
    Some(if let Value::String(text) = value { text } else { value.to_string() })
}

/// Returns the files and folders with the login of the selected cloud provider.
pub(super) fn cloud_paths(sandbox: &TaskSandbox) -> Vec<PathBuf> {
    let variable = |name: &&str| {
        let configured = user_setting(sandbox, &format!("/env/{name}"));
        let inherited = || nexus_rt::secrets::variable(name);
        configured.map(Into::into).or_else(inherited).filter(|it| !it.is_empty())
    };
    let selected = CLOUDS.iter().filter(|(switch, ..)| variable(switch).is_some());
    let paths = selected
        .flat_map(|(_, folder, files)| files.iter().filter_map(variable).chain([folder.into()]));
    paths.map(|path| sandbox.user_home.join(path)).collect()
}

/// Runs the user's `apiKeyHelper` on the host, where its password store is, and returns the files
/// of [`key_helper`]. Claude Code itself reports a helper that gives no key.
pub(super) fn key_files(sandbox: &TaskSandbox) -> Vec<(&'static str, String)> {
    let Some(own) = user_setting(sandbox, "/apiKeyHelper") else { return Vec::new() };
    let mut command = Command::new("timeout");
    command.args([HELPER_TIMEOUT, "sh", "-c", &own]).current_dir(&sandbox.user_home);
    let output = command.stdin(Stdio::null()).output().ok().filter(|it| it.status.success());
    let key = output.and_then(|it| String::from_utf8(it.stdout).ok()).unwrap_or_default();
    // The user's command comes first, so that it can refresh its key.
    let script = format!(
        "cd; key=$(sh -c {} 2>/dev/null) && printf %s \"$key\" | grep . || cat \
         {AGENT_FILES}/{KEY_FILE}",
        quoted(&own)
    );
    vec![(KEY_FILE, key), (SCRIPT_FILE, script)]
}

/// Returns the `apiKeyHelper` of the run. Other users can read it among the agent's arguments, so
/// the user's command, which may contain the key, stays in a file.
pub(super) fn key_helper(sandbox: &TaskSandbox) -> Option<String> {
    user_setting(sandbox, "/apiKeyHelper").map(|_| format!("sh {AGENT_FILES}/{SCRIPT_FILE}"))
}
