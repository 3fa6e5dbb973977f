//! A fault of the worker's machine, or a flaky check, costs a task none of its tries.

use nexus_tests::repos::{write_file, write_script};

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
    let (desk, lap) = (&team.machines[DESK], &team.machines[LAP]);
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
    let (desk, outage) = (&team.machines[DESK], team.machines[DESK].home().join("outage"));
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
