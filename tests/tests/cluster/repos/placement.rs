//! Tasks go to the right machine, which stays awake for them.

use nexus_tests::desktop::Desktop;
use nexus_tests::process::TIMEOUT;
use nexus_tests::repos::{Link, TeamSetup};
use nexus_tests::{skip, wait};

use super::{ADD_CART, DESK, LAP, assert_has};

#[tokio::test(flavor = "multi_thread")]
async fn stationary_machine_comes_first_unless_it_lacks_a_label() {
    // The portable machine is the older one, which would win a tie.
    let mut setup = TeamSetup::new(Link::Loopback);
    setup.nodes[DESK].settings["portable"] = true.into();
    setup.nodes[LAP].settings["portable"] = false.into();
    let team = setup.start_pair().await;
    team.create_project(&[]).await;
    team.add_repository(&["--check", "true"]).await;
    let portable = &team.machines[DESK];
    let stationary = &team.machines[LAP];
    wait::until("the labels of both", TIMEOUT, async || {
        let shown = portable.nexus(&["machine", "workers"]).await;
        if shown.matches("linux").count() == 2 { Ok(()) } else { Err(shown) }
    })
    .await;
    let machine_of = async |id: &str| team.agent.wait_for_turn(id, 1).await.machine;
    let id = team.add_task("Cart", ADD_CART, &[]).await;
    assert_eq!(machine_of(&id).await, stationary.name());
    team.land(&id).await;

    let id = team.add_task("Train", "echo 1 > model", &["--needs", "GPU"]).await;
    assert_has(team.task(&id).await.waiting(), "labels that it needs: gpu");
    assert_has(&portable.nexus(&["inbox"]).await, "Train");
    assert_has(&portable.nexus(&["machine", "labels", "gpu"]).await, "gpu");
    assert_eq!(machine_of(&id).await, portable.name());
    team.land(&id).await;

    portable.pull().await;
    portable.commit("Need a GPU", &[(".nexus.toml", "needs = ['gpu']")]).await;
    portable.git(&["push", "nexus", "main"]).await;
    wait::until("the project's labels", TIMEOUT, async || {
        let tried = stationary.try_nexus(&["repo", "check", "shop"]).await.to_string();
        if tried.contains("needs the label gpu") { Ok(()) } else { Err(tried) }
    })
    .await;
    let id = team.add_task("Tune", "echo 2 > model", &[]).await;
    assert_eq!(machine_of(&id).await, portable.name());
}

#[tokio::test(flavor = "multi_thread")]
async fn worker_keeps_gnome_awake_only_during_a_task() {
    let mut setup = TeamSetup::new(Link::Loopback);
    let Some(desktop) = Desktop::start(setup.folder()).await else {
        return skip("the inhibitor of GNOME", "dbus-daemon is missing");
    };
    setup.nodes[DESK].variables.extend(desktop.variables());
    let team = setup.start_pair().await;
    team.create_project(&[]).await;
    team.machines[DESK].add_repository(&[]).await;
    assert!(!desktop.stays_awake().await);
    team.add_task("Cart", &format!("await awake; {ADD_CART}"), &[]).await;
    for is_busy in [true, false] {
        wait::until(&format!("an inhibitor: {is_busy}"), TIMEOUT, async || {
            if desktop.stays_awake().await == is_busy { Ok(()) } else { Err("not yet") }
        })
        .await;
        team.agent.signal("awake");
    }
}
