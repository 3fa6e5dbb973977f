//! Schedules on machines that crash, and that are turned off for a night.

use jiff::Timestamp;
use nexus_tests::api::bus::person_call;
use nexus_tests::process::{Node, Setup, TIMEOUT, converge, start_voters, text};
use nexus_tests::webhook::Webhook;
use nexus_tests::{command, skip, wait};
use serde_json::{Value, json};

const MINUTE_MILLIS: i64 = 60_000;

fn set_clocks_ahead(nodes: &[Node], minutes: i64) {
    let millis = (minutes * MINUTE_MILLIS).to_string();
    for node in nodes {
        std::fs::write(node.data().join("clock-ahead"), &millis).unwrap();
    }
}

fn millis(time: &Value) -> i64 {
    text(time).parse::<Timestamp>().unwrap().as_millisecond()
}

async fn task(node: &Node, id: &str) -> Value {
    person_call(node, "get_task", json!({"taskId": id})).await
}

/// Waits for a task of the schedule and cancels it. Returns the schedule's next time.
async fn cancel_occurrence(node: &Node, id: &str) -> i64 {
    wait::until("the schedule's task", TIMEOUT, async || {
        let found = task(node, "1").await;
        let is_there = found["schedule"]["lastTask"] == id && found["stale"] != true;
        is_there.then_some(()).ok_or(found)
    })
    .await;
    let cancelled = node.nexus(&["task", "cancel", id]).await.success().stdout;
    assert_eq!(cancelled, format!("Task {id} is cancelled.\n"));
    millis(&task(node, "1").await["schedule"]["next"][0])
}

/// Starts three voters whose clocks can be set, and adds an hourly schedule. Also returns its first
/// time. `None` if the test is skipped.
async fn start_with_schedule(timing: &str) -> Option<([Node; 3], i64)> {
    let binary = command::conformance_binary();
    let binary = Some(binary.map_err(|why| skip("a clock that can be set forward", why)).ok()?);
    let node = |name: &str| {
        let settings = json!({"timing": timing, "rateLimit": 0});
        Node::with(name, Setup { binary: binary.clone(), settings, ..Setup::default() })
    };
    let nodes = start_voters(["one", "two", "three"].map(node)).await;
    let add = ["task", "add", "Tidy", "--every", "1h", "--time-zone", "UTC"];
    let added = nodes[1].nexus(&add).await.success().stdout;
    assert!(added.starts_with("Task 1 is a schedule: 1h (UTC). Next: "), "{added}");
    assert_eq!(added.matches("UTC").count(), 4, "{added}");
    let first = millis(&task(&nodes[1], "1").await["schedule"]["next"][0]);
    Some((nodes, first))
}

#[tokio::test(flavor = "multi_thread")]
async fn schedule_fires_once_across_a_leader_change_and_a_night_off() {
    let Some((mut nodes, first)) = start_with_schedule("wired").await else { return };
    let hours_later = |hours: i64| first + hours * 60 * MINUTE_MILLIS;

    set_clocks_ahead(&nodes, 61);
    nodes[0].kill();
    assert_eq!(cancel_occurrence(&nodes[1], "2").await, hours_later(1));

    nodes[1].kill();
    nodes[2].kill();
    set_clocks_ahead(&nodes, 12 * 60 + 30);
    for node in &mut nodes {
        node.launch(&[]);
    }
    for node in &mut nodes {
        node.ready().await;
    }
    assert_eq!(cancel_occurrence(&nodes[1], "3").await, hours_later(12));
    assert!(millis(&task(&nodes[1], "3").await["created_at"]) > hours_later(11));

    let paused = nodes[1].nexus(&["task", "pause", "1"]).await.success().stdout;
    assert_eq!(paused, "Task 1 is a schedule: 1h (UTC). It is paused.\n");
    let listed = nodes[1].nexus(&["task", "list", "--scheduled"]).await.success().stdout;
    assert!(listed.contains("Tidy") && listed.contains("paused"), "{listed}");
    let all = person_call(&nodes[1], "list_tasks", json!({})).await;
    assert_eq!(all["tasks"].as_array().unwrap().len(), 3, "{all}");
}

