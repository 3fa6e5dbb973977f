//! Review and the merge queue, while all machines work.

use nexus_tests::process::{TIMEOUT, text};
use nexus_tests::repos::{NAMES, Team};
use nexus_tests::wait;
use nexus_tests::web::Session;
use serde_json::json;

use super::trap::Trap;
use super::{ADD_CART, DESK, MINI, assert_has, count_commits, head, team_with_clones};

/// Changes the head's files, so that the queue cannot reuse the check of a task in review.
async fn move_head(team: &Team) {
    team.machines[MINI].commit("Rename the shop", &[("README.md", "# Store\n")]).await;
    team.machines[MINI].git(&["push", "nexus", "main"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn approved_task_lands_and_every_machine_pulls_it() {
    let team = Team::with_project(&[], &["--check", "cat cart.txt"]).await;
    let desk = &team.machines[DESK];
    let mini = &team.machines[MINI];
    let start = head(&team).await;
    let id = team.add_task("Add a cart", ADD_CART, &["--on", "lap"]).await;

    let task = team.wait_for_stage(&id, "review").await;
    let commit = task.commit();
    let check = &task.code()["check"];
    assert_eq!((&check["passed"], &check["output"]), (&json!(true), &json!("cart\n")));
    assert_eq!((&check["commit"], &task.code()["base"]), (&json!(commit), &json!(start)));
    assert_eq!(mini.fetch(&format!("task/{id}")).await, commit);
    assert_eq!(mini.fetch("main").await, start, "nothing lands before the approval");
    let shown = mini.nexus(&["task", "show", &id]).await;
    for part in ["Check (run by nexus):", "The agent's summary:", "+cart"] {
        assert_has(&shown, part);
    }

    mini.nexus(&["task", "approve", &id, "--commit", &commit, "--wait"]).await;
    assert_eq!(team.task(&id).await.code()["landed"], commit);
    for machine in &team.machines {
        assert_eq!(machine.git(&["rev-parse", "HEAD"]).await, start, "the clone is untouched");
        assert_eq!(machine.git(&["status", "--porcelain"]).await, "");
        assert_eq!(machine.pull().await, commit);
        assert_eq!(machine.read("cart.txt").unwrap(), "cart\n");
    }
    assert_eq!(desk.git_in(&team.origin(), &["rev-parse", "main"]).await, start);
    let workspace = team.agent.turns(&id).remove(0).folder;
    wait::until("the removal of the workspace", TIMEOUT, async || {
        if workspace.exists() { Err("it exists") } else { Ok(()) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn conflict_goes_back_to_the_agent_and_then_lands() {
    let team = Team::with_project(&[("list.txt", "start\n")], &[]).await;
    let first = team.add_task("List apples", "echo apples >> list.txt", &["--on", "desk"]).await;
    let script = r"if [ $turn = 1 ]; then echo pears >> list.txt
                   else sed -i '/^[<=>]\{7\}/d' list.txt; fi";
    let second = team.add_task("List pears", script, &["--on", "lap"]).await;
    team.wait_for_stage(&second, "review").await;
    let landed = text(&team.land(&first).await.code()["landed"]);

    let mini = &team.machines[MINI];
    let returned = mini.try_nexus(&["task", "approve", &second, "--wait"]).await;
    assert_eq!(returned.code(), 1, "{returned}");
    assert_has(&returned.stderr, "list.txt");
    let again = team.agent.wait_for_turn(&second, 2).await;
    assert_eq!(again.number, 2, "the same session resolves the conflict");
    assert_has(&again.prompt, "- list.txt");
    assert_eq!(team.wait_for_stage(&second, "review").await.code()["base"], landed);
    assert_has(&mini.nexus(&["task", "show", &second, "--diff"]).await, "\n apples\n");

    assert_eq!(team.land(&second).await.steps("conflicted").len(), 1);
    mini.pull().await;
    assert_eq!(mini.read("list.txt").unwrap(), "start\npears\napples\n");
    assert_eq!(count_commits(mini, "List pears").await, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn tasks_that_pass_alone_but_fail_together_do_not_both_land() {
    let team = Team::with_project(&[], &["--check", "! test -e one -a -e other"]).await;
    let first = team.add_task("Add one", "touch one", &[]).await;
    let script = "if [ -e one ]; then mv other compatible; else touch other; fi";
    let second = team.add_task("Add another", script, &[]).await;
    team.wait_for_stage(&second, "review").await;
    let landed = text(&team.land(&first).await.code()["landed"]);

    team.approve(&second).await;
    assert_has(&team.agent.wait_for_turn(&second, 2).await.prompt, "after a merge with main");
    assert_eq!(head(&team).await, landed);
    team.land(&second).await;
    let mini = &team.machines[MINI];
    mini.pull().await;
    assert_eq!(mini.git(&["ls-files"]).await, "README.md\ncompatible\none");
}

#[tokio::test(flavor = "multi_thread")]
async fn chain_across_machines_builds_on_each_result() {
    let team = Team::with_project(&[], &[]).await;
    let script = "[ -e big.bin ] || head -c 5000000 /dev/urandom > big.bin
                  echo $machine $(cksum < big.bin) >> chain.txt";
    let mut ids: Vec<String> = Vec::new();
    for name in NAMES {
        let mut arguments = vec!["--on", name];
        if let Some(previous) = ids.last() {
            arguments.extend(["--after", previous.as_str()]);
        }
        let id = team.add_task(&format!("Continue on {name}"), script, &arguments).await;
        ids.push(id);
    }
    assert_has(team.task(&ids[1]).await.waiting(), &format!("waits for task {}", ids[0]));
    for id in &ids {
        team.land(id).await;
    }

    let desk = &team.machines[DESK];
    desk.pull().await;
    let chain = desk.read("chain.txt").unwrap();
    let checksum = chain.lines().next().unwrap().strip_prefix("desk ").unwrap();
    assert_has(checksum, " 5000000");
    assert_eq!(chain, NAMES.map(|name| format!("{name} {checksum}\n")).concat());
    for name in NAMES {
        assert_eq!(count_commits(desk, &format!("Continue on {name}")).await, 1);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn cancelled_task_never_lands() {
    let team = team_with_clones(&[]).await;
    let check = Trap::new(&team, "check");
    team.add_repository(&["--check", &check.command()]).await;
    let mut ids = Vec::new();
    for name in ["checked", "queued", "kept"] {
        ids.push(team.add_task(name, &format!("touch {name}"), &[]).await);
    }
    for id in &ids {
        team.wait_for_stage(id, "review").await;
    }
    move_head(&team).await;
    check.arm();
    for id in &ids {
        team.approve(id).await;
    }
    check.caught().await;
    let mini = &team.machines[MINI];
    assert_eq!(mini.repository().await["queue"], json!(ids), "first in, first out");

    mini.nexus(&["task", "cancel", &ids[1], "not needed"]).await;
    mini.nexus(&["task", "cancel", &ids[0], "not needed"]).await;
    check.release();
    team.wait_for_stage(&ids[2], "done").await;
    mini.pull().await;
    assert_eq!(mini.git(&["ls-files"]).await, "README.md\nkept");
    for id in &ids[..2] {
        assert!(team.wait_for_stage(id, "cancelled").await.steps("landed").is_empty());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn board_and_review_show_the_position_in_the_merge_queue() {
    let team = team_with_clones(&[]).await;
    let check = Trap::new(&team, "check");
    team.add_repository(&["--check", &check.command()]).await;
    let older = team.add_task("Add one", "touch one", &[]).await;
    let newer = team.add_task("Add another", "touch other", &[]).await;
    // The order of the approvals counts, not that of the tasks.
    let queue = [newer, older];
    for id in &queue {
        team.wait_for_stage(id, "review").await;
    }
    move_head(&team).await;
    check.arm();
    for id in &queue {
        team.approve(id).await;
    }
    check.caught().await;

    let link = team.available().try_nexus(&["open", "--json"]).await.success().json();
    let session = Session::sign_in(&text(&link["url"])).await;
    let review = async |id: &str| session.get(&format!("/tasks/{id}/review?submission=1")).await.1;
    let board = session.get("/tasks").await.1;
    for (id, position) in queue.iter().zip([1, 2]) {
        let (_, rest) = board.split_once(&format!("id=\"task-{id}\"")).unwrap();
        let (card, _) = rest.split_once("</li>").unwrap();
        assert_has(card, &format!("No. {position} in the queue"));
        let sentence = format!("Queued to merge into main, at position {position}.");
        assert_has(&review(id).await, &sentence);
    }

    check.release();
    for id in &queue {
        team.wait_for_stage(id, "done").await;
        assert_has(&review(id).await, "Merged into main");
    }
    let board = session.get("/tasks").await.1;
    assert!(!board.contains("in the queue"), "{board}");
}

#[tokio::test(flavor = "multi_thread")]
async fn line_comments_reach_the_agent_and_only_the_new_commit_lands() {
    let team = Team::with_project(&[], &[]).await;
    let id = team.add_task("Add a cart", "echo line $turn >> cart.txt", &["--on", "lap"]).await;
    let first = team.wait_for_stage(&id, "review").await.commit();
    let mini = &team.machines[MINI];
    mini.nexus(&["task", "comment", &id, "too short", "--file", "cart.txt", "--line", "1"]).await;
    mini.nexus(&["task", "request-changes", &id, "see my comment"]).await;

    let again = team.agent.wait_for_turn(&id, 2).await;
    assert_has(&again.prompt, "anna on cart.txt:1: too short");
    assert_has(&again.prompt, "Changes requested: see my comment");
    team.wait_for_stage(&id, "review").await;
    let outdated = mini.try_nexus(&["task", "approve", &id, "--commit", &first]).await;
    assert!(!outdated.status.success(), "{outdated}");
    let second = team.land(&id).await.commit();
    assert_eq!(mini.pull().await, second);
    assert_eq!(mini.read("cart.txt").unwrap(), "line 1\nline 2\n");
    assert_eq!(count_commits(mini, "Add a cart").await, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn running_tasks_that_changed_the_same_file_are_flagged() {
    let team = Team::with_project(&[("list.txt", "start\n")], &[]).await;
    let mut ids = Vec::new();
    for (name, files) in [("one", "list.txt one"), ("two", "list.txt two"), ("three", "three")] {
        let script = format!("tool sh -c 'echo {name} | tee -a {files}'; await never");
        ids.push(team.add_task(name, &script, &[]).await);
    }
    team.wait_for_checkpoint(&ids[2], "three").await;
    for (id, other) in [(&ids[0], &ids[1]), (&ids[1], &ids[0])] {
        let expected = json!([{"task": other, "files": ["list.txt"]}]);
        team.wait_for(id, "an overlap", |task| task.code()["overlaps"] == expected).await;
    }
    assert!(team.task(&ids[2]).await.code()["overlaps"].is_null());

    let mini = &team.machines[MINI];
    let shown = mini.nexus(&["task", "show", &ids[0]]).await;
    assert_has(&shown, &format!("Task {} also changed list.txt", ids[1]));
    mini.nexus(&["task", "cancel", &ids[1], "not needed"]).await;
    team.wait_for(&ids[0], "no overlap", |task| task.code()["overlaps"].is_null()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn model_of_a_task_reaches_its_agent_in_every_turn() {
    let team = Team::with_project(&[], &[]).await;
    let mini = &team.machines[MINI];
    let script = "echo $model >> models.txt";
    let id = team.add_task("Note the model", script, &["--on", "lap", "--model", "haiku"]).await;
    team.wait_for_stage(&id, "review").await;
    mini.nexus(&["task", "request-changes", &id, "note it again"]).await;
    assert_eq!(team.agent.wait_for_turn(&id, 2).await.number, 2, "the session is resumed");
    team.land(&id).await;

    let next = team.add_task("Note the default", script, &["--on", "lap"]).await;
    team.land(&next).await;
    mini.pull().await;
    assert_eq!(mini.read("models.txt").unwrap(), "haiku\nhaiku\nscripted\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn merged_work_reaches_every_clone_without_a_fetch() {
    let team = Team::with_project(&[], &[]).await;
    let before = team.machines[DESK].git(&["rev-parse", "HEAD"]).await;
    let id = team.add_task("Add a cart", ADD_CART, &[]).await;
    let merged = team.land(&id).await.commit();

    for machine in &team.machines {
        wait::until("the merge in the clone", TIMEOUT, async || {
            let tip = machine.try_git(&["rev-parse", "nexus/main"]).await.stdout;
            if tip.trim() == merged { Ok(()) } else { Err(tip) }
        })
        .await;
        assert_eq!(machine.git(&["show", "nexus/main:cart.txt"]).await, "cart");
        assert_eq!(machine.git(&["rev-parse", "HEAD"]).await, before, "the user's branch moved");
    }
}
