//! A task's tokens and time count every attempt, and all commands show the same figures.

use nexus_tests::process::TIMEOUT;
use nexus_tests::repos::{Link, Task, Team};
use nexus_tests::wait;
use serde_json::Value;

use super::assert_has;
use super::faults::{Fault, Faults};

/// The first turn's tokens never reach its session file. The second turn uses 30 tokens after its
/// last checkpoint, and its machine is killed.
const SCRIPT: &str = "case $turn in
1) spend 1000 unsaved; tool sh -c 'echo first > work.txt' ;;
2) spend 200; tool sh -c 'echo second > saved.txt'; await checkpointed
   spend 30; signal spent; await never ;;
*) spend 4; tool sh -c 'echo third >> work.txt' ;;
esac";

fn is_counted(task: &Task, tokens: u64) -> bool {
    task.board()["tokens"] == tokens && task.board()["tokens_incomplete"].is_null()
}

async fn json(team: &Team, arguments: &[&str]) -> Value {
    team.available().try_nexus(&[arguments, &["--json"]].concat()).await.success().json()
}

#[tokio::test(flavor = "multi_thread")]
async fn tokens_count_every_attempt_across_a_review_and_a_failover() {
    let Some((mut team, faults)) = Faults::start_team(Link::Loopback, &[Fault::Kill]).await else {
        return;
    };
    team.create_project(&[]).await;
    team.add_repository(&["--check", "true"]).await;
    let id = team.add_task("Count it all", SCRIPT, &[]).await;
    let reviewed = team.wait_for_stage(&id, "review").await;
    assert!(is_counted(&reviewed, 1_000), "{reviewed}");

    team.available().nexus(&["task", "request-changes", &id, "Add more"]).await;
    let second = team.agent.wait_for_turn(&id, 2).await;
    team.wait_for_checkpoint(&id, "saved.txt").await;
    team.agent.signal("checkpointed");
    team.agent.wait_for_signal("spent").await;
    let at = Team::position(&second.machine);
    faults.inject(&mut team, at, Fault::Kill).await;

    team.agent.wait_for_turn(&id, 3).await;
    let resumed = team.wait_for_stage(&id, "review").await;
    assert_eq!(resumed.board()["tokens_incomplete"], true, "{resumed}");
    for command in [&["task", "list"][..], &["usage", "--by", "task"], &["inbox"]] {
        assert_has(&team.available().nexus(command).await, "at least 12");
    }

    assert_has(&team.available().nexus(&["usage", "--by", "task"]).await, "total may be too low");

    faults.recover(&mut team, at, Fault::Kill).await;
    team.wait_for(&id, "all its tokens", |task| is_counted(task, 1_234)).await;
    wait::until("the same figures everywhere", TIMEOUT, async || {
        let by_task = json(&team, &["usage", "--by", "task"]).await["total"].take();
        let summary = json(&team, &["inbox"]).await["pending"]["summary"].take();
        let is_same = by_task["sum"] == 1_234
            && by_task["incomplete"].is_null()
            && summary["tokens"] == 1_234
            && summary["tokensIncomplete"].is_null()
            && summary["durationMs"] == by_task["duration_ms"];
        if is_same { Ok(()) } else { Err(format!("{by_task} {summary}")) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn time_of_a_task_is_that_of_its_agent_and_a_revert_costs_nothing() {
    let team = Team::with_project(&[], &["--check", "sleep 1"]).await;
    let id = team.add_task("Be quick", "spend 7; tool sh -c 'echo a > a.txt'", &[]).await;
    team.land(&id).await;
    team.available().nexus(&["task", "revert", &id, "--wait"]).await;

    let by_task = json(&team, &["usage", "--by", "task"]).await;
    let by_agent = json(&team, &["usage"]).await;
    assert_eq!(by_task["rows"].as_array().unwrap().len(), 1, "{by_task}");
    assert!(by_task["total"]["sum"] == 7 && by_task["total"]["incomplete"].is_null(), "{by_task}");
    assert!(by_agent["total"]["duration_ms"].is_u64(), "{by_agent}");
    assert_eq!(by_task["total"]["duration_ms"], by_agent["total"]["duration_ms"]);

    assert_has(&team.available().nexus(&["usage"]).await, "Deleted sessions are not counted");
    let table = team.available().nexus(&["usage", "--by", "task"]).await;
    assert!(!table.contains("not counted") && !table.contains("not recorded"), "{table}");
}
