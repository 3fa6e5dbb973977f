//! Schedules in the tools and the Inbox.

use std::time::Duration;

use nexus_tests::api::bus::person_call;
use nexus_tests::api::{codex, refused};
use nexus_tests::call::Caller;
use nexus_tests::process::text;
use serde_json::{Value, json};

use crate::node::Node;
use crate::task_pages::sign_in;

fn pat() -> Caller {
    Caller::Other("person:pat".to_owned())
}

fn every(expression: &str) -> Value {
    json!({"title": "Tidy", "every": expression, "time_zone": "UTC"})
}

async fn act(node: &Node, action: &str, id: &str) -> Value {
    person_call(node, "board", json!({"action": action, "taskId": id})).await["task"].take()
}

async fn count(node: &Node, scheduled: bool) -> usize {
    let list = person_call(node, "board", json!({"action": "list", "scheduled": scheduled})).await;
    list["tasks"].as_array().map_or(0, Vec::len)
}

#[tokio::test(flavor = "multi_thread")]
async fn schedule_is_edited_paused_run_and_removed() {
    let node = Node::bootstrap("sole").await;
    for _ in 0..2 {
        let created = node.http().call_as(&pat(), "create_task", every("1h"), Some("once")).await;
        assert_eq!(created.unwrap()["task_id"], "1", "a retry is the same call");
    }
    let edit = json!({"action": "edit", "taskId": "1", "every": "0 9 29 2 *"});
    let message = text(&person_call(&node, "board", edit).await["message"]);
    assert_eq!(message.matches("-02-29 09:00 UTC").count(), 3, "{message}");
    assert_eq!(act(&node, "pause", "1").await["schedule"]["next"], json!([]));
    assert_eq!(act(&node, "resume", "1").await["schedule"]["paused"], false);

    let started = act(&node, "start", "1").await;
    assert_eq!([&started["id"], &started["scheduledBy"]], ["2", "1"]);
    for (action, words) in
        [("start", "one task at a time"), ("claim", "is a schedule"), ("hand_in", "is a schedule")]
    {
        let input = json!({"action": action, "taskId": "1"});
        let (_, why) = refused(&node, &pat(), "board", input).await;
        assert!(why.contains(words), "{why}");
    }
    for tool in ["update_task", "cancel_task"] {
        let mut input = json!({"taskId": "1"});
        if tool == "update_task" {
            input["title"] = "Something else".into();
        }
        let (_, why) = refused(&node, &codex("ada"), tool, input).await;
        assert!(why.contains("only a person"), "{why}");
    }
    assert_eq!(count(&node, true).await, 1);
    let removed = person_call(&node, "board", json!({"action": "cancel", "taskId": "1"})).await;
    assert_eq!(removed["message"], "Schedule 1 is removed. Its task 2 stays open.");
    assert_eq!((count(&node, true).await, count(&node, false).await), (0, 1));
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_schedule_is_refused_with_a_fix() {
    let node = Node::bootstrap("sole").await;
    person_call(&node, "create_task", every("1h")).await;
    for (input, words) in [
        (every("soon"), "use an interval such as 1h"),
        (every("30s"), "from 1m to 366d"),
        (every("mon-fri 25:00"), "mon-fri 9:00"),
        (every("* * * * * *"), "five fields"),
        (every("61 * * * *"), "invalid schedule \"61 * * * *\""),
        (every("0 9 30 2 *"), "never due"),
        (json!({"title": "a", "every": "1h", "time_zone": "Mars/Gale"}), "unknown time zone"),
        (json!({"title": "a", "time_zone": "UTC"}), "only for a schedule"),
        (json!({"title": "a", "start": true, "depends_on": ["1"]}), "is never done"),
    ] {
        let (_, why) = refused(&node, &pat(), "create_task", input).await;
        assert!(why.contains(words), "{why}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn failing_schedule_is_in_the_inbox_until_it_is_resumed() {
    let node = Node::bootstrap("sole").await;
    person_call(&node, "create_task", every("1h")).await;
    for id in ["2", "3", "4"] {
        act(&node, "start", "1").await;
        for action in ["claim", "release", "claim", "release"] {
            act(&node, action, id).await;
        }
    }
    let has_item = async || {
        let inbox = node.http().get("/api/inbox?by=person:pat").await.unwrap();
        inbox["items"].as_array().unwrap().iter().any(|item| item["link"] == "/tasks/1")
    };
    assert!(has_item().await);
    assert_eq!(act(&node, "show", "1").await["schedule"]["reason"], "failures");
    act(&node, "resume", "1").await;
    assert!(!has_item().await);
    let shown = person_call(&node, "board", json!({"action": "show", "taskId": "1"})).await;
    let steps = shown["steps"].as_array().unwrap().iter();
    let history: Vec<_> = steps.map(|it| [&it["by"]["id"], &it["did"], &it["text"]]).collect();
    let pause = [nexus_domain::chat::CLUSTER, "paused", "three of its tasks failed in a row"];
    assert_eq!(history, [pause, ["person:pat", "resumed", ""]]);
}

#[tokio::test(flavor = "multi_thread")]
async fn earlier_task_offers_no_retry_while_a_later_one_is_unfinished() {
    let node = Node::bootstrap("sole").await;
    let browser = sign_in(&node, "pat").await;
    person_call(&node, "create_task", every("1h")).await;
    act(&node, "start", "1").await;
    for action in ["claim", "release", "claim", "release"] {
        act(&node, action, "2").await;
    }
    act(&node, "start", "1").await;
    let shown = person_call(&node, "board", json!({"action": "show", "taskId": "2"})).await;
    let message = text(&shown["message"]);
    assert!(message.contains("only after task 3") && !message.contains("reassign"), "{message}");
    assert!(!shown["task"]["actions"].to_string().contains("assign"), "{shown}");
    for path in ["/", "/tasks/2"] {
        let page = browser.get(path).await.1;
        assert!(page.contains("only after task 3"), "{page}");
        assert!(!page.contains("value=\"assign\"") && !page.contains("and try again"), "{page}");
    }

    act(&node, "cancel", "3").await;
    assert!(browser.get("/").await.1.contains("value=\"assign\""));
    act(&node, "assign", "2").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn thousand_schedules_write_nothing_and_hide_no_to_do() {
    let node = Node::bootstrap("sole").await;
    person_call(&node, "create_task", json!({"title": "Buy a domain"})).await;
    for _ in 0..1_000 {
        person_call(&node, "create_task", every("1d")).await;
    }
    assert_eq!((count(&node, true).await, count(&node, false).await), (1_000, 1));
    let before = node.digest().await["now"].take();
    // Only time can show that nothing happens. This is longer than the timer's longest wait.
    tokio::time::sleep(Duration::from_secs(6)).await;
    assert_eq!(node.digest().await["now"], before);
}
