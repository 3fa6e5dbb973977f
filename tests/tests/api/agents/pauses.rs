//! `nexus pause` and the runs of prompts.

use nexus_tests::process::{TIMEOUT, text};
use nexus_tests::wait;

use super::{Desk, get, sofa, wait_for_run};

#[tokio::test(flavor = "multi_thread")]
async fn pause_stops_only_its_persons_runs_and_resume_continues_them() {
    let desk = Desk::start().await;
    let sofa = sofa(&desk.node).await;
    drop(desk.node.nexus(&["access", "allow", "sofa", "steer"]).await.success());
    let start = ["runs", "start", "claude", "wait for me", "--on", "desk", "--detach"];
    let own = wait::until("a run", TIMEOUT, async || {
        let ended = sofa.nexus(&start).await;
        if ended.status.success() { Ok(ended.stdout) } else { Err(ended.stderr) }
    });
    let own = format!("/api/coding/runs/{}", own.await.trim());
    wait_for_run(&desk.node, &own, |run| run["output"] == "Look").await;
    let as_guest = ["runs", "start", "claude", "wait", "--detach", "--as", "guest"];
    let other = desk.node.nexus(&as_guest).await.success().stdout;
    let other = format!("/api/coding/runs/{}", other.trim());

    let paused = sofa.nexus(&["pause"]).await.success();
    assert!(paused.stdout.contains(": 1 run") && !paused.stderr.contains("confirmed"), "{paused}");
    assert!(desk.home.path().join("ended").exists(), "the agent runs after the pause");
    assert_eq!(get(&desk.node, &own).await["run"]["paused"], true);
    assert!(get(&desk.node, &other).await["run"]["paused"].is_null());
    assert!(sofa.nexus(&["runs"]).await.success().stdout.contains("paused"));
    let refused = sofa.nexus(&start).await;
    assert!(refused.code() == 1 && refused.stderr.contains("nexus resume"), "{refused}");

    assert!(sofa.nexus(&["resume"]).await.success().stdout.contains(": 1 run"));
    let done = wait_for_run(&desk.node, &own, |run| run["status"] == "done").await;
    assert!(text(&done["output"]).starts_with("Look\nLook"), "two turns: {done}");
    let arguments = std::fs::read_to_string(desk.home.path().join("arguments")).unwrap();
    assert!(arguments.contains(&format!("--resume {}", text(&done["session_id"]))), "{arguments}");
}
