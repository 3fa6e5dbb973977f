//! Turns: the limit on those that nexus starts by itself, and the notice when one ends.

use nexus_tests::process::{TIMEOUT, text};
use nexus_tests::wait;
use serde_json::json;

use super::{Conversation, assert_no_news};
use crate::node::Node;

/// Starts a node with this limit on automatic turns.
async fn limited(turns: u32) -> Node {
    let settings = json!({"timing": "wired", "rateLimit": 0, "maxAutoTurns": turns});
    Node::with_settings("desk", &settings).await
}

#[tokio::test(flavor = "multi_thread")]
async fn every_kind_of_automatic_turn_counts_toward_the_limit() {
    let node = limited(3).await;
    let a = Conversation::start(&node, "a").await;
    let b = Conversation::start(&node, "b").await;
    b.prompt().await;
    a.send("b", "one", json!({"expectsReply": false})).await;
    let held = b.hook_text("Stop").await;
    assert!(held.contains("\"one\"") && held.ends_with("Automatic turn 1 of 3."), "{held}");

    assert_eq!(b.hook_text("Stop").await, "");
    a.send("b", "two", json!({"expectsReply": false})).await;
    let woken = text(&b.wait("idle", "w", json!({})).await["text"]);
    assert!(woken.contains("\"two\"") && woken.ends_with("Automatic turn 2 of 3."), "{woken}");
    // The prompt that a wake leads to is no input of the user, whether the client says so or not.
    b.event("UserPromptSubmit", json!({"automatic": true})).await;
    b.event("UserPromptSubmit", json!({})).await;

    b.call("listen", json!({"on": true})).await;
    assert_eq!(b.event("Stop", json!({})).await["wait"], "listen");
    a.send("b", "three", json!({"expectsReply": false})).await;
    let heard = text(&b.wait("listen", "l", json!({})).await["text"]);
    assert!(heard.contains("\"three\"") && heard.ends_with("Automatic turn 3 of 3."), "{heard}");

    // At the limit, a message is stored, and neither extends a turn nor ends a wait.
    a.send("b", "four", json!({"expectsReply": false})).await;
    assert_eq!(b.event("Stop", json!({})).await["output"], json!(null));
    for kind in ["listen", "idle"] {
        assert_no_news(b.wait(kind, &format!("late-{kind}"), json!({}))).await;
    }
    let shown = b.prompt().await;
    assert!(shown.contains("\"four\"") && !shown.contains("Automatic"), "{shown}");
    a.send("b", "five", json!({"expectsReply": false})).await;
    assert!(b.hook_text("Stop").await.ends_with("Automatic turn 1 of 3."), "the count begins anew");
}

#[tokio::test(flavor = "multi_thread")]
async fn at_the_users_limit_only_meetings_wake() {
    let node = limited(1).await;
    let a = Conversation::start(&node, "a").await;
    let b = Conversation::start(&node, "b").await;
    b.prompt().await;
    a.send("b", "one", json!({})).await;
    assert!(b.hook_text("Stop").await.ends_with("Automatic turn 1 of 1."));
    a.send("b", "two", json!({})).await;
    assert_eq!(b.hook_text("Stop").await, "", "it is stored, and silent");
    assert_no_news(b.wait("idle", "w", json!({}))).await;
    let meeting = a.call("start_meeting", json!({"topic": "Release"})).await;
    b.call("join_meeting", json!({"meetingId": meeting["meetingId"]})).await;
    let said = json!({"message": "a word", "meetingId": meeting["meetingId"]});
    a.call("send_message", said.clone()).await;
    let woken = text(&b.wait("idle", "x", json!({})).await["text"]);
    a.call("send_message", said).await;
    for (news, number) in [(woken, "#1"), (b.hook_text("Stop").await, "#2")] {
        let words = format!("1 new message {number} from a");
        assert!(news.contains("Meeting \"Release\"") && news.contains(&words), "{news}");
        assert!(!news.contains("two") && !news.contains("Automatic"), "mail waits: {news}");
    }
    // The user's next prompt announces it, and resets the count.
    assert!(b.prompt().await.contains("\"two\""));
    a.send("b", "three", json!({})).await;
    assert!(b.hook_text("Stop").await.contains("three"));
}

#[tokio::test(flavor = "multi_thread")]
async fn notify_when_idle_fires_after_a_short_turn() {
    let node = Node::bootstrap("desk").await;
    let a = Conversation::start(&node, "a").await;
    let b = Conversation::start(&node, "b").await;
    a.wait_for_status("idle").await;
    for round in 0..3 {
        b.prompt().await;
        b.send("a", "quick question", json!({"wake": false, "notifyWhenIdle": true})).await;
        a.call("read", json!({})).await;
        a.prompt().await;
        a.hook_text("Stop").await;
        wait::until(&format!("notice {round}"), TIMEOUT, async || {
            let shown = b.hook_text("PostToolUse").await;
            if shown.contains("a has ended its turn") { Ok(()) } else { Err(shown) }
        })
        .await;
    }
}
