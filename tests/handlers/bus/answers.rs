//! Long, empty and coloured answers of bus agents.

use nexus_tests::api::bus::{ok_body, person_call};
use nexus_tests::process::text;
use serde_json::json;

use super::single_node;
use crate::search::search_as_agent;

#[tokio::test(flavor = "multi_thread")]
async fn long_empty_and_coloured_answers_reach_the_asker_as_text() {
    let (node, bus) = single_node().await;
    let ann = bus.connect("ann", "team").await;
    let peers = person_call(&node, "peers", json!({})).await;
    let question = json!({"to": peers["peers"][0]["id"], "text": "well?"});
    let answer = async |said: &str| {
        person_call(&node, "send", question.clone()).await;
        let payload = json!({"agent": "ann", "host": "vm", "text": said});
        ok_body(ann.reply(&ann.next().await, payload).await);
        text(&person_call(&node, "read", json!({})).await["messages"][0]["text"])
    };
    assert_eq!(answer("\u{1b}[31mred\u{1b}[0m\u{7}\nline").await, "red\nline");
    for empty in ["", " \n", "\u{1b}[0m"] {
        assert_eq!(answer(empty).await, "(empty answer)", "{empty:?}");
    }
    let longest = "ü".repeat(32_000);
    assert_eq!(answer(&longest).await, longest);

    person_call(&node, "send", question.clone()).await;
    let request = ann.next().await;
    assert_eq!(ann.reply(&request, json!({"text": "ü".repeat(32_001)})).await.0, 413);
    assert_eq!(person_call(&node, "read", json!({})).await["messages"], json!([]));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_long_message_that_is_no_response_is_refused() {
    let (_node, bus) = single_node().await;
    let ann = bus.connect("ann", "team").await;
    let chat = |length: usize| {
        ann.envelope("event", "web-gateway", json!({"kind": "chat", "text": "x".repeat(length)}))
    };
    assert_eq!(bus.send(&chat(32_001)).await.0, 413);
    ok_body(bus.send(&chat(32_000)).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_long_response_to_another_agent_is_refused_and_a_shorter_one_arrives() {
    let (_node, bus) = single_node().await;
    let ann = bus.connect("ann", "team").await;
    let bob = bus.connect("bob", "team").await;
    ok_body(bus.send(&ann.envelope("request", "bob", json!({"text": "well?"}))).await);
    let long = json!({"text": "a line\n".repeat(6_000)});
    let request = bob.next().await;
    assert_eq!(bob.reply(&request, long).await.0, 413);
    ok_body(bob.reply(&request, json!({"text": "in short: no"})).await);
    assert_eq!(text(&ann.next().await["payload"]["text"]), "in short: no");
}

#[tokio::test(flavor = "multi_thread")]
async fn middle_of_a_long_submission_is_found_by_search() {
    let (node, bus) = single_node().await;
    let ann = bus.connect("ann", "team").await;
    person_call(&node, "create_task", json!({"title": "Count", "criteria": ["a sum"]})).await;
    let filler = "one more row\n".repeat(1_000);
    let evidence = format!("{filler}a walrus is missing\n{filler}");
    let submit = json!({"kind": "task", "action": "submit", "evidence": evidence});
    ok_body(ann.reply(&ann.next().await, submit).await);

    let found = search_as_agent(node.http(), &json!({"query": "walrus", "kind": "task"})).await;
    assert!(found["hits"][0].to_string().contains("walrus is missing"), "{found}");
    // The note that stands for the middle is not indexed.
    let found = search_as_agent(node.http(), &json!({"query": "omitted", "kind": "task"})).await;
    assert_eq!(found["hits"], json!([]));
}
