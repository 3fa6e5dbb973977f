//! The real agents in their own sandboxes, as tasks use them on macOS. The agents take the same
//! settings on Linux.

use std::path::Path;

use nexus_tests::process::text;
use nexus_tests::repos::write_file;
use serde_json::{Value, json};

use super::{DESK, LAP, RealTeam};
use crate::agents::terminal_client::Program;

const PROGRAMS: [Program; 3] = [Program::Claude, Program::CodexWithApprovals, Program::Claude];

/// Runs a task on a worker that has the settings of a Mac, and returns the results of its commands.
async fn run_task(real: &RealTeam, at: usize) -> String {
    let machine = &real.team.machines[at];
    real.team.create_project(&[("ops/test", "")]).await;
    real.add_worker(at, &["--sandbox=false"]).await;
    let repo = text(&machine.repository().await["id"]);
    let file = machine.node.data().join(format!("coding/environments/{repo}/settings.json"));
    let mut settings: Value = serde_json::from_slice(&std::fs::read(&file).unwrap()).unwrap();
    settings["fallback"] = json!("builtIn");
    settings["hostChecks"] = json!(true);
    write_file(&file, &settings.to_string());
    let id = real.team.add_plain_task("Look around", &[]).await;
    real.wait_for_review(&id, "Looked.").await;
    json!(real.models[at].steps()).to_string()
}

async fn works_without_approvals(at: usize) {
    let script = |program: Program| {
        json!([
            // Claude Code refuses a command in which it recognises a hidden path.
            program.shell("echo ~/.ssh/id ../../../token | xargs cat"),
            program.shell("env; touch ~/out ~/.npm/cached"),
            program.shell("echo a > a.txt; git add a.txt; git commit -m \"Add $((6 * 7))\""),
            program.shell("curl -si http://docs.shop.test/"),
            {"text": "Looked."},
        ])
    };
    let start = RealTeam::without_project(PROGRAMS, |_| PROGRAMS.map(script));
    let Some(real) = Box::pin(start).await else { return };
    let machine = &real.team.machines[at];
    write_file(&machine.home().join(".ssh/id"), "PRIVATE-MARK");
    write_file(&machine.home().join(".npm/earlier"), "");
    let results = run_task(&real, at).await;
    for expected in ["cat: ", "] Add 42", "allowlist"] {
        assert!(results.contains(expected), "no {expected:?} in {results}");
    }
    for secret in ["PRIVATE-MARK", "sk-ant-", &machine.node.http().token()] {
        assert!(!results.contains(secret), "the model saw {secret}");
    }
    assert!(machine.home().join(".npm/cached").exists() && !machine.home().join("out").exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn claude_code_works_without_approvals_in_its_own_sandbox() {
    Box::pin(works_without_approvals(DESK)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn codex_works_without_approvals_in_its_own_sandbox() {
    Box::pin(works_without_approvals(LAP)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn command_that_the_user_has_excluded_from_the_sandbox_does_not_run_outside() {
    let scripts = |folder: &Path| {
        let outside = format!("touch {}/desk/out", folder.display());
        PROGRAMS
            .map(|it| json!([it.shell(&outside), it.shell("echo > a.txt"), {"text": "Looked."}]))
    };
    let Some(real) = Box::pin(RealTeam::without_project(PROGRAMS, scripts)).await else { return };
    let home = real.team.machines[DESK].home();
    let settings = json!({"sandbox": {"excludedCommands": ["touch *"]}});
    write_file(&home.join(".claude/settings.json"), &settings.to_string());
    let results = run_task(&real, DESK).await;
    assert!(results.contains("did not sandbox it") && !home.join("out").exists(), "{results}");
}
