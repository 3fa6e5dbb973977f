//! Documents and the strategy: short and long texts, through nodes of every role.

use nexus_tests::api::documents::{TEXT_BYTES_MAX, content, document, long_text, writes};
use nexus_tests::api::{call, instance};
use nexus_tests::call::{CallError, Caller};
use nexus_tests::process::{TIMEOUT, text};
use nexus_tests::wait;
use serde_json::{Value, json};

use crate::node::{Node, converge, every_role, three_voters};

/// Bytes of a text that goes in one entry.
const CHUNK: usize = 64 * 1024;

#[tokio::test(flavor = "multi_thread")]
async fn documents_of_every_length_round_trip_on_every_role() {
    let nodes = every_role(["one", "two", "three", "four"]).await;
    let lengths =
        [0, 1, CHUNK - 1, CHUNK, CHUNK + 1, 3 * CHUNK, TEXT_BYTES_MAX - 1, TEXT_BYTES_MAX];
    for (place, node) in nodes.iter().enumerate() {
        let writer = |node: &Node| instance(&format!("writer-{}", node.name()));
        let by = writer(node);
        for length in lengths {
            let written = long_text(length);
            let id = format!("doc-{length}");
            if place > 0 {
                call(node, &by, "get_global_doc", json!({"docId": id})).await;
            }
            let answer = call(node, &by, "sync_global_doc", document(&id, &written)).await;
            assert_eq!((&answer["ok"], &answer["docId"]), (&json!(true), &json!(id)));
            let reader = &nodes[(place + 1) % nodes.len()];
            let found = call(reader, &by, "get_global_doc", json!({"docId": id})).await;
            assert!(found["content"] == written.as_str(), "{length} bytes from {}", node.name());
            let title = format!("About {id}");
            assert_eq!((&found["docId"], &found["title"]), (&json!(id), &json!(title)));
            assert_eq!(found["updatedBy"], by.id());
        }
        let strategy = format!("{}\n{}", node.name(), long_text(2 * CHUNK));
        let args = json!({"content": strategy});
        call(node, &by, "get_global_strategy", json!({})).await;
        assert_eq!(call(node, &by, "update_global_strategy", args).await["ok"], true);
        for other in &nodes {
            let found = call(other, &Caller::Anonymous, "get_global_strategy", json!({})).await;
            assert!(found["content"] == strategy.as_str(), "on {}", other.name());
            assert_eq!(found["updatedBy"], by.id());
            assert!(text(&found["lastUpdated"]).ends_with('Z'), "{}", found["lastUpdated"]);
        }
    }
    let mut lists = Vec::new();
    for node in &nodes {
        lists.push(call(node, &Caller::Anonymous, "list_global_docs", json!({})).await);
    }
    assert!(lists.iter().all(|list| *list == lists[0]), "{lists:#?}");
    let listed = lists[0]["docs"].as_array().unwrap().iter().map(|doc| text(&doc["docId"]));
    let newest_first = lengths.iter().rev().map(|length| format!("doc-{length}"));
    assert_eq!(listed.collect::<Vec<_>>(), newest_first.collect::<Vec<_>>());
    assert_eq!(writes(&nodes[3], "doc.sync").await, 4 * lengths.len());
    assert_eq!(writes(&nodes[3], "strategy.update").await, 4);
    converge(&nodes.iter().collect::<Vec<_>>(), TIMEOUT).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn unset_strategy_and_empty_documents_are_readable() {
    let node = Node::bootstrap("sole").await;
    let by = instance("writer");
    let nothing = call(&node, &Caller::Anonymous, "get_global_strategy", json!({})).await;
    assert_eq!(nothing, json!({"content": ""}));
    let none = call(&node, &Caller::Anonymous, "list_global_docs", json!({})).await;
    assert_eq!(none, json!({"count": 0, "docs": []}));
    call(&node, &by, "sync_global_doc", document("empty", "")).await;
    assert_eq!(content(&node, "empty").await, "");
    call(&node, &by, "update_global_strategy", json!({"content": ""})).await;
    let empty = call(&node, &Caller::Anonymous, "get_global_strategy", json!({})).await;
    assert_eq!((&empty["content"], &empty["updatedBy"]), (&json!(""), &json!("writer")));
}

#[tokio::test(flavor = "multi_thread")]
async fn document_author_is_the_conversation_not_the_instance() {
    let node = Node::bootstrap("sole").await;
    let conversation = Caller::Codex("a".to_owned());
    for (tool, args) in [
        ("sync_global_doc", document("signed", "text")),
        ("host_maintenance", json!({"action": "clear"})),
    ] {
        let mut body = conversation.body(tool, &args, None);
        body["instanceId"] = json!("mcp-desk");
        let request = node.http().client().post(format!("{}/api/tools/call", node.http().url()));
        let request = request.json(&body).bearer_auth(node.http().token());
        node.http().send(request).await.unwrap();
    }
    let found = call(&node, &Caller::Anonymous, "get_global_doc", json!({"docId": "signed"})).await;
    assert_eq!(found["updatedBy"], conversation.id());
    let events = call(&node, &Caller::Anonymous, "list_events", json!({})).await;
    for action in ["doc.sync", "maintenance.clear"] {
        let all = events["events"].as_array().unwrap();
        let event = all.iter().find(|event| event["action"] == action).unwrap();
        assert_eq!(event["actor"], conversation.id(), "{event}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn document_list_is_paginated() {
    let node = Node::bootstrap("sole").await;
    let by = instance("writer");
    for number in 0..1_002 {
        call(&node, &by, "sync_global_doc", document(&format!("d-{number}"), "x")).await;
    }
    let list = async |args: Value| {
        let page = call(&node, &Caller::Anonymous, "list_global_docs", args).await;
        let docs = page["docs"].as_array().unwrap().iter().map(|doc| text(&doc["docId"]));
        (docs.collect::<Vec<_>>(), page.get("more").is_some())
    };
    let (first, more) = list(json!({})).await;
    assert_eq!((first.len(), first[0].as_str(), more), (1_000, "d-1001", true));
    let (rest, more) = list(json!({"before": first[999]})).await;
    assert_eq!((rest, more), (vec!["d-1".to_owned(), "d-0".to_owned()], false));
    // A rewritten document moves to the front.
    call(&node, &by, "sync_global_doc", document("d-0", "y")).await;
    assert_eq!(list(json!({})).await.0[0], "d-0");
}

#[tokio::test(flavor = "multi_thread")]
async fn long_document_retried_on_any_node_is_written_once() {
    let nodes = three_voters(["one", "two", "three"]).await;
    let by = instance("writer");
    let written = long_text(5 * CHUNK + 7);
    let ask = async |node: &Node, args: Value| {
        node.http().call_as(&by, "sync_global_doc", args, Some("r-1")).await
    };
    let first = ask(&nodes[0], document("a", &written)).await.unwrap();
    for node in [&nodes[0], &nodes[1], &nodes[2], &nodes[1]] {
        assert_eq!(ask(node, document("a", &written)).await.unwrap(), first);
    }
    assert_eq!(writes(&nodes[0], "doc.sync").await, 1);
    // Another text, another name and a short text are other calls.
    let other = long_text(5 * CHUNK + 8);
    for args in [document("a", &other), document("b", &written), document("a", "short")] {
        let failed = ask(&nodes[2], args).await.unwrap_err();
        assert_eq!(failed.code(), "conflict", "{failed}");
        assert!(failed.to_string().contains("was used for another call"), "{failed}");
    }
    assert!(content(&nodes[1], "a").await == written);
    assert_eq!(writes(&nodes[0], "doc.sync").await, 1);

    // Two at once, as a client that gave up waiting and asks again: one effect, one answer.
    let twice = async || {
        nodes[0].http().call_as(&by, "sync_global_doc", document("c", &written), Some("r-2")).await
    };
    let (one, two) = tokio::join!(twice(), twice());
    assert_eq!(
        (one.unwrap(), two.unwrap()),
        (json!({"ok": true, "docId": "c"}), json!({"ok": true, "docId": "c"}))
    );
    assert_eq!(writes(&nodes[0], "doc.sync").await, 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn without_quorum_documents_are_stale_and_read_only() {
    let [one, two, three] = three_voters(["one", "two", "three"]).await;
    let by = instance("writer");
    let written = long_text(2 * CHUNK);
    call(&one, &by, "sync_global_doc", document("a", &written)).await;
    two.disconnect();
    three.disconnect();
    let read = wait::until("a stale document", TIMEOUT, async || {
        let read = call(&one, &by, "get_global_doc", json!({"docId": "a"})).await;
        if read.get("stale").is_some() { Ok(read) } else { Err("it is not stale") }
    })
    .await;
    assert!(read["content"] == written.as_str() && text(&read["asOf"]).starts_with("20"));
    let other = long_text(3 * CHUNK);
    let sync = one.http().call_as(&by, "sync_global_doc", document("a", &other), None).await;
    let Err(CallError::Refused { body, .. }) = sync else { panic!("{sync:?}") };
    assert_eq!(body["code"], "no_quorum", "{body}");
    // The error carries a generated request id, with which the call can be retried.
    let id = text(&body["requestId"]);
    assert!(text(&body["error"]).contains(&format!("; use request id {id} again")), "{body}");
    one.reconnect_all();
    let answer = wait::until("the call, repeated with a majority", TIMEOUT, async || {
        one.http().call_as(&by, "sync_global_doc", document("a", &other), Some(&id)).await
    })
    .await;
    assert_eq!(answer, json!({"ok": true, "docId": "a"}));
    converge(&[&one, &two], TIMEOUT).await;
    assert!(content(&two, "a").await == other);
    assert_eq!(writes(&two, "doc.sync").await, 2);
}
