//! `nexus pause` stops a person's work on all machines, and `nexus resume` continues it.

use nexus_tests::process::{TIMEOUT, text};
use nexus_tests::repos::{Team, is_alive};
use nexus_tests::wait;

use super::{ADD_CART, DESK, MINI, assert_has, assert_no_failure};

/// Each turn but the last leaves a file without a checkpoint, and then blocks.
const ENDLESS: &str = "if [ ! -e last.txt ]; then
    echo $turn >> turns.txt
    if [ $turn = 2 ]; then touch last.txt; fi
    signal working-$turn
    await never
fi";

/// Returns the position of a machine that does not run a turn.
fn other_than(machine: &str) -> usize {
    (Team::position(machine) + 1) % 3
}

async fn wait_for_exit(pid: u32) {
    wait::until("the end of the agent", TIMEOUT, async || {
        if is_alive(pid) { Err("it runs") } else { Ok(()) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn paused_task_keeps_its_work_and_uses_no_try() {
    let team = Team::with_project(&[], &[]).await;
    let id = team.add_task("Count the turns", ENDLESS, &[]).await;
    for turn in 1..=2 {
        let running = team.agent.wait_for_turn(&id, turn).await;
        team.agent.wait_for_signal(&format!("working-{turn}")).await;
        let elsewhere = &team.machines[other_than(&running.machine)];

        let paused = elsewhere.try_nexus(&["pause"]).await.success();
        assert_has(&paused.stdout, ": 1 task");
        assert!(!paused.stderr.contains("has not confirmed"), "{paused}");
        assert!(!is_alive(running.pid), "the agent runs after the pause was confirmed");
        assert_has(team.task(&id).await.waiting(), "nexus resume");
        let inbox = elsewhere.try_nexus(&["inbox", "--list"]).await.success();
        assert_has(&inbox.stderr, "all your work is paused");
        assert_eq!(team.agent.turns(&id).len(), turn);

        assert_has(&elsewhere.nexus(&["resume"]).await, "Resumed all work");
    }

    let task = team.land(&id).await;
    assert_no_failure(&task);
    team.machines[DESK].pull().await;
    assert_eq!(team.machines[DESK].read("turns.txt").unwrap(), "1\n2\n");
    assert_has(&team.machines[DESK].nexus(&["resume"]).await, "is not paused");
}

#[tokio::test(flavor = "multi_thread")]
async fn machine_that_was_offline_starts_nothing_during_a_pause() {
    let mut team = Team::with_project(&[], &[]).await;
    team.machines[MINI].node.terminate().await;
    team.machines[DESK].nexus(&["pause"]).await;
    let id = team.add_task("Add a cart", ADD_CART, &["--on", "mini"]).await;

    team.machines[MINI].node.start(&[]).await;
    team.wait_for(&id, "the pause", |task| task.waiting().contains("nexus resume")).await;
    assert!(team.agent.turns(&id).is_empty());

    team.machines[MINI].nexus(&["resume"]).await;
    assert_eq!(team.agent.wait_for_turn(&id, 1).await.machine, "mini");
}

#[tokio::test(flavor = "multi_thread")]
async fn frozen_worker_obeys_when_it_returns() {
    let mut team = Team::with_project(&[], &[]).await;
    let id = team.add_task("Count the turns", ENDLESS, &["--on", "mini"]).await;
    let running = team.agent.wait_for_turn(&id, 1).await;
    team.agent.wait_for_signal("working-1").await;

    team.machines[MINI].freeze();
    team.machines[DESK].nexus(&["pause"]).await;
    team.machines[MINI].thaw();
    wait_for_exit(running.pid).await;
    team.wait_for(&id, "the pause", |task| task.waiting().contains("nexus resume")).await;
    assert_eq!(team.agent.turns(&id).len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn paused_meeting_stops_its_speaker_and_asks_again() {
    let team = Team::with_project(&[], &[]).await;
    let desk = &team.machines[DESK];
    desk.nexus(&["profile", "add", "critic", "--agent", "claude", "--folder", "shop"]).await;
    team.agent.set_script("meeting", "await resumed; answer='Use Redis.'");
    let start = ["meeting", "start", "Cache", "--with", "critic", "--question", "Redis?", "--json"];
    let meeting = text(&desk.try_nexus(&start).await.success().json()["meetingId"]);
    team.agent.wait_for_turn("meeting", 1).await;

    assert_has(&desk.nexus(&["pause"]).await, "1 meeting");
    wait::until("the end of the speaker's run", TIMEOUT, async || {
        let run = desk.node.http().get("/api/coding").await.unwrap()["runs"][0].take();
        if run["status"] == "stopped" && run["ended_at"].is_number() { Ok(()) } else { Err(run) }
    })
    .await;
    assert_has(&desk.nexus(&["meeting", "show", &meeting]).await, "nexus resume");

    assert_has(&desk.nexus(&["meeting", "list"]).await, "paused");

    team.agent.signal("resumed");
    desk.nexus(&["resume"]).await;
    wait::until("the position", TIMEOUT, async || {
        let shown = desk.nexus(&["meeting", "show", &meeting]).await;
        if shown.contains("Use Redis.") { Ok(()) } else { Err(shown) }
    })
    .await;
}
