//! A fault of the worker's machine, or a flaky check, costs a task none of its tries.

use nexus_tests::process::TIMEOUT;
use nexus_tests::repos::{Machine, PROJECT, write_file, write_script};
use nexus_tests::wait;

use super::{ADD_CART, DESK, LAP, assert_has, assert_no_failure, team_with_clones};

#[tokio::test(flavor = "multi_thread")]
async fn tasks_wait_for_an_offline_worker_and_a_flake_is_a_warning() {
    let team = team_with_clones(&[]).await;
    let desk = &team.machines[DESK];
    let setup = "test ! -e ~/offline || { echo getaddrinfo ENOTFOUND registry; exit 1; }";
    let check = "test ! -e flaky.txt || test -e ~/flaked || { touch ~/flaked; exit 1; }";
    desk.add_repository(&["--setup", setup, "--check", check]).await;
    let offline = desk.home().join("offline");
    write_file(&offline, "");
    let first = team.add_task("Add a cart", ADD_CART, &[]).await;
    team.wait_for(&first, "the reason", |task| task.waiting().contains("cannot reach")).await;
    let second = team.add_task("Flake", "touch flaky.txt", &[]).await;
    assert!(team.agent.turns(&first).is_empty());

    std::fs::remove_file(offline).unwrap();
    for id in [&first, &second] {
        let task = team.wait_for_stage(id, "review").await;
        assert_no_failure(&task);
        assert_eq!((task.steps("check failed").len(), team.agent.turns(id).len()), (0, 1));
    }
    assert_has(&team.task(&second).await.code()["warnings"].to_string(), "The check is flaky");
}

#[tokio::test(flavor = "multi_thread")]
async fn task_moves_away_from_a_worker_without_the_test_runner() {
    let team = team_with_clones(&[]).await;
    let desk = &team.machines[DESK];
    let lap = &team.machines[LAP];
    for machine in [desk, lap] {
        write_script(&machine.home().join("bin/shop-tests"), "#!/bin/sh\n");
        machine.add_repository(&["--check", "shop-tests"]).await;
    }
    let id = team.add_task("Add a cart", &format!("{ADD_CART}; await removed"), &[]).await;
    let first = team.agent.wait_for_turn(&id, 1).await.machine;
    std::fs::remove_file(team.folder().join(&first).join("bin/shop-tests")).unwrap();
    team.agent.signal("removed");

    let task = team.land(&id).await;
    assert_no_failure(&task);
    assert!(task.steps("check failed").is_empty());
    assert_ne!(team.agent.turns(&id)[1].machine, first);
}

#[tokio::test(flavor = "multi_thread")]
async fn held_tasks_resume_on_the_same_head_after_an_unrecognized_outage() {
    let team = team_with_clones(&[]).await;
    let desk = &team.machines[DESK];
    let outage = team.machines[DESK].home().join("outage");
    desk.add_repository(&["--check=true"]).await;
    let approved = team.add_task("Add a cart", "touch cart.txt", &[]).await;
    team.wait_for_stage(&approved, "review").await;

    // This setup has never passed, so nothing tells its outage from a broken branch.
    write_file(&outage, "");
    desk.add_repository(&["--setup", "test ! -e ~/outage"]).await;
    team.approve(&approved).await;
    let mut waiting = Vec::new();
    for name in ["a", "b", "c", "d", "e"] {
        waiting.push(team.add_task(name, &format!("touch {name}"), &[]).await);
    }
    for id in waiting.iter().chain([&approved]) {
        team.wait_for(id, "the hold", |task| task.code()["hold"]["kind"] == "red_base").await;
    }
    std::fs::remove_file(outage).unwrap();
    assert_no_failure(&team.wait_for_stage(&approved, "done").await);
    for id in &waiting {
        assert_no_failure(&team.wait_for_stage(id, "review").await);
        assert_eq!(team.agent.turns(id).len(), 2);
    }
}

