//! Messages that need no answer, loop protection, and messages that a notice has shown in full.

use nexus_tests::api::delivery::Conversation;
use nexus_tests::api::texts;
use nexus_tests::process::{TIMEOUT, text};
use nexus_tests::wait;
use serde_json::json;

use crate::node::Node;

#[tokio::test(flavor = "multi_thread")]
async fn message_that_asks_nothing_causes_no_reminder_and_invites_no_reply() {
    let node = Node::bootstrap("desk").await;
    let sender = Conversation::start(&node, "shop").await;
    let reader = Conversation::start(&node, "billing").await;
    for (words, options, asks) in [
        ("FYI: I renamed total to amount.", json!({}), false),
        ("Any news?", json!({"expectsReply": false}), false),
        ("Name the fee.", json!({"expectsReply": true}), true),
    ] {
        let sent = sender.send("billing", words, options).await;
        assert_eq!(sent["note"].is_string(), asks, "{sent}");
        let notice = reader.prompt().await;
        assert_eq!(notice.contains("The reply tool"), asks, "{notice}");
        let read = reader.call("read", json!({})).await;
        assert_eq!(read["messages"][0]["isQuestion"] == true, asks, "{read}");
        assert_eq!(reader.hook_text("Stop").await.contains("waits for an answer"), asks, "{words}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn thanks_stop_waking_until_a_person_prompts() {
    let node = Node::bootstrap("desk").await;
    let agents = [Conversation::start(&node, "a").await, Conversation::start(&node, "b").await];
    let thank = async |from: usize| {
        let sent = agents[from % 2].send(["b", "a"][from % 2], "Thanks!", json!({})).await;
        text(&sent["delivery"]).contains("loop protection")
    };
    for number in 0..13 {
        assert_eq!(thank(number).await, number == 12, "{number}");
    }
    assert_eq!(texts(&agents[1].call("read", json!({})).await).len(), 7, "all are delivered");

    agents[0].prompt().await;
    wait::until("the end of the streak", TIMEOUT, async || {
        if thank(0).await { Err("it still wakes") } else { Ok(()) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn quoted_message_is_read_after_its_turn_and_a_cut_one_is_not() {
    let node = Node::bootstrap("desk").await;
    let sender = Conversation::start(&node, "shop").await;
    let reader = Conversation::start(&node, "billing").await;
    let long = "word ".repeat(400).trim().to_owned();
    sender.send("billing", &long, json!({})).await;
    sender.send("billing", "The fee has changed.", json!({})).await;
    let unread = async || reader.call("peers", json!({})).await["self"]["unread"].take();

    assert!(reader.prompt().await.contains("The fee has changed."));
    assert_eq!(unread().await, 2, "a model may still call read");
    reader.hook_text("Stop").await;
    wait::until("one unread message", TIMEOUT, async || {
        let count = unread().await;
        if count == 1 { Ok(()) } else { Err(count) }
    })
    .await;
    assert_eq!(texts(&reader.call("read", json!({})).await), [long]);
}
