//! Runs Gemini CLI: `gemini --acp`.
//!
//! A restricted run gets an administrator's policy, which outranks every rule of the owner and
//! makes each tool ask. Gemini CLI's file tools never leave its folder.

use std::ffi::OsString;
use std::io;
use std::path::Path;

use nexus_contract::agents::PermissionMode;

use crate::acp::{Acp, Restrictions};
use crate::driver::{Preparation, RunContext, Turn};
use crate::install::servers;

pub(super) static DRIVER: Acp = Acp::new(&["--acp"])
    .prepared_by(prepare)
    .with_settings(&[("mode", "default")])
    .with_restrictions(Restrictions {
        since: (0, 72),
        mode: "default",
        has_guarded_shell: false,
        instructions: None,
    })
    .ended_by_signal();

/// Only a rule with `argsPattern` also covers the commands that Gemini CLI considers safe.
/// Subagents cannot ask, and the other denied tools change the mode or load a folder's files.
const POLICY: &str = r#"[[rule]]
toolName = "*"
decision = "ask_user"
priority = 997

[[rule]]
toolName = "run_shell_command"
argsPattern = "command"
decision = "ask_user"
priority = 998

[[rule]]
toolName = ["invoke_agent", "enter_plan_mode", "exit_plan_mode", "activate_skill", "ask_user"]
decision = "deny"
priority = 999

[[rule]]
toolName = ["update_topic", "write_todos"]
decision = "allow"
priority = 999
"#;
/// The folders of the system's policies. Gemini CLI ignores `--admin-policy` if one has any.
const SYSTEM_POLICIES: [&str; 2] =
    ["/etc/gemini-cli/policies", "/Library/Application Support/GeminiCli/policies"];
const ENV_TRUST: &str = "GEMINI_CLI_TRUST_WORKSPACE";
/// The files and folders that Gemini CLI obeys in a trusted folder or above it.
const FOLDER_SETTINGS: [&str; 3] = [".gemini", ".agents", ".env"];
const UNTRUSTED: &str = "the folder has .gemini, .agents or .env, which a restricted run must not \
                         load: Gemini CLI runs without GEMINI.md and without the tools of nexus";

fn prepare(
    turn: &Turn<'_>,
    context: &RunContext,
    _environment: &[(OsString, OsString)],
) -> io::Result<Preparation> {
    let mut prepared = Preparation::default();
    // Gemini CLI starts no MCP server in a folder that it does not trust.
    if turn.permission_mode == PermissionMode::Full
        || !has_settings(turn.folder, &context.user_home)
    {
        prepared.variables.push((ENV_TRUST, "true".into()));
    } else if turn.is_strict() {
        prepared.variables.push((ENV_TRUST, "false".into()));
        prepared.remark = Some(UNTRUSTED);
    }
    if !turn.is_strict() {
        return Ok(prepared);
    }
    if let Some(folder) = SYSTEM_POLICIES.into_iter().find(|it| has_policies(Path::new(it))) {
        return Err(io::Error::other(format!(
            "the policies in {folder} replace those of a restricted run: use another agent"
        )));
    }
    let policy = context.scratch.path().join("policy.toml");
    // The option is a list, and a missing file is no error.
    if policy.to_str().is_none_or(|path| path.contains(',')) {
        let text = "a restricted run needs a data folder without a comma in its path";
        return Err(io::Error::other(text));
    }
    std::fs::write(&policy, POLICY)?;
    prepared.arguments = vec![
        format!("--admin-policy={}", policy.display()).into(),
        format!("--allowed-mcp-server-names={}", servers::NAME).into(),
    ];
    Ok(prepared)
}

/// Returns true if a folder has settings other than the owner's, or cannot be checked.
fn has_settings(folder: &Path, user_home: &Path) -> bool {
    let Ok(folder) = folder.canonicalize() else { return true };
    let user_home = user_home.canonicalize().unwrap_or_else(|_| user_home.to_owned());
    let mut folders = folder.ancestors().filter(|folder| !user_home.starts_with(folder));
    folders.any(|it| FOLDER_SETTINGS.iter().any(|name| it.join(name).symlink_metadata().is_ok()))
}

fn has_policies(folder: &Path) -> bool {
    let mut entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
    entries.any(|entry| entry.path().extension().is_some_and(|extension| extension == "toml"))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn settings_in_and_above_a_folder_count_but_not_those_of_the_owner() {
        let home = tempfile::tempdir().unwrap();
        let cart = home.path().join("shop/cart");
        let home = home.path();
        fs::create_dir_all(&cart).unwrap();
        fs::create_dir(home.join(".gemini")).unwrap();
        assert!(!has_settings(&cart, home) && !has_settings(home, home));
        fs::write(home.join("shop/.env"), "").unwrap();
        assert!(has_settings(&cart, home) && has_settings(&home.join("gone"), home));
    }
}
