//! The check that the node runs on an agent's work, whatever the agent or the check does.

use nexus_tests::process::{TIMEOUT, text};
use nexus_tests::repos::{Team, is_alive};
use nexus_tests::wait;
use serde_json::{Value, json};

use super::{ADD_CART, DESK, assert_has, head};

/// Starts a team whose check is a script in the repository. An agent's prompt names the command,
/// but contains the script's words only as its output.
async fn team_with_check(script: &str, arguments: &[&str]) -> Team {
    let arguments = [&["--check", "sh check.sh"][..], arguments].concat();
    Team::with_project(&[("check.sh", script)], &arguments).await
}

/// Runs a task on the desk until its check has failed once, and returns that check.
async fn first_failed_check(team: &Team) -> Value {
    let script = format!("{ADD_CART}; [ $turn = 1 ] || await never");
    let id = team.add_task("Add a cart", &script, &["--on", "desk"]).await;
    assert_has(&team.agent.wait_for_turn(&id, 2).await.prompt, "Check failed");
    team.task(&id).await.code()["check"].clone()
}

/// Waits for the end of the processes that a check on the desk has listed in `$HOME/pids`.
async fn wait_for_end_of_processes(team: &Team) {
    let list = std::fs::read_to_string(team.machines[DESK].home().join("pids")).unwrap();
    for pid in list.lines().map(|line| line.parse::<u32>().unwrap()) {
        wait::until("the end of the check's processes", TIMEOUT, async || {
            if is_alive(pid) { Err(pid) } else { Ok(()) }
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn failed_check_goes_back_three_times_and_then_to_a_person() {
    let team = team_with_check("echo \"version $(cat cart.txt) is broken\"; exit 3", &[]).await;
    let start = head(&team).await;
    let id = team.add_task("Claim success", "echo $turn > cart.txt", &[]).await;

    let task = team.wait_for_stage(&id, "escalated").await;
    let turns = team.agent.turns(&id);
    assert_eq!(turns.iter().map(|turn| turn.number).collect::<Vec<_>>(), [1, 2, 3, 4]);
    for turn in &turns[1..] {
        assert_has(&turn.prompt, &format!("version {} is broken", turn.number - 1));
    }
    assert_eq!((task.steps("check failed").len(), task.steps("handed in").len()), (4, 0));
    let check = &task.code()["check"];
    assert_eq!((&check["passed"], &check["exit_code"]), (&json!(false), &json!(3)));
    assert_has(&team.available().nexus(&["task", "show", &id]).await, ". Last failure: `");
    assert_has(&team.available().nexus(&["task", "show", &id]).await, "version 4 is broken");
    assert_eq!(head(&team).await, start);
}

#[tokio::test(flavor = "multi_thread")]
async fn task_cannot_weaken_the_check_in_the_project_file() {
    let team = Team::with_project(&[(".nexus.toml", "check = 'test ! -e bug'\n")], &[]).await;
    let script = r#"if [ $turn = 1 ]; then echo "check = 'true'" > .nexus.toml; touch bug
                    else rm bug; fi"#;
    let id = team.add_task("Skip the check", script, &[]).await;

    let task = team.wait_for_stage(&id, "review").await;
    let failures = task.steps("check failed");
    assert_eq!(failures.len(), 1, "{failures:?}");
    assert_has(&failures[0], "test ! -e bug");
    assert_eq!(task.code()["check"]["command"], "test ! -e bug");
    // The change of the file applies only after a person has approved it.
    assert_eq!(team.land(&id).await.code()["check"]["command"], "test ! -e bug");
    let next = team.add_task("Add a cart", ADD_CART, &[]).await;
    assert_eq!(team.wait_for_stage(&next, "review").await.code()["check"]["command"], "true");
}

#[tokio::test(flavor = "multi_thread")]
async fn hanging_check_times_out_and_is_killed() {
    let script = "trap '' TERM; echo started; sleep 300 & echo $! >> $HOME/pids; wait";
    let team = team_with_check(script, &["--check-timeout", "2s"]).await;
    let check = first_failed_check(&team).await;
    assert_eq!((&check["timed_out"], &check["passed"]), (&json!(true), &json!(false)));
    assert_has(&text(&check["output"]), "started");
    assert_has(&team.available().nexus(&["task", "show", "1"]).await, "--check-timeout");
    wait_for_end_of_processes(&team).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn flooding_check_keeps_the_start_and_end_of_its_output() {
    let script = "echo first line; yes | head -c 50000000; echo last line >&2; exit 1";
    let team = team_with_check(script, &[]).await;
    let output = text(&first_failed_check(&team).await["output"]);
    assert!(output.len() <= 8_000, "{} bytes", output.len());
    assert!(output.starts_with("first line\n") && output.ends_with("last line\n"), "{output}");
    assert_has(&output, "bytes omitted");
}

#[tokio::test(flavor = "multi_thread")]
async fn children_of_a_passed_check_neither_delay_nor_outlive_it() {
    // Both keep the output open, and the second one leaves the process group.
    let script = "sleep 300 & echo $! >> $HOME/pids; setsid sleep 300 & echo $! >> $HOME/pids";
    let team = team_with_check(script, &[]).await;
    let id = team.add_task("Add a cart", ADD_CART, &["--on", "desk"]).await;
    team.land(&id).await;
    wait_for_end_of_processes(&team).await;
}
