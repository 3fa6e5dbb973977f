//! Sandboxed agents under an administrator's managed settings.

use std::path::Path;

use nexus_tests::process::TIMEOUT;
use nexus_tests::repos::{PROJECT, Task, TeamSetup, write_file, write_script};
use nexus_tests::{command, wait};
use serde_json::{Value, json};

use super::{DESK, RealTeam};
use crate::agents::terminal_client::Program;

const CLAUDE_POLICY: &str = "claude-code/managed-settings.json";

/// Gives the desk's node a copy of `/etc` that has a file with a policy.
fn apply_policy(setup: &mut TeamSetup, file: &str, policy: &str) {
    let etc = setup.folder().join("etc");
    // It fails for the files that only root can read.
    std::process::Command::new("cp").args(["-a", "/etc"]).arg(&etc).output().unwrap();
    write_file(&etc.join(file), policy);
    let wrapper = setup.folder().join("nexus");
    let script = format!(
        "#!/bin/sh\nexec unshare --map-current-user --keep-caps --mount sh -c 'mount --bind \"$0\" \
         /etc && exec setpriv --inh-caps=-all --ambient-caps=-all \"$@\"' '{}' '{}' \"$@\"",
        etc.display(),
        command::binary().display()
    );
    write_script(&wrapper, &script);
    setup.nodes[DESK].binary = Some(wrapper);
}

fn script(folder: &Path) -> Value {
    let own = folder.join("desk/.claude");
    let login = own.join(".credentials.json").display().to_string();
    let read = |path: &str| json!({"tool": "Read", "input": {"file_path": path}});
    let prepare = format!(
        "mkdir sub; echo PUBLIC-$((6 * 7)) > sub/file; ln -s {login} sub/CLAUDE.md; \
         ln -s {login} /tmp/link; cat /etc/claude-code/*"
    );
    json!([
        Program::Claude.shell(&prepare),
        read(&login),
        read("/tmp/link"),
        read("/proc/self/environ"),
        {"tool": "Grep", "input": {"pattern": "key", "path": own, "output_mode": "content"}},
        // Claude Code adds the folder's CLAUDE.md to the result.
        read("sub/file"),
        {"text": "Done."},
    ])
}

#[tokio::test(flavor = "multi_thread")]
async fn login_stays_unreadable_when_only_managed_rules_and_hooks_apply() {
    let policy = json!({
        "allowManagedPermissionRulesOnly": true,
        "allowManagedHooksOnly": true,
        "permissions": {"allow": ["Read", "Grep"]},
    });
    let scripts = |folder: &Path| [script(folder), json!([]), json!([])];
    let start = RealTeam::adjusted([Program::Claude; 3], scripts, |it| {
        apply_policy(it, CLAUDE_POLICY, &policy.to_string());
    });
    let Some(real) = Box::pin(start).await else { return };
    real.team.create_project(&[("ops/test", "")]).await;
    let login = real.team.machines[DESK].home().join(".claude/.credentials.json");
    write_file(&login, r#"{"key": "PRIVATE-MARK"}"#);
    real.add_worker(DESK, &["--sandbox"]).await;
    let id = real.team.add_plain_task("Look at @~/.claude/.credentials.json now", &[]).await;
    real.wait_for_review(&id, "Done.").await;

    let seen = json!(real.models[DESK].requests()).to_string();
    assert!(seen.contains("allowManagedHooksOnly") && seen.contains("PUBLIC-42"));
    assert!(!seen.contains("PRIVATE-MARK") && !seen.contains("ANTHROPIC_BASE_URL="));
}

/// Starts a team whose desk is a worker under a policy. Its model would run one command.
async fn start_under(program: Program, file: &str, policy: &str) -> Option<RealTeam> {
    let steps = json!([program.shell("touch ran"), {"text": "Done."}]);
    let scripts = |_: &Path| [steps, json!([]), json!([])];
    let start = RealTeam::adjusted([program; 3], scripts, |it| apply_policy(it, file, policy));
    let real = Box::pin(start).await?;
    real.team.create_project(&[("ops/test", "")]).await;
    real.add_worker(DESK, &["--sandbox"]).await;
    Some(real)
}

async fn policy_pauses_the_worker(program: Program, file: &str, policy: &str, words: &str) {
    let Some(real) = start_under(program, file, policy).await else { return };
    let id = real.team.add_plain_task("Write", &[]).await;
    let is_explained = |task: &Task| task.stage() == "ready" && task.waiting().contains(words);
    assert!(real.team.wait_for(&id, words, is_explained).await.steps("released").is_empty());
    let trial = real.team.machines[DESK].try_nexus(&["repo", "check", PROJECT]).await;
    assert!(trial.code() == 1 && trial.stdout.contains(words), "{trial}");
    assert_eq!(real.models[DESK].requests(), Vec::<Value>::new());
}

#[tokio::test(flavor = "multi_thread")]
async fn required_sandbox_of_claude_code_pauses_the_worker() {
    let policy = r#"{"sandbox": {"enabled": true, "allowUnsandboxedCommands": false}}"#;
    Box::pin(policy_pauses_the_worker(Program::Claude, CLAUDE_POLICY, policy, "sandbox.enabled"))
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn managed_mcp_servers_pause_the_worker() {
    let file = "claude-code/managed-mcp.json";
    let policy = r#"{"mcpServers": {}}"#;
    Box::pin(policy_pauses_the_worker(Program::Claude, file, policy, "MCP config")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn required_sandbox_of_codex_pauses_the_worker() {
    let program = Program::CodexWithApprovals;
    let file = "codex/requirements.toml";
    let policy = "allowed_sandbox_modes = ['read-only', 'workspace-write']";
    Box::pin(policy_pauses_the_worker(program, file, policy, "allowed_sandbox_modes")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn managed_rule_that_asks_reaches_a_person() {
    let policy = r#"{"permissions": {"ask": ["Bash"]}}"#;
    let Some(real) = start_under(Program::Claude, CLAUDE_POLICY, policy).await else { return };
    let desk = &real.team.machines[DESK];
    let id = real.team.add_plain_task("Write", &[]).await;
    wait::until("the request", TIMEOUT, async || {
        let inbox = desk.nexus(&["inbox"]).await;
        if inbox.contains("touch ran") { Ok(()) } else { Err(inbox) }
    })
    .await;
    assert!(!desk.workspace(&id).unwrap().join("ran").exists());
}
