//! Direct messages and their receipts while nodes are killed and restarted.

use nexus_tests::api::mail::{register, state};
use nexus_tests::api::{call, codex, texts};
use nexus_tests::call::Caller;
use nexus_tests::process::{Node, TIMEOUT, text, three_voters};
use nexus_tests::wait;
use serde_json::{Value, json};

#[tokio::test(flavor = "multi_thread")]
async fn mail_and_its_receipts_outlive_the_senders_node() {
    let [one, mut two, three] = three_voters(["one", "two", "three"]).await;
    let a = codex("a");
    let b = codex("b");
    register(&two, &a, "a").await;
    register(&three, &b, "b").await;
    let sent = call(&two, &a, "send", json!({"to": "b", "text": "from a node that dies"})).await;
    let message = text(&sent["messageId"]);
    two.kill();
    assert_eq!(state(&one, &a, &message).await, "accepted");
    assert_eq!(texts(&call(&three, &b, "read", json!({})).await), ["from a node that dies"]);
    assert_eq!(state(&one, &a, &message).await, "taken");
    let note = json!({"messageId": message, "text": "thanks"});
    call(&three, &b, "reply", note).await;
    two.start(&[]).await;
    wait::until("the reply, where the question came from", TIMEOUT, async || {
        let read = two.http().call_as(&a, "read", json!({}), Some("r-1")).await;
        match read {
            Ok(read) if texts(&read) == ["thanks"] => Ok(()),
            other => Err(format!("{other:?}")),
        }
    })
    .await;
    assert_eq!(state(&two, &a, &message).await, "answered");
}

#[tokio::test(flavor = "multi_thread")]
async fn send_reports_an_offline_recipient_machine() {
    let mut nodes = three_voters(["one", "two", "three"]).await;
    let asks = codex("asks");
    let away = codex("away");
    register(&nodes[0], &asks, "asker").await;
    register(&nodes[2], &away, "away").await;
    nodes[2].kill();
    wait::until("a machine that is away", TIMEOUT, async || {
        let sent = call(&nodes[0], &asks, "send", json!({"to": "away", "text": "?"})).await;
        if text(&sent["delivery"]).contains("its machine is back") { Ok(()) } else { Err(sent) }
    })
    .await;
}

/// Reads until the node has, or lacks, a quorum. Returns each text with its `again` flag.
async fn read_flags(node: &Node, by: &Caller, tool: &str, has_quorum: bool) -> Value {
    wait::until(&format!("{tool}, quorum {has_quorum}"), TIMEOUT, async || {
        let read =
            node.http().call_as(by, tool, json!({}), None).await.map_err(|e| e.to_string())?;
        if read.get("cursorMoved").is_none() != has_quorum {
            return Err(read.to_string());
        }
        let messages = read["messages"].as_array().unwrap().iter();
        Ok(messages.map(|one| json!([one["text"], one["again"] == true])).collect())
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn messages_read_without_a_quorum_come_back_marked_again() {
    let [mut one, mut two, mut three] = three_voters(["one", "two", "three"]).await;
    let a = codex("a");
    let b = codex("b");
    register(&one, &a, "a").await;
    call(&one, &a, "read_messages", json!({})).await;
    let post = async |node: &Node, text: &str| {
        call(node, &b, "send", json!({"to": "codex:a", "text": text})).await;
        call(node, &b, "send_message", json!({"message": text})).await;
    };
    post(&one, "old").await;
    two.kill();
    three.kill();
    wait::until("no quorum", TIMEOUT, async || {
        let peers = one.http().get("/api/peers").await.unwrap_or_default();
        if peers["stale"] == true { Ok(()) } else { Err(peers) }
    })
    .await;
    for tool in ["read", "read_messages"] {
        assert_eq!(read_flags(&one, &a, tool, false).await, json!([["old", false]]), "{tool}");
        assert_eq!(read_flags(&one, &a, tool, false).await, json!([["old", true]]), "{tool}");
    }
    // The marks survive a restart.
    one.terminate().await;
    two.start(&[]).await;
    one.start(&[]).await;
    wait::until("a quorum", TIMEOUT, async || {
        let note = json!({"note": "back"});
        one.http().call_as(&b, "set_profile", note, None).await.map_err(|e| e.to_string())
    })
    .await;
    post(&one, "new").await;
    for tool in ["read", "read_messages"] {
        let expected = json!([["old", true], ["new", false]]);
        assert_eq!(read_flags(&one, &a, tool, true).await, expected, "{tool}");
        assert_eq!(read_flags(&one, &a, tool, true).await, json!([]), "{tool}");
    }
}
