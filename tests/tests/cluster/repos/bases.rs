//! A task's base follows its branch and its dependencies, whatever happens to them.

use nexus_tests::repos::{Machine, Task, Team, write_script};

use super::{ADD_CART, DESK, MINI, assert_has, assert_no_failure, count_commits};

/// Resolves conflicts in the changelog by keeping both sides.
const KEEP_BOTH: &str = "sed -i '/^[<=>]/d' log.txt";

async fn pull_origin(colleague: &Machine) {
    colleague.git(&["pull", "--ff-only", "origin", "main"]).await;
}

async fn push(colleague: &Machine, subject: &str, file: (&str, &str)) {
    pull_origin(colleague).await;
    colleague.commit(subject, &[file]).await;
    colleague.git(&["push", "origin", "main"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn reopened_task_starts_from_the_revert_of_its_commit() {
    let team = Team::with_project(&[], &["--land", "push"]).await;
    let desk = &team.machines[DESK];
    let mini = &team.machines[MINI];
    let script = "test -e cart.txt && signal stale; echo cart > cart.txt; echo $turn > total.txt";
    let id = team.add_task("Add a cart", script, &["--on", "desk"]).await;
    team.land(&id).await;
    pull_origin(mini).await;
    mini.git(&["revert", "--no-edit", "HEAD"]).await;
    mini.git(&["push", "origin", "main"]).await;

    desk.nexus(&["task", "reopen", &id, "The total is wrong."]).await;
    let turn = team.agent.wait_for_turn(&id, 2).await;
    for part in ["earlier change was reverted", "- cart.txt\n- total.txt"] {
        assert_has(&turn.prompt, part);
    }
    assert!(team.land(&id).await.steps("conflicted").is_empty());
    assert!(!team.agent.has_signal("stale"));
    pull_origin(mini).await;
    assert_eq!(mini.read("cart.txt").unwrap(), "cart\n");
    assert_eq!(mini.read("total.txt").unwrap(), format!("{}\n", turn.number));
}

#[tokio::test(flavor = "multi_thread")]
async fn rewrite_and_failover_keep_the_message_and_leave_the_dropped_commit_out() {
    let mut team = Team::with_project(&[], &["--land", "push"]).await;
    for machine in &team.machines {
        let hook = machine.clone_folder().join(".git/hooks/commit-msg");
        write_script(&hook, "#!/bin/sh\nhead -1 \"$1\" | grep -q '^feat: '");
    }
    let mini = &team.machines[MINI];
    push(mini, "feat: leak a key", ("key.txt", "secret\n")).await;
    let script = "case $turn in
        1) touch cart.txt; answer='Commit message: feat: add a cart' ;;
        2) tool touch saved.txt; await never ;;
        *) git add --all; git commit -qm 'Save more' ;; esac";
    let id = team.add_task("Cart", script, &[]).await;
    team.wait_for_stage(&id, "review").await;
    mini.git(&["reset", "--hard", "HEAD^"]).await;
    mini.git(&["push", "--force", "origin", "main"]).await;

    team.available().nexus(&["task", "reply", &id, "Save more."]).await;
    let second = team.agent.wait_for_turn(&id, 2).await;
    assert_has(&second.prompt, "dropped or squashed, newest first:\n- feat: leak a key");
    assert!(!second.folder.join("key.txt").exists());
    team.wait_for_checkpoint(&id, "saved.txt").await;
    team.machines[Team::position(&second.machine)].lose_power();
    let task = team.land(&id).await;
    assert_no_failure(&task);
    assert!(task.steps("was refused").is_empty());

    let reader = team.available();
    pull_origin(reader).await;
    assert_eq!(reader.git(&["ls-files"]).await, "README.md\ncart.txt\nsaved.txt");
    assert_eq!(reader.git(&["log", "-2", "--format=%s"]).await, "feat: add a cart\nAdd the files");
}

#[tokio::test(flavor = "multi_thread")]
async fn task_builds_on_its_own_branch_and_asks_about_an_unknown_one() {
    let team = Team::with_project(&[("new.txt", "")], &["--land", "push"]).await;
    let desk = &team.machines[DESK];
    let mini = &team.machines[MINI];
    let id = team.add_task("Fix", "ls > seen.txt", &["--branch", "release/1"]).await;
    let asked = team.wait_for_stage(&id, "escalated").await;
    assert_has(&asked.steps("escalated")[0], "shop has no branch release/1: push it to origin");
    assert!(team.agent.turns(&id).is_empty());

    mini.git(&["push", "origin", "HEAD^:refs/heads/release/1"]).await;
    desk.nexus(&["task", "reassign", &id]).await;
    team.land(&id).await;
    pull_origin(mini).await;
    assert_eq!(mini.read("seen.txt"), None);
    mini.git(&["fetch", "origin"]).await;
    assert_eq!(mini.git(&["show", "origin/release/1:seen.txt"]).await, "README.md\nseen.txt");
}

