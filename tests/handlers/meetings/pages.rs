//! Drafts and decided meetings in the web UI.

use nexus_tests::api::meetings::{draft, join, say, stance, start, unread};
use nexus_tests::api::{call, codex};
use serde_json::json;

use crate::node::Node;
use crate::task_pages::sign_in;

#[tokio::test(flavor = "multi_thread")]
async fn drafts_are_numbered_and_only_decided_meetings_stay_in_the_list() {
    let node = Node::bootstrap("desk").await;
    let anna = sign_in(&node, "anna").await;
    let writer = codex("writer");
    let critic = codex("critic");
    let dropped = start(&node, &writer, "Shipping").await;
    call(&node, &writer, "end_meeting", json!({"meetingId": dropped})).await;
    let id = start(&node, &writer, "Refunds").await;
    for member in [&writer, &critic] {
        join(&node, member, &id).await;
    }
    say(&node, &critic, &id, "Be careful").await;
    unread(&node, &writer, &id).await;
    let first = draft(&node, &writer, &id, "Refund all").await;
    stance(&node, &critic, &id, first, "object").await;
    unread(&node, &writer, &id).await;
    let second = draft(&node, &writer, &id, "Refund half").await;
    let path = format!("/chat/meetings/{id}");
    let page = anna.get(&path).await.1;
    for text in [">Draft 1<", "objects to Draft 1: too soon", ">Draft 2<"] {
        assert!(page.contains(text), "{text}: {page}");
    }
    assert!(!page.contains("objects to #") && !page.contains("is adopted"), "{page}");

    for member in [&writer, &critic] {
        stance(&node, member, &id, second, "endorse").await;
    }
    let page = anna.get(&path).await.1;
    assert!(page.contains("Draft 2 was endorsed and is adopted."), "{page}");
    let list = anna.get("/chat?view=list").await.1;
    assert!(list.contains("Refunds") && !list.contains("Shipping"), "{list}");
}

#[tokio::test(flavor = "multi_thread")]
async fn endorsement_with_a_reason_is_one_row() {
    let node = Node::bootstrap("desk").await;
    let id = start(&node, &codex("writer"), "Refunds").await;
    for member in ["writer", "critic", "silent"] {
        join(&node, &codex(member), &id).await;
    }
    let draft = draft(&node, &codex("writer"), &id, "Refund half").await;
    let endorse =
        json!({"meetingId": id, "messageId": draft, "stance": "endorse", "note": "Fine."});
    call(&node, &codex("critic"), "stance", endorse).await;

    let page = sign_in(&node, "anna").await.get(&format!("/chat/meetings/{id}")).await.1;
    let (_, list) = page.split_once("chat-responses").unwrap();
    let rows: Vec<_> = list.split("</ul>").next().unwrap().split("<li").skip(1).collect();
    assert_eq!(rows.len(), 3, "{rows:?}");
    assert!(rows.iter().any(|row| row.contains("Endorses") && row.contains("Fine.")), "{rows:?}");
}