/// Waits until the Inbox has these words once, or not at all, and returns it.
async fn wait_for_inbox(machine: &Machine, words: &str, is_there: bool) -> String {
    wait::until(words, TIMEOUT, async || {
        tokio::time::sleep(std::time::Duration::from_millis(300)).await;
        let inbox = machine.nexus(&["inbox"]).await;
        if inbox.matches(words).count() == usize::from(is_there) { Ok(inbox) } else { Err(inbox) }
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn broken_agent_pauses_its_worker_and_the_other_does_all_tasks() {
    let team = team_with_clones(&[]).await;
    let desk = &team.machines[DESK];
    let lap = &team.machines[LAP];
    for machine in [desk, lap] {
        machine.add_repository(&[]).await;
    }
    let program = lap.home().join("bin/claude");
    let sound = std::fs::read_to_string(&program).unwrap();
    let error = "Error: Missing optional dependency";
    std::fs::remove_file(&program).unwrap();
    write_script(&program, &format!("#!/bin/sh\nprintf '{error}\\n\\nNode.js v20\\n' >&2; exit 1"));
    let mut ids = vec![team.add_task("Pinned", ADD_CART, &["--on", "lap"]).await];
    for number in 0..3 {
        ids.push(team.add_task(&format!("Cart {number}"), ADD_CART, &[]).await);
    }
    for id in &ids[1..] {
        assert_no_failure(&team.wait_for_stage(id, "review").await);
    }
    assert_has(&wait_for_inbox(desk, "claude does not start", true).await, error);
    let trial = lap.try_nexus(&["repo", "check", PROJECT]).await;
    assert!(trial.code() == 1 && trial.stdout.contains(error), "{trial}");

    write_script(&program, &sound);
    assert_no_failure(&team.wait_for_stage(&ids[0], "review").await);
    wait_for_inbox(desk, "does not start", false).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn agent_that_starts_but_dies_before_its_first_answer_costs_no_try() {
    let team = team_with_clones(&[]).await;
    let desk = &team.machines[DESK];
    let lap = &team.machines[LAP];
    lap.add_repository(&[]).await;
    let script =
        format!("[ $machine = desk ] || {{ echo 'Error: no heap' >&2; exit 1; }}; {ADD_CART}");
    let id = team.add_task("Add a cart", &script, &[]).await;
    assert_has(&wait_for_inbox(desk, "claude does not start", true).await, "Error: no heap");
    desk.add_repository(&[]).await;
    assert_no_failure(&team.wait_for_stage(&id, "review").await);
}

#[tokio::test(flavor = "multi_thread")]
async fn worker_whose_clone_lacks_a_file_pauses_and_its_task_moves() {
    let team = team_with_clones(&[(".gitignore", ".env\n"), (".worktreeinclude", ".env\n")]).await;
    let desk = &team.machines[DESK];
    let lap = &team.machines[LAP];
    write_file(&desk.clone_folder().join(".env"), "PORT=1\n");
    desk.add_repository(&["--check", "grep PORT .env"]).await;
    let added = lap.try_nexus(&["repo", "add", PROJECT, "--sandbox=false"]).await.success();
    assert_has(&added.stderr, "will lack these files of .worktreeinclude: .env");
    // Each worker gets one of the tasks.
    let script = format!("{ADD_CART}; await both");
    let ids = [team.add_task("One", &script, &[]).await, team.add_task("Two", &script, &[]).await];
    for id in &ids {
        team.agent.wait_for_turn(id, 1).await;
    }
    team.agent.signal("both");
    for id in &ids {
        let task = team.wait_for_stage(id, "review").await;
        assert_no_failure(&task);
        assert!(task.steps("check failed").is_empty(), "{task}");
    }
    let inbox = wait_for_inbox(desk, "passes the check on desk", true).await;
    assert!(inbox.contains("lap") && inbox.contains(".env"), "{inbox}");

    write_file(&lap.clone_folder().join(".env"), "PORT=1\n");
    wait_for_inbox(desk, "passes the check on desk", false).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn tasks_follow_the_tags_that_a_colleague_pushes_and_deletes_later() {
    let team = team_with_clones(&[]).await;
    let [desk, lap, colleague] = &team.machines[..] else { unreachable!() };
    desk.git(&["config", "fetch.pruneTags", "true"]).await;
    desk.git(&["tag", "own"]).await;
    desk.add_repository(&["--check", "git tag"]).await;
    lap.git(&["remote", "remove", "origin"]).await;
    lap.add_repository(&[]).await;
    let tags_on = async |machine: &str| {
        let id = team.add_task("Write", "echo note > NOTE", &["--on", machine]).await;
        team.wait_for_stage(&id, "review").await.code()["check"]["output"].clone()
    };
    assert_eq!(tags_on("lap").await, "own\n");

    colleague.git(&["tag", "-am", "Second", "v2.0"]).await;
    colleague.git(&["push", "origin", "v2.0"]).await;
    desk.add_repository(&["--check", "git tag; git describe HEAD~"]).await;
    for machine in ["desk", "lap"] {
        assert_eq!(tags_on(machine).await, "own\nv2.0\nv2.0\n", "{machine}");
    }

    colleague.git(&["push", "origin", ":v2.0"]).await;
    desk.add_repository(&["--check", "git tag --list"]).await;
    assert_eq!(tags_on("desk").await, "own\n");
    assert_eq!(desk.git(&["tag"]).await.trim(), "own");
}

#[tokio::test(flavor = "multi_thread")]
async fn worker_gets_the_tags_that_its_clone_lacks() {
    let team = team_with_clones(&[]).await;
    let desk = &team.machines[DESK];
    let lap = &team.machines[LAP];
    desk.git(&["tag", "-am", "First", "v1.0"]).await;
    desk.git(&["tag", "light"]).await;
    desk.add_repository(&["--max-agents=0", "--check", "git describe; git tag"]).await;
    desk.commit("A private commit", &[("diary", "")]).await;
    desk.git(&["tag", "private"]).await;
    lap.add_repository(&[]).await;
    let found = lap.try_nexus(&["repo", "check", PROJECT, "--json"]).await.json();
    assert_eq!(found["result"]["output"], "v1.0\nlight\nv1.0\n", "{found}");
}
