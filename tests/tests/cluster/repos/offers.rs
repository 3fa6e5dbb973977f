//! `nexus task offer`, whose results travel as commits but are never merged.

use nexus_tests::repos::{PROJECT, write_file};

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
    for part in ["Task 1 cannot start: Outside", "task edit 2 --on desk", "has the agent qwen"] {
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
    desk.nexus(&["task", "open", &id, "--", "sh", "-c", "echo late > late.txt"]).await;
    team.land(&id).await;
    desk.wait_for_cleanup(&id).await;
    let branch = desk.git(&["branch", "--list", "--format=%(refname:short)", "abandoned/*"]).await;
    assert_eq!(desk.git(&["show", &format!("{branch}:late.txt")]).await, "late");
    assert_has(&desk.nexus(&["task", "show", &id]).await, &format!("not reviewed:\n  {branch}"));
}
