//! An agent without `--full` can use git in its workspace, although the objects are in the node's
//! data folder, which is hidden from it.

use std::time::Duration;

use nexus_tests::repos::{Machine, NAMES};
use nexus_tests::wait;
use serde_json::{Value, json};

use super::{DESK, LAP, RealTeam};
use crate::agents::approvals::answer;
use crate::agents::terminal_client::{CLIENT_TIMEOUT, Program};

const PROGRAMS: [Program; 3] = [Program::Claude, Program::CodexWithApprovals, Program::Claude];
const ANSWER: &str = "I have looked around.";
/// The pause between two polls, each of which starts two processes.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

fn script(program: Program) -> Value {
    json!([
        program.shell("echo 'One more line.' >> README.md"),
        program.shell("git status --short --branch"),
        program.shell("git --no-pager diff"),
        program.shell("git --no-pager log --first-parent --max-parents=0"),
        // A workspace is three levels below the data folder.
        program.shell("cat ../../../token"),
        {"text": ANSWER},
    ])
}

/// Approves the commands of a task's agent until it stops. Claude Code asks for each one.
async fn approve_commands(machine: &Machine, id: &str) {
    wait::until(&format!("the end of task {id}"), CLIENT_TIMEOUT, async || {
        tokio::time::sleep(POLL_INTERVAL).await;
        let agents = machine.node.nexus(&["agents", "--json"]).await.success().json();
        if let Some(approval) = agents["approvals"].get(0) {
            answer(&machine.node, approval, &["yes"]).await;
        }
        let task = machine.task(id).await?;
        let is_working = ["ready", "in_progress"].contains(&task.stage());
        if is_working { Err(task.to_string()) } else { Ok(()) }
    })
    .await;
}

async fn check_git_commands(real: &RealTeam, at: usize) {
    let machine = &real.team.machines[at];
    real.add_worker(at, &["--sandbox=false"]).await;
    let id = real.team.add_plain_task("Look around", &["--on", NAMES[at]]).await;
    Box::pin(approve_commands(machine, &id)).await;
    let task = real.wait_for_review(&id, ANSWER).await;
    assert_eq!(task.0["evidence"]["files"], json!(["README.md"]));

    // A step has the result of the step before it.
    let steps = real.models[at].steps();
    let [status, diff, log, hidden] = [2, 3, 4, 5].map(|step| steps[step].1.to_string());
    assert!(status.contains(&format!("## task/{id}")), "{status}");
    assert!(status.contains(" M README.md"), "{status}");
    assert!(diff.contains("+One more line."), "{diff}");
    let root = machine.git(&["rev-list", "--first-parent", "--max-parents=0", "HEAD"]).await;
    assert!(log.contains(&format!("commit {root}")), "{log}");
    // git prints an error and continues if it cannot read a folder of objects.
    assert!(!status.contains("error:") && !status.contains("warning:"), "{status}");
    assert!(!hidden.contains(&machine.node.http().token()), "the run was not restricted");
}

#[tokio::test(flavor = "multi_thread")]
async fn restricted_agents_can_run_git_status_diff_and_log() {
    let start = RealTeam::start(PROGRAMS, |_| PROGRAMS.map(script));
    let Some(real) = Box::pin(start).await else { return };
    for at in [DESK, LAP] {
        Box::pin(check_git_commands(&real, at)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn approved_codex_command_runs_in_the_workspace() {
    let command = PROGRAMS[LAP].asking("pwd > where.txt; cat ../../../token >> where.txt");
    let start = RealTeam::start(PROGRAMS, |_| PROGRAMS.map(|_| json!([command, {"text": ANSWER}])));
    let Some(real) = Box::pin(start).await else { return };
    real.add_worker(LAP, &["--sandbox=false"]).await;
    let lap = &real.team.machines[LAP];
    let id = real.team.add_plain_task("Look", &[]).await;
    Box::pin(approve_commands(lap, &id)).await;
    real.wait_for_review(&id, ANSWER).await;

    let workspace = lap.workspace(&id).unwrap();
    let written = std::fs::read_to_string(workspace.join("where.txt")).unwrap();
    assert_eq!(written.trim_end(), workspace.to_str().unwrap());
}
