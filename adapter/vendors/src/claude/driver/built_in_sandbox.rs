//! Turns on Claude Code's own sandbox, for a task on a system that has no task sandbox.

use std::path::PathBuf;
use std::{fs, io};

use serde_json::{Value, json};

use crate::driver::{BuiltInSandbox, Confinement};
use crate::install::quoted;

/// The variables with a login.
const LOGINS: [&str; 6] = [
    "ANTHROPIC_API_KEY",
    "ANTHROPIC_AUTH_TOKEN",
    "AWS_BEARER_TOKEN_BEDROCK",
    "AWS_SECRET_ACCESS_KEY",
    "AWS_SESSION_TOKEN",
    "CLAUDE_CODE_OAUTH_TOKEN",
];

/// Returns the script that precedes each command.
pub(super) fn probe(confinement: &Confinement) -> PathBuf {
    confinement.temporary.path().join("probe.sh")
}

/// Returns the file that a command can read only outside the sandbox.
fn canary(confinement: &Confinement) -> PathBuf {
    confinement.temporary.path().join("canary")
}

/// Writes the probe. Commands need no approval, so none may run if the user's `excludedCommands` or
/// a future version takes it out of the sandbox.
pub(super) fn write_probe(confinement: &Confinement) -> io::Result<()> {
    let canary = canary(confinement);
    let script = format!(
        "if {{ read -r _nexus < {}; }} 2>/dev/null; then echo 'nexus refused this command, because \
         Claude Code did not sandbox it' >&2; exit 126; fi\n",
        quoted(&canary.to_string_lossy())
    );
    fs::write(canary, "visible\n").and_then(|()| fs::write(probe(confinement), script))
}

/// Returns the setting `sandbox`.
pub(super) fn settings(confinement: &Confinement, rules: &BuiltInSandbox) -> Value {
    let hidden =
        [rules.secrets.clone(), confinement.hidden_paths(), vec![canary(confinement)]].concat();
    json!({
        "enabled": true, "failIfUnavailable": true, "autoAllowBashIfSandboxed": true,
        "allowUnsandboxedCommands": false,
        "filesystem": {
            "allowWrite": rules.writable, "denyWrite": [confinement.temporary.path()],
            "denyRead": hidden,
        },
        "credentials": {"envVars": LOGINS.map(|name| json!({"name": name, "mode": "deny"}))},
        "network": {
            "allowedDomains": rules.hosts, "strictAllowlist": true, "allowLocalBinding": true,
        },
    })
}
