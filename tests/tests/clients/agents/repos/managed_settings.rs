//! A sandboxed Claude Code under an administrator's managed settings.

use std::path::Path;

use nexus_tests::command;
use nexus_tests::repos::{TeamSetup, write_file, write_script};
use serde_json::{Value, json};

use super::{DESK, RealTeam};
use crate::agents::terminal_client::Program;

/// Gives the desk's node a copy of `/etc` that has the policy.
fn apply_policy(setup: &mut TeamSetup, policy: &Value) {
    let etc = setup.folder().join("etc");
    // It fails for the files that only root can read.
    std::process::Command::new("cp").args(["-a", "/etc"]).arg(&etc).output().unwrap();
    write_file(&etc.join("claude-code/managed-settings.json"), &policy.to_string());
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
    let start = RealTeam::adjusted([Program::Claude; 3], scripts, |it| apply_policy(it, &policy));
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