#[tokio::test(flavor = "multi_thread")]
async fn task_on_a_red_branch_resumes_without_a_turn_once_that_is_fixed() {
    let arguments = ["--land", "push", "--check", "grep green state.txt"];
    let team = Team::with_project(&[("state.txt", "green\n")], &arguments).await;
    let mini = &team.machines[MINI];
    push(mini, "Break it", ("state.txt", "red\n")).await;
    let id = team.add_task("Add a cart", ADD_CART, &[]).await;
    team.wait_for(&id, "the hold", |task| task.code()["hold"]["kind"] == "red_base").await;

    push(mini, "Fix it", ("state.txt", "green\n")).await;
    // A new task follows origin at once, so the test need not wait for the next poll.
    team.add_task("Other", "touch other.txt", &[]).await;
    assert_no_failure(&team.land(&id).await);
    assert_eq!(team.agent.turns(&id).len(), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn stacked_chain_needs_one_round_of_approvals() {
    let team = Team::with_project(&[], &[]).await;
    let first = team.add_task("One", "echo 1 >> chain", &[]).await;
    let second = team.add_task("Two", "echo 2 >> chain", &["--after", &first, "--stack"]).await;
    let third = team.add_task("Three", "echo 3 >> chain", &["--after", &second, "--stack"]).await;
    for id in [&third, &second, &first] {
        team.approve(id).await;
    }
    for id in [&first, &second, &third] {
        team.wait_for_stage(id, "done").await;
        assert_eq!(team.agent.turns(id).len(), 1);
    }
    let desk = team.available();
    desk.pull().await;
    assert_eq!(desk.read("chain").unwrap(), "1\n2\n3\n");
    assert_eq!(desk.git(&["log", "-3", "--format=%s"]).await, "Three\nTwo\nOne");
}

#[tokio::test(flavor = "multi_thread")]
async fn review_warns_of_a_base_for_which_no_merge_waits() {
    let team = Team::with_project(&[], &["--land", "branch"]).await;
    let first = team.add_task("One", "echo 1 > one", &[]).await;
    let second = team.add_task("Two", "echo 2 > two", &["--after", &first, "--stack"]).await;
    team.wait_for_stage(&second, "review").await;
    let warnings = async || team.task(&second).await.code()["warnings"].to_string();
    assert_has(&warnings().await, "has the changes of task 1, which is not approved");
    team.approve(&first).await;
    assert_eq!(warnings().await, "null");
    team.available().add_repository(&["--land", "merge"]).await;
    let is_warned =
        |task: &Task| task.code()["warnings"].to_string().contains("stays on its branch");
    team.wait_for(&second, "a warning", is_warned).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn changelog_tasks_and_a_revert_resolve_their_conflicts_once() {
    let team = Team::with_project(&[("log.txt", "start\n")], &[]).await;
    let desk = team.available();
    let mut ids = Vec::new();
    for name in ["a", "b", "c", "d"] {
        let script = format!("if [ $turn = 1 ]; then echo {name} >> log.txt; else {KEEP_BOTH}; fi");
        let id = team.add_task(name, &script, &[]).await;
        team.wait_for_stage(&id, "review").await;
        ids.push(id);
    }
    desk.nexus(&["task", "approve", &ids[0], &ids[1], &ids[2], &ids[3]]).await;
    for id in &ids[1..] {
        team.wait_for(id, "the resolution", |task| task.steps("handed in").len() == 2).await;
    }
    for id in &ids[1..] {
        team.land(id).await;
        assert_eq!(team.agent.turns(id).len(), 2);
    }
    desk.pull().await;
    assert_eq!(desk.read("log.txt").unwrap(), "start\nd\nc\nb\na\n");
    assert_eq!(count_commits(desk, "d").await, 1);
    assert_eq!(desk.git(&["log", "--merges"]).await, "");

    // This task has a result, but neither an owner nor a session.
    team.agent.set_script("Revert task 1: a", &format!("{KEEP_BOTH}; sed -i '/^a$/d' log.txt"));
    desk.nexus(&["task", "revert", &ids[0]]).await;
    assert_has(&team.agent.wait_for_turn("5", 1).await.prompt, "These files conflict:\n- log.txt");
    assert_no_failure(&team.land("5").await);
    desk.pull().await;
    assert_eq!(desk.read("log.txt").unwrap(), "start\nd\nc\nb\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn setup_runs_again_on_a_new_base() {
    let files = [("lock", "old\n"), (".gitignore", "installed\n")];
    let team = Team::with_project(&files, &["--land=push", "--setup=cp lock installed"]).await;
    let mini = &team.machines[MINI];
    let id = team.add_task("Use it", "cat installed >> seen.txt", &["--on", "desk"]).await;
    team.wait_for_stage(&id, "review").await;
    push(mini, "Upgrade", ("lock", "new\n")).await;
    team.available().nexus(&["task", "reply", &id, "Once more."]).await;
    team.agent.wait_for_turn(&id, 2).await;
    team.land(&id).await;
    pull_origin(mini).await;
    assert_eq!(mini.read("seen.txt").unwrap(), "old\nnew\n");
}
