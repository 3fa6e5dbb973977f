//! Gates, mentions, focus, closing and votes.

use futures::future::join_all;
use nexus_tests::process::three_voters;
use serde_json::json;

use crate::team::{Agent, anna, assert_has, desk};

#[tokio::test(flavor = "multi_thread")]
async fn fifty_agents_on_three_nodes_get_six_turns_after_a_person() {
    let nodes = three_voters(["desk", "lap", "box"]).await;
    let names: Vec<String> = (0..50).map(|number| format!("agent{number}")).collect();
    let all: Vec<_> =
        names.iter().zip(nodes.iter().cycle()).map(|(name, at)| Agent(at, name)).collect();
    join_all(all.iter().map(|agent| agent.join(true))).await;
    // Of two concurrent messages, the second is held because the first is unread.
    let (one, other) = tokio::join!(all[0].say("tabs"), all[1].say("blanks"));
    assert_ne!(one.is_ok(), other.is_ok());
    assert_has(&one.and(other).unwrap_err(), "not posted (unread messages)");
    for round in 0..2 {
        anna(&nodes[2], &["chat", "--room", "dev", "what do you think?"]).await;
        let mut passed = 0;
        for attempt in 0..10 {
            let speaks = async |agent: &Agent<'_>| {
                let words = format!("{} {round} {attempt}", agent.1);
                let args = json!({"meetingId": "dev", "message": words, "human": true});
                agent.try_call("send_message", args).await
            };
            passed += join_all(all.iter().map(speaks)).await.iter().flatten().count();
        }
        assert!((1..=6).contains(&passed), "{passed}");
    }
    let http = nodes[1].http();
    let metrics = http.client().get(format!("{}/metrics", http.url())).bearer_auth(http.token());
    let metrics = metrics.send().await.unwrap().text().await.unwrap();
    assert_has(&metrics, "nexus_team_total{what=\"held_rate\"} 0");
    assert!(metrics.contains("held_cap") && !metrics.contains("held_cap\"} 0"), "{metrics}");
}

#[tokio::test(flavor = "multi_thread")]
async fn held_message_shows_unread_ones_and_passes_on_retry() {
    let node = desk().await;
    let one = Agent::start(&node, "one").await;
    one.join(false).await;
    anna(&node, &["chat", "--room", "dev", "tabs\nor blanks?"]).await;
    assert_eq!(one.hook_text("Stop").await, "null", "a room wakes nobody who did not ask for it");
    assert_has(&one.say("tabs").await.unwrap_err(), "#1 anna: tabs or blanks?");
    one.say("tabs").await.unwrap();
    assert_has(&one.say(" tabs\r\n").await.unwrap_err(), "not posted (duplicate)");
    let off = json!({"action": "gates_off", "name": "dev"});
    assert_has(&one.try_call("room", off).await.unwrap_err(), "only a person");
    // The global chat has no gates until a person turns them on.
    for _ in 0..2 {
        one.call("send_message", json!({"message": "again"})).await;
    }
    anna(&node, &["room", "rate-limit", "on"]).await;
    assert_has(
        &one.try_call("send_message", json!({"message": "again"})).await.unwrap_err(),
        "was not posted",
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn busy_agent_gets_only_mentions_until_it_submits() {
    let node = desk().await;
    let one = Agent::start(&node, "one").await;
    one.join(true).await;
    anna(&node, &["task", "add", "Mend the lid", "-c", "it shuts", "--assignee", "one"]).await;
    assert_has(&one.hook_text("Stop").await, "Task 1 is assigned to you: Mend the lid");
    anna(&node, &["chat", "--room", "dev", "lunch is here"]).await;
    assert_eq!(one.hook_text("PostToolUse").await, "null");
    let said = anna(&node, &["chat", "--room", "dev", "mind the hinge, @One. And @tow"]).await;
    assert_has(&said, "room dev. The name @tow is unknown,");
    assert_has(&one.hook_text("Stop").await, "anna mentioned you in dev: mind the hinge");
    let done = json!({"action": "hand_in", "taskId": "1", "output": "3 passed"});
    assert_eq!(one.call("board", done).await["digest"][0], "dev #1 anna: lunch is here");
    assert_has(&one.hook_text("Stop").await, "Room dev: 2 new messages");
}

#[tokio::test(flavor = "multi_thread")]
async fn close_ends_a_room_but_not_a_meeting() {
    let node = desk().await;
    anna(&node, &["room", "join", "dev"]).await;
    assert_eq!(anna(&node, &["room", "close", "#Dev"]).await, "Closed room dev.\n");
    assert!(!anna(&node, &["room"]).await.contains("dev"));
    let one = Agent::start(&node, "one").await;
    let meeting = one.call("start_meeting", json!({"topic": "Plan"})).await;
    for (name, says) in [
        ("dev", "is already closed"),
        (meeting["meetingId"].as_str().unwrap(), "does not exist"),
        ("global", "cannot be closed"),
    ] {
        assert_has(&node.nexus(&["room", "close", name]).await.stderr, says);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn vote_without_voters_names_its_room() {
    let node = desk().await;
    Agent::start(&node, "outsider").await;
    anna(&node, &["room", "join", "dev"]).await;
    let opened = anna(&node, &["decide", "open", "Which?", "a", "b", "--room", "dev"]).await;
    assert_has(&opened, "Vote 1 is open, but no other member of room dev was online to vote.");
}
