//! `nexus status --follow` during a failover, and what `nexus down` says of the other machines.

use nexus_tests::command::Running;
use nexus_tests::process::{TIMEOUT, three_voters};
use nexus_tests::wait;

async fn wait_printed(program: &Running, text: &str) {
    wait::until(text, TIMEOUT, async || {
        let printed = program.stdout();
        if printed.contains(text) { Ok(()) } else { Err(printed) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn follower_sees_a_silent_machine_and_an_election() {
    let [mut desk, lap, mini] = three_voters(["desk", "lap", "mini"]).await;
    let follow = Running::start(lap.command(&["status", "--follow"]));
    wait_printed(&follow, "Healthy: 3 machines online").await;

    mini.freeze();
    wait_printed(&follow, "mini is not responding").await;
    wait_printed(&follow, "mini counts as offline, and its tasks can move").await;
    mini.thaw();

    desk.kill();
    wait_printed(&follow, "became the leader. Writes here paused for at most").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn down_names_the_machines_that_continue_and_only_those() {
    let [desk, lap, mini] = three_voters(["desk", "lap", "mini"]).await;
    let down = mini.nexus(&["down"]).await.success();
    assert!(down.stderr.contains("The cluster continues on desk and lap"), "{down}");

    drop(lap.nexus(&["down"]).await.success());
    let last = desk.nexus(&["down"]).await.success();
    assert!(!last.stderr.contains("continues"), "{last}");
}
