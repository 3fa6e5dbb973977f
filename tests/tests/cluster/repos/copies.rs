//! Purges, reverts, and the copies that a witness keeps.

use std::path::{Path, PathBuf};

use nexus_tests::command::Running;
use nexus_tests::process::TIMEOUT;
use nexus_tests::repos::{Machine, PROJECT, Team, write_file, write_script};
use nexus_tests::wait;

use super::{ADD_CART, DESK, LAP, MINI, assert_has, count_commits, team_with_clones};

fn entries(folder: &Path) -> Vec<PathBuf> {
    std::fs::read_dir(folder).into_iter().flatten().flatten().map(|it| it.path()).collect()
}

fn replica(machine: &Machine) -> Option<PathBuf> {
    entries(&machine.node.data().join("repos")).into_iter().find(|it| it.join("HEAD").is_file())
}

/// Waits until a machine's replica has an object, or lacks it.
async fn wait_for_object(machine: &Machine, id: &str, exists: bool) {
    let what = format!("object {id} on {}: {exists}", machine.name());
    wait::until(&what, TIMEOUT, async || {
        let Some(replica) = replica(machine) else { return Err("no replica") };
        let folder = format!("--git-dir={}", replica.display());
        let found = machine.try_git(&[&folder, "cat-file", "-e", id]).await;
        if found.status.success() == exists { Ok(()) } else { Err("not yet") }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rejected_secret_is_not_served_and_a_purge_reaches_an_offline_machine() {
    let mut team = team_with_clones(&[(".gitignore", "*.log\n")]).await;
    let desk = &team.machines[DESK];
    let lap = &team.machines[LAP];
    let hook = "#!/bin/sh\n! git grep --cached --quiet PRETEND-KEY\n";
    write_script(&desk.clone_folder().join(".git/hooks/pre-commit"), hook);
    desk.add_repository(&[]).await;
    lap.add_repository(&["--max-agents", "0"]).await;
    let sound = team.add_task("Cart", ADD_CART, &[]).await;
    team.wait_for_stage(&sound, "review").await;
    let script = "echo PRETEND-KEY > local.cfg; tool cp local.cfg notes.log; await copied";
    let id = team.add_task("Key", script, &[]).await;
    team.wait_for_checkpoint(&id, "local.cfg").await;
    let key = desk.git(&["rev-parse", "FETCH_HEAD:local.cfg"]).await;
    wait_for_object(lap, &key, true).await;
    team.agent.signal("copied");

    let task = team.wait_for_stage(&id, "escalated").await;
    assert_has(&task.0["steps"].to_string(), &format!("nexus task purge {id}"));
    assert!(!lap.try_git(&["fetch", "nexus", &format!("task/{id}")]).await.status.success());
    assert_has(&desk.try_nexus(&["task", "purge", &id]).await.stderr, "--yes");
    desk.nexus(&["task", "cancel", &id]).await;
    desk.wait_for_cleanup(&id).await;
    let aside = desk.node.data().join("coding/set-aside");
    assert_eq!(entries(&aside).len(), 1);

    team.machines[LAP].node.terminate().await;
    let purged = team.machines[DESK].nexus(&["task", "purge", &id, "--yes"]).await;
    assert_has(&purged, "nexus cannot erase");
    team.machines[LAP].node.start(&[]).await;
    for machine in &team.machines {
        wait_for_object(machine, &key, false).await;
    }
    assert!(entries(&aside).is_empty());
    team.land(&sound).await;
    let refused = team.machines[DESK].try_nexus(&["task", "purge", &sound, "--yes"]).await;
    assert!(!refused.status.success());
}

#[tokio::test(flavor = "multi_thread")]
async fn witness_passes_a_landed_task_to_a_laptop_that_reverts_it() {
    let mut team = team_with_clones(&[("prices.txt", "1\n")]).await;
    for at in [DESK, LAP] {
        team.machines[at].add_repository(&[]).await;
    }
    wait_for_object(&team.machines[MINI], "main", true).await;
    team.machines[LAP].node.terminate().await;
    let id = team.add_task("Cart", ADD_CART, &["--on", "desk"]).await;
    let early = team.machines[DESK].try_nexus(&["task", "revert", &id]).await;
    assert_has(&early.stderr, "has not landed");
    team.land(&id).await;
    wait_for_object(&team.machines[MINI], "main:cart.txt", true).await;
    team.machines[DESK].node.terminate().await;
    team.machines[LAP].node.start(&[]).await;

    let lap = &team.machines[LAP];
    let mini = &team.machines[MINI];
    wait_for_object(lap, "main:cart.txt", true).await;
    lap.nexus(&["task", "revert", &id, "--wait"]).await;
    lap.pull().await;
    assert_eq!(lap.read("cart.txt"), None);
    assert_eq!(count_commits(lap, "Revert \"Cart\"").await, 1);
    assert_has(&lap.try_nexus(&["task", "revert", &id]).await.stderr, "nothing to revert");

    mini.nexus(&["repo", "remove", PROJECT]).await;
    assert_eq!(replica(mini), None);
}

#[tokio::test(flavor = "multi_thread")]
async fn attachment_with_a_secret_is_refused_and_a_purge_deletes_the_others() {
    const VALUE: &str = "pw-4f9c1e77";
    let team = Team::with_project(&[], &[]).await;
    let desk = &team.machines[DESK];
    let set = desk.node.command(&["secret", "set", "NPM_TOKEN"]);
    let _stored = Running::with_stdin(set, VALUE.as_bytes()).wait(TIMEOUT).await.success();
    let stored = async || {
        let project = ["call", "get_project", r#"{"projectId": "doc_attachments"}"#];
        desk.node.nexus(&project).await.success().stdout
    };

    // The secret spans two of the parts in which a file is read.
    write_file(&desk.home().join("leak.log"), &format!("{}{VALUE}", "x".repeat(256 * 1024 - 4)));
    let add = ["task", "add", "Leak", "-c", "x", "--project", PROJECT, "--attach", "leak.log"];
    let refused = desk.try_nexus(&add).await;
    assert!(!refused.status.success() && refused.stderr.contains("contains a secret"), "{refused}");

    for name in ["own.log", "both.log"] {
        write_file(&desk.home().join(name), name);
    }
    let options = ["--attach", "own.log", "--attach", "both.log"];
    let first = team.add_task("Add a cart", ADD_CART, &options).await;
    let second = team.add_task("Add a till", "echo till > till.txt", &options[2..]).await;
    for id in [&first, &second] {
        team.wait_for_stage(id, "review").await;
    }
    assert!(stored().await.contains("own.log") && !stored().await.contains("leak.log"));

    let purged = desk.nexus(&["task", "purge", &first, "--yes"]).await;
    assert_has(&purged, &format!("both.log, which task {second} attaches too"));
    assert!(stored().await.contains("both.log") && !stored().await.contains("own.log"));
    desk.nexus(&["task", "purge", &second, "--yes"]).await;
    assert!(!stored().await.contains("both.log"));
}
