//! `nexus task offer`, whose results travel as commits but are never merged.

use nexus_tests::command::Running;
use nexus_tests::process::TIMEOUT;
use nexus_tests::repos::{PROJECT, write_file};
use nexus_tests::wait;

use super::{ADD_CART, DESK, LAP, MINI, assert_has, assert_no_failure, team_with_clones};

#[tokio::test(flavor = "multi_thread")]
async fn large_result_reaches_a_dependent_task_and_a_reviewer_elsewhere() {
    let team = team_with_clones(&[]).await;
    let [desk, lap, mini] = [DESK, LAP, MINI].map(|at| &team.machines[at]);
    let start = desk.git(&["rev-parse", "HEAD"]).await;
    for machine in [desk, lap] {
        machine.nexus(&["task", "offer", PROJECT]).await;
    }
    let first = team.add_task("Lock versions", "seq 40000 > big.lock", &["--on", "desk"]).await;
    let arguments = ["--on", "lap", "--after", &first];
    let second = team.add_task("Read the lock", "tail -n 1 big.lock > last.txt", &arguments).await;

    // The reviewer's machine offers nothing, so it has no copy of the repository.
    for id in [&first, &second] {
        team.wait_for_stage(id, "review").await;
        let patch = mini.home().join("task.patch");
        write_file(&patch, &mini.nexus(&["task", "show", id, "--diff"]).await);
        mini.git(&["apply", patch.to_str().unwrap()]).await;
        team.land(id).await;
    }
    assert!(mini.read("big.lock").unwrap().len() > 200_000);
    assert_eq!(mini.read("last.txt").unwrap(), "40000\n");
    let commit = team.task(&first).await.commit();
    assert_has(&desk.git(&["branch", "--points-at", &commit]).await, "nexus/task-");
    for machine in [desk, lap] {
        assert_eq!(machine.git(&["rev-parse", "main"]).await, start);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn held_index_lock_only_delays_the_task_of_an_offer() {
    let team = team_with_clones(&[]).await;
    let lap = &team.machines[LAP];
    lap.nexus(&["task", "offer", PROJECT]).await;
    let id = team.add_task("Add a cart", &format!("{ADD_CART}; await locked"), &[]).await;
    let worktree = team.agent.wait_for_turn(&id, 1).await.folder;
    let lock = lap.git_in(&worktree, &["rev-parse", "--git-path", "index.lock"]).await;
    let lock = worktree.join(lock);
    write_file(&lock, "");
    team.agent.signal("locked");

    team.wait_for(&id, "the reason", |task| task.waiting().contains("lock")).await;
    std::fs::remove_file(lock).unwrap();
    assert_no_failure(&team.wait_for_stage(&id, "review").await);
    assert_has(&lap.node.log(), "blocked: on lap, ");
    assert_eq!(team.agent.turns(&id).len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn result_that_cannot_leave_a_shallow_clone_is_reported_on_both_tasks() {
    let team = team_with_clones(&[]).await;
    let [desk, lap] = [DESK, LAP].map(|at| &team.machines[at]);
    desk.git(&["fetch", "--depth=1", "origin"]).await;
    for machine in [desk, lap] {
        machine.nexus(&["task", "offer", PROJECT]).await;
    }
    let first = team.add_task("Lock versions", "seq 40000 > big.lock", &["--on", "desk"]).await;
    let second = team.add_task("Add a cart", ADD_CART, &["--on", "lap", "--after", &first]).await;
    team.wait_for_stage(&first, "review").await;
    let opened = desk.try_nexus(&["task", "open", &first, "--", "sh", "-c", "ls"]).await.success();
    assert_has(&opened.stdout, "big.lock");
    assert_has(&opened.stderr, "with the agent's next result");
    assert_has(&team.land(&first).await.0.to_string(), "neither the diff nor the commit");

    let note = format!("builds on task {first} (Lock versions), whose changes could not be");
    assert_has(&team.wait_for_stage(&second, "review").await.0.to_string(), &note);
    assert_has(&team.agent.turns(&second)[0].prompt, &note);
    assert_has(
        &desk.git(&["log", "--all", "--format=%s", "--", "big.lock"]).await,
        "Lock versions",
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn attachment_reaches_the_task_of_an_offer_and_is_not_committed() {
    let team = team_with_clones(&[]).await;
    let desk = &team.machines[DESK];
    desk.nexus(&["task", "offer", PROJECT]).await;
    write_file(&desk.home().join("notes.txt"), "Round down.");
    let script = "cp .attachments-*/*notes.txt copy.txt; git add -A";
    let id = team.add_task("Use it", script, &["--attach", "notes.txt"]).await;
    assert_has(&team.agent.wait_for_turn(&id, 1).await.prompt, "/.attachments-");
    let evidence = &team.wait_for_stage(&id, "review").await.0["evidence"];
    assert_eq!(evidence["files"], serde_json::json!(["copy.txt"]));
    assert_has(&evidence["diff"].to_string(), "Round down.");
}

#[tokio::test(flavor = "multi_thread")]
async fn task_gets_the_project_of_its_offered_clone_and_names_abandoned_work() {
    let team = team_with_clones(&[]).await;
    let desk = &team.machines[DESK];
    desk.git(&["clone", ".", "../till"]).await;
    for folder in [PROJECT, "till"] {
        desk.nexus(&["task", "offer", folder]).await;
    }
    let outside = desk.nexus(&["task", "add", "Outside", "--start"]).await;
    assert_has(&outside, "several (shop, till). Run `nexus task edit 1 --project NAME`");
    desk.nexus(&["task", "add", "Typo", "--start", "--project", PROJECT, "--on", "deks"]).await;
    desk.nexus(&["task", "add", "Other", "--start", "--project", PROJECT, "--agent", "qwen"]).await;
    let inbox = desk.nexus(&["inbox"]).await;
    for part in ["Outside (task 1, cannot start)", "task edit 2 --on desk", "has the agent qwen"] {
        assert_has(&inbox, part);
    }
    let mut add = desk.command(&["task", "add", "Inside", "--start", "--high-risk", "--json"]);
    add.current_dir(desk.clone_folder());
    let inside = nexus_tests::command::run(add).await.success().json();
    assert_eq!(inside["task"]["board"]["project"], PROJECT);
    let mut plan = desk.command(&["task", "add", "Coupons", "--plan"]);
    plan.current_dir(desk.clone_folder());
    assert_has(&nexus_tests::command::run(plan).await.stderr, "--plan needs an added repository");

    let id = team.add_task("Add a cart", ADD_CART, &[]).await;
    team.wait_for_stage(&id, "review").await;
    write_file(&team.agent.turns(&id)[0].folder.join("late.txt"), "late");
    team.land(&id).await;
    desk.wait_for_cleanup(&id).await;
    let branch = desk.git(&["branch", "--list", "--format=%(refname:short)", "abandoned/*"]).await;
    assert_eq!(desk.git(&["show", &format!("{branch}:late.txt")]).await, "late");
    assert_has(&desk.nexus(&["task", "show", &id]).await, &format!("not reviewed:\n  {branch}"));
    team.wait_for(&id, "its branch", |task| task.code()["rescued"][0] == branch).await;
    let elsewhere = &team.machines[MINI];
    let step = format!("on desk, as {branch}");
    wait::until("the branch in the history", TIMEOUT, async || {
        let shown = elsewhere.nexus(&["task", "show", &id]).await;
        if shown.contains(&step) { Ok(()) } else { Err(shown) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn edits_and_prompts_in_a_worktree_are_submitted_and_a_shell_delays_its_removal() {
    let team = team_with_clones(&[]).await;
    let desk = &team.machines[DESK];
    desk.nexus(&["task", "offer", PROJECT]).await;
    let id = team.add_task("Count", "touch $turn.txt", &[]).await;
    let submission = async |count: usize| {
        team.wait_for(&id, "a submission", |task| task.steps("handed in").len() == count).await
    };
    submission(1).await;
    desk.nexus(&["task", "open", &id, "--", "sh", "-c", "touch by-hand.txt"]).await;
    let second = submission(2).await;
    assert_eq!(second.0["evidence"]["files"], serde_json::json!(["1.txt", "by-hand.txt"]));
    assert_has(&second.0["steps"].to_string(), "@desk changed files");
    assert_eq!(team.agent.turns(&id).len(), 1);

    let prompt = format!("Task {id}: Count\n");
    let _session =
        Running::with_stdin(desk.command(&["task", "open", &id, "--session"]), prompt.as_bytes());
    assert_has(&submission(3).await.0["evidence"]["files"].to_string(), "2.txt");

    let worktree = desk.workspace(&id).unwrap();
    let home = desk.home();
    let script = "touch ~/opened; until test -e ~/done; do sleep 0.1; done; touch last.txt";
    let shell = Running::start(desk.command(&["task", "open", &id, "--", "sh", "-c", script]));
    wait::file(&home.join("opened"), TIMEOUT).await;
    team.land(&id).await;
    // This worker removes the folders of finished tasks in one pass.
    let other = team.add_task("Add a cart", ADD_CART, &[]).await;
    team.land(&other).await;
    desk.wait_for_cleanup(&other).await;
    write_file(&home.join("done"), "");
    assert_has(&shell.wait(TIMEOUT).await.success().stderr, "They go to a branch abandoned/");
    wait::until("the removal of the task's folder", TIMEOUT, async || {
        if worktree.parent().unwrap().exists() { Err("it exists") } else { Ok(()) }
    })
    .await;
    assert_has(&desk.git(&["log", "--branches=abandoned", "--name-only"]).await, "last.txt");
}
