//! Listing meetings and reading messages: pagination, size limits, and reads without a quorum.

use std::time::Duration;

use nexus_tests::api::meetings::{history, ids, join, say, start, unread};
use nexus_tests::api::{call, codex, instance, refused};
use nexus_tests::call::Caller;
use nexus_tests::process::{TIMEOUT, text};
use nexus_tests::wait;
use serde_json::{Value, json};

use crate::node::{Node, three_voters};

/// The size limit of a response, plus room for the JSON around its texts.
const RESPONSE_BYTES_MAX: usize = 1024 * 1024 + 128 * 1024;

async fn list(node: &Node, args: Value) -> Value {
    call(node, &Caller::Anonymous, "list_meetings", args).await
}

#[tokio::test(flavor = "multi_thread")]
async fn lists_are_paginated_and_limited_in_bytes() {
    let node = Node::bootstrap("sole").await;
    let a = codex("a");
    let mut all = Vec::new();
    for number in 1..=7 {
        all.insert(0, start(&node, &a, &format!("number {number}")).await);
    }
    // End three meetings, then archive one and reopen another.
    for at in [1, 3, 5] {
        call(&node, &a, "end_meeting", json!({"meetingId": all[at]})).await;
    }
    call(&node, &a, "archive_meeting", json!({"meetingId": all[3]})).await;
    call(&node, &a, "reopen_meeting", json!({"meetingId": all[5]})).await;
    let whole = list(&node, json!({})).await;
    assert_eq!((ids(&whole["meetings"]), whole.get("more")), (all.clone(), None));
    assert_eq!((&whole["count"], &whole["activeMeetingId"]), (&json!(7), &json!(all[5])));
    for (args, expected, more) in [
        (json!({"limit": 3}), &all[..3], true),
        (json!({"limit": 3, "before": all[2]}), &all[3..6], true),
        (json!({"limit": 3, "before": all[5]}), &all[6..], false),
        (json!({"limit": 7}), &all[..], false),
        (json!({"status": "closed"}), &all[1..2], false),
        (json!({"status": "archived"}), &all[3..4], false),
        (json!({"status": "closed", "before": all[1]}), &[], false),
        (json!({"status": "active", "limit": 1, "before": all[4]}), &all[5..6], true),
    ] {
        let page = list(&node, args.clone()).await;
        assert_eq!(ids(&page["meetings"]), expected, "{args}");
        let told = page.get("more").cloned().unwrap_or(json!(false));
        assert_eq!((told, &page["count"]), (json!(more), &json!(expected.len())), "{args}");
    }
    let (code, said) =
        refused(&node, &a, "list_meetings", json!({"before": "20260102030405-no-0001"})).await;
    let right = "before: meeting 20260102030405-no-0001 does not exist; \
                 list_meetings shows the existing meetings";
    assert_eq!((code.as_str(), said.as_str()), ("not_found", right));

    // Summaries of 32 KB each exceed one response, so the list has two pages.
    let summary = "👍".repeat(8_000);
    for number in 0..60 {
        start(&node, &a, &format!("long {number}")).await;
        call(&node, &a, "end_meeting", json!({"summary": summary})).await;
    }
    let mut seen = 0;
    let mut answers = 0;
    let mut before = None;
    loop {
        let mut args = json!({"status": "closed", "limit": 200});
        if let Some(before) = before {
            args["before"] = before;
        }
        let page = list(&node, args).await;
        assert!(page.to_string().len() < RESPONSE_BYTES_MAX, "{}", page.to_string().len());
        seen += ids(&page["meetings"]).len();
        answers += 1;
        before = ids(&page["meetings"]).last().map(|id| json!(id));
        if page.get("more").is_none() {
            break;
        }
    }
    assert_eq!((seen, answers), (61, 2));
}

