//! The check that the node runs on an agent's work, whatever the agent or the check does.

use nexus_tests::process::{TIMEOUT, text};
use nexus_tests::repos::{Task, Team, is_alive, write_file, write_script};
use nexus_tests::wait;
use serde_json::{Value, json};

use super::{ADD_CART, DESK, LAP, assert_has, assert_no_failure, head, team_with_clones};

/// Logs each run. It fails once for `~/flake`, for a file `bug`, and beside another check, as tests
/// with a fixed port do.
const LOGGED_CHECK: &str = "echo run >> ~/runs
if rm ~/flake 2>/dev/null; then echo unlucky; exit 1; fi
mkdir ~/port
test ! -e slow || sleep 2
rmdir ~/port
test ! -e bug";

/// Starts a team whose check is a script in the repository. An agent's prompt names the command,
/// but contains the script's words only as its output. The base, which has no cart, passes.
async fn team_with_check(script: &str, arguments: &[&str]) -> Team {
    let arguments = [&["--check", "sh check.sh"][..], arguments].concat();
    let script = format!("test -e cart.txt || exit 0\n{script}");
    Team::with_project(&[("check.sh", script.as_str())], &arguments).await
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
    assert_has(&output, "characters omitted. To read them, run `nexus task show 1 --full`");
    let full = team.available().nexus(&["task", "show", "1", "--full"]).await;
    assert!(full.contains("bytes omitted") && full.contains("last line"));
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

/// Asserts that a task has had one turn, and no failure.
#[track_caller]
fn assert_not_blamed(team: &Team, id: &str, task: &Task) {
    assert_no_failure(task);
    assert_eq!((team.agent.turns(id).len(), task.steps("check failed").len()), (1, 0), "{task}");
}

#[tokio::test(flavor = "multi_thread")]
async fn flake_costs_no_turn_and_a_pass_is_not_repeated() {
    let team = team_with_clones(&[]).await;
    let desk = &team.machines[DESK];
    desk.add_repository(&["--check", LOGGED_CHECK, "--max-agents=2", "--serial-checks"]).await;
    let runs = || std::fs::read_to_string(desk.home().join("runs")).unwrap().lines().count();
    let first = team.add_task("First", "touch slow first", &[]).await;
    let second = team.add_task("Second", "touch slow second", &[]).await;
    team.wait_for_stage(&second, "review").await;
    team.land(&first).await;
    assert_eq!(runs(), 2, "the checks took turns, and the queue reused a pass");

    write_file(&desk.home().join("flake"), "");
    let landed = team.land(&second).await;
    assert_has(&text(&landed.code()["check"]["flake"]), "unlucky");
    assert_not_blamed(&team, &second, &landed);
    assert_eq!(runs(), 4);
}

#[tokio::test(flavor = "multi_thread")]
async fn red_base_holds_a_task_until_a_green_one_has_landed() {
    let team = team_with_clones(&[("bug", "")]).await;
    team.machines[DESK].add_repository(&["--check", "test ! -e bug"]).await;
    let sound = team.add_task("Add a cart", ADD_CART, &[]).await;
    let held = team.wait_for(&sound, "a hold", |it| it.code()["hold"]["kind"] == "red_base").await;
    assert_eq!(held.code()["hold"]["commit"], head(&team).await);

    let fix = team.add_task("Fix the bug", "rm bug", &[]).await;
    team.land(&fix).await;
    assert_no_failure(&team.land(&sound).await);
    assert_eq!(team.agent.turns(&sound).len(), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn offline_machine_resumes_and_keeps_approvals() {
    let team = team_with_clones(&[]).await;
    let desk = &team.machines[DESK];
    let offline = team.machines[DESK].home().join("offline");
    desk.add_repository(&["--check=true"]).await;
    let approved = team.add_task("Add a cart", ADD_CART, &[]).await;
    team.wait_for_stage(&approved, "review").await;

    write_file(&offline, "npm error code ENOTFOUND\n");
    desk.add_repository(&["--setup", "! cat ~/offline"]).await;
    let waiting = team.add_task("Other", "touch other", &[]).await;
    team.approve(&approved).await;
    team.wait_for(&waiting, "the reason", |task| task.waiting().contains("network")).await;
    assert_eq!(team.task(&approved).await.stage(), "merging");
    std::fs::remove_file(offline).unwrap();
    assert_not_blamed(&team, &approved, &team.wait_for_stage(&approved, "done").await);
    assert_not_blamed(&team, &waiting, &team.wait_for_stage(&waiting, "review").await);
}

#[tokio::test(flavor = "multi_thread")]
async fn task_leaves_a_worker_that_lacks_the_test_runner() {
    let team = team_with_clones(&[]).await;
    team.machines[DESK].add_repository(&["--check", "shoptest"]).await;
    let id = team.add_task("Add a cart", &format!("{ADD_CART}; await lap"), &[]).await;
    team.agent.wait_for_turn(&id, 1).await;
    write_script(&team.machines[LAP].home().join("bin/shoptest"), "#!/bin/sh\n");
    team.machines[LAP].add_repository(&[]).await;
    team.agent.signal("lap");
    let landed = team.land(&id).await;
    assert_no_failure(&landed);
    assert!(landed.steps("check failed").is_empty(), "{landed}");
    assert_has(&team.available().nexus(&["machine", "workers"]).await, "needs shoptest");
}

#[tokio::test(flavor = "multi_thread")]
async fn pre_push_hook_keeps_a_key_from_origin_on_the_host_and_in_a_sandbox() {
    let team = team_with_clones(&[]).await;
    let desk = &team.machines[DESK];
    // This is husky's layout. The scanner ignores the test's own pushes to nexus.
    let hooks = desk.home().join(".husky/_");
    let scanner = "[ $1 = origin ] || exit 0; read name new branch old
        if git diff $old $new | grep -q KEY; then echo found $(cat key) for $branch; exit 1; fi";
    write_script(&hooks.join("pre-push"), "#!/bin/sh\n. \"${0%/*}/h\"\n");
    write_file(&hooks.join("h"), "sh -e \"${0%/*}/../pre-push\" \"$@\"\n");
    write_file(&hooks.with_file_name("pre-push"), scanner);
    desk.git(&["config", "core.hooksPath", hooks.to_str().unwrap()]).await;
    for (place, content) in [("--sandbox=false", "KEY"), ("--sandbox", "KEY"), ("--sandbox", "-")] {
        desk.add_repository(&["--land=push", "--max-agents=0", place]).await;
        let id = team.add_plain_task(&format!("Write {content} with {place}"), &[]).await;
        desk.nexus(&["task", "claim", &id]).await;
        desk.git(&["checkout", "--detach", "main"]).await;
        desk.commit("Add a file", &[("key", content)]).await;
        desk.git(&["push", "nexus", &format!("HEAD:refs/heads/task/{id}")]).await;
        desk.nexus(&["task", "submit", &id, "--output", "It has a file."]).await;
        let approve = desk.node.command(&["task", "approve", &id, "--as", "bob"]);
        let approved = nexus_tests::command::run(approve).await;
        assert!(approved.status.success(), "{approved}");
        if content == "KEY" {
            let is_refused = |it: &Task| it.0.to_string().contains("found KEY for refs/heads/main");
            team.wait_for(&id, "the hook's words", is_refused).await;
        } else {
            team.wait_for_stage(&id, "done").await;
        }
    }
    let history = desk.git_in(&team.origin(), &["log", "--patch", "--all"]).await;
    assert!(history.contains("b/key") && !history.contains("KEY"), "{history}");
}
