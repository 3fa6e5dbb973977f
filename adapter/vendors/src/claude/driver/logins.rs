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

fn user_setting(sandbox: &TaskSandbox, pointer: &str) -> Option<String> {
    let value = read_json(&sandbox.agent_home.join("settings.json")).pointer_mut(pointer)?.take();
    Some(if let Value::String(text) = value { text } else { value.to_string() })
}

/// Returns the files and folders with the login of the selected cloud provider.
pub(super) fn cloud_paths(sandbox: &TaskSandbox) -> Vec<PathBuf> {
    let variable = |name: &&str| {
        let configured = user_setting(sandbox, &format!("/env/{name}"));
        configured.map(Into::into).or_else(|| std::env::var_os(name)).filter(|it| !it.is_empty())
    };
    let selected = CLOUDS.iter().filter(|(switch, ..)| variable(switch).is_some());
    let paths = selected
        .flat_map(|(_, folder, files)| files.iter().filter_map(variable).chain([folder.into()]));
    paths.map(|path| sandbox.user_home.join(path)).collect()
}

/// Runs the user's `apiKeyHelper` on the host, where its password store is. Returns a file for the
/// agent. Claude Code itself reports a helper that gives no key.
pub(super) fn key_file(sandbox: &TaskSandbox) -> Option<(&'static str, String)> {
    let mut command = Command::new("timeout");
    command.args([HELPER_TIMEOUT, "sh", "-c", &user_setting(sandbox, "/apiKeyHelper")?]);
    let output = command.current_dir(&sandbox.user_home).stdin(Stdio::null()).output();
    Some((KEY_FILE, String::from_utf8(output.ok().filter(|it| it.status.success())?.stdout).ok()?))
}

/// Returns the `apiKeyHelper` of the run. The user's comes first, so that it can refresh its key.
pub(super) fn key_helper(sandbox: &TaskSandbox) -> Option<String> {
    let own = quoted(&user_setting(sandbox, "/apiKeyHelper")?);
    Some(format!(
        "cd; key=$(sh -c {own} 2>/dev/null) && printf %s \"$key\" | grep . || cat \
         {AGENT_FILES}/{KEY_FILE}"
    ))
}