#[tokio::test(flavor = "multi_thread")]
async fn message_reads_are_limited_in_bytes() {
    let node = Node::bootstrap("sole").await;
    let a = codex("a");
    let b = instance("b");
    let id = start(&node, &a, "plan").await;
    let long = "👍".repeat(32_000);
    for _ in 0..20 {
        say(&node, &a, &id, &long).await;
    }
    let read = async |by: &Caller, args: Value| {
        let mut args = args;
        args["meetingId"] = json!(id);
        args["count"] = json!(500);
        let page = call(&node, by, "read_messages", args).await;
        assert!(page.to_string().len() < RESPONSE_BYTES_MAX, "{}", page.to_string().len());
        let all = page["messages"].as_array().unwrap().iter();
        let numbers: Vec<u64> = all.map(|it| it["id"].as_u64().unwrap()).collect();
        (numbers, page["note"].as_str().unwrap_or_default().to_owned())
    };
    let told = |place: &str| format!("One answer cannot hold more text: {place}.");
    let nobody = Caller::Anonymous;
    let latest = read(&nobody, json!({"latest": true})).await;
    assert_eq!(latest, ((13..=20).collect(), told("read those before 13 with afterId")));
    let first = read(&nobody, json!({"afterId": 0})).await;
    assert_eq!(first, ((1..=8).collect(), told("continue with afterId 8")));
    let next = read(&nobody, json!({"afterId": 8})).await;
    assert_eq!(next, ((9..=16).collect(), told("continue with afterId 16")));
    let last = read(&nobody, json!({"afterId": 16})).await;
    assert_eq!(last, ((17..=20).collect(), String::new()));
    // Unread ones come in parts by themselves.
    let rest = "There are more unread messages than fit in one answer: call again for the rest.";
    for (expected, note) in [(1..=8, rest), (9..=16, rest), (17..=20, "")] {
        assert_eq!(read(&b, json!({})).await, (expected.collect(), note.to_owned()));
    }
    assert_eq!(read(&b, json!({})).await.0, [0; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn without_quorum_meetings_are_stale_and_read_only() {
    let [one, two, three] = three_voters(["one", "two", "three"]).await;
    let a = codex("a");
    let b = codex("b");
    let c = codex("c");
    let id = start(&one, &a, "plan").await;
    join(&one, &b, &id).await;
    say(&one, &a, &id, "first").await;
    assert_eq!(unread(&one, &b, &id).await, ["first"]);
    say(&one, &a, &id, "second").await;
    call(&one, &c, "set_profile", json!({"note": "here"})).await;
    two.disconnect();
    three.disconnect();
    let page = wait::until("a stale list", TIMEOUT, async || {
        let page = list(&one, json!({})).await;
        if page.get("stale").is_some() { Ok(page) } else { Err(page) }
    })
    .await;
    assert_eq!((ids(&page["meetings"]), &page["activeMeetingId"]), (vec![id.clone()], &json!(id)));
    assert!(text(&page["asOf"]).starts_with("20"), "{page}");
    let named = json!({"meetingId": id});
    // A member reads from its cursor, others from the beginning, and no cursor moves.
    for _ in 0..2 {
        for (by, expected) in [(&b, &["second"][..]), (&c, &["first", "second"])] {
            let page = call(&one, by, "read_messages", named.clone()).await;
            let marks = (&page["stale"], &page["cursorMoved"], &page["meetingId"]);
            assert_eq!(marks, (&json!(true), &json!(false), &json!(id)), "{page}");
            let all = page["messages"].as_array().unwrap().iter();
            let texts: Vec<String> = all.map(|it| text(&it["text"])).collect();
            assert_eq!(texts, expected, "{page}");
        }
    }
    assert_eq!(history(&one, &id).await.len(), 2);
    // An unknown meeting may exist on the other nodes, so the error is `no_quorum`.
    let unknown = json!({"meetingId": "20260102030405-no-0001"});
    for args in [unknown.clone(), json!({"meetingId": unknown["meetingId"], "latest": true})] {
        let (code, said) = refused(&one, &b, "read_messages", args).await;
        let right = "meetingId: meeting 20260102030405-no-0001 is not known on this machine (as of \
                     20";
        assert!(code == "no_quorum" && said.starts_with(right), "{code}: {said}");
    }
    let (code, said) = refused(&one, &b, "list_meetings", json!({"before": "m-1"})).await;
    assert!(code == "no_quorum" && said.starts_with("before: meeting m-1 is not known"), "{said}");
    let limit = Duration::from_secs(15);
    let end = refused(&one, &a, "end_meeting", named);
    let (code, said) = tokio::time::timeout(limit, end).await.unwrap();
    assert!(["no_quorum", "unknown_outcome"].contains(&code.as_str()), "{code}: {said}");
    assert!(said.contains("two") && said.contains("three"), "{said}");
}

#[tokio::test(flavor = "multi_thread")]
async fn global_true_posts_to_the_global_chat_during_a_meeting() {
    let node = Node::bootstrap("desk").await;
    let by = Caller::Codex("a".to_owned());
    call(&node, &by, "start_meeting", json!({"topic": "Release"})).await;
    let sent = call(&node, &by, "send_message", json!({"message": "x", "global": true})).await;
    assert_eq!((&sent["sentTo"], sent.get("note")), (&json!("global"), None), "{sent}");
}
