//! Messages on a machine that is cut off from the majority.

use nexus_tests::api::tokens::{self, TokenClient};
use nexus_tests::api::{call, codex, instance, texts};
use nexus_tests::call::CallError;
use nexus_tests::process::{TIMEOUT, text};
use nexus_tests::wait;
use serde_json::{Value, json};

use crate::node::{Node, three_voters};

async fn send(node: &Node, to: &str, words: &str) -> Result<Value, CallError> {
    let input = json!({"to": to, "text": words, "expectsReply": false});
    node.http().call_as(&codex("writer"), "send", input, None).await
}

/// Cuts a node off, and waits until it has noticed that.
async fn cut_off(node: &Node) {
    node.disconnect();
    wait::until("the node to notice the outage", TIMEOUT, async || {
        node.http().get("/ready").await.map_or(Ok(()), Err)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn full_outbox_refuses_and_nothing_overtakes_it() {
    let [desk, lap, _pi] = three_voters(["desk", "lap", "pi"]).await;
    let reader = codex("reader");
    call(&desk, &reader, "set_profile", json!({"name": "reader"})).await;
    call(&lap, &codex("writer"), "set_profile", json!({"name": "writer"})).await;
    cut_off(&lap).await;

    let filler = "🛒".repeat(31_990);
    let mut expected = Vec::new();
    let refused = loop {
        let number = expected.len().to_string();
        match send(&lap, "reader", &format!("{number} {filler}")).await {
            Ok(sent) => assert_eq!(sent["state"], "queued-local"),
            Err(error) => break error,
        }
        expected.push(number);
        assert!(expected.len() < 200, "the outbox holds more than 16 MiB");
    };
    assert_eq!(refused.code(), "full", "{refused}");
    assert!(refused.to_string().contains("nexus inbox --discard"), "{refused}");

    // These cannot be queued at all.
    let writer = codex("writer");
    let broadcast = lap.http().call_as(&writer, "broadcast", json!({"text": "x"}), None).await;
    for outcome in [broadcast, send(&lap, "unknown", "x").await] {
        let error = outcome.unwrap_err();
        assert!(error.to_string().contains("your earlier messages are still queued"), "{error}");
    }

    lap.reconnect_all();
    wait::until("room in the outbox", TIMEOUT, async || send(&lap, "reader", "last").await).await;
    expected.push("last".to_owned());
    let mut arrived = Vec::new();
    while arrived.len() < expected.len() {
        let read = texts(&call(&desk, &reader, "read", json!({"waitSeconds": 30})).await);
        assert!(!read.is_empty(), "only these have arrived: {arrived:?}");
        arrived.extend(read.iter().map(|text| text.split(' ').next().unwrap().to_owned()));
    }
    assert_eq!(arrived, expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_that_need_a_majority_are_promised_nothing_and_continue_with_it() {
    let [_desk, lap, _pi] = three_voters(["desk", "lap", "pi"]).await;
    let client = TokenClient::connect(lap.data(), &tokens::create(&lap, "ci").await).await;
    let session = codex("s");
    call(&client, &session, "set_profile", json!({"note": "builds"})).await;
    call(&lap, &codex("local"), "set_profile", json!({"name": "local"})).await;
    call(&lap, &codex("writer"), "set_profile", json!({"name": "writer"})).await;
    cut_off(&lap).await;

    let delivery = async |to| text(&send(&lap, to, "Green?").await.unwrap()["delivery"]);
    assert!(delivery("local").await.starts_with("without waiting for the other machines"));
    assert!(delivery("ci").await.starts_with("as soon as a majority"));

    let new_bot = instance("bot");
    let read_with_token = async || client.http().call_as(&session, "read", json!({}), None).await;
    let read_as_new_bot = async || lap.http().call_as(&new_bot, "read", json!({}), None).await;
    for outcome in <[_; 2]>::from(tokio::join!(read_with_token(), read_as_new_bot())) {
        assert_eq!(outcome.unwrap_err().code(), "no_quorum");
    }

    lap.reconnect_all();
    wait::until("the new bot's first read", TIMEOUT, read_as_new_bot).await;
    let read = call(&client, &session, "read", json!({"waitSeconds": 30})).await;
    assert_eq!(texts(&read), ["Green?"]);
}
