//! The files of a workspace, the commit that is made from it, and trouble with git or the clone.

use std::process::Command;

use nexus_tests::process::TIMEOUT;
use nexus_tests::repos::{Machine, PROJECT, Team, write_file, write_script};
use nexus_tests::{command, skip, wait};

use super::{
    ADD_CART, DESK, LAP, MINI, assert_has, assert_no_failure, count_commits, team_with_clones,
};

/// Adds the submodule `library` to the index of a clone.
async fn add_library(desk: &Machine) {
    let library = desk.home().join("library");
    write_file(&library.join("library.txt"), "submodule\n");
    desk.git_in(&library, &["init"]).await;
    desk.git_in(&library, &["add", "--all"]).await;
    desk.git_in(&library, &["commit", "-m", "Start the library"]).await;
    let url = library.to_str().unwrap();
    desk.git(&["-c", "protocol.file.allow=always", "submodule", "add", url, "library"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn agent_and_check_get_setup_included_files_and_submodules() {
    let files = [(".gitignore", ".env\nbuilt\n"), (".worktreeinclude", ".env\n")];
    let team = team_with_clones(&files).await;
    let desk = &team.machines[DESK];
    let mini = &team.machines[MINI];
    add_library(desk).await;
    desk.commit("Use the library", &[(".env", "included\n")]).await;
    let read_all = "cat built .env library/library.txt";
    team.add_repository(&["--setup", "echo setup > built", "--check", read_all]).await;

    let id = team.add_task("Read them", &format!("{read_all} > seen.txt"), &["--on", "desk"]).await;
    assert_eq!(team.land(&id).await.code()["check"]["output"], "setup\nincluded\nsubmodule\n");
    mini.pull().await;
    assert_eq!(mini.read("seen.txt").unwrap(), "setup\nincluded\nsubmodule\n");
    assert_eq!(mini.git(&["show", "--format=", "--name-only"]).await, "seen.txt");
}

#[tokio::test(flavor = "multi_thread")]
async fn change_inside_a_submodule_goes_to_a_person_and_is_kept() {
    let team = team_with_clones(&[]).await;
    let desk = &team.machines[DESK];
    add_library(desk).await;
    desk.commit("Use the library", &[]).await;
    team.add_repository(&[]).await;

    let script = "echo fixed > library/library.txt";
    let id = team.add_task("Fix the library", script, &["--on", "desk"]).await;
    let task = team.wait_for_stage(&id, "escalated").await;
    assert_has(&task.steps("escalated")[0], "library/library.txt");
    assert!(task.steps("handed in").is_empty());
    let file = desk.workspace(&id).unwrap().join("library/library.txt");
    assert_eq!(std::fs::read_to_string(file).unwrap(), "fixed\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn task_waits_without_an_agent_for_a_submodule_that_its_check_needs() {
    let team = team_with_clones(&[]).await;
    let desk = &team.machines[DESK];
    let lap = &team.machines[LAP];
    add_library(desk).await;
    desk.commit("Use the library", &[]).await;
    team.add_repository(&["--check", "cat library/library.txt"]).await;

    let id = team.add_task("Add a cart", ADD_CART, &["--on", "lap"]).await;
    let task = team.wait_for(&id, "the reason", |task| task.waiting().contains("submodule")).await;
    assert_has(task.waiting(), "git submodule update --init");
    assert!(team.agent.turns(&id).is_empty());
    lap.pull().await;
    lap.git(&["-c", "protocol.file.allow=always", "submodule", "update", "--init"]).await;
    assert_no_failure(&team.wait_for_stage(&id, "review").await);
    assert_eq!(team.agent.turns(&id).len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn commit_has_the_owners_identity_and_ssh_signature() {
    if let Err(error) = Command::new("ssh-keygen").arg("-?").output() {
        return skip("signed commits, which need ssh-keygen", error);
    }
    let team = Team::with_project(&[], &[]).await;
    let lap = &team.machines[LAP];
    let mini = &team.machines[MINI];
    let key = lap.home().join("signing-key");
    let mut generate = Command::new("ssh-keygen");
    generate.args(["-q", "-t", "ed25519", "-N", "", "-f"]).arg(&key);
    let _generated = command::run(generate).await.success();
    lap.git(&["config", "gpg.format", "ssh"]).await;
    lap.git(&["config", "user.signingKey", key.to_str().unwrap()]).await;
    lap.git(&["config", "commit.gpgSign", "true"]).await;

    let script = format!(
        "git config user.name Agent; git config commit.gpgSign false
         {ADD_CART}; git add --all; git commit --quiet -m 'Work in progress'"
    );
    let id = team.add_task("Add a cart", &script, &["--on", "lap"]).await;
    team.land(&id).await;
    let signers = mini.home().join("allowed-signers");
    let public = std::fs::read_to_string(key.with_extension("pub")).unwrap();
    write_file(&signers, &format!("lap@example.com {public}"));
    mini.git(&["config", "gpg.ssh.allowedSignersFile", signers.to_str().unwrap()]).await;
    mini.pull().await;
    let shown = mini.git(&["log", "-1", "--format=%s, %an <%ae>, %cn, %G?"]).await;
    assert_eq!(shown, "Work in progress, Owner of lap <lap@example.com>, Owner of lap, G");
    assert_eq!(count_commits(mini, "Work in progress").await, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn refusal_of_a_commit_hook_goes_back_to_the_agent() {
    let team = Team::with_project(&[], &[]).await;
    let hook = "#!/bin/sh
                git diff --cached | grep -q DEBUG || exit 0
                echo remove the debugging line >&2; exit 1\n";
    write_script(&team.machines[LAP].clone_folder().join(".git/hooks/pre-commit"), hook);
    let script = format!("{ADD_CART}; [ $turn != 1 ] || echo DEBUG >> cart.txt");
    let id = team.add_task("Add a cart", &script, &["--on", "lap"]).await;

    let task = team.land(&id).await;
    assert_eq!(task.steps("was refused").len(), 1);
    assert_has(&team.agent.turns(&id)[1].prompt, "remove the debugging line");
    let mini = &team.machines[MINI];
    mini.pull().await;
    let history = mini.git(&["log", "--patch"]).await;
    assert!(history.contains("+cart") && !history.contains("DEBUG"), "{history}");
}

#[tokio::test(flavor = "multi_thread")]
async fn held_index_locks_do_not_fail_a_task() {
    let team = Team::with_project(&[], &["--check", "test -e cart.txt"]).await;
    let owners_lock = team.machines[LAP].clone_folder().join(".git/index.lock");
    write_file(&owners_lock, "");
    let script = format!("touch $(git rev-parse --git-path index.lock); {ADD_CART}");
    let id = team.add_task("Add a cart", &script, &["--on", "lap"]).await;

    assert_no_failure(&team.land(&id).await);
    assert_eq!(team.agent.turns(&id).len(), 1);
    assert!(owners_lock.exists(), "the owner's lock stays");
}

#[tokio::test(flavor = "multi_thread")]
async fn deleted_clone_is_reported_and_its_task_continues_in_a_new_one() {
    let team = Team::with_project(&[], &[]).await;
    let lap = &team.machines[LAP];
    std::fs::remove_dir_all(lap.clone_folder()).unwrap();
    let problems = lap.repository().await["problems"].to_string();
    assert_has(&problems, "deleted or moved");
    assert_has(&problems, "nexus repo add");
    let elsewhere = team.add_task("Add a cart", ADD_CART, &["--on", "desk"]).await;
    team.land(&elsewhere).await;

    let id = team.add_task("Copy the cart", "cp cart.txt copy.txt", &["--on", "lap"]).await;
    team.wait_for(&id, "the reason", |task| task.waiting().contains("deleted or moved")).await;
    let problems = team.machines[DESK].repository().await["problems"].to_string();
    // The worker may have noticed before the task arrived.
    let retried = format!("task {id} is waiting: on lap, ");
    assert!(problems.contains(&retried) || problems.contains("worker lap cannot"), "{problems}");
    lap.git_in(lap.home(), &["clone", team.origin().to_str().unwrap(), PROJECT]).await;
    lap.add_repository(&[]).await;
    assert_no_failure(&team.land(&id).await);
    lap.pull().await;
    assert_eq!(lap.read("copy.txt").unwrap(), "cart\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn idle_worker_without_its_clone_shows_on_other_machines_until_it_is_fixed() {
    let team = Team::with_project(&[], &[]).await;
    let desk = &team.machines[DESK];
    let lap = &team.machines[LAP];
    let moved = lap.home().join("moved");
    std::fs::rename(lap.clone_folder(), &moved).unwrap();
    // Any change of a worker makes all of them inspect themselves.
    desk.add_repository(&[]).await;
    wait::until("the problem of lap", TIMEOUT, async || {
        let problems = desk.repository().await["problems"].to_string();
        if problems.contains("worker lap cannot start tasks") { Ok(()) } else { Err(problems) }
    })
    .await;

    let id = team.add_task("Add a cart", ADD_CART, &["--on", "lap"]).await;
    let task = team.task(&id).await;
    assert_eq!(task.stage(), "ready");
    assert_has(task.waiting(), "Worker lap cannot start it");
    assert_has(task.waiting(), "deleted or moved");
    std::fs::rename(&moved, lap.clone_folder()).unwrap();
    assert_no_failure(&team.land(&id).await);
    assert_eq!(desk.repository().await["problems"].to_string(), "[]");
}