#[tokio::test(flavor = "multi_thread")]
async fn corrected_clocks_cause_no_second_catch_up_and_a_missed_time_is_notified() {
    // The third machine must not lead. To it, the twelve hours have really passed, in a sleep.
    let Some((nodes, first)) = start_with_schedule("relaxed").await else { return };
    let hours_later = |hours: i64| first + hours * 60 * MINUTE_MILLIS;
    // A shift looks like a sleep, which the leader adds to the clocks that it last saw. So the
    // shift to the due time is small.
    set_clocks_ahead(&nodes, 59);
    set_clocks_ahead(&nodes[2..], 12 * 60 + 10);
    wait::until("the leader knows the third clock", TIMEOUT, async || {
        let status = nodes[0].status().await;
        let mut members = status["members"].as_array().unwrap().iter();
        let is_known =
            members.any(|it| it["clockAheadMillis"].as_i64() > Some(600 * MINUTE_MILLIS));
        is_known.then_some(()).ok_or(status.clone())
    })
    .await;
    set_clocks_ahead(&nodes[..2], 61);
    assert_eq!(cancel_occurrence(&nodes[1], "2").await, hours_later(1));

    set_clocks_ahead(&nodes, 12 * 60 + 30);
    let schedule = wait::until("the skipped times", TIMEOUT, async || {
        let schedule = task(&nodes[1], "1").await["schedule"].take();
        let has_moved =
            schedule["next"][0].is_null() || millis(&schedule["next"][0]) > hours_later(1);
        has_moved.then(|| schedule.clone()).ok_or(schedule)
    })
    .await;
    assert_eq!(schedule["lastTask"], "2");
    assert_eq!(millis(&schedule["next"][0]), hours_later(12));

    // No worker takes this task, and no entry reports the time that the schedule then misses.
    let webhook = Webhook::start(&[]).await;
    let target = json!({"by": "person:pat", "url": webhook.url.as_str()});
    nodes[1].http().post("/api/notifications", &target).await.unwrap();
    person_call(&nodes[1], "board", json!({"action": "start", "taskId": "1"})).await;
    assert_eq!(webhook.wait_for(1).await[0].json()["title"], "A task needs a person");
    set_clocks_ahead(&nodes, 13 * 60 + 30);
    let sent = webhook.wait_for(2).await[1].json();
    assert!(text(&sent["link"]).ends_with("/tasks/1"), "{sent}");
    assert_eq!(sent["title"], "A schedule creates no tasks");
}

#[tokio::test(flavor = "multi_thread")]
async fn fork_runs_no_schedule_until_it_gives_up_the_other_machine() {
    let binary = command::conformance_binary();
    let Ok(binary) = binary.map_err(|why| skip("a clock that can be set forward", why)) else {
        return;
    };
    let node =
        |name: &str| Node::with(name, Setup { binary: Some(binary.clone()), ..Setup::default() });
    let mut nodes = ["one", "two"].map(node);
    let [one, two] = &mut nodes;
    one.start(&[]).await;
    // A colleague's recovery does not block this machine's writes.
    two.join_as_colleague(one, &["--voter"]).await;
    drop(one.nexus(&["task", "add", "Tidy", "--every", "1h"]).await.success());
    converge(&[one, two], TIMEOUT).await;

    one.kill();
    two.terminate().await;
    drop(two.nexus(&["recover", "--yes"]).await.success());
    two.start(&[]).await;
    one.start(&["--seed", &text(&two.invite(&[]).await["addresses"][0])]).await;
    wait::until("the fork's headline", TIMEOUT, async || {
        let shown = one.nexus(&["status"]).await.stdout;
        shown.contains("Schedules do not run").then_some(()).ok_or(shown)
    })
    .await;

    set_clocks_ahead(&nodes, 61);
    let [one, two] = &nodes;
    cancel_occurrence(two, "2").await;
    assert_eq!(task(one, "1").await["schedule"]["lastTask"], Value::Null);

    drop(one.nexus(&["node", "remove", "two", "--lost"]).await.success());
    cancel_occurrence(one, "2").await;
}
