//! Broadcasts pass the gates of their room.

use nexus_tests::api::bus::{Agent, Answer, ok_body, post_as_person};
use serde_json::json;

use super::single_node;

fn held(status: u16, reason: &str) -> Answer {
    (status, json!({"held": true, "reason": reason}))
}

/// Lets agents speak in turn: so many messages pass, and then each of them is held.
async fn round(agents: &[Agent], passing: usize, reason: &str) {
    for (turn, agent) in agents.iter().cycle().take(passing + agents.len()).enumerate() {
        agent.poll().await;
        let passed = (200, json!({"queued": agents.len() - 1}));
        let expected = if turn < passing { passed } else { held(429, reason) };
        assert_eq!(agent.say(&format!("{reason} {turn}")).await, expected, "turn {turn}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn agents_get_one_message_each_and_six_after_a_person() {
    let (node, bus) = single_node().await;
    for (count, room) in [(1, "one"), (2, "two"), (3, "three")] {
        let mut agents = Vec::new();
        for number in 0..count {
            agents.push(bus.connect(&format!("{room}-{number}"), room).await);
        }
        round(&agents, count, "lapping").await;
        post_as_person(&node, room, "go on").await;
        round(&agents, 6, "hard_cap").await;
    }
    assert_eq!(ok_body(bus.get("/metrics").await)["held"], json!({"lapping": 6, "hard_cap": 6}));
}

#[tokio::test(flavor = "multi_thread")]
async fn repeats_floods_and_stale_broadcasts_are_held() {
    let (node, bus) = single_node().await;
    let ann = bus.connect("ann", "team").await;
    let bob = bus.connect("bob", "team").await;
    ok_body(ann.say("first").await);
    assert_eq!(ann.say(" first ").await, held(409, "verbatim"));
    for attempt in 3..=32 {
        let reason = if attempt > 30 { "rate" } else { "lapping" };
        assert_eq!(ann.say(&attempt.to_string()).await, held(429, reason));
    }
    let mut line = bob.line("second");
    let (status, body) = bus.send(&line).await;
    let unseen = json!([{"seq": 1, "from": "ann", "text": "first"}]);
    let token = &body["token"];
    let expected = json!({"held": true, "reason": "freshness", "unseen": unseen, "token": token});
    assert_eq!((status, &body, token.is_string()), (409, &expected, true));
    line["holdToken"] = token.clone();
    ok_body(bus.send(&line).await);

    post_as_person(&node, "team", "news").await;
    let mut line = bob.line("third");
    line["holdToken"] = token.clone();
    let unseen = json!([{"seq": 3, "from": "pat", "text": "news"}]);
    assert_eq!(bus.send(&line).await.1["unseen"], unseen, "an old token does not help");
    post_as_person(&node, "team", "more news").await;
    assert_eq!(bob.poll().await.len(), 3);
    ok_body(bus.send(&line).await);
}
